//! The roots and the configuration of the certificate authority (M3, docs/guides/mesh.md).

use serde_json::{Value, json};

use super::{Checked, Serial};
use crate::choose::Choose;
use crate::expected::{at_least, ok, status};
use crate::request::{list, number, text};

const ROOTS: &str = "GET /v1/connect/ca/roots";
const CONFIGURATION: &str = "/v1/connect/ca/configuration";
const MAX_RETIRED: usize = 32;
const MAX_CROSS_SIGNED: usize = 5;

pub async fn run(s: &mut Serial) -> Checked {
    let first = s.call(ROOTS, Value::Null).await?;
    let domain = text(&first["TrustDomain"]).trim_end_matches(".consul");
    let (mut active, mut retired, mut cross_signed) = (first["ActiveRootID"].clone(), Vec::new(), 0);
    let (mut bits, mut shown) = (256, json!({"CreateIndex": 0, "ModifyIndex": 0}));
    let revocations = s.pick(&[0, 15]);
    for _ in 0..55 {
        let (configures, is_revoked, is_forced) = (s.chance(35), s.chance(revocations), s.chance(20));
        let (wanted, cluster) =
            (s.pick(&[0, 0, 256, 384]), s.pick(&["", "", domain, domain, "none", super::mesh::NO_ID]));
        let config = json!({"LeafCertTTL": s.pick(&["2h", "72h"]), "PrivateKeyBits": wanted, "ClusterID": cluster});
        let (rotates, is_revoked) = (!configures || ![0, bits].contains(&wanted), is_revoked && !configures);
        let is_refused =
            configures && !["", domain].contains(&cluster) || rotates && !is_revoked && retired.len() == MAX_RETIRED;
        let (line, body) = match configures {
            true => {
                let body = json!({"Provider": "consul", "Config": config, "ForceWithoutCrossSigning": is_forced});
                (format!("PUT {CONFIGURATION}"), body)
            }
            false => (format!("POST /v1/connect/ca/rotate?revoke={is_revoked}"), Value::Null),
        };
        s.expect(&line, body, status(if is_refused { 500 } else { 200 })).await?;

        let mut expected = shown.clone();
        if configures && !is_refused {
            let later = at_least(number(&shown["ModifyIndex"]) + 1);
            let created = if shown["CreateIndex"] == 0 { later.clone() } else { shown["CreateIndex"].clone() };
            let config = json!({"LeafCertTTL": config["LeafCertTTL"]});
            expected = json!({"Config": config, "CreateIndex": created, "ModifyIndex": later});
        }
        shown = s.expect(&format!("GET {CONFIGURATION}"), Value::Null, ok(expected)).await?;

        let mut root = json!({"Active": true});
        if rotates && !is_refused {
            retired.push(json!({"ID": active, "Active": false}));
            retired.retain(|_| !is_revoked);
            let is_alone = is_revoked || configures && is_forced;
            cross_signed = if is_alone { 0 } else { MAX_CROSS_SIGNED.min(cross_signed + 1) };
            bits = if configures { wanted } else { bits };
        } else {
            root["ID"] = active;
        }
        root["PrivateKeyBits"] = bits.into();
        let all = Value::from_iter(retired.iter().cloned().chain([root]));
        let found =
            s.expect(ROOTS, Value::Null, ok(json!({"TrustDomain": first["TrustDomain"], "Roots": all}))).await?;
        active = found["ActiveRootID"].clone();
        if list(&found["Roots"][retired.len()]["IntermediateCerts"]).len() != cross_signed {
            return Err(format!("M3: after {line}, the root does not have {cross_signed} cross-signed certificates"));
        }
    }
    Ok(())
}
