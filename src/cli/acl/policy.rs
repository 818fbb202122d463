//! `quorate acl policy …`

use clap::{Args, Subcommand};
use serde_json::{Value, json};

use super::page::{Output, Page};
use super::{Renamed, Which};
use crate::api::acl::{Policy, PolicyHead};
use crate::cli::context::Context;
use crate::cli::http_flags::HttpFlags;

/// Manages policies, which are named sets of access rules
#[derive(Subcommand)]
#[command(after_help = "Examples:\n  \
    quorate acl policy create -name=web -rules='key_prefix \"web/\" { policy = \"write\" }'\n  \
    quorate acl policy list\n  \
    quorate acl policy read -name=web\n  \
    quorate acl policy update -name=web -rules=@web.hcl\n  \
    quorate acl policy delete -name=web")]
pub enum Policies {
    /// Creates a policy
    Create(Create),
    /// Deletes a policy
    Delete(Delete),
    /// Lists all policies
    List(List),
    /// Shows a policy and its rules
    Read(Read),
    /// Updates a policy
    Update(Update),
}

/// Creates a policy
#[derive(Args)]
#[command(after_help = "Examples:\n  \
    quorate acl policy create -name=web -rules=@web.hcl\n  \
    quorate acl policy create -name=ops -description='on call' -rules='operator = \"write\"' -valid-datacenter=dc1")]
pub struct Create {
    /// The name of the policy
    #[arg(long)]
    name: String,
    #[command(flatten)]
    content: Content,
    #[command(flatten)]
    output: Output,
    #[command(flatten)]
    http: HttpFlags,
}

#[derive(Args)]
struct Content {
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
pub struct Delete {
    #[command(flatten)]
    which: Which,
    #[command(flatten)]
    http: HttpFlags,
}

/// Lists all policies
#[derive(Args)]
#[command(after_help = "Examples:\n  quorate acl policy list\n  quorate acl policy list -format=json")]
pub struct List {
    #[command(flatten)]
    output: Output,
    #[command(flatten)]
    http: HttpFlags,
}

/// Shows a policy and its rules
#[derive(Args)]
#[command(after_help = "Examples:\n  quorate acl policy read -name=web\n  quorate acl policy read -id=5b1c -meta")]
pub struct Read {
    #[command(flatten)]
    which: Which,
    #[command(flatten)]
    output: Output,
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
pub struct Update {
    #[command(flatten)]
    renamed: Renamed,
    #[command(flatten)]
    content: Content,
    /// Clear the fields that you omit, except the name
    #[arg(long)]
    no_merge: bool,
    #[command(flatten)]
    output: Output,
    #[command(flatten)]
    http: HttpFlags,
}

pub async fn run(cx: &mut Context, command: Policies) -> anyhow::Result<()> {
    match command {
        Policies::Create(Create { name, content, output, http }) => {
            let policy = content.apply_to(cx, Policy { name, ..Policy::default() }).await?;
            let policy = http.acl(cx).await?.create(&policy).await?;
            output.print(cx, &document(&policy), |meta| page(&policy, meta))
        }
        Policies::Delete(Delete { which, http }) => {
            let acl = http.acl(cx).await?;
            let Policy { id, .. } = which.find(&acl).await?;
            acl.delete::<Policy>(&id).await?;
            cx.print(&json!({ "ID": id }), |out| writeln!(out, "Policy {id:?} deleted successfully"))
        }
        Policies::List(List { output, http }) => {
            let policies = http.acl(cx).await?.list::<Policy>().await?;
            output
                .print(cx, &policies, |meta| policies.iter().map(|policy| begin(policy, true, meta).finish()).collect())
        }
        Policies::Read(Read { which, output, http }) => {
            let policy = which.find(&http.acl(cx).await?).await?;
            output.print(cx, &document(&policy), |meta| page(&policy, meta))
        }
        Policies::Update(Update { renamed, content, no_merge, output, http }) => {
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

impl Content {
    async fn apply_to(self, cx: &mut Context, mut policy: Policy) -> anyhow::Result<Policy> {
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

fn begin(policy: &PolicyHead, listed: bool, meta: bool) -> Page {
    let mut page = Page::named(&policy.id, &policy.name, &policy.description, listed);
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
