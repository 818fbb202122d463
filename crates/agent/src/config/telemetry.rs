//! `telemetry`, `log_file` and `enable_syslog`: where metrics and the log go.

use std::path::PathBuf;
use std::time::Duration;

use serde::Deserialize;
use serde_json::{Map, Value};

use super::AuditLog;
use super::keys::asks_for_nothing;
use super::raw::parts;
use super::rules::SettingReader;
use crate::api::decode::{self, Unknown};
use crate::error::Result;

/// The settings for the metrics with Consul's names.
#[derive(Debug, Clone, Deserialize)]
#[serde(default)]
pub struct Telemetry {
    pub statsd_address: String,
    pub dogstatsd_addr: String,
    pub dogstatsd_tags: Vec<String>,
    pub metrics_prefix: String,
    /// Whether gauges for statsd lack the name of the host.
    pub disable_hostname: bool,
    /// Beginnings of names, after `+` to allow them or `-` to block them.
    prefix_filter: Vec<String>,
    filter_default: bool,
}

impl Default for Telemetry {
    fn default() -> Self {
        Telemetry {
            statsd_address: String::new(),
            dogstatsd_addr: String::new(),
            dogstatsd_tags: Vec::new(),
            metrics_prefix: "consul".into(),
            disable_hostname: false,
            prefix_filter: Vec::new(),
            filter_default: true,
        }
    }
}

impl Telemetry {
    /// Whether a metric passes the filter. The longest rule counts, and of two equal ones that which blocks.
    pub fn allows(&self, name: &str) -> bool {
        let rules = self.prefix_filter.iter().filter_map(|rule| rule.split_at_checked(1));
        let rule = rules
            .filter(|(_, prefix)| name.starts_with(prefix))
            .max_by_key(|(sign, prefix)| (prefix.len(), *sign == "-"));
        rule.map_or(self.filter_default, |(sign, _)| sign == "+")
    }
}

const USED: [&str; 7] = [
    "statsd_address",
    "dogstatsd_addr",
    "dogstatsd_tags",
    "metrics_prefix",
    "disable_hostname",
    "prefix_filter",
    "filter_default",
];
/// quorate always behaves as these ask.
const IGNORED: [&str; 3] = ["prometheus_retention_time", "retry_failed_connection", "disable_compat_1.9"];
/// Keys of old versions of Consul, and their names now.
const OLD: [(&str, &str); 4] = [
    ("statsd_addr", "statsd_address"),
    ("dogstatsd_addr", "dogstatsd_addr"),
    ("dogstatsd_tags", "dogstatsd_tags"),
    ("statsite_prefix", "metrics_prefix"),
];

/// Reads `telemetry` and the old keys for it. A mistake is a warning, because 0.5.0 starts with any value here.
pub(super) fn metrics(read: &SettingReader, warnings: &mut Vec<String>) -> Telemetry {
    let mut section: Map<String, Value> =
        OLD.iter().filter_map(|(old, key)| Some(((*key).into(), read.value(old)?.clone()))).collect();
    section.extend(read.value("telemetry").into_iter().flat_map(parts).flat_map(Map::clone));
    // Decode each key alone, so that a wrong one does not cost the others.
    section.retain(|key, value| {
        let one = Value::Object(Map::from_iter([(key.clone(), value.clone())]));
        let reason = match decode::from_value::<Telemetry>(one, Unknown::Refused) {
            _ if IGNORED.contains(&&**key) => return false,
            Ok(_) if value.as_str().is_some_and(|text| text.starts_with("unix://")) => {
                "write the HOST:PORT of UDP".into()
            }
            Ok(_) => return true,
            Err(reason) if USED.contains(&&**key) => reason.to_string(),
            Err(_) if asks_for_nothing(value) => return false,
            Err(_) => "metrics go to Prometheus, statsd and DogStatsD".into(),
        };
        warnings.push(format!("{}.{key} has no effect: {reason}", read.source_of("telemetry")));
        false
    });
    let mut telemetry: Telemetry = decode::from_value(section.into(), Unknown::Ignored).unwrap_or_default();
    for rule in telemetry.prefix_filter.extract_if(.., |rule| !rule.starts_with(['+', '-'])) {
        warnings.push(format!(
            "{}.prefix_filter: {rule:?} has no effect: begin it with + or -",
            read.source_of("telemetry")
        ));
    }
    telemetry
}

/// Where the log goes besides standard output.
#[derive(Debug, Clone, Default)]
pub struct LogTargets {
    pub file: Option<AuditLog>,
    /// The number of the facility.
    pub syslog: Option<u8>,
}

/// Reads `log_file` and the keys for syslog. A `log_rotate_max_files` of 0 keeps all old files, and -1 keeps none.
pub(super) fn log_targets(read: &SettingReader) -> Result<LogTargets> {
    let file = |path: &str| -> Result<AuditLog> {
        let mut path = PathBuf::from(if path.ends_with(std::path::is_separator) {
            format!("{path}consul.log")
        } else {
            path.into()
        });
        if path.extension().is_none() {
            path.set_extension("log");
        }
        Ok(AuditLog {
            path,
            bytes: Some(read.limit("log_rotate_bytes", 0, i64::MAX)?.unsigned_abs())
                .filter(|bytes| *bytes > 0)
                .unwrap_or(u64::MAX),
            age: read.optional_duration("log_rotate_duration")?.unwrap_or(Duration::from_secs(24 * 3600)),
            files: match read.number("log_rotate_max_files", 0, -1, i64::MAX)? {
                0 => usize::MAX,
                max => usize::try_from(max).unwrap_or(0),
            },
        })
    };
    let syslog = read.flag("enable_syslog", false).then(|| read.parsed("syslog_facility", facility)).transpose()?;
    Ok(LogTargets {
        file: read.text("log_file").filter(|path| !path.is_empty()).map(file).transpose()?,
        syslog: syslog.map(|facility| facility.unwrap_or(LOCAL0)),
    })
}

const LOCAL0: u8 = 16;

fn facility(name: &str) -> Result<u8, String> {
    let named = ["KERN", "USER", "MAIL", "DAEMON", "AUTH", "SYSLOG", "LPR", "NEWS", "UUCP", "CRON", "AUTHPRIV", "FTP"];
    let upper = name.to_ascii_uppercase();
    let local = (0..8).find(|number| upper == format!("LOCAL{number}")).map(|number| LOCAL0 + number);
    let code = local.or_else(|| (0..).zip(named).find(|(_, known)| *known == upper).map(|(number, _)| number));
    code.ok_or_else(|| format!("{name:?} is no facility: use one like LOCAL0 or DAEMON"))
}
