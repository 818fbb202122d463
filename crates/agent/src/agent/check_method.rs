//! Reads from a definition how a check gets its results. Refuses a definition with several ways or none, before
//! anything is registered.

use std::time::Duration;

use super::probe::{CheckProbe, ProbeTarget, ProbeTlsOptions};
use crate::api::definition::CheckDefinition;
use crate::api::duration::GoDuration;
use crate::config::CheckRules;
use crate::limits;
use crate::world::real::shell::shell_command;

/// Default timeout of one run of a health check.
const PROBE_TIMEOUT: Duration = Duration::from_secs(10);
/// Default timeout of a check that runs a command.
const COMMAND_TIMEOUT: Duration = Duration::from_secs(30);

/// How a check gets its results.
#[derive(Debug, Clone, PartialEq)]
pub enum CheckMethod {
    /// A program reports them (TTL).
    Report {
        /// The longest time between two reports.
        within: Duration,
    },
    /// It has the status of other checks (alias).
    Follow {
        /// The node of these checks. `None` for the agent's own node.
        node: Option<String>,
        /// The id of their service. `None` for the checks of the node itself.
        service: Option<String>,
    },
    /// The agent runs a probe.
    Probe(CheckProbe),
    /// Its status never changes: a maintenance check.
    Nothing,
}

/// The bytes of its output that a check keeps.
pub(super) fn output_limit(check: &CheckDefinition, rules: &CheckRules) -> usize {
    if check.output_max_size == 0 { rules.output } else { rules.output.min(check.output_max_size as usize) }
}

impl CheckMethod {
    /// Reads the definition of a check.
    ///
    /// # Errors
    /// A sentence that says what is wrong with the definition.
    pub fn of(check: &CheckDefinition, rules: &CheckRules) -> Result<CheckMethod, String> {
        // These fields must be valid for every kind of check.
        let ttl = read_duration("TTL", check.ttl)?;
        let interval = read_duration("Interval", check.interval)?;
        let timeout = read_duration("Timeout", check.timeout)?;
        read_duration("DeregisterCriticalServiceAfter", check.deregister_critical_service_after)?;
        if check.failures_before_warning > check.failures_before_critical && check.failures_before_critical > 0 {
            return Err("FailuresBeforeWarning must not be higher than FailuresBeforeCritical".into());
        }
        let is_alias = !check.alias_node.is_empty() || !check.alias_service.is_empty();
        let targets = targets(check);

        // A check has exactly one of these: a TTL, an alias, or the target of a probe.
        if !ttl.is_zero() {
            if is_alias || !targets.is_empty() || !interval.is_zero() {
                return Err(
                    "a check with a TTL is reported by a program: it has neither an Interval nor anything to look at"
                        .into(),
                );
            }
            return Ok(CheckMethod::Report { within: ttl });
        }
        if is_alias {
            if !targets.is_empty() {
                return Err("a check that follows others has nothing to look at by itself".into());
            }
            return Ok(CheckMethod::Follow {
                node: non_empty(&check.alias_node),
                service: non_empty(&check.alias_service),
            });
        }
        let target = only_target(&targets)?;
        if interval.is_zero() {
            return Err("a check that the agent runs needs an Interval, such as \"10s\"".into());
        }
        let default_timeout = match target {
            ProbeTarget::Command { .. } | ProbeTarget::Docker { .. } => COMMAND_TIMEOUT,
            _ => PROBE_TIMEOUT,
        };
        Ok(CheckMethod::Probe(CheckProbe {
            target: target.clone(),
            interval: interval.max(limits::PROBE_INTERVAL_MIN),
            timeout: if timeout.is_zero() { default_timeout } else { timeout },
            output: output_limit(check, rules),
        }))
    }

    /// The kind as the API calls it.
    pub fn kind(&self) -> &'static str {
        match self {
            CheckMethod::Report { .. } => "ttl",
            CheckMethod::Follow { .. } => "alias",
            CheckMethod::Probe(probe) => probe.target.kind(),
            CheckMethod::Nothing => "maintenance",
        }
    }

    /// Whether this is an alias of checks on the agent's own node, whose name is `local_node`.
    pub fn follows_on(&self, local_node: &str) -> bool {
        matches!(self, CheckMethod::Follow { node, .. } if node.as_ref().is_none_or(|node| node.eq_ignore_ascii_case(local_node)))
    }

    /// Whether it runs commands that the user has written.
    pub fn runs_commands(&self) -> bool {
        matches!(
            self,
            CheckMethod::Probe(CheckProbe { target: ProbeTarget::Command { .. } | ProbeTarget::Docker { .. }, .. })
        )
    }
}

/// Converts the duration in the field `name`, and refuses a negative one.
fn read_duration(name: &str, duration: GoDuration) -> Result<Duration, String> {
    duration.to_std().ok_or_else(|| format!("{name} must not be negative"))
}

fn non_empty(text: &str) -> Option<String> {
    if text.is_empty() { None } else { Some(text.to_owned()) }
}

/// The target of a probe. Refuses a definition with several or none.
fn only_target(targets: &[ProbeTarget]) -> Result<&ProbeTarget, String> {
    match targets {
        [target] => Ok(target),
        [] => Err("a check needs a TTL, or something that the agent looks at: HTTP, TCP, UDP, GRPC, H2PING, Args, \
                   DockerContainerID, OSService or AliasService"
            .into()),
        several => {
            let kinds: Vec<&str> = several.iter().map(ProbeTarget::kind).collect();
            Err(format!("a check is of one kind, and this one is of {}: {}", kinds.len(), kinds.join(", ")))
        }
    }
}

/// All probes that the definition requests.
fn targets(check: &CheckDefinition) -> Vec<ProbeTarget> {
    let tls = || ProbeTlsOptions { server_name: check.tls_server_name.clone(), skip_verify: check.tls_skip_verify };
    let words = command_line(check);
    let named = |text: &str, target: fn(String) -> ProbeTarget| (!text.is_empty()).then(|| target(text.into()));
    let http = (!check.http.is_empty()).then(|| ProbeTarget::Http {
        url: check.http.clone(),
        method: if check.method.is_empty() { "GET".into() } else { check.method.clone() },
        headers: check
            .header
            .iter()
            .flat_map(|(name, all)| all.iter().map(|one| (name.clone(), one.clone())))
            .collect(),
        body: check.body.clone(),
        redirects: !check.disable_redirects,
        tls: tls(),
    });
    let tcp = (!check.tcp.is_empty())
        .then(|| ProbeTarget::Tcp { address: check.tcp.clone(), tls: check.tcp_use_tls.then(tls) });
    let grpc = (!check.grpc.is_empty()).then(|| {
        let (address, service) = check.grpc.split_once('/').unwrap_or((&check.grpc, ""));
        ProbeTarget::Grpc { address: address.into(), service: service.into(), tls: check.grpc_use_tls.then(tls) }
    });
    let h2_ping = (!check.h2_ping.is_empty()).then(|| ProbeTarget::H2Ping {
        address: check.h2_ping.clone(),
        tls: check.h2_ping_use_tls.unwrap_or(true).then(tls),
    });
    let command = match check.docker_container_id.as_str() {
        "" => (!words.is_empty()).then_some(ProbeTarget::Command { words }),
        container => Some(ProbeTarget::Docker { container: container.into(), words }),
    };
    let udp = named(&check.udp, |address| ProbeTarget::Udp { address });
    let os_service = named(&check.os_service, |name| ProbeTarget::OsService { name });
    [http, tcp, udp, grpc, h2_ping, command, os_service].into_iter().flatten().collect()
}

/// The command of a check. `Args` never pass through a shell, which would split and expand them again.
fn command_line(check: &CheckDefinition) -> Vec<String> {
    if !check.args.is_empty() || check.script.is_empty() {
        return check.args.clone();
    }
    if check.docker_container_id.is_empty() {
        return shell_command(&check.script);
    }
    // The shell of a container does not depend on the platform of its host.
    vec![if check.shell.is_empty() { "/bin/sh".into() } else { check.shell.clone() }, "-c".into(), check.script.clone()]
}
