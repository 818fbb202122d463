//! `quorate acl templated-policy …`

use anyhow::Context as _;
use clap::Subcommand;

use super::links;
use super::page::{AclOutputFlags, AclTextLayout};
use crate::api::login::Variables;
use crate::cli::context::CliContext;
use crate::cli::http_flags::HttpFlags;

/// Shows the templated policies, which are built-in access rules for common tasks
#[derive(Subcommand)]
#[command(after_help = "Examples:\n  \
    quorate acl templated-policy list\n  \
    quorate acl token create -templated-policy=builtin/service -var=name:web")]
pub enum TemplatedPolicyCommand {
    /// Lists all templated policies
    #[command(after_help = "Examples:\n  quorate acl templated-policy list")]
    List {
        #[command(flatten)]
        output: AclOutputFlags,
        #[command(flatten)]
        http: HttpFlags,
    },
    /// Shows the rules that a templated policy expands to
    #[command(after_help = "Examples:\n  quorate acl templated-policy preview -name=builtin/service -var=name:web")]
    Preview {
        /// The name of the template
        #[arg(long)]
        name: String,
        /// The variable of the template
        #[arg(long, value_name = "name:VALUE", value_parser = links::variables)]
        var: Option<Variables>,
        #[command(flatten)]
        output: AclOutputFlags,
        #[command(flatten)]
        http: HttpFlags,
    },
    /// Shows a templated policy
    #[command(after_help = "Examples:\n  quorate acl templated-policy read -name=builtin/dns")]
    Read {
        /// The name of the template
        #[arg(long)]
        name: String,
        #[command(flatten)]
        output: AclOutputFlags,
        #[command(flatten)]
        http: HttpFlags,
    },
}

pub async fn run(cx: &mut CliContext, command: TemplatedPolicyCommand) -> anyhow::Result<()> {
    match command {
        TemplatedPolicyCommand::List { output, http } => {
            let all = all(cx, &http).await?;
            output.print(cx, &all, |_| all.keys().map(|name| format!("{name}\n")).collect())
        }
        TemplatedPolicyCommand::Preview { name, var, output, http } => {
            http.agent_client(cx).await?;
            let policy = http.acl(cx).await?.preview(&name, &var.unwrap_or_default()).await?;
            output.print(cx, &policy, |_| page(&policy.name, &policy.description, &policy.rules))
        }
        TemplatedPolicyCommand::Read { name, output, http } => {
            let template = all(cx, &http).await?.remove(&name);
            let template = template
                .with_context(|| format!("There is no {name:?}: quorate acl templated-policy list shows all"))?;
            output.print(cx, &template, |_| page(&name, &template.description, &template.template))
        }
    }
}

fn page(name: &str, description: &str, rules: &str) -> String {
    let mut page = AclTextLayout::new("Description:  ".len());
    page.line("Name", name);
    page.line("Description", description);
    page.block("Rules", rules);
    page.finish()
}

/// The agent itself responds, because the templates are a part of the program.
async fn all(
    cx: &CliContext,
    http: &HttpFlags,
) -> anyhow::Result<std::collections::BTreeMap<String, crate::api::login::Template>> {
    http.agent_client(cx).await?;
    Ok(http.acl(cx).await?.templates().await?)
}
