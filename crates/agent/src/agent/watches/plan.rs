//! The query of each type of watch, and its flags. The configuration keys of a watch have the same names, without the
//! dash.

use anyhow::bail;
use clap::{Args, ValueEnum};

use crate::api::definition::WatchDefinition;
use crate::client::kv::{key_path, typed};
use crate::client::path::Path;
use crate::client::stream::WatchOptions;

/// What can be watched.
#[derive(ValueEnum, Debug, Clone, Copy, PartialEq, Eq)]
#[value(rename_all = "lower")]
pub enum Kind {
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
pub struct Target {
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

impl From<&WatchDefinition> for Target {
    fn from(watch: &WatchDefinition) -> Target {
        let WatchDefinition { key, prefix, service, tag, state, filter, name, .. } = watch.clone();
        let passingonly = watch.passing_only;
        Target { key, prefix, service, tag, passingonly, state, filter, name, since: None, prev: false }
    }
}

#[derive(Debug, PartialEq, Eq)]
pub enum Plan {
    /// Repeat a blocking query.
    Query(WatchRequest),
    /// Read the event stream.
    Events(WatchOptions),
}

#[derive(Debug, PartialEq, Eq)]
pub struct WatchRequest {
    /// The path to read.
    pub path: Path,
    pub kind: Kind,
}

impl Kind {
    /// As the user types it.
    fn name(self) -> String {
        self.to_possible_value().map(|value| value.get_name().to_owned()).unwrap_or_default()
    }

    /// The flags that have an effect.
    fn flags(self) -> &'static [&'static str] {
        match self {
            Kind::Key => &["key"],
            Kind::KeyPrefix => &["prefix"],
            Kind::Services | Kind::Nodes => &["filter"],
            Kind::Service => &["service", "tag", "passingonly", "filter"],
            Kind::Checks => &["service", "state", "filter"],
            Kind::Events => &["prefix", "since", "prev"],
            Kind::Event => &["name"],
        }
    }
}

impl Target {
    /// Builds the query. `dash` is the prefix of the names in errors: [`FLAG`] or [`KEY`].
    ///
    /// # Errors
    /// If a flag is missing, or has no effect with this type.
    pub fn plan(&self, kind: Kind, datacenter: Option<&str>, dash: &str) -> anyhow::Result<Plan> {
        self.check(kind, dash)?;
        let needed = |name: &str, what: &str, given: &Option<String>| match given {
            Some(given) if !given.is_empty() || name == "prefix" => Ok(given.clone()),
            _ => bail!("{dash}type={} needs {dash}{name}: {what}", kind.name()),
        };
        let path = match kind {
            Kind::Key => {
                let key = needed("key", "the key to watch", &self.key)?;
                if typed(&key).is_empty() {
                    bail!(
                        "{dash}key is empty: name the key to watch, or every key with {dash}type=keyprefix {dash}prefix="
                    );
                }
                return Ok(Plan::Query(WatchRequest { path: Path::new(key_path(typed(&key))), kind }));
            }
            Kind::KeyPrefix => {
                let prefix = needed("prefix", "the prefix of the keys", &self.prefix)?;
                Path::new(key_path(typed(&prefix))).with("recurse", None)
            }
            Kind::Services => Path::new("/v1/catalog/services".into()),
            Kind::Nodes => Path::new("/v1/catalog/nodes".into()),
            Kind::Service => {
                let name = needed("service", "the service to watch", &self.service)?;
                let path = Path::named("/v1/health/service/", &name);
                let path = self.tag.iter().fold(path, |path, tag| path.with("tag", Some(tag)));
                if self.passingonly { path.with("passing", None) } else { path }
            }
            Kind::Checks => match (&self.service, &self.state) {
                (Some(_), Some(_)) => {
                    bail!("use {dash}service or {dash}state, not both")
                }
                (Some(name), None) => Path::named("/v1/health/checks/", name),
                (None, state) => {
                    let state = state.as_deref().unwrap_or("any");
                    if !["any", "passing", "warning", "critical"].contains(&state) {
                        bail!("{dash}state={state}: a check is passing, warning or critical, and any stands for all");
                    }
                    Path::named("/v1/health/state/", state)
                }
            },
            Kind::Events => {
                let prefix = self.prefix.as_deref().map_or("", typed).into();
                let datacenter = datacenter.map(str::to_owned);
                return Ok(Plan::Events(WatchOptions { prefix, since: self.since, prev: self.prev, datacenter }));
            }
            Kind::Event => {
                let path = Path::new("/v1/event/list".into());
                if self.name.is_some() { path.with("name", self.name.as_deref()) } else { path }
            }
        };
        let path = match &self.filter {
            Some(filter) => path.with("filter", Some(filter)),
            None => path,
        };
        Ok(Plan::Query(WatchRequest { path, kind }))
    }

    /// Refuses flags without effect.
    fn check(&self, kind: Kind, dash: &str) -> anyhow::Result<()> {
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
    fn asked(kind: Kind, target: Target) -> String {
        match target.plan(kind, None, FLAG) {
            Ok(Plan::Query(request)) => request.path.into(),
            Ok(Plan::Events(options)) => format!("{options:?}"),
            Err(error) => error.to_string(),
        }
    }

    fn text(text: &str) -> Option<String> {
        Some(text.to_owned())
    }

    #[test]
    fn each_type_asks_its_own_question() {
        let none = Target::default;
        let web = || Target { service: text("web 1"), ..none() };
        for (kind, target, path) in [
            (Kind::Key, Target { key: text("/a b/c"), ..none() }, "/v1/kv/a%20b/c"),
            (Kind::KeyPrefix, Target { prefix: text("a/"), ..none() }, "/v1/kv/a/?recurse"),
            (Kind::KeyPrefix, Target { prefix: text(""), ..none() }, "/v1/kv/?recurse"),
            (Kind::Services, none(), "/v1/catalog/services"),
            (Kind::Nodes, Target { filter: text("a == b"), ..none() }, "/v1/catalog/nodes?filter=a%20%3D%3D%20b"),
            (Kind::Service, web(), "/v1/health/service/web%201"),
            (
                Kind::Service,
                Target { tag: vec!["a".into(), "b".into()], passingonly: true, filter: text("x"), ..web() },
                "/v1/health/service/web%201?tag=a&tag=b&passing&filter=x",
            ),
            (Kind::Checks, web(), "/v1/health/checks/web%201"),
            (Kind::Checks, none(), "/v1/health/state/any"),
            (Kind::Checks, Target { state: text("critical"), ..none() }, "/v1/health/state/critical"),
            (Kind::Event, Target { name: text("deploy"), ..none() }, "/v1/event/list?name=deploy"),
        ] {
            assert_eq!(asked(kind, target), path);
        }
        let target = Target { prefix: text("a/"), since: Some(7), prev: true, ..none() };
        let options = WatchOptions { prefix: b"a/".to_vec(), since: Some(7), prev: true, datacenter: text("dc2") };
        assert_eq!(target.plan(Kind::Events, Some("dc2"), FLAG).unwrap(), Plan::Events(options));
        assert_eq!(none().plan(Kind::Events, None, FLAG).unwrap(), Plan::Events(WatchOptions::default()));
    }
}
