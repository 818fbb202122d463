//! `quorate acl …`, with Consul's flags and output.
//!
//! [`policy`], [`role`] and [`token`] have the commands for one kind each. [`links`] has the flags that roles and
//! tokens share, and [`page`] prints all three. This module never reads rules: the server does.

mod auth_method;
mod binding_rule;
mod links;
mod page;
mod policy;
mod role;
mod template;
mod token;

use std::process::ExitCode;

use anyhow::Context as _;
use clap::{Args, Subcommand, ValueEnum};
use serde_json::json;

use super::context::CliContext;
use super::http_flags::HttpFlags;
use crate::client::acl::{Client, Kind};
use page::AclOutputFlags;

/// Manages access control (ACLs): policies, roles and tokens
#[derive(Subcommand)]
#[command(after_help = "Examples:\n  \
    quorate acl bootstrap                                  creates the first token\n  \
    export CONSUL_HTTP_TOKEN=...                           the SecretID of that token\n  \
    quorate acl policy create -name=web -rules=@web.hcl\n  \
    quorate acl token create -policy-name=web")]
pub enum AclSubcommand {
    /// Manages auth methods, which exchange credentials of other systems for ACL tokens
    #[command(subcommand)]
    AuthMethod(auth_method::AuthMethodCommand),
    /// Manages binding rules, which decide the permissions that a login receives
    #[command(subcommand)]
    BindingRule(binding_rule::BindingRuleCommand),
    /// Creates the first ACL token, which has all permissions
    Bootstrap(AclBootstrapArgs),
    /// Manages policies, which are named sets of access rules
    #[command(subcommand)]
    Policy(policy::PolicyCommand),
    /// Manages roles, which are sets of policies
    #[command(subcommand)]
    Role(role::RoleCommand),
    /// Sets an ACL token that the agent itself uses
    SetAgentToken(SetAgentTokenArgs),
    /// Shows the templated policies, which are built-in access rules for common tasks
    #[command(subcommand)]
    TemplatedPolicy(template::TemplatedPolicyCommand),
    /// Manages ACL tokens, which grant permissions to programs and people
    #[command(subcommand)]
    Token(token::TokenCommand),
}

/// Creates the first ACL token, which has all permissions
///
/// Bootstrapping works only once. If you lose the token, run the command again: the error message explains how to reset
/// access control.
#[derive(Args)]
#[command(after_help = "Examples:\n  \
    quorate acl bootstrap\n  \
    uuidgen | tee secret | quorate acl bootstrap -         uses a secret of your own")]
pub struct AclBootstrapArgs {
    /// A file with the SecretID for the token, or - for standard input [default: a random UUID]
    file: Option<String>,
    #[command(flatten)]
    output: AclOutputFlags,
    #[command(flatten)]
    http: HttpFlags,
}

/// Sets an ACL token that the agent itself uses
///
/// The agent forgets the token when it stops, unless acl.enable_token_persistence is true.
#[derive(Args)]
#[command(after_help = "Examples:\n  \
    quorate acl set-agent-token agent 5b1c8e8a-...\n  \
    quorate acl set-agent-token default @secret\n  \
    quorate acl set-agent-token default ''                 removes the token")]
pub struct SetAgentTokenArgs {
    /// What the agent uses the token for
    #[arg(value_enum, value_name = "TYPE")]
    purpose: AgentTokenKind,
    /// The SecretID of the token, @FILE, or - for standard input
    #[arg(value_name = "TOKEN")]
    secret: String,
    #[command(flatten)]
    http: HttpFlags,
}

/// The names are those of Consul's command.
#[derive(Clone, Copy, ValueEnum)]
#[value(rename_all = "snake_case")]
enum AgentTokenKind {
    /// For requests without a token
    Default,
    /// For the agent's own requests
    Agent,
    /// For managing this agent while no server is reachable
    #[value(aliases = ["agent_recovery", "master", "agent_master"])]
    Recovery,
    /// For services and checks in configuration files
    ConfigFileServiceRegistration,
    /// For DNS queries
    Dns,
    /// For replication from another datacenter
    Replication,
}

impl AgentTokenKind {
    /// The name on the command line, and the name in the API.
    fn names(self) -> (String, String) {
        let name = self.to_possible_value().map(|value| value.get_name().to_owned()).unwrap_or_default();
        let path = if matches!(self, AgentTokenKind::Recovery) { "agent_recovery".into() } else { name.clone() };
        (name, path)
    }
}

pub async fn run(cx: &mut CliContext, acl: AclSubcommand) -> anyhow::Result<ExitCode> {
    match acl {
        AclSubcommand::AuthMethod(command) => auth_method::run(cx, command).await?,
        AclSubcommand::BindingRule(command) => binding_rule::run(cx, command).await?,
        AclSubcommand::TemplatedPolicy(command) => template::run(cx, command).await?,
        AclSubcommand::Bootstrap(bootstrap) => {
            let secret = match bootstrap.file.as_deref() {
                None => None,
                Some("-") => Some(cx.text("-").await?),
                Some(file) => Some(cx.text(&format!("@{file}")).await?),
            };
            let token = bootstrap.http.acl(cx).await?.bootstrap(secret.as_deref().map(str::trim)).await?;
            bootstrap.output.print(cx, &token, |meta| token::page(&token, &Default::default(), meta))?;
        }
        AclSubcommand::Policy(command) => policy::run(cx, command).await?,
        AclSubcommand::Role(command) => role::run(cx, command).await?,
        AclSubcommand::SetAgentToken(set) => {
            let (secret, (name, path)) = (cx.text(&set.secret).await?, set.purpose.names());
            set.http.agent_client(cx).await?;
            set.http.acl(cx).await?.set_agent_token(&path, secret.trim()).await?;
            cx.print(&json!({ "Type": name }), |out| writeln!(out, "ACL token {name:?} set successfully"))?;
        }
        AclSubcommand::Token(command) => token::run(cx, command).await?,
    }
    Ok(ExitCode::SUCCESS)
}

impl HttpFlags {
    async fn acl(&self, cx: &CliContext) -> anyhow::Result<Client> {
        Ok(Client::new(self.client(cx).await?, self.datacenter.clone(), self.stale))
    }
}

/// Selects a policy or a role.
#[derive(Args)]
#[group(required = true, multiple = false)]
struct IdOrNameFlags {
    /// The id, or a unique prefix of the id
    #[arg(long)]
    id: Option<String>,
    /// The name
    #[arg(long)]
    name: Option<String>,
}

/// Selects a policy or a role, and can rename it.
#[derive(Args)]
#[group(required = true, multiple = true)]
struct RenameFlags {
    /// The id, or a unique prefix of the id
    #[arg(long)]
    id: Option<String>,
    /// The current name, or the new name if -id is given
    #[arg(long)]
    name: Option<String>,
}

impl IdOrNameFlags {
    async fn find<K: Kind>(&self, acl: &Client) -> anyhow::Result<K> {
        let name = self.name.as_deref().unwrap_or_default();
        let found = match &self.id {
            Some(id) => acl.read(&acl.whole_id::<K>(id).await?).await?,
            None => acl.named(name).await?,
        };
        let requested = self.id.as_deref().unwrap_or(name);
        found.with_context(|| format!("There is no {0} {requested:?}: quorate acl {0} list shows all", K::NAME))
    }
}

impl RenameFlags {
    /// The selection, and the new name.
    fn split(self) -> (IdOrNameFlags, Option<String>) {
        match self {
            RenameFlags { id: None, name } => (IdOrNameFlags { id: None, name }, None),
            RenameFlags { id, name } => (IdOrNameFlags { id, name: None }, name),
        }
    }
}
