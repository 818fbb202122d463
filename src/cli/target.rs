//! What each command acts on, and whether it destroys something there.
//!
//! Every command has a row in [`COMMANDS`]. The row decides whether the current context applies (`http_flags`), and
//! whether the command names its target before it acts.

use std::cell::Cell;

use super::argv::CommandLine;
use super::context::CliContext;
use super::fence::FenceFlags;
use super::http_flags::{ADDRESS_VARIABLES, CONTEXT_VARIABLE, LOCK_TARGET_VARIABLE, TOKEN_VARIABLES, is_replaced};
use CommandEffect::{Destroys, Keeps};
use CommandScope::{Cluster, Host, Local};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum CommandScope {
    /// The files and processes of this machine. The command contacts no agent.
    Local,
    /// One agent: that of this host, unless a flag or a variable names another. The current context does not apply.
    Host,
    /// The cluster, through any of its agents.
    Cluster,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum CommandEffect {
    /// The command reads, adds, or overwrites what its arguments name.
    Keeps,
    /// The command can delete data, end somebody's access, or stop an agent.
    Destroys,
}

/// In alphabetical order. A row with a flag wins over its command's row if the flag is given.
const COMMANDS: &[(&str, CommandScope, CommandEffect)] = &[
    ("acl auth-method create", Cluster, Keeps),
    ("acl auth-method delete", Cluster, Destroys),
    ("acl auth-method list", Cluster, Keeps),
    ("acl auth-method read", Cluster, Keeps),
    ("acl auth-method update", Cluster, Keeps),
    ("acl binding-rule create", Cluster, Keeps),
    ("acl binding-rule delete", Cluster, Destroys),
    ("acl binding-rule list", Cluster, Keeps),
    ("acl binding-rule read", Cluster, Keeps),
    ("acl binding-rule update", Cluster, Keeps),
    ("acl bootstrap", Cluster, Keeps),
    ("acl policy create", Cluster, Keeps),
    ("acl policy delete", Cluster, Destroys),
    ("acl policy list", Cluster, Keeps),
    ("acl policy read", Cluster, Keeps),
    ("acl policy update", Cluster, Keeps),
    ("acl role create", Cluster, Keeps),
    ("acl role delete", Cluster, Destroys),
    ("acl role list", Cluster, Keeps),
    ("acl role read", Cluster, Keeps),
    ("acl role update", Cluster, Keeps),
    ("acl set-agent-token", Host, Keeps),
    ("acl templated-policy list", Cluster, Keeps),
    ("acl templated-policy preview", Cluster, Keeps),
    ("acl templated-policy read", Cluster, Keeps),
    ("acl token clone", Cluster, Keeps),
    ("acl token create", Cluster, Keeps),
    ("acl token delete", Cluster, Destroys),
    ("acl token list", Cluster, Keeps),
    ("acl token read", Cluster, Keeps),
    ("acl token update", Cluster, Keeps),
    ("agent", Local, Keeps),
    ("bench", Cluster, Keeps),
    ("catalog datacenters", Cluster, Keeps),
    ("catalog nodes", Cluster, Keeps),
    ("catalog services", Cluster, Keeps),
    ("completion", Local, Keeps),
    ("config delete", Cluster, Destroys),
    ("config list", Cluster, Keeps),
    ("config read", Cluster, Keeps),
    ("config write", Cluster, Keeps),
    ("connect ca get-config", Cluster, Keeps),
    ("connect ca rotate", Cluster, Destroys),
    ("connect ca set-config", Cluster, Destroys),
    ("connect envoy", Host, Keeps),
    ("connect expose", Local, Keeps),
    ("connect proxy", Host, Keeps),
    ("context add", Local, Keeps),
    ("context list", Local, Keeps),
    ("context remove", Local, Destroys),
    ("context use", Local, Keeps),
    ("debug", Host, Keeps),
    ("doctor", Cluster, Keeps),
    ("doctor -local", Host, Keeps),
    ("etcd import", Cluster, Keeps),
    ("etcd import -cancel", Cluster, Destroys),
    ("etcd import -overwrite-source", Cluster, Destroys),
    ("event", Cluster, Keeps),
    ("exec", Cluster, Destroys),
    ("force-leave", Cluster, Destroys),
    ("info", Host, Keeps),
    ("intention check", Cluster, Keeps),
    ("intention create", Cluster, Keeps),
    ("intention delete", Cluster, Destroys),
    ("intention get", Cluster, Keeps),
    ("intention list", Cluster, Keeps),
    ("intention match", Cluster, Keeps),
    ("join", Host, Keeps),
    ("join-token create", Cluster, Keeps),
    ("join-token disable", Cluster, Destroys),
    ("join-token enable", Cluster, Keeps),
    ("join-token enforce", Cluster, Destroys),
    ("join-token hosts", Cluster, Keeps),
    ("join-token list", Cluster, Keeps),
    ("join-token prepare", Local, Keeps),
    ("join-token revoke", Cluster, Destroys),
    ("keygen", Local, Keeps),
    ("keyring", Cluster, Keeps),
    ("keyring -remove", Cluster, Destroys),
    ("kv delete", Cluster, Destroys),
    ("kv diff", Cluster, Keeps),
    ("kv draft discard", Cluster, Destroys),
    ("kv draft list", Cluster, Keeps),
    ("kv draft publish", Cluster, Destroys),
    ("kv erase", Cluster, Destroys),
    ("kv export", Cluster, Keeps),
    ("kv get", Cluster, Keeps),
    ("kv import", Cluster, Keeps),
    ("kv log", Cluster, Keeps),
    ("kv promote", Cluster, Keeps),
    ("kv promote -prune", Cluster, Destroys),
    ("kv push", Cluster, Keeps),
    ("kv push -prune", Cluster, Destroys),
    ("kv put", Cluster, Keeps),
    ("kv restore", Cluster, Destroys),
    ("kv rollback", Cluster, Destroys),
    ("kv rule delete", Cluster, Destroys),
    ("kv rule list", Cluster, Keeps),
    ("kv rule set", Cluster, Keeps),
    ("kv simulate-hosts", Cluster, Keeps),
    ("kv status", Cluster, Keeps),
    ("kv sync", Cluster, Keeps),
    ("leave", Host, Destroys),
    ("lock", Cluster, Keeps),
    ("login", Cluster, Keeps),
    ("logout", Cluster, Destroys),
    ("maint", Host, Keeps),
    ("man", Local, Keeps),
    ("members", Cluster, Keeps),
    ("monitor", Host, Keeps),
    ("operator autopilot get-config", Cluster, Keeps),
    ("operator autopilot set-config", Cluster, Keeps),
    ("operator autopilot state", Cluster, Keeps),
    ("operator cluster set", Cluster, Keeps),
    ("operator cluster status", Cluster, Keeps),
    ("operator declare-successor", Cluster, Destroys),
    ("operator raft list-peers", Cluster, Keeps),
    ("operator raft recover", Local, Destroys),
    ("operator raft remove-peer", Cluster, Destroys),
    ("operator raft transfer-leader", Cluster, Keeps),
    ("operator unfollow", Cluster, Destroys),
    ("operator unfollow -data-dir", Local, Destroys),
    ("operator usage instances", Cluster, Keeps),
    ("quota delete", Cluster, Destroys),
    ("quota list", Cluster, Keeps),
    ("quota set", Cluster, Keeps),
    ("reload", Host, Keeps),
    ("rotate admin", Cluster, Destroys),
    ("rotate all", Cluster, Destroys),
    ("rotate ca", Cluster, Destroys),
    ("rotate gossip", Cluster, Destroys),
    ("rtt", Cluster, Keeps),
    ("services deregister", Host, Destroys),
    ("services health", Cluster, Keeps),
    ("services list", Host, Keeps),
    ("services register", Host, Keeps),
    ("session create", Cluster, Keeps),
    ("session destroy", Cluster, Destroys),
    ("session info", Cluster, Keeps),
    ("session list", Cluster, Keeps),
    ("session release", Cluster, Destroys),
    ("session renew", Cluster, Keeps),
    ("snapshot inspect", Local, Keeps),
    ("snapshot open", Local, Keeps),
    ("snapshot restore", Cluster, Destroys),
    ("snapshot save", Cluster, Keeps),
    ("snapshot verify", Cluster, Keeps),
    ("status", Cluster, Keeps),
    ("tls ca create", Local, Keeps),
    ("tls cert create", Local, Keeps),
    ("txn", Cluster, Destroys),
    ("usage", Cluster, Keeps),
    ("validate", Local, Keeps),
    ("version", Local, Keeps),
    ("watch", Cluster, Keeps),
    ("xds bootstrap", Host, Keeps),
    ("xds clients", Host, Keeps),
    ("zookeeper import", Cluster, Keeps),
    ("zookeeper import -cancel", Cluster, Destroys),
    ("zookeeper import -overwrite-source", Cluster, Destroys),
];

/// What applies to the running command.
pub(super) struct CommandTarget {
    pub scope: CommandScope,
    pub effect: CommandEffect,
    /// Whether the environment has a token, which `-context` has replaced.
    pub ignores_token: bool,
    pub fence: FenceFlags,
    is_named: Cell<bool>,
}

impl Default for CommandTarget {
    /// The most careful choice, for a command without a row.
    fn default() -> CommandTarget {
        CommandTarget {
            scope: Host,
            effect: Destroys,
            ignores_token: false,
            fence: FenceFlags::default(),
            is_named: Cell::new(false),
        }
    }
}

impl CommandTarget {
    fn of(line: &CommandLine) -> CommandTarget {
        let applies = |row: &str| match row.split_once(" -") {
            Some((command, flag)) => command == line.path && line.has_flag(flag),
            None => row == line.path,
        };
        let Some(&(_, scope, effect)) = COMMANDS.iter().rfind(|(row, ..)| applies(row)) else {
            return CommandTarget::default();
        };
        CommandTarget {
            scope,
            effect: if line.has_flag("dry-run") { Keeps } else { effect },
            ..CommandTarget::default()
        }
    }
}

impl CliContext {
    /// Applies a command's row, and hides the variables that must not choose its target.
    pub(super) fn choose_target(&mut self, line: &CommandLine) {
        self.target = CommandTarget::of(line);
        if line.has_flag("context") {
            self.target.ignores_token = TOKEN_VARIABLES.iter().any(|name| (self.var)(name).is_some());
            self.hide_variables(|name, _| is_replaced(name));
        }
        match (self.target.scope, (self.var)(LOCK_TARGET_VARIABLE)) {
            // `quorate lock` has passed its context on, which says where the lock is, and not which host is meant.
            (Host, Some(inherited)) => self.hide_variables(move |name, value| {
                (name == CONTEXT_VARIABLE || ADDRESS_VARIABLES.contains(&name))
                    && inherited.split(' ').any(|word| word == value)
            }),
            (Local, _) => self.name_target(|| match line.flags.iter().find(|flag| flag.name == "data-dir") {
                Some(dir) => format!("the directory {} of this machine", dir.value.display()),
                None => "this machine".into(),
            }),
            _ => {}
        }
    }

    /// Says once on standard error what a destructive command acts on.
    pub(super) fn name_target(&self, target: impl FnOnce() -> String) {
        if self.target.effect == Destroys && !self.target.is_named.replace(true) {
            // A closed standard error does not fail the command.
            let _ = writeln!(self.err, "Target: {}", target());
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use clap::CommandFactory as _;

    use super::*;
    use crate::cli::Cli;
    use crate::cli::tests::commands;

    #[test]
    fn every_command_has_a_row_and_every_row_a_command() {
        assert!(COMMANDS.windows(2).all(|pair| pair[0].0 < pair[1].0), "the rows are sorted");
        let all = BTreeMap::from_iter(commands(&Cli::command()));
        let has_flag = |path: &str, flag: &str| all[path].get_arguments().any(|arg| arg.get_long() == Some(flag));
        for path in all.keys() {
            let (_, scope, _) =
                COMMANDS.iter().find(|(row, ..)| row == path).unwrap_or_else(|| panic!("{path}: no row"));
            // It saves the HTTP flags, and does not use them.
            let contacts_agent = has_flag(path, "http-addr") && path != "context add";
            assert_eq!(*scope != Local, contacts_agent, "{path}");
        }
        for (row, ..) in COMMANDS {
            let (path, flag) = row.split_once(" -").unwrap_or((row, ""));
            assert!(all.contains_key(path) && (flag.is_empty() || has_flag(path, flag)), "{row}: no such command");
        }
    }
}
