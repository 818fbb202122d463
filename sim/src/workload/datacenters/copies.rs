//! Replicated keys (D3) and tokens (D4).
//!
//! A datacenter writes the prefix with its name. Each transaction makes the next version: it counts `n` up, adds the key
//! of that number, and deletes the one before the last. So `n` says which keys a whole copy has.

use std::collections::BTreeMap;
use std::sync::Mutex;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use hyper::Method;
use quorate::state::State;
use quorate_base::probe;
use serde_json::{Value, json};

use super::host::Settings;
use super::{HOME, SOON};
use crate::trace;
use crate::workload::http::Reply;
use crate::workload::{CalmCluster, WorkloadClient, display, rows};
use crate::world::hold;

const TIMEOUT: Duration = Duration::from_secs(5);
/// How long a deleted token works with the down policy `deny`, on a clock that may be slow.
const TOKEN_TTL: Duration = Duration::from_millis(3_100);
/// A copy that is older has been cut off.
const OLD: Duration = Duration::from_secs(5);
const READ_ONLY: &str = "builtin/global-read-only";
/// What a secondary datacenter copies from the primary one.
const REPLICATED: [&str; 6] = [
    "/v1/acl/policies",
    "/v1/acl/roles",
    "/v1/acl/tokens",
    "/v1/config/service-intentions",
    "/v1/config/service-defaults",
    "/v1/config/service-router",
];

/// Each would change the copy of the prefix `$`.
const WRITES: &[(&str, &str, &str)] = &[
    ("PUT", "/v1/kv/$/stray", ""),
    ("PUT", "/v1/kv/$/stray?expire=1h", ""),
    ("DELETE", "/v1/kv/$/n", ""),
    ("DELETE", "/v1/kv/$?recurse", ""),
    ("PUT", "/v1/txn", r#"[{"KV": {"Verb": "set", "Key": "$/stray"}}]"#),
    ("PUT", "/v1/txn", r#"[{"KV": {"Verb": "delete", "Key": "$/n"}}]"#),
    ("PUT", "/v1/txn", r#"[{"KV": {"Verb": "delete-tree", "Key": "$"}}]"#),
    ("PUT", "/v1/folder/content/$/", r#"{"Delete": ["$/n"]}"#),
];

#[derive(Debug, Default)]
pub struct Copies {
    /// By source: when each version was acknowledged.
    versions: Mutex<BTreeMap<String, Vec<(Duration, u64)>>>,
    /// By source and version: when it was first sent. After a restore, the same versions are written again.
    first_sent: Mutex<BTreeMap<(String, u64), Duration>>,
    /// The secrets of the tokens, and when their deletion was acknowledged.
    tokens: Mutex<Vec<(String, Option<Duration>)>>,
    compared: AtomicU64,
}

/// The version of a prefix, and the index of `n`. `None` without a response.
///
/// # Errors
/// The keys are not those of one version.
pub async fn version(client: &mut WorkloadClient, source: &str) -> Result<Option<(u64, u64)>, String> {
    let rows: Vec<Value> = match client.send(Method::GET, &format!("/v1/kv/{source}/?recurse"), "", TIMEOUT).await {
        Reply::Response { status: 200, body, .. } => {
            serde_json::from_slice(&body).map_err(|error| error.to_string())?
        }
        _ => return Ok(None),
    };
    let counter = rows.iter().find(|row| row["Key"] == format!("{source}/n"));
    let [version, index] =
        ["Flags", "ModifyIndex"].map(|field| counter.and_then(|row| row[field].as_u64()).unwrap_or(0));
    // Version v has `n` and the keys v - 1 and v. Version 1 has no key 0.
    let mut wanted = vec![format!("{source}/n")];
    wanted.extend((version.max(2) - 1..=version).map(|number| format!("{source}/{number}")));
    wanted.sort();
    let keys: Vec<&str> = rows.iter().filter_map(|row| row["Key"].as_str()).collect();
    if keys == wanted {
        Ok(Some((version, index)))
    } else {
        Err(format!("{} has {keys:?} at version {version}", client.http.server()))
    }
}

/// Whether a list is the same in both datacenters, but for what belongs to each: indexes, local tokens, and secrets,
/// of which a copy may have only digests.
async fn compare(source: &mut WorkloadClient, copy: &mut WorkloadClient, path: &str) -> Result<(), String> {
    let global = |rows: Vec<Value>| Vec::from_iter(rows.into_iter().filter(|row| row["Local"] != true));
    let (original, copied) = (global(rows::read(source, path).await?), global(rows::read(copy, path).await?));
    let what = format!("D3: the copy of {path} at {}", copy.http.server());
    rows::compare(&what, &copied, &original, &[rows::INDEXES, &["SecretID"]].concat())
}

/// The moment up to which a server says that its copy is complete: that of the keys, or else that of the tokens.
async fn complete_until(client: &mut WorkloadClient, is_of_keys: bool) -> Option<Duration> {
    let (requested_at, status) = (trace::now(), client.get::<Value>("/v1/operator/datacenters").await.ok()?);
    let replica = status["Replicas"]
        .as_array()?
        .iter()
        .find(|replica| replica["Kind"] != "config" && (replica["Kind"] == "keys") == is_of_keys)?;
    // Its clock may be slow, and each host's time moves in steps.
    let lag = Duration::from_secs_f64(replica["LagSeconds"].as_f64()? * 1.02 + 0.02);
    if lag > OLD {
        probe!("a copy of another datacenter is more than 5 s old");
    }
    requested_at.checked_sub(lag)
}

/// Whether a token works here: the read of a missing key gives 404 and not 403. `None` for any other outcome.
pub async fn works(client: &mut WorkloadClient, secret: &str) -> Option<bool> {
    client.http.token = secret.into();
    let reply = client.send(Method::GET, "/v1/kv/wan/none", "", TIMEOUT).await;
    client.http.token.clear();
    match reply {
        Reply::Response { status: status @ (403 | 404), .. } => Some(status == 404),
        _ => None,
    }
}

/// Returns the accessor id and the secret.
pub async fn create_token(client: &mut WorkloadClient) -> Result<(String, String), String> {
    let token = client.put("/v1/acl/token", json!({"Policies": [{"Name": READ_ONLY}]})).await?;
    Ok(["AccessorID", "SecretID"].map(|field| token[field].as_str().unwrap_or_default().to_string()).into())
}

impl Copies {
    pub fn count(&self) -> u64 {
        self.compared.load(Ordering::Relaxed)
    }

    /// Writes the next version, and returns it.
    async fn advance(&self, client: &mut WorkloadClient, source: &str) -> Option<u64> {
        let (last, index) = version(client, source).await.ok()?.unwrap_or_default();
        let value = STANDARD.encode(vec![7; *client.rng.pick(&[1, 1, 100, 3_000])]);
        let transaction = json!([
            {"KV": {"Verb": "cas", "Key": format!("{source}/n"), "Flags": last + 1, "Index": index}},
            {"KV": {"Verb": "set", "Key": format!("{source}/{}", last + 1), "Value": value}},
            {"KV": {"Verb": "delete", "Key": format!("{source}/{}", last.saturating_sub(1))}},
        ]);
        hold(&self.first_sent).entry((source.into(), last + 1)).or_insert(trace::now());
        client.put("/v1/txn", transaction).await.ok().map(|_| last + 1)
    }

    pub async fn write(&self, mut client: WorkloadClient, source: &str) {
        while client.goes_on() {
            match self.advance(&mut client, source).await {
                Some(version) => hold(&self.versions).entry(source.into()).or_default().push((trace::now(), version)),
                None => client.switch_server(),
            }
            client.pause(10, 300).await;
        }
    }

    /// Reads the copy of a source again and again. It must be whole, never go back, be as new as it claims, and refuse
    /// writes (D3).
    pub async fn read(&self, mut client: WorkloadClient, source: &str) {
        let mut seen = 0;
        while client.goes_on() {
            client.pause(10, 250).await;
            client.switch_server();
            let complete = if client.rng.chance(300) { complete_until(&mut client, true).await } else { None };
            let version = match version(&mut client, source).await {
                Ok(Some((version, _))) => version,
                Ok(None) => continue,
                Err(reason) => return client.shared.contradict("D3", reason),
            };
            self.compared.fetch_add(1, Ordering::Relaxed);
            let written = hold(&self.versions).get(source).cloned().unwrap_or_default();
            // The copy must have the last version that was acknowledged before `complete`, and any that was seen
            // before.
            let due = written.iter().rfind(|(at, _)| Some(*at) < complete).map(|(_, version)| *version);
            let min = seen.max(due.unwrap_or(0));
            let since = hold(&self.first_sent).get(&(source.into(), min)).copied().unwrap_or_default();
            // Only dc1 restores backups in the storm. Its own keys go on from there, and its copies jump to their source.
            let has_version = |backup: &State| {
                let saved = backup.kv().get(format!("{source}/n").as_bytes()).map_or(0, |row| row.flags);
                saved == version || (source == HOME && saved < version)
            };
            if version < min && !client.shared.restore_explains(since, has_version) {
                let reason =
                    format!("the copy of {source} has version {version}, had {seen}, and must have {min} by now");
                client.shared.contradict("D3", reason);
            }
            seen = version;
            let (method, path, body) = *client.rng.pick(WRITES);
            let [path, body] = [path, body].map(|text| text.replace('$', source));
            if client.rng.chance(100)
                && let Reply::Response { status: 200, .. } =
                    client.send(method.parse().expect("a method"), &path, body.clone(), TIMEOUT).await
            {
                client.shared.contradict("D3", format!("{method} {path} {body} changes the copy of {source}"));
            }
        }
    }

    /// Creates and deletes tokens in the primary datacenter.
    pub async fn keep_tokens(&self, mut client: WorkloadClient) {
        while client.goes_on() && client.shared.setup.access {
            client.pause(100, 500).await;
            client.switch_server();
            let Ok((accessor, secret)) = create_token(&mut client).await else { continue };
            hold(&self.tokens).push((secret, None));
            client.pause(500, 2_000).await;
            if client.call(Method::DELETE, &format!("/v1/acl/token/{accessor}"), Value::Null).await.is_ok()
                && let Some((_, deleted)) = hold(&self.tokens).last_mut()
            {
                *deleted = Some(trace::now());
            }
        }
    }

    /// Uses the tokens of `keep_tokens` in a secondary datacenter. A deleted one must stop working in time (D4).
    pub async fn use_tokens(&self, mut client: WorkloadClient, settings: &Settings) {
        while client.goes_on() && client.shared.setup.access {
            client.pause(50, 300).await;
            let tokens = hold(&self.tokens).clone();
            let Some((secret, deleted)) = tokens.iter().rev().nth(client.rng.below(6) as usize) else { continue };
            // `known` is the moment up to which this datacenter must know of deletions: by the lag that it reports, or,
            // if it only caches tokens and denies without the primary, by their TTL.
            let strict = !settings.token_replication && settings.down_policy == "deny";
            let known =
                complete_until(&mut client, false).await.max(trace::now().checked_sub(TOKEN_TTL).filter(|_| strict));
            if works(&mut client, secret).await == Some(true)
                && deleted.is_some_and(|deleted| Some(deleted) < known)
                && !hold(&client.shared.restores).may_revive(secret)
            {
                let [deleted, known] = [*deleted, known].map(Option::unwrap_or_default);
                let reason =
                    format!("a token that was deleted at {deleted:?} works, in a copy that claims to be of {known:?}");
                client.shared.contradict("D4", reason);
            }
        }
    }

    /// A new version reaches the copy, and then it has the keys of its source and no others.
    pub async fn audit(
        &self,
        calm: &CalmCluster,
        (source, mut there): (&str, WorkloadClient),
        mut here: WorkloadClient,
    ) -> Result<(), String> {
        self.advance(&mut there, source).await.ok_or(format!("{source} takes no write in calm"))?;
        let (path, retry) = (format!("/v1/kv/{source}/?recurse"), calm.retry(SOON));
        while retry.again(compare(&mut there, &mut here, &path).await).await? {}
        let reads =
            json!([{"KV": {"Verb": "get", "Key": format!("{source}/n")}}, {"KV": {"Verb": "set", "Key": "wan/own"}}]);
        while retry.again(here.put("/v1/txn", reads.clone()).await).await? {}
        Ok(())
    }

    /// Once a secondary datacenter is up to date, it has the rows of the primary and no others, and follows changes at once.
    pub async fn audit_tokens(&self, calm: &CalmCluster, mut there: WorkloadClient) -> Result<(), String> {
        if !calm.shared.setup.access {
            return Ok(());
        }
        let (began, retry, mut home) = (trace::now(), calm.retry(SOON), calm.client());
        let behind = || "D4: the copy of the tokens does not catch up".to_string();
        while retry.again(complete_until(&mut there, false).await.filter(|at| *at > began).ok_or_else(behind)).await? {}
        for path in REPLICATED {
            while retry.again(compare(&mut home, &mut there, path).await).await? {}
        }
        let secrets: Vec<String> = hold(&self.tokens).iter().map(|(secret, _)| secret.clone()).collect();
        for secret in secrets.iter().rev().take(20) {
            if works(&mut there, secret).await != works(&mut home, secret).await {
                return Err("D4: two datacenters differ about a token".into());
            }
        }
        let local = home.put("/v1/acl/token", json!({"Local": true, "Policies": [{"Name": READ_ONLY}]})).await?;
        let (accessor, secret) = create_token(&mut home).await?;
        let when_new = works(&mut there, &secret).await;
        if works(&mut there, local["SecretID"].as_str().unwrap_or_default()).await != Some(false) {
            return Err("D4: a local token works in another datacenter".into());
        }
        there.call(Method::DELETE, &format!("/v1/acl/token/{accessor}"), Value::Null).await?;
        match (when_new, works(&mut there, &secret).await, works(&mut home, &secret).await) {
            (Some(true), Some(false), Some(false)) => Ok(()),
            (new, deleted, primary) => {
                let [new, deleted, primary] = [new, deleted, primary].map(display::listed);
                Err(format!(
                    "D4: a token works when new: {new}; after its deletion: {deleted}; in the primary: {primary}"
                ))
            }
        }
    }
}
