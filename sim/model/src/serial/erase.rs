//! `/v1/folder/erase` removes a leaked value from all that can show it, and nothing else (docs/reference/folders.md).

use std::collections::BTreeMap;

use serde_json::{Value, json};

use super::{Checked, Serial};
use crate::choose::Choose;
use crate::expected::{ok, status};
use crate::generator::base64;
use crate::request::number;

const KEYS: [&str; 3] = ["erase/a", "erase/ab", "erase/b"];
const VALUES: [&str; 4] = ["leak", "a leak", "fine", "other"];

struct Version {
    key: &'static str,
    revision: u64,
    /// `None` once it is erased.
    value: Option<&'static str>,
    is_current: bool,
}

pub async fn run(s: &mut Serial) -> Checked {
    s.call("PUT /v1/folder/rule/erase/", json!({"Prefix": "erase/", "Versions": 100})).await?;
    let (mut versions, mut draft, mut drafted) = (Vec::<Version>::new(), BTreeMap::<&str, &str>::new(), Value::Null);
    for _ in 0..60 {
        let (key, value) = (s.pick(&KEYS), s.pick(&VALUES));
        let current = versions.iter().position(|version| version.key == key && version.is_current);
        match s.below(10) {
            0..5 if current.is_none_or(|at| versions[at].value != Some(value)) => {
                s.call(&format!("PUT /v1/kv/{key}"), value.into()).await?;
                let revision = number(&s.call(&format!("GET /v1/kv/{key}"), Value::Null).await?[0]["ModifyIndex"]);
                current.into_iter().for_each(|at| versions[at].is_current = false);
                versions.push(Version { key, revision, value: Some(value), is_current: true });
            }
            5 => {
                s.call(&format!("DELETE /v1/kv/{key}"), Value::Null).await?;
                current.into_iter().for_each(|at| versions[at].is_current = false);
            }
            6 => {
                draft = BTreeMap::from([(key, value), (s.pick(&KEYS), s.pick(&VALUES))]);
                let rows =
                    Value::from_iter(draft.iter().map(|(key, value)| json!({"Key": key, "Value": base64(value)})));
                let stored = s.call("PUT /v1/folder/content/erase/", json!({"Draft": "d", "Set": rows})).await?;
                drafted = stored["Revision"].clone();
            }
            _ => {
                let (leaked, recurse) = (s.pick(&["leak", "leak", "leak", ""]), s.chance(40));
                let leaks = |version: &str, value: Option<&str>| {
                    (version == key || recurse && version.starts_with(key))
                        && value.is_some_and(|value| value.contains(leaked))
                };
                let mut expected = status(409);
                if leaked.is_empty()
                    || !versions.iter().any(|version| version.is_current && leaks(version.key, version.value))
                {
                    let old =
                        versions.iter_mut().filter(|version| !version.is_current && leaks(version.key, version.value));
                    let old = Vec::from_iter(old.map(|version| (version.key, version.value.take())));
                    let is_leak = |version: &str, value| match leaked {
                        "" => old.contains(&(version, Some(value))),
                        _ => leaks(version, Some(value)),
                    };
                    let (erased, drafts) =
                        (old.len(), draft.iter().filter(|(version, value)| is_leak(version, **value)).count());
                    draft.retain(|_, _| drafts == 0);
                    let discarded = Vec::from_iter((drafts > 0).then_some("d"));
                    expected = ok(json!({"Erased": erased + drafts, "Discarded": discarded}));
                }
                let line = format!("PUT /v1/folder/erase/{key}?recurse={recurse}&all={}", leaked.is_empty());
                s.expect(&line, leaked.into(), expected).await?;
                for Version { key, revision, value, .. } in &versions {
                    let line = format!("GET /v1/kv/{key}?raw&at={revision}");
                    s.expect(&line, Value::Null, value.map_or(status(410), ok)).await?;
                }
            }
        }
        let drafts = Value::from_iter((!draft.is_empty()).then(|| json!({"Keys": draft.len(), "Revision": drafted})));
        s.expect("GET /v1/folder/drafts/erase/", Value::Null, ok(drafts)).await?;
    }
    Ok(())
}
