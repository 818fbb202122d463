//! The bodies of `/v1/session`.

use std::time::Duration;

use serde::de::{Deserializer, Error};
use serde::{Deserialize, Serialize};
use serde_json::Value;
use uuid::Uuid;

use super::duration::GoDuration;

/// By default, a session depends on this check, which shows whether its node is alive.
pub const SERF_HEALTH: &str = "serfHealth";

/// What happens to a session's locks when it ends.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Behavior {
    #[default]
    Release,
    /// The locked keys are deleted.
    Delete,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct Session {
    #[serde(rename = "ID")]
    pub id: Uuid,
    /// For people. Several sessions can have the same name.
    pub name: String,
    pub node: String,
    /// How long nobody can get a lock after this session has lost it, in nanoseconds.
    pub lock_delay: u64,
    /// Whether the locked keys are released or deleted when the session ends.
    pub behavior: Behavior,
    /// Empty if the session needs no renewal. The session lives for twice this time, unless it is exact.
    #[serde(rename = "TTL")]
    pub ttl: String,
    /// Whether the session ends after one TTL, and not after two. Consul has no such field.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub exact: bool,
    /// The checks of the node that the session depends on.
    pub node_checks: Vec<String>,
    /// The checks of services that the session depends on. Null if there are none, as in Consul.
    pub service_checks: Option<Vec<ServiceCheck>>,
    /// The revision that created the session.
    pub create_index: u64,
    /// Equals `CreateIndex`, because a session never changes.
    pub modify_index: u64,
}

#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct ServiceCheck {
    #[serde(rename = "ID")]
    pub id: String,
    /// Always empty, because there are no namespaces.
    pub namespace: String,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Created {
    #[serde(rename = "ID")]
    pub id: Uuid,
}

/// The body of `PUT /v1/session/create`.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct NewSession {
    /// A name for people.
    pub name: String,
    /// Empty means the agent's node.
    pub node: String,
    /// How long nobody can get a lock after this session has lost it. A duration, or a number of seconds.
    #[serde(deserialize_with = "lock_delay")]
    pub lock_delay: Duration,
    /// `release` or `delete`.
    pub behavior: String,
    /// How long the session lives without a renewal. Empty if it needs none.
    #[serde(rename = "TTL")]
    pub ttl: String,
    /// The checks of the node that the session depends on. The default is `serfHealth`.
    pub node_checks: Option<Vec<String>>,
    /// The old name of `NodeChecks`. Both count.
    pub checks: Option<Vec<String>>,
    /// The checks of services that the session depends on.
    pub service_checks: Vec<ServiceCheck>,
    /// Whether the session ends after one TTL, and not after two. From the parameter `exact`, which Consul ignores.
    #[serde(skip)]
    pub exact: bool,
}

impl Default for NewSession {
    fn default() -> Self {
        NewSession {
            name: String::new(),
            node: String::new(),
            lock_delay: LOCK_DELAY,
            behavior: String::new(),
            ttl: String::new(),
            node_checks: None,
            checks: None,
            service_checks: Vec::new(),
            exact: false,
        }
    }
}

/// Consul's default.
const LOCK_DELAY: Duration = Duration::from_secs(15);
/// Consul's maximum. A longer lock-delay becomes this one.
const MAX_LOCK_DELAY: Duration = Duration::from_secs(60);
/// A numeric lock-delay below this limit is in seconds, and otherwise in nanoseconds. This is Consul's rule.
const LOCK_DELAY_SECONDS: f64 = 1000.0;

fn lock_delay<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Duration, D::Error> {
    let delay = match Value::deserialize(deserializer)? {
        Value::Number(number) => {
            let number = number.as_f64().unwrap_or_default();
            // A float outside the range becomes the largest or the smallest number, and is limited below.
            GoDuration((if number < LOCK_DELAY_SECONDS { number * 1e9 } else { number }) as i64)
        }
        other => GoDuration::deserialize(other).map_err(D::Error::custom)?,
    };
    Ok(delay.to_std().unwrap_or_default().min(MAX_LOCK_DELAY))
}

impl NewSession {
    /// The checks of the node that the session depends on, each once. An empty list means no checks.
    pub fn bound_to(&self) -> Vec<String> {
        if self.node_checks.is_none() && self.checks.is_none() {
            return vec![SERF_HEALTH.into()];
        }
        let mut bound: Vec<String> = Vec::new();
        for check in self.node_checks.iter().chain(&self.checks).flatten() {
            if !check.is_empty() && !bound.contains(check) {
                bound.push(check.clone());
            }
        }
        bound
    }

    /// `None` if the session needs no renewal.
    ///
    /// # Errors
    /// If the text is not a duration. The message has Consul's words.
    pub fn parsed_ttl(&self) -> Result<Option<Duration>, String> {
        if self.ttl.is_empty() {
            return Ok(None);
        }
        let ttl: GoDuration =
            self.ttl.parse().map_err(|error| format!("Session TTL '{}' invalid: {error}", self.ttl))?;
        // A negative TTL is below every minimum.
        Ok(Some(ttl.to_std().unwrap_or(Duration::from_nanos(1))).filter(|ttl| !ttl.is_zero()))
    }
}

#[cfg(test)]
mod tests {
    use super::super::decode::{self, Unknown};
    use super::*;

    fn parse(body: &str) -> NewSession {
        decode::read(body.as_bytes(), Unknown::Ignored).unwrap()
    }

    #[test]
    fn an_empty_body_is_all_defaults() {
        for body in ["{}", "null", r#"{"TTL": "", "Node": "", "Behavior": "", "LockDelay": null, "Title": "backup"}"#] {
            assert_eq!(parse(body), NewSession::default(), "{body}");
        }
    }

    #[test]
    fn a_lock_delay_is_a_text_or_seconds_or_nanoseconds_and_at_most_a_minute() {
        let cases = [
            (r#""20s""#, 20_000),
            (r#""0s""#, 0),
            ("0", 0),
            ("5", 5_000),
            ("0.5", 500),
            ("999", 60_000),
            ("1000000000", 1_000),
            (r#""5m""#, 60_000),
            ("-1", 0),
        ];
        for (text, millis) in cases {
            let new = parse(&format!("{{\"lockdelay\": {text}}}"));
            assert_eq!(new.lock_delay, Duration::from_millis(millis), "{text}");
        }
    }

    #[test]
    fn an_empty_list_of_checks_takes_the_default_away_and_both_names_count() {
        let checks = |body| parse(body).bound_to();
        assert_eq!(checks("{}"), [SERF_HEALTH]);
        assert_eq!(checks(r#"{"NodeChecks": []}"#), Vec::<String>::new());
        assert_eq!(checks(r#"{"Checks": []}"#), Vec::<String>::new());
        assert_eq!(checks(r#"{"Checks": ["a", ""], "NodeChecks": ["b", "a"]}"#), ["b", "a"]);
        let services = parse(r#"{"ServiceChecks": [{"ID": "s1", "Namespace": ""}]}"#);
        assert_eq!((services.service_checks[0].id.as_str(), services.bound_to()), ("s1", vec![SERF_HEALTH.into()]));
    }

    #[test]
    fn a_ttl_of_nothing_is_none_and_one_below_nothing_is_too_short() {
        let ttl = |text: &str| NewSession { ttl: text.into(), ..NewSession::default() }.parsed_ttl();
        assert_eq!((ttl(""), ttl("0"), ttl("0s")), (Ok(None), Ok(None), Ok(None)));
        assert_eq!(ttl("1m"), Ok(Some(Duration::from_secs(60))));
        assert!(ttl("-5s").unwrap().unwrap() < Duration::from_millis(1));
        assert!(ttl("soon").unwrap_err().starts_with("Session TTL 'soon' invalid: "));
    }
}
