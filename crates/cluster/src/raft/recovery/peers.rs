//! The content of `raft/peers.json`, in Consul's format: the servers that continue.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use uuid::Uuid;

use crate::limits;

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, expecting = "struct Peer")]
pub struct PeersFileEntry {
    #[serde(alias = "ID", alias = "Id")]
    pub id: Uuid,
    /// The `host:port` of its server port.
    #[serde(alias = "Address")]
    pub address: String,
    /// The cluster never continues with its data. It joins like a new server.
    #[serde(default)]
    pub non_voter: bool,
}

/// A checked list of servers.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PeersFile(Vec<PeersFileEntry>);

const EXAMPLE: &str = r#"[{"id": "<content of node-id>", "address": "10.0.0.1:8300", "non_voter": false}]"#;

impl PeersFile {
    /// Checks the list of the server with the id `local`. The error has cause and cure.
    pub fn new(peers: Vec<PeersFileEntry>, local_id: Uuid) -> Result<PeersFile, String> {
        if peers.len() > limits::MAX_SERVERS {
            return Err(format!("it has {} servers, and a cluster at most {}", peers.len(), limits::MAX_SERVERS));
        }
        let (mut ids, mut addresses) = (BTreeSet::new(), BTreeSet::new());
        for PeersFileEntry { id, address, .. } in &peers {
            if !address.rsplit_once(':').is_some_and(|(host, port)| !host.is_empty() && port.parse::<u16>().is_ok()) {
                return Err(format!("the address {address:?} needs a host and the server port, as in 10.0.0.1:8300"));
            }
            if !ids.insert(*id) || !addresses.insert(address) {
                return Err(format!("it has the id {id} or the address {address} twice: list each server once"));
            }
        }
        if !ids.contains(&local_id) {
            return Err(format!(
                "it lacks this server ({local_id}): add it, or empty its data directory if it is lost"
            ));
        }
        if peers.iter().all(|peer| peer.non_voter) {
            return Err("it has no voter: set non_voter to false for at least one server".into());
        }
        Ok(PeersFile(peers))
    }

    pub fn parse(bytes: &[u8], local_id: Uuid) -> Result<PeersFile, String> {
        let text = quorate_base::text::decode(bytes).map_err(|reason| format!("it {reason}"))?;
        let peers = serde_json::from_str(&text).map_err(|error| format!("{error}. It must look like {EXAMPLE}"))?;
        PeersFile::new(peers, local_id)
    }

    pub fn to_json(&self) -> String {
        format!("{:#}\n", serde_json::json!(self.0))
    }

    pub fn iter(&self) -> impl Iterator<Item = &PeersFileEntry> {
        self.0.iter()
    }

    /// Whether each server is a voter. All lists of one recovery must agree on this.
    pub(super) fn roles(&self) -> BTreeMap<Uuid, bool> {
        self.iter().map(|peer| (peer.id, !peer.non_voter)).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(text: &str) -> Result<PeersFile, String> {
        let [local_id, other] = [1, 2].map(Uuid::from_u128);
        PeersFile::parse(
            text.replace("OWN", &local_id.to_string()).replace("OTHER", &other.to_string()).as_bytes(),
            local_id,
        )
    }

    #[test]
    fn a_list_is_read_as_consul_documents_it() {
        let text = r#"[{"id": "OWN", "address": "a:1"}, {"ID": "OTHER", "Address": "[::1]:2", "non_voter": true}]"#;
        let peers = parse(&format!("\u{feff}{text}\r\n")).unwrap();
        assert_eq!(peers.roles().into_values().collect::<Vec<_>>(), [true, false]);
        let utf16 = Vec::from_iter(format!("\u{feff}{}", peers.to_json()).encode_utf16().flat_map(u16::to_le_bytes));
        assert_eq!(PeersFile::parse(&utf16, Uuid::from_u128(1)).as_ref(), Ok(&peers));
        assert_eq!(parse(&peers.to_json()), Ok(peers));
    }

    #[test]
    fn a_mistake_is_named() {
        for (text, cause) in [
            ("", "must look like"),
            (r#"["10.0.0.1:8300"]"#, "must look like"),
            (r#"[{"id": "OWN", "address": "a:1", "nonvoter": true}]"#, "nonvoter"),
            (r#"[{"id": "OWN", "address": "10.0.0.1"}]"#, "server port"),
            (r#"[{"id": "OTHER", "address": "a:1"}]"#, "lacks this server"),
            (r#"[{"id": "OWN", "address": "a:1"}, {"id": "OTHER", "address": "a:1"}]"#, "twice"),
            (r#"[{"id": "OWN", "address": "a:1", "non_voter": true}]"#, "no voter"),
        ] {
            let error = parse(text).unwrap_err();
            assert!(error.contains(cause), "{text}: {error}");
        }
    }
}
