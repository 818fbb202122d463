//! The query of each type of watch, and its flags. The configuration keys of a watch have the same names, without the
//! dash.

use anyhow::{anyhow, bail};
use clap::{Args, ValueEnum};

use crate::api::definition::WatchDefinition;
use crate::client::kv::{key_path, typed};
use crate::client::path::Path;
use crate::client::stream::WatchOptions;

/// What can be watched.
#[derive(ValueEnum, Debug, Clone, Copy, PartialEq, Eq)]
#[value(rename_all = "lower")]
pub enum WatchType {
    /// One key: an object, or null
    Key,
    /// Every key with a prefix
    KeyPrefix,
    /// The services with their tags
    Services,
    /// The nodes
    Nodes,
    /// The instances of a service
    Service,
    /// Health checks, selected by service or by state
    Checks,
    /// Every change of the keys with a prefix
    Events,
    /// User events, which are sent with `quorate event`
    Event,
}

/// What is watched, closer.
#[derive(Args, Debug, Clone, Default)]
#[command(next_help_heading = "What to watch")]
pub struct WatchTargetFlags {
    /// For -type=key: the key to watch
    #[arg(long)]
    key: Option<String>,
    /// For -type=keyprefix or events: the prefix of the keys
    #[arg(long)]
    prefix: Option<String>,
    /// For -type=service or checks: the service's name
    #[arg(long, value_name = "NAME")]
    service: Option<String>,
    /// For -type=service: only instances with this tag; can be repeated
    #[arg(long)]
    tag: Vec<String>,
    /// For -type=service: only instances whose checks all pass
    #[arg(long)]
    passingonly: bool,
    /// For -type=checks: passing, warning, critical or any [default: any]
    #[arg(long)]
    state: Option<String>,
    /// For -type=services, nodes, service or checks: a filter expression
    #[arg(long, value_name = "EXPRESSION")]
    filter: Option<String>,
    /// For -type=events: start after this index [default: now]
    #[arg(long, value_name = "INDEX")]
    since: Option<u64>,
    /// For -type=events: also print each key's previous entry
    #[arg(long)]
    prev: bool,
    /// For -type=event: only events with this name
    #[arg(long)]
    name: Option<String>,
}

/// The prefix of a command's flags.
pub const FLAG: &str = "-";
/// The prefix of configuration keys.
pub const KEY: &str = "";

impl From<&WatchDefinition> for WatchTargetFlags {
    fn from(watch: &WatchDefinition) -> WatchTargetFlags {
        let WatchDefinition { key, prefix, service, tag, state, filter, name, .. } = watch.clone();
        let passingonly = watch.passing_only;
        WatchTargetFlags { key, prefix, service, tag, passingonly, state, filter, name, since: None, prev: false }
    }
}

#[derive(Debug, PartialEq, Eq)]
pub enum WatchPlan {
    /// Repeat a blocking query.
    Query(WatchRequest),
    /// Read the event stream.
    Events(WatchOptions),
}

#[derive(Debug, PartialEq, Eq)]
pub struct WatchRequest {
    /// The path to read.
    pub path: Path,
    pub kind: WatchType,
}

impl WatchType {
    /// As the user types it.
    fn name(self) -> String {
        self.to_possible_value().map(|value| value.get_name().to_owned()).unwrap_or_default()
    }

    /// The error for a missing flag that this type needs. `what` says what the flag is for.
    fn missing_flag(self, dash: &str, name: &str, what: &str) -> anyhow::Error {
        anyhow!("{dash}type={} needs {dash}{name}: {what}", self.name())
    }

    /// The flags that have an effect.
    fn flags(self) -> &'static [&'static str] {
        match self {
            WatchType::Key => &["key"],
            WatchType::KeyPrefix => &["prefix"],
            WatchType::Services | WatchType::Nodes => &["filter"],
            WatchType::Service => &["service", "tag", "passingonly", "filter"],
            WatchType::Checks => &["service", "state", "filter"],
            WatchType::Events => &["prefix", "since", "prev"],
            WatchType::Event => &["name"],
        }
    }
}

impl WatchTargetFlags {
    /// Builds the query. `dash` is the prefix of the names in errors: [`FLAG`] or [`KEY`].
    ///
    /// # Errors
    /// If a flag is missing, or has no effect with this type.
    pub fn plan(&self, kind: WatchType, datacenter: Option<&str>, dash: &str) -> anyhow::Result<WatchPlan> {
        self.check(kind, dash)?;
        let mut path = match kind {
            WatchType::Key => self.build_key_path(dash)?,
            WatchType::KeyPrefix => self.build_prefix_path(dash)?,
            WatchType::Services => Path::new("/v1/catalog/services".into()),
            WatchType::Nodes => Path::new("/v1/catalog/nodes".into()),
            WatchType::Service => self.build_service_path(dash)?,
            WatchType::Checks => self.build_checks_path(dash)?,
            WatchType::Event => {
                let path = Path::new("/v1/event/list".into());
                if self.name.is_some() { path.with("name", self.name.as_deref()) } else { path }
            }
            // This type alone reads a stream, and repeats no query.
            WatchType::Events => {
                let prefix = self.prefix.as_deref().map_or("", typed).into();
                let datacenter = datacenter.map(str::to_owned);
                return Ok(WatchPlan::Events(WatchOptions { prefix, since: self.since, prev: self.prev, datacenter }));
            }
        };
        // `check` has refused a filter for the types that take none.
        if let Some(filter) = &self.filter {
            path = path.with("filter", Some(filter));
        }
        Ok(WatchPlan::Query(WatchRequest { path, kind }))
    }

    fn build_key_path(&self, dash: &str) -> anyhow::Result<Path> {
        let Some(key) = self.key.as_deref().filter(|key| !key.is_empty()) else {
            return Err(WatchType::Key.missing_flag(dash, "key", "the key to watch"));
        };
        if typed(key).is_empty() {
            bail!("{dash}key is empty: name the key to watch, or every key with {dash}type=keyprefix {dash}prefix=");
        }
        Ok(Path::new(key_path(typed(key))))
    }

    /// An empty prefix is allowed, and selects every key.
    fn build_prefix_path(&self, dash: &str) -> anyhow::Result<Path> {
        let Some(prefix) = self.prefix.as_deref() else {
            return Err(WatchType::KeyPrefix.missing_flag(dash, "prefix", "the prefix of the keys"));
        };
        Ok(Path::new(key_path(typed(prefix))).with("recurse", None))
    }

    fn build_service_path(&self, dash: &str) -> anyhow::Result<Path> {
        let Some(name) = self.service.as_deref().filter(|name| !name.is_empty()) else {
            return Err(WatchType::Service.missing_flag(dash, "service", "the service to watch"));
        };
        let mut path = Path::named("/v1/health/service/", name);
        for tag in &self.tag {
            path = path.with("tag", Some(tag));
        }
        if self.passingonly {
            path = path.with("passing", None);
        }
        Ok(path)
    }

    /// Checks are selected either by their service or by their state.
    fn build_checks_path(&self, dash: &str) -> anyhow::Result<Path> {
        if let Some(name) = &self.service {
            if self.state.is_some() {
                bail!("use {dash}service or {dash}state, not both");
            }
            return Ok(Path::named("/v1/health/checks/", name));
        }
        let state = self.state.as_deref().unwrap_or("any");
        if !["any", "passing", "warning", "critical"].contains(&state) {
            bail!("{dash}state={state}: a check is passing, warning or critical, and any stands for all");
        }
        Ok(Path::named("/v1/health/state/", state))
    }

    /// Refuses flags without effect.
    fn check(&self, kind: WatchType, dash: &str) -> anyhow::Result<()> {
        let given = [
            ("key", self.key.is_some()),
            ("prefix", self.prefix.is_some()),
            ("service", self.service.is_some()),
            ("tag", !self.tag.is_empty()),
            ("passingonly", self.passingonly),
            ("state", self.state.is_some()),
            ("filter", self.filter.is_some()),
            ("since", self.since.is_some()),
            ("prev", self.prev),
            ("name", self.name.is_some()),
        ];
        let flags = kind.flags();
        match given.into_iter().find(|(flag, given)| *given && !flags.contains(flag)) {
            None => Ok(()),
            Some((flag, _)) => {
                let flags: Vec<String> = flags.iter().map(|flag| format!("{dash}{flag}")).collect();
                bail!("{dash}{flag} has no effect with {dash}type={}, which takes {}", kind.name(), flags.join(", "))
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    fn asked(kind: WatchType, target: WatchTargetFlags) -> String {
        match target.plan(kind, None, FLAG) {
            Ok(WatchPlan::Query(request)) => request.path.into(),
            Ok(WatchPlan::Events(options)) => format!("{options:?}"),
            Err(error) => error.to_string(),
        }
    }

    fn text(text: &str) -> Option<String> {
        Some(text.to_owned())
    }

    #[test]
    fn each_type_asks_its_own_question() {
        let none = WatchTargetFlags::default;
        let web = || WatchTargetFlags { service: text("web 1"), ..none() };
        for (kind, target, path) in [
            (WatchType::Key, WatchTargetFlags { key: text("/a b/c"), ..none() }, "/v1/kv/a%20b/c"),
            (WatchType::KeyPrefix, WatchTargetFlags { prefix: text("a/"), ..none() }, "/v1/kv/a/?recurse"),
            (WatchType::KeyPrefix, WatchTargetFlags { prefix: text(""), ..none() }, "/v1/kv/?recurse"),
            (WatchType::Services, none(), "/v1/catalog/services"),
            (
                WatchType::Nodes,
                WatchTargetFlags { filter: text("a == b"), ..none() },
                "/v1/catalog/nodes?filter=a%20%3D%3D%20b",
            ),
            (WatchType::Service, web(), "/v1/health/service/web%201"),
            (
                WatchType::Service,
                WatchTargetFlags { tag: vec!["a".into(), "b".into()], passingonly: true, filter: text("x"), ..web() },
                "/v1/health/service/web%201?tag=a&tag=b&passing&filter=x",
            ),
            (WatchType::Checks, web(), "/v1/health/checks/web%201"),
            (WatchType::Checks, none(), "/v1/health/state/any"),
            (WatchType::Checks, WatchTargetFlags { state: text("critical"), ..none() }, "/v1/health/state/critical"),
            (WatchType::Event, WatchTargetFlags { name: text("deploy"), ..none() }, "/v1/event/list?name=deploy"),
        ] {
            assert_eq!(asked(kind, target), path);
        }
        let target = WatchTargetFlags { prefix: text("a/"), since: Some(7), prev: true, ..none() };
        let options = WatchOptions { prefix: b"a/".to_vec(), since: Some(7), prev: true, datacenter: text("dc2") };
        assert_eq!(target.plan(WatchType::Events, Some("dc2"), FLAG).unwrap(), WatchPlan::Events(options));
        assert_eq!(none().plan(WatchType::Events, None, FLAG).unwrap(), WatchPlan::Events(WatchOptions::default()));
    }
}
