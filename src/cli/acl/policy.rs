//! `quorate acl policy …`

use clap::{Args, Subcommand};
use serde_json::{Value, json};

use super::page::{AclOutputFlags, AclTextLayout};
use super::{IdOrNameFlags, RenameFlags};
use crate::api::acl::{Policy, PolicyHead};
use crate::cli::context::CliContext;
use crate::cli::http_flags::HttpFlags;

/// Manages policies, which are named sets of access rules
#[derive(Subcommand)]
#[command(after_help = "Examples:\n  \
    quorate acl policy create -name=web -rules='key_prefix \"web/\" { policy = \"write\" }'\n  \
    quorate acl policy list\n  \
    quorate acl policy read -name=web\n  \
    quorate acl policy update -name=web -rules=@web.hcl\n  \
    quorate acl policy delete -name=web")]
pub enum PolicyCommand {
    /// Creates a policy
    Create(PolicyCreateArgs),
    /// Deletes a policy
    Delete(PolicyDeleteArgs),
    /// Lists all policies
    List(PolicyListArgs),
    /// Shows a policy and its rules
    Read(PolicyReadArgs),
    /// Updates a policy
    Update(PolicyUpdateArgs),
}

/// Creates a policy
#[derive(Args)]
#[command(after_help = "Examples:\n  \
    quorate acl policy create -name=web -rules=@web.hcl\n  \
    quorate acl policy create -name=ops -description='on call' -rules='operator = \"write\"' -valid-datacenter=dc1")]
pub struct PolicyCreateArgs {
    /// The name of the policy
    #[arg(long)]
    name: String,
    #[command(flatten)]
    content: PolicyFlags,
    #[command(flatten)]
    output: AclOutputFlags,
    #[command(flatten)]
    http: HttpFlags,
}

#[derive(Args)]
struct PolicyFlags {
    /// A human-readable description
    #[arg(long, value_name = "TEXT")]
    description: Option<String>,
    /// The rules, @FILE, or - for standard input
    #[arg(long)]
    rules: Option<String>,
    /// A datacenter where the policy is valid; can be repeated [default: all]
    #[arg(long, value_name = "NAME")]
    valid_datacenter: Vec<String>,
}

/// Deletes a policy
#[derive(Args)]
#[command(after_help = "Examples:\n  quorate acl policy delete -name=web\n  quorate acl policy delete -id=5b1c")]
pub struct PolicyDeleteArgs {
    #[command(flatten)]
    which: IdOrNameFlags,
    #[command(flatten)]
    http: HttpFlags,
}

/// Lists all policies
#[derive(Args)]
#[command(after_help = "Examples:\n  quorate acl policy list\n  quorate acl policy list -format=json")]
pub struct PolicyListArgs {
    #[command(flatten)]
    output: AclOutputFlags,
    #[command(flatten)]
    http: HttpFlags,
}

/// Shows a policy and its rules
#[derive(Args)]
#[command(after_help = "Examples:\n  quorate acl policy read -name=web\n  quorate acl policy read -id=5b1c -meta")]
pub struct PolicyReadArgs {
    #[command(flatten)]
    which: IdOrNameFlags,
    #[command(flatten)]
    output: AclOutputFlags,
    #[command(flatten)]
    http: HttpFlags,
}

/// Updates a policy
///
/// Fields that you omit keep their values.
#[derive(Args)]
#[command(after_help = "Examples:\n  \
    quorate acl policy update -name=web -rules=@web.hcl\n  \
    quorate acl policy update -id=5b1c -name=website       renames the policy")]
pub struct PolicyUpdateArgs {
    #[command(flatten)]
    renamed: RenameFlags,
    #[command(flatten)]
    content: PolicyFlags,
    /// Clear the fields that you omit, except the name
    #[arg(long)]
    no_merge: bool,
    #[command(flatten)]
    output: AclOutputFlags,
    #[command(flatten)]
    http: HttpFlags,
}

pub async fn run(cx: &mut CliContext, command: PolicyCommand) -> anyhow::Result<()> {
    match command {
        PolicyCommand::Create(PolicyCreateArgs { name, content, output, http }) => {
            let policy = content.apply_to(cx, Policy { name, ..Policy::default() }).await?;
            let policy = http.acl(cx).await?.create(&policy).await?;
            output.print(cx, &document(&policy), |meta| page(&policy, meta))
        }
        PolicyCommand::Delete(PolicyDeleteArgs { which, http }) => {
            let acl = http.acl(cx).await?;
            let Policy { id, .. } = which.find(&acl).await?;
            acl.delete::<Policy>(&id).await?;
            cx.print(&json!({ "ID": id }), |out| writeln!(out, "Policy {id:?} deleted successfully"))
        }
        PolicyCommand::List(PolicyListArgs { output, http }) => {
            let policies = http.acl(cx).await?.list::<Policy>().await?;
            output
                .print(cx, &policies, |meta| policies.iter().map(|policy| begin(policy, true, meta).finish()).collect())
        }
        PolicyCommand::Read(PolicyReadArgs { which, output, http }) => {
            let policy = which.find(&http.acl(cx).await?).await?;
            output.print(cx, &document(&policy), |meta| page(&policy, meta))
        }
        PolicyCommand::Update(PolicyUpdateArgs { renamed, content, no_merge, output, http }) => {
            let acl = http.acl(cx).await?;
            let (which, name) = renamed.split();
            let mut policy: Policy = which.find(&acl).await?;
            if no_merge {
                policy = Policy { id: policy.id, name: policy.name, ..Policy::default() };
            }
            policy.name = name.unwrap_or(policy.name);
            let policy = content.apply_to(cx, policy).await?;
            let policy = acl.update(&policy.id, &policy).await?;
            output.print(cx, &document(&policy), |meta| page(&policy, meta))
        }
    }
}

impl PolicyFlags {
    async fn apply_to(self, cx: &mut CliContext, mut policy: Policy) -> anyhow::Result<Policy> {
        if let Some(rules) = self.rules {
            policy.rules = cx.hcl_text(&rules).await?;
        }
        policy.description = self.description.unwrap_or(policy.description);
        if !self.valid_datacenter.is_empty() {
            policy.datacenters = Some(self.valid_datacenter);
        }
        Ok(policy)
    }
}

/// The policy as JSON. Consul's command always prints `Datacenters`, unlike Consul's API.
pub fn document(policy: &Policy) -> Value {
    let mut document = json!(policy);
    document["Datacenters"] = json!(policy.datacenters);
    document
}

fn begin(policy: &PolicyHead, listed: bool, meta: bool) -> AclTextLayout {
    let mut page = AclTextLayout::named(&policy.id, &policy.name, &policy.description, listed);
    page.line("Datacenters", &policy.datacenters.iter().flatten().cloned().collect::<Vec<_>>().join(", "));
    if meta {
        page.meta(&policy.hash, policy.create_index, policy.modify_index);
    }
    page
}

fn page(policy: &Policy, meta: bool) -> String {
    let mut page = begin(&policy.clone().into(), false, meta);
    page.block("Rules", &policy.rules);
    page.finish()
}
