//! `quorate acl token …`

use anyhow::bail;
use clap::{Args, Subcommand};
use serde_json::json;

use super::links::{self, AclLinkFlags, node, service};
use super::page::{AclOutputFlags, AclTextLayout};
use super::policy;
use crate::api::acl::{Expanded, NodeIdentity, Role, ServiceIdentity, Token};
use crate::api::duration::GoDuration;
use crate::api::login::{Extended, Extension};
use crate::cli::context::CliContext;
use crate::cli::http_flags::HttpFlags;
use crate::client::acl::{Client, OWN};
use crate::error::Result;

/// Manages ACL tokens, which grant permissions to programs and people
#[derive(Subcommand)]
#[command(after_help = "A token has two ids. Programs send the SecretID, for instance from CONSUL_HTTP_TOKEN. \
    The AccessorID identifies the token in these commands, and is not secret.\n\n\
    Examples:\n  \
    quorate acl token create -description='the web team' -policy-name=web\n  \
    quorate acl token list\n  \
    quorate acl token read -self\n  \
    quorate acl token update -accessor-id=anonymous -policy-name=web\n  \
    quorate acl token delete -accessor-id=5b1c")]
pub enum TokenCommand {
    /// Creates a copy of a token, with a new SecretID
    Clone(TokenCloneArgs),
    /// Creates a token
    Create(TokenCreateArgs),
    /// Deletes a token
    Delete(TokenDeleteArgs),
    /// Lists all tokens
    List(TokenListArgs),
    /// Shows a token
    Read(TokenReadArgs),
    /// Updates a token
    Update(TokenUpdateArgs),
}

#[derive(Args)]
struct AccessorIdFlag {
    /// The token's AccessorID, or a prefix of the id; "anonymous" is the token used for unauthenticated requests
    #[arg(long, alias = "id", value_name = "ID")]
    accessor_id: String,
}

#[derive(Args)]
struct TokenLinkFlags {
    #[command(flatten)]
    linked: AclLinkFlags,
    /// Attach the role with this id or id prefix; can be repeated
    #[arg(long, value_name = "ID")]
    role_id: Vec<String>,
    /// Attach the role with this name; can be repeated
    #[arg(long, value_name = "NAME")]
    role_name: Vec<String>,
}

/// Creates a copy of a token, with a new SecretID
#[derive(Args)]
#[command(after_help = "Examples:\n  quorate acl token clone -accessor-id=5b1c -description='for the second host'")]
pub struct TokenCloneArgs {
    #[command(flatten)]
    which: AccessorIdFlag,
    /// A human-readable description [default: the original token's description]
    #[arg(long, value_name = "TEXT", default_value = "", hide_default_value = true)]
    description: String,
    #[command(flatten)]
    output: AclOutputFlags,
    #[command(flatten)]
    http: HttpFlags,
}

/// Creates a token
#[derive(Args)]
#[command(after_help = "Examples:\n  \
    quorate acl token create -description='the web team' -policy-name=web\n  \
    quorate acl token create -node-identity=web-1:dc1      for the agent of a node\n  \
    quorate acl token create -role-name=team -expires-ttl=8h")]
pub struct TokenCreateArgs {
    /// The AccessorID, which identifies the token publicly [default: a random UUID]
    #[arg(long, value_name = "UUID")]
    accessor: Option<String>,
    /// The SecretID, which clients send to authenticate [default: a random UUID]
    #[arg(long, value_name = "UUID")]
    secret: Option<String>,
    /// A human-readable description
    #[arg(long, value_name = "TEXT", default_value = "", hide_default_value = true)]
    description: String,
    #[command(flatten)]
    links: TokenLinkFlags,
    /// Delete the token after this time, at least 1m [default: never]
    #[arg(long, value_name = "DURATION")]
    expires_ttl: Option<GoDuration>,
    /// Make the token valid in this datacenter only
    #[arg(long)]
    local: bool,
    #[command(flatten)]
    output: AclOutputFlags,
    #[command(flatten)]
    http: HttpFlags,
}

/// Deletes a token
#[derive(Args)]
#[command(after_help = "Examples:\n  quorate acl token delete -accessor-id=5b1c")]
pub struct TokenDeleteArgs {
    #[command(flatten)]
    which: AccessorIdFlag,
    #[command(flatten)]
    http: HttpFlags,
}

/// Lists all tokens
#[derive(Args)]
#[command(after_help = "Examples:\n  quorate acl token list\n  quorate acl token list -format=json")]
pub struct TokenListArgs {
    #[command(flatten)]
    output: AclOutputFlags,
    #[command(flatten)]
    http: HttpFlags,
}

/// Shows a token
#[derive(Args)]
#[command(after_help = "Examples:\n  \
    quorate acl token read -accessor-id=5b1c\n  \
    quorate acl token read -accessor-id=5b1c -expanded     also shows all rules\n  \
    quorate acl token read -self")]
pub struct TokenReadArgs {
    /// The token's AccessorID, or a prefix of the id; "anonymous" is the token used for unauthenticated requests
    #[arg(long, alias = "id", value_name = "ID", required_unless_present = "own")]
    accessor_id: Option<String>,
    /// Show the token that this command authenticates with
    #[arg(long = "self", conflicts_with = "accessor_id")]
    own: bool,
    /// Also show the rules of the token's policies and roles
    #[arg(long)]
    expanded: bool,
    #[command(flatten)]
    output: AclOutputFlags,
    #[command(flatten)]
    http: HttpFlags,
}

/// Updates a token
///
/// Flags such as -policy-name replace all policies of the token. Flags such as -append-policy-name add to the existing
/// policies. Fields that you omit keep their values.
#[derive(Args)]
#[command(after_help = "Examples:\n  \
    quorate acl token update -accessor-id=5b1c -append-policy-name=db\n  \
    quorate acl token update -accessor-id=anonymous -policy-name=web")]
pub struct TokenUpdateArgs {
    #[command(flatten)]
    which: AccessorIdFlag,
    /// A human-readable description
    #[arg(long, value_name = "TEXT")]
    description: Option<String>,
    #[command(flatten)]
    links: TokenLinkFlags,
    #[command(flatten)]
    appended: TokenAppendFlags,
    #[command(flatten)]
    merge: TokenMergeFlags,
    #[command(flatten)]
    output: AclOutputFlags,
    #[command(flatten)]
    http: HttpFlags,
}

#[derive(Args)]
struct TokenAppendFlags {
    /// Add the policy with this id; can be repeated
    #[arg(long, value_name = "ID")]
    append_policy_id: Vec<String>,
    /// Add the policy with this name; can be repeated
    #[arg(long, value_name = "NAME")]
    append_policy_name: Vec<String>,
    /// Add the role with this id; can be repeated
    #[arg(long, value_name = "ID")]
    append_role_id: Vec<String>,
    /// Add the role with this name; can be repeated
    #[arg(long, value_name = "NAME")]
    append_role_name: Vec<String>,
    /// Add the permissions of this service identity; can be repeated
    #[arg(long, value_name = "SERVICE[:DATACENTER,...]", value_parser = service)]
    append_service_identity: Vec<ServiceIdentity>,
    /// Add the permissions of this node identity; can be repeated
    #[arg(long, value_name = "NODE:DATACENTER", value_parser = node)]
    append_node_identity: Vec<NodeIdentity>,
    /// Add this templated policy; -var sets its variable
    #[arg(long, value_name = "NAME")]
    append_templated_policy: Option<String>,
}

/// Consul's older flags for adding instead of replacing.
#[derive(Args)]
struct TokenMergeFlags {
    #[arg(long, hide = true)]
    merge_policies: bool,
    #[arg(long, hide = true)]
    merge_roles: bool,
    #[arg(long, hide = true)]
    merge_service_identities: bool,
    #[arg(long, hide = true)]
    merge_node_identities: bool,
}

pub async fn run(cx: &mut CliContext, command: TokenCommand) -> anyhow::Result<()> {
    match command {
        TokenCommand::Clone(TokenCloneArgs { which, description, output, http }) => {
            let acl = http.acl(cx).await?;
            let token = acl.clone_token(&which.accessor(&acl).await?, &description).await?;
            let token = acl.extended_token(&token.accessor_id).await?;
            output.print(cx, &token, |meta| page(&token, &token.extension, meta))
        }
        TokenCommand::Create(create) => self::create(cx, create).await,
        TokenCommand::Delete(TokenDeleteArgs { which, http }) => {
            let acl = http.acl(cx).await?;
            let accessor = which.accessor(&acl).await?;
            acl.delete::<Token>(&accessor).await?;
            cx.print(&json!({ "AccessorID": accessor }), |out| writeln!(out, "Token {accessor:?} deleted successfully"))
        }
        TokenCommand::List(TokenListArgs { output, http }) => {
            let tokens = http.acl(cx).await?.list::<Extended<Token>>().await?;
            let pages =
                |meta| tokens.iter().map(|token| page(token, &token.extension, meta)).collect::<Vec<_>>().join("\n");
            output.print(cx, &tokens, pages)
        }
        TokenCommand::Read(read) => self::read(cx, read).await,
        TokenCommand::Update(update) => self::update(cx, update).await,
    }
}

async fn create(cx: &mut CliContext, create: TokenCreateArgs) -> anyhow::Result<()> {
    let acl = create.http.acl(cx).await?;
    let base = Token {
        accessor_id: create.accessor.unwrap_or_default(),
        secret_id: create.secret.unwrap_or_default(),
        description: create.description,
        local: create.local,
        expiration_ttl: create.expires_ttl,
        ..Token::default()
    };
    let mut token = Extended { base, extension: Extension::default() };
    create.links.add_to(&acl, &mut token).await?;
    let Token { policies, roles, service_identities, node_identities, .. } = &token.base;
    if token.extension.is_empty()
        && policies.is_empty()
        && roles.is_empty()
        && service_identities.is_empty()
        && node_identities.is_empty()
    {
        bail!(
            "This token would allow nothing: add a -policy-name, -policy-id, -role-name, -role-id, -service-identity or \
             -node-identity"
        );
    }
    let token = acl.create(&token).await?;
    create.output.print(cx, &token, |meta| page(&token, &token.extension, meta))
}

async fn read(cx: &mut CliContext, read: TokenReadArgs) -> anyhow::Result<()> {
    let acl = read.http.acl(cx).await?;
    let accessor = match &read.accessor_id {
        Some(accessor) => acl.whole_id::<Token>(accessor).await?,
        None => OWN.into(),
    };
    let token = acl.extended_token(&accessor).await?;
    if !read.expanded {
        return read.output.print(cx, &token, |meta| page(&token, &token.extension, meta));
    }
    let expanded = Extended { base: acl.expanded(&token.accessor_id).await?, extension: token.extension };
    let mut roles = Vec::new();
    for role in expanded.expanded_roles.iter().flatten() {
        roles.extend(acl.read::<Extended<Role>>(&role.id).await?);
    }
    let mut document = json!(expanded);
    document["ExpandedRoles"] = json!(Some(&roles).filter(|roles| !roles.is_empty()));
    document["ExpandedPolicies"] =
        json!(expanded.expanded_policies.as_ref().map(|all| all.iter().map(policy::document).collect::<Vec<_>>()));
    read.output.print(cx, &document, |meta| whole_page(&expanded, &roles, meta))
}

async fn update(cx: &mut CliContext, mut update: TokenUpdateArgs) -> anyhow::Result<()> {
    let acl = update.http.acl(cx).await?;
    let mut token = acl.extended_token(&update.which.accessor(&acl).await?).await?;
    token.base.description = update.description.unwrap_or(token.base.description);
    let (TokenLinkFlags { linked, role_id, role_name }, merge) = (&update.links, &update.merge);
    let set = |ids: &[String], names: &[String]| !ids.is_empty() || !names.is_empty();
    if set(&linked.policy_id, &linked.policy_name) && !merge.merge_policies {
        token.policies.clear();
    }
    if set(role_id, role_name) && !merge.merge_roles {
        token.roles.clear();
    }
    if !linked.service_identity.is_empty() && !merge.merge_service_identities {
        token.service_identities.clear();
    }
    if !linked.node_identity.is_empty() && !merge.merge_node_identities {
        token.node_identities.clear();
    }
    if linked.templated_policy.is_some() {
        token.extension.templated_policies.clear();
    }
    let variables = update.links.linked.var.take_if(|_| {
        update.links.linked.templated_policy.is_none() && update.appended.append_templated_policy.is_some()
    });
    let mut appended = TokenLinkFlags::from(update.appended);
    appended.linked.var = variables;
    update.links.add_to(&acl, &mut token).await?;
    appended.add_to(&acl, &mut token).await?;
    let token = acl.update(&token.accessor_id, &token).await?;
    update.output.print(cx, &token, |meta| page(&token, &token.extension, meta))
}

impl AccessorIdFlag {
    async fn accessor(&self, acl: &Client) -> Result<String> {
        acl.whole_id::<Token>(&self.accessor_id).await
    }
}

impl TokenLinkFlags {
    async fn add_to(self, acl: &Client, token: &mut Extended<Token>) -> Result<()> {
        links::add(&mut token.roles, links::find::<Role>(acl, &self.role_id, &self.role_name).await?);
        let Token { policies, service_identities, node_identities, .. } = &mut token.base;
        self.linked
            .add_to(acl, policies, service_identities, node_identities, &mut token.extension.templated_policies)
            .await
    }
}

impl From<TokenAppendFlags> for TokenLinkFlags {
    fn from(appended: TokenAppendFlags) -> TokenLinkFlags {
        TokenLinkFlags {
            linked: AclLinkFlags {
                policy_id: appended.append_policy_id,
                policy_name: appended.append_policy_name,
                service_identity: appended.append_service_identity,
                node_identity: appended.append_node_identity,
                templated_policy: appended.append_templated_policy,
                var: None,
            },
            role_id: appended.append_role_id,
            role_name: appended.append_role_name,
        }
    }
}

pub fn page(token: &Token, extension: &Extension, meta: bool) -> String {
    let mut page = AclTextLayout::new("Expiration Time:  ".len());
    page.line("AccessorID", &token.accessor_id);
    page.line("SecretID", &token.secret_id);
    page.line("Description", &token.description);
    page.line("Local", &token.local.to_string());
    page.optional("Auth Method", &extension.auth_method);
    page.line("Create Time", &token.create_time);
    if !token.expiration_time.is_empty() {
        page.line("Expiration Time", &token.expiration_time);
    }
    if meta {
        page.meta(&token.hash, token.create_index, token.modify_index);
    }
    links::show(&mut page, &token.policies, &token.roles, &token.service_identities, &token.node_identities);
    links::show_templates(&mut page, extension);
    page.finish()
}

/// The token with the rules of its policies and roles.
fn whole_page(expanded: &Extended<Expanded>, roles: &[Extended<Role>], meta: bool) -> String {
    let mut text = page(&expanded.token, &expanded.extension, meta);
    for policy in expanded.expanded_policies.iter().flatten() {
        let role = |role: &&Extended<Role>| role.policies.iter().any(|link| link.id == policy.id);
        let roles: Vec<&str> = roles.iter().filter(role).map(|role| &*role.name).collect();
        let by = if roles.is_empty() { String::new() } else { format!(", by the role {}", roles.join(", ")) };
        let mut rules = AclTextLayout::new(0);
        rules.block(&format!("Rules of {}{by}", policy.name), &policy.rules);
        text += &format!("\n{}", rules.finish());
    }
    for role in roles {
        let mut permissions = AclTextLayout::new(0);
        links::show(&mut permissions, &[], &[], &role.service_identities, &role.node_identities);
        links::show_templates(&mut permissions, &role.extension);
        let permissions = permissions.finish();
        if !permissions.is_empty() {
            text += &format!("\nBy the role {}:\n{permissions}", role.name);
        }
    }
    let Expanded { agent_acl_default_policy: otherwise, resolved_by_agent: agent, .. } = &expanded.base;
    text + &format!("\nWithout a matching rule: {otherwise} (acl.default_policy of {agent})\n")
}
