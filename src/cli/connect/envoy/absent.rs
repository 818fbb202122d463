//! The flags of `consul connect envoy` for features that quorate lacks. Each is refused with its name and the reason.

use anyhow::bail;
use clap::{Arg, ArgAction, ArgMatches, Args, Command, FromArgMatches};

const GATEWAYS: &str = "quorate has no gateways, only sidecars";
const ENTERPRISE: &str = "namespaces and partitions belong to Consul Enterprise";
const METRICS: &str = "Envoy serves only its own metrics, without TLS";

/// Each flag's name, whether it takes a value, and why it is refused.
const FLAGS: &[(&str, bool, &str)] = &[
    ("gateway", true, GATEWAYS),
    ("mesh-gateway", false, GATEWAYS),
    ("register", false, GATEWAYS),
    ("service", true, GATEWAYS),
    ("wan-address", true, GATEWAYS),
    ("bind-address", true, GATEWAYS),
    ("expose-servers", false, GATEWAYS),
    ("deregister-after-critical", true, GATEWAYS),
    ("node-name", true, "a sidecar must be registered with the agent that configures it"),
    ("namespace", true, ENTERPRISE),
    ("partition", true, ENTERPRISE),
    ("prometheus-backend-port", true, METRICS),
    ("prometheus-ca-file", true, METRICS),
    ("prometheus-ca-path", true, METRICS),
    ("prometheus-cert-file", true, METRICS),
    ("prometheus-key-file", true, METRICS),
    ("enable-config-gen-logging", false, "the command has no log, but -bootstrap shows its result"),
];

/// The first of [`FLAGS`] that is given, and its reason.
pub struct AbsentFlags(Option<(&'static str, &'static str)>);

impl AbsentFlags {
    pub fn refuse(&self) -> anyhow::Result<()> {
        match self.0 {
            Some((name, reason)) => bail!("-{name} is not supported: {reason}"),
            None => Ok(()),
        }
    }
}

impl FromArgMatches for AbsentFlags {
    fn from_arg_matches(matches: &ArgMatches) -> Result<Self, clap::Error> {
        let is_given = |name: &str, takes_value: bool, reason: &str| match takes_value {
            // Every cluster has the default namespace and partition.
            true => matches.get_one::<String>(name).is_some_and(|value| reason != ENTERPRISE || value != "default"),
            false => matches.get_flag(name),
        };
        let first = FLAGS.iter().find(|(name, takes_value, reason)| is_given(name, *takes_value, reason));
        Ok(AbsentFlags(first.map(|&(name, _, reason)| (name, reason))))
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), clap::Error> {
        *self = Self::from_arg_matches(matches)?;
        Ok(())
    }
}

impl Args for AbsentFlags {
    fn augment_args(command: Command) -> Command {
        command.args(FLAGS.iter().map(|&(name, takes_value, reason)| {
            let action = if takes_value { ArgAction::Set } else { ArgAction::SetTrue };
            Arg::new(name).long(name).action(action).help(reason).hide(true)
        }))
    }

    fn augment_args_for_update(command: Command) -> Command {
        Self::augment_args(command)
    }
}
