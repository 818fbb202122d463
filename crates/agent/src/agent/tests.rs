//! Runs the scripts in `testscripts/`. Each script is named after the behaviour of [`LocalState`] that it shows. The
//! commands:
//!
//! ```text
//! allow scripts|local-scripts            what the configuration allows
//! register JSON [replace-checks=true]    deregister ID        services
//! check JSON                             drop-check ID        checks
//! pass|warn|fail ID [NOTE]               reports of programs
//! maintain [SERVICE] [reason=TEXT]       end-maintenance [SERVICE]
//! reload JSON                            a configuration with Services and Checks
//! wait SECONDS                           lets time pass, and starts the checks that are due
//! found ID STATUS [OUTPUT]               the result of a check that was started
//! reap                                   removes services that have been critical for too long
//! keep-states                            stores the status of all checks, as an agent does every second
//! restart                                restarts with the stored definitions and states
//! crash                                  restarts with the stored definitions only
//! told                                   shows what the cluster receives now
//! ```
//! After each command that changes something, the script shows what the cluster receives at once.

use std::collections::BTreeMap;
use std::error::Error;
use std::fmt::Write as _;
use std::path::Path;

use goldenscript::Command as Line;
use quorate_testkit::script::{Arguments, split};
use serde::Deserialize;

use super::anti_entropy;
use super::files::CheckStates;
use super::local::{DefinitionSource, DueCheck, LocalState, PersistedDefinition, RegistrationError, RegistrationId};
use super::probe::ProbeResult;
use crate::api::decode::{self, Unknown};
use crate::api::definition::{CheckDefinition, ServiceDefinition};
use crate::config::CheckRules;
use crate::state::Command;
use crate::state::catalog::{CheckStatus, Node};
use crate::world::Instant;

type Output = Result<String, Box<dyn Error>>;

struct Runner {
    local: LocalState,
    rules: CheckRules,
    now: Instant,
    /// The running checks.
    running: BTreeMap<String, DueCheck>,
    files: BTreeMap<RegistrationId, PersistedDefinition>,
    states: CheckStates,
    configuration: Configuration,
}

#[derive(Clone, Default, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
struct Configuration {
    services: Vec<ServiceDefinition>,
    checks: Vec<CheckDefinition>,
}

fn json<T: serde::de::DeserializeOwned>(text: &str) -> Result<T, String> {
    decode::read(text.as_bytes(), Unknown::Refused).map_err(|error| error.to_string())
}

/// Checks the JSON of a command.
fn readable(command: &str, text: &str) -> Result<(), String> {
    match command {
        "register" => json::<ServiceDefinition>(text).map(drop),
        "check" => json::<CheckDefinition>(text).map(drop),
        _ => json::<Configuration>(text).map(drop),
    }
}

fn status(word: &str) -> CheckStatus {
    match word {
        "passing" | "pass" => CheckStatus::Passing,
        "warning" | "warn" => CheckStatus::Warning,
        _ => CheckStatus::Critical,
    }
}

impl goldenscript::Runner for Runner {
    type Command = Line;

    fn run(&mut self, line: &Line, _: &goldenscript::Context) -> Output {
        let mut args = line.consume_args();
        if line.args.iter().any(|arg| split(arg).1.starts_with('{'))
            && let Err(message) = readable(&line.name, split(&line.args[0]).1)
        {
            return Ok(format!("unreadable: {message}\n"));
        }
        let mut word = || args.next_pos().map(str::to_owned);
        let (first, second, third) = (word().unwrap_or_default(), word(), word());
        let (now, local) = (self.now, &mut self.local);
        let mut lines = String::new();
        let done = match line.name.as_str() {
            "allow" => {
                self.rules.local_scripts = true;
                self.rules.remote_scripts = first == "scripts";
                local.reload(self.rules, Vec::new(), Vec::new(), now)
            }
            "register" => {
                let replace = args.parse_key("replace-checks")?.unwrap_or(false);
                local.register(json(&first)?, DefinitionSource::Program, replace, now)
            }
            "deregister" => local.deregister(&first, now),
            "check" => local.register_check(json(&first)?, DefinitionSource::Program, now),
            "drop-check" => local.deregister_check(&first, now),
            name @ ("pass" | "warn" | "fail") => local.report(&first, status(name), &second.unwrap_or_default(), now),
            "maintain" => {
                let reason = args.take_key("reason").map(str::to_owned).unwrap_or_default();
                local.maintain(Some(first.as_str()).filter(|id| !id.is_empty()), Some(&reason), now)
            }
            "end-maintenance" => local.maintain(Some(first.as_str()).filter(|id| !id.is_empty()), None, now),
            "reload" => {
                let new: Configuration = json(&first)?;
                let Configuration { services, checks } = new.clone();
                local.reload(self.rules, services, checks, now).inspect(|()| self.configuration = new)
            }
            "wait" => {
                let until = now + std::time::Duration::from_secs_f64(first.parse()?);
                while let Some(next) = self.local.next_due().filter(|next| *next <= until) {
                    for due in self.local.due(next, 100) {
                        writeln!(lines, "{:>6.1} s  {} is due", next.since(Instant(0)).as_secs_f64(), due.id)?;
                        self.running.insert(due.id.clone(), due);
                    }
                }
                self.now = until;
                Ok(())
            }
            "found" => {
                let due = self.running.remove(&first).ok_or("it does not run")?;
                let result =
                    ProbeResult { status: status(&second.unwrap_or_default()), output: third.unwrap_or_default() };
                local.record_result(&due.id, due.run, result, now);
                Ok(())
            }
            "reap" => {
                local.reap(now).iter().try_for_each(|id| writeln!(lines, "deregistered {id}"))?;
                Ok(())
            }
            "keep-states" => {
                self.states = local.states_to_persist();
                Ok(())
            }
            "restart" | "crash" => {
                if line.name == "restart" {
                    self.states = local.states_to_persist();
                }
                *local = LocalState::new("n1".into(), self.rules);
                let Configuration { services, checks } = self.configuration.clone();
                let done = local.load(self.files.values().cloned().collect(), services, checks, now);
                local.remember(self.states.clone(), now);
                done
            }
            "services" => {
                for entry in local.services() {
                    let service = &entry.service;
                    writeln!(lines, "{} {}:{} {:?}", service.id, service.name, service.port, service.tags)?;
                }
                return Ok(lines);
            }
            "checks" => {
                for entry in local.checks() {
                    let check = &entry.check;
                    let of = if check.service_id.is_empty() { "the node" } else { &check.service_id };
                    let status_changes = LocalState::status_changes(entry, now);
                    writeln!(
                        lines,
                        "{} {:?} of {of}, {}: {:?} {:?}, {status_changes} changes",
                        check.id, check.name, check.kind, check.status, check.output
                    )?;
                }
                return Ok(lines);
            }
            "told" => Ok(()),
            other => return Err(format!("no command {other}").into()),
        };
        args.reject_next()?;
        match done {
            Ok(()) => {}
            Err(RegistrationError::Invalid(message)) => writeln!(lines, "invalid: {message}")?,
            Err(RegistrationError::Missing(message)) => writeln!(lines, "missing: {message}")?,
            Err(RegistrationError::Denied(message)) => writeln!(lines, "denied: {message}")?,
        }
        for (item, persisted, change) in self.local.unpersisted() {
            self.local.mark_persisted(&item, change);
            match persisted {
                Some(persisted) => drop(self.files.insert(item, persisted)),
                None => drop(self.files.remove(&item)),
            }
        }
        let items = self.local.unsent(self.now, 100);
        let node = Node { name: "n1".into(), ..Node::default() };
        for (items, command) in anti_entropy::commands(&self.local, &node, items) {
            items.iter().for_each(|item| self.local.synced(item));
            writeln!(lines, "-> {}", heard(&command))?;
        }
        Ok(lines)
    }
}

/// A command to the cluster, in one line.
fn heard(command: &Command) -> String {
    match command {
        Command::Register(all) => {
            let service = all.service.as_ref().map(|service| format!("service {}", service.id));
            let checks =
                all.checks.iter().map(|check| format!("check {} {:?} {:?}", check.id, check.status, check.output));
            service.into_iter().chain(checks).collect::<Vec<_>>().join(", ")
        }
        Command::Deregister { service: Some(id), .. } => format!("no service {id}"),
        Command::Deregister { check: Some(id), .. } => format!("no check {id}"),
        other => format!("{other:?}"),
    }
}

#[test]
fn scripts() {
    for file in std::fs::read_dir(Path::new("src/agent/testscripts")).unwrap() {
        let rules = CheckRules::default();
        let local = LocalState::new("n1".into(), rules);
        let (running, files, states) = Default::default();
        let mut runner =
            Runner { configuration: Configuration::default(), local, rules, now: Instant(0), running, files, states };
        goldenscript::run(&mut runner, file.unwrap().path()).unwrap();
    }
}

#[test]
fn thousands_of_checks_are_spread_again_after_all_were_held_up() {
    let mut local = LocalState::new("n1".into(), CheckRules::default());
    for number in 0..1000 {
        let check = format!(r#"{{"Name": "{number}", "TCP": "a:1", "Interval": "10s"}}"#);
        local.register_check(json(&check).unwrap(), DefinitionSource::Program, Instant(0)).unwrap();
    }
    let second = std::time::Duration::from_secs(1);
    let mut now = Instant(0) + second * 100;
    let mut looks = Vec::new();
    for _ in 0..13 {
        let due = local.due(now, usize::MAX);
        looks.push(due.len());
        due.iter().for_each(|due| {
            local.record_result(
                &due.id,
                due.run,
                ProbeResult { status: CheckStatus::Passing, output: String::new() },
                now,
            )
        });
        now = now + second;
    }
    assert_eq!(looks[0], 1000);
    assert!(looks[1..].iter().all(|looks| *looks < 150), "{looks:?}");
    assert!(looks[3..].iter().sum::<usize>() > 900, "{looks:?}");
}

#[test]
fn a_service_is_told_with_its_checks_also_among_many() {
    let mut local = LocalState::new("n1".into(), CheckRules::default());
    for number in 0..100 {
        let service =
            format!(r#"{{"Name": "s{number}", "Checks": [{{"TTL": "1m"}}, {{"TCP": "a:1", "Interval": "10s"}}]}}"#);
        local.register(json(&service).unwrap(), DefinitionSource::Program, false, Instant(0)).unwrap();
    }
    let mut synced = 0;
    while local.next_unsent().is_some() {
        let items = local.unsent(Instant(0), 10);
        assert!(items.len() <= 12);
        for (covered, _) in anti_entropy::commands(&local, &Node::default(), items) {
            assert!(
                matches!(covered[..], [RegistrationId::Service(_), RegistrationId::Check(_), RegistrationId::Check(_)]),
                "{covered:?}"
            );
            synced += 1;
        }
    }
    assert_eq!(synced, 100);
}

#[test]
fn a_ttl_expires_behind_checks_that_wait_for_their_turn() {
    let (mut local, at) =
        (LocalState::new("n".into(), CheckRules::default()), |seconds: u64| Instant(seconds * 1_000_000_000));
    for text in
        [r#"{"Name": "slow", "TCP": "a:1", "Interval": "1s"}"#, r#"{"Name": "ttl", "TTL": "5s", "Status": "passing"}"#]
    {
        let check: CheckDefinition = json(text).unwrap();
        local.register_check(check, DefinitionSource::Program, at(0)).unwrap();
    }
    local.expire_reports(at(5));
    assert_eq!(local.check("ttl").unwrap().check.status, CheckStatus::Critical);
    assert_eq!(local.due(at(5), 9).len(), 1);
}
