//! `quorate acl binding-rule …`

use anyhow::Context as _;
use clap::{Args, Subcommand};
use serde_json::json;

use super::links;
use super::page::{AclOutputFlags, AclTextLayout};
use crate::api::login::{BindingRule, Variables};
use crate::cli::context::CliContext;
use crate::cli::http_flags::HttpFlags;
use crate::client::acl::Client;

/// Manages binding rules, which decide the permissions that a login receives
#[derive(Subcommand)]
#[command(after_help = "Examples:\n  \
    quorate acl binding-rule create -method=ci -bind-name='${value.name}'\n  \
    quorate acl binding-rule list -method=ci")]
pub enum BindingRuleCommand {
    /// Creates a binding rule
    #[command(after_help = "Examples:\n  \
        quorate acl binding-rule create -method=ci -bind-type=role -bind-name=deploy -selector='ops in list.groups'")]
    Create {
        /// The auth method that the rule belongs to
        #[arg(long, value_name = "NAME")]
        method: String,
        #[command(flatten)]
        content: BindingRuleFlags,
    },
    /// Deletes a binding rule. Existing tokens keep their permissions
    #[command(after_help = "Examples:\n  quorate acl binding-rule delete -id=5b1c")]
    Delete {
        /// The id, or a unique prefix of the id
        #[arg(long)]
        id: String,
        #[command(flatten)]
        http: HttpFlags,
    },
    /// Lists the binding rules
    #[command(after_help = "Examples:\n  quorate acl binding-rule list -method=ci")]
    List {
        /// List only the rules of this auth method
        #[arg(long, value_name = "NAME")]
        method: Option<String>,
        #[command(flatten)]
        output: AclOutputFlags,
        #[command(flatten)]
        http: HttpFlags,
    },
    /// Shows a binding rule
    #[command(after_help = "Examples:\n  quorate acl binding-rule read -id=5b1c")]
    Read {
        /// The id, or a unique prefix of the id
        #[arg(long)]
        id: String,
        #[command(flatten)]
        output: AclOutputFlags,
        #[command(flatten)]
        http: HttpFlags,
    },
    /// Updates a binding rule. Fields that you omit keep their values
    #[command(after_help = "Examples:\n  quorate acl binding-rule update -id=5b1c -selector='value.name != admin'")]
    Update {
        /// The id, or a unique prefix of the id
        #[arg(long)]
        id: String,
        /// Clear the fields that you omit
        #[arg(long)]
        no_merge: bool,
        #[command(flatten)]
        content: BindingRuleFlags,
    },
}

#[derive(Args)]
pub struct BindingRuleFlags {
    /// A human-readable description
    #[arg(long, value_name = "TEXT")]
    description: Option<String>,
    /// Apply the rule to logins whose claims match this filter [default: all logins]
    #[arg(long, value_name = "FILTER")]
    selector: Option<String>,
    /// What the rule grants: service, node, role, policy or templated-policy [default: service]
    #[arg(long, value_name = "TYPE")]
    bind_type: Option<String>,
    /// The name of the identity, role or policy to grant; may contain claims, such as ${value.name}
    #[arg(long, value_name = "NAME")]
    bind_name: Option<String>,
    /// The variable of a templated policy; may contain claims
    #[arg(long, value_name = "name=VALUE", value_parser = links::variables)]
    bind_vars: Option<Variables>,
    #[command(flatten)]
    output: AclOutputFlags,
    #[command(flatten)]
    http: HttpFlags,
}

pub async fn run(cx: &mut CliContext, command: BindingRuleCommand) -> anyhow::Result<()> {
    let empty =
        |id, auth_method| BindingRule { id, auth_method, bind_type: "service".into(), ..BindingRule::default() };
    match command {
        BindingRuleCommand::Create { method, content } => content.store(cx, empty(String::new(), method)).await,
        BindingRuleCommand::Delete { id, http } => {
            let acl = http.acl(cx).await?;
            let id = acl.whole_id::<BindingRule>(&id).await?;
            acl.delete::<BindingRule>(&id).await?;
            cx.print(&json!({ "ID": id }), |out| writeln!(out, "Binding rule {id:?} deleted successfully"))
        }
        BindingRuleCommand::List { method, output, http } => {
            let mut rules = http.acl(cx).await?.list::<BindingRule>().await?;
            rules.retain(|rule| method.as_ref().is_none_or(|method| rule.auth_method.eq_ignore_ascii_case(method)));
            output.print(cx, &rules, |meta| rules.iter().map(|rule| page(rule, true, meta)).collect())
        }
        BindingRuleCommand::Read { id, output, http } => {
            let rule = find(&http.acl(cx).await?, &id).await?;
            output.print(cx, &rule, |meta| page(&rule, false, meta))
        }
        BindingRuleCommand::Update { id, no_merge, content } => {
            let old = find(&content.http.acl(cx).await?, &id).await?;
            content.store(cx, if no_merge { empty(old.id, old.auth_method) } else { old }).await
        }
    }
}

async fn find(acl: &Client, id: &str) -> anyhow::Result<BindingRule> {
    let rule = acl.read(&acl.whole_id::<BindingRule>(id).await?).await?;
    rule.with_context(|| format!("There is no binding rule {id:?}: quorate acl binding-rule list shows all"))
}

impl BindingRuleFlags {
    async fn store(self, cx: &mut CliContext, old: BindingRule) -> anyhow::Result<()> {
        let rule = BindingRule {
            description: self.description.unwrap_or(old.description),
            selector: self.selector.unwrap_or(old.selector),
            bind_type: self.bind_type.unwrap_or(old.bind_type),
            bind_name: self.bind_name.unwrap_or(old.bind_name),
            bind_vars: self.bind_vars.or(old.bind_vars),
            ..old
        };
        let acl = self.http.acl(cx).await?;
        let rule = if rule.id.is_empty() { acl.create(&rule).await? } else { acl.update(&rule.id, &rule).await? };
        self.output.print(cx, &rule, |meta| page(&rule, false, meta))
    }
}

fn page(rule: &BindingRule, listed: bool, meta: bool) -> String {
    let mut page = if listed { AclTextLayout::titled(&rule.id) } else { AclTextLayout::new("Description:  ".len()) };
    page.optional("ID", if listed { "" } else { &rule.id });
    page.line("AuthMethod", &rule.auth_method);
    page.line("Description", &rule.description);
    page.line("BindType", &rule.bind_type);
    page.line("BindName", &rule.bind_name);
    page.optional("BindVars", &rule.bind_vars.as_ref().map(|vars| format!("Name={}", vars.name)).unwrap_or_default());
    page.line("Selector", &rule.selector);
    if meta {
        page.indexes(rule.create_index, rule.modify_index);
    }
    page.finish()
}
