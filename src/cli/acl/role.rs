//! `quorate acl role …`

use anyhow::bail;
use clap::{Args, Subcommand};
use serde_json::json;

use super::links::{self, AclLinkFlags};
use super::page::{AclOutputFlags, AclTextLayout};
use super::{IdOrNameFlags, RenameFlags};
use crate::api::acl;
use crate::api::login::Extended;
use crate::cli::context::CliContext;
use crate::cli::http_flags::HttpFlags;
use crate::client::acl::Client;

type ExtendedRole = Extended<acl::Role>;

/// Manages roles, which are sets of policies
#[derive(Subcommand)]
#[command(after_help = "Examples:\n  \
    quorate acl role create -name=team -policy-name=web -policy-name=db\n  \
    quorate acl role list\n  \
    quorate acl role read -name=team\n  \
    quorate acl role update -name=team -service-identity=web\n  \
    quorate acl role delete -name=team")]
pub enum RoleCommand {
    /// Creates a role
    Create(RoleCreateArgs),
    /// Deletes a role
    Delete(RoleDeleteArgs),
    /// Lists all roles
    List(RoleListArgs),
    /// Shows a role
    Read(RoleReadArgs),
    /// Updates a role
    Update(RoleUpdateArgs),
}

/// Creates a role
#[derive(Args)]
#[command(after_help = "Examples:\n  \
    quorate acl role create -name=team -policy-name=web\n  \
    quorate acl role create -name=web -service-identity=web -node-identity=web-1:dc1")]
pub struct RoleCreateArgs {
    /// The name of the role
    #[arg(long)]
    name: String,
    #[command(flatten)]
    content: RoleFlags,
    #[command(flatten)]
    output: AclOutputFlags,
    #[command(flatten)]
    http: HttpFlags,
}

#[derive(Args)]
struct RoleFlags {
    /// A human-readable description
    #[arg(long, value_name = "TEXT")]
    description: Option<String>,
    #[command(flatten)]
    linked: AclLinkFlags,
}

/// Deletes a role
#[derive(Args)]
#[command(after_help = "Examples:\n  quorate acl role delete -name=team\n  quorate acl role delete -id=5b1c")]
pub struct RoleDeleteArgs {
    #[command(flatten)]
    which: IdOrNameFlags,
    #[command(flatten)]
    http: HttpFlags,
}

/// Lists all roles
#[derive(Args)]
#[command(after_help = "Examples:\n  quorate acl role list\n  quorate acl role list -format=json")]
pub struct RoleListArgs {
    #[command(flatten)]
    output: AclOutputFlags,
    #[command(flatten)]
    http: HttpFlags,
}

/// Shows a role
#[derive(Args)]
#[command(after_help = "Examples:\n  quorate acl role read -name=team\n  quorate acl role read -id=5b1c -meta")]
pub struct RoleReadArgs {
    #[command(flatten)]
    which: IdOrNameFlags,
    #[command(flatten)]
    output: AclOutputFlags,
    #[command(flatten)]
    http: HttpFlags,
}

/// Updates a role
///
/// The given policies, service identities and node identities are added to the role. Fields that you omit keep their
/// values.
#[derive(Args)]
#[command(after_help = "Examples:\n  \
    quorate acl role update -name=team -policy-name=db             adds a policy\n  \
    quorate acl role update -name=team -policy-name=db -no-merge   replaces all policies\n  \
    quorate acl role update -id=5b1c -name=people                  renames the role")]
pub struct RoleUpdateArgs {
    #[command(flatten)]
    renamed: RenameFlags,
    #[command(flatten)]
    content: RoleFlags,
    /// Clear the fields that you omit, except the name
    #[arg(long)]
    no_merge: bool,
    #[command(flatten)]
    output: AclOutputFlags,
    #[command(flatten)]
    http: HttpFlags,
}

pub async fn run(cx: &mut CliContext, command: RoleCommand) -> anyhow::Result<()> {
    match command {
        RoleCommand::Create(RoleCreateArgs { name, content, output, http }) => {
            let acl = http.acl(cx).await?;
            let role = content.apply_to(&acl, empty(String::new(), name)).await?;
            if role.extension.is_empty()
                && role.policies.is_empty()
                && role.service_identities.is_empty()
                && role.node_identities.is_empty()
            {
                bail!(
                    "This role would allow nothing: add a -policy-name, -policy-id, -service-identity or -node-identity"
                );
            }
            let role = acl.create(&role).await?;
            output.print(cx, &role, |meta| page(&role, false, meta))
        }
        RoleCommand::Delete(RoleDeleteArgs { which, http }) => {
            let acl = http.acl(cx).await?;
            let id = which.find::<ExtendedRole>(&acl).await?.base.id;
            acl.delete::<ExtendedRole>(&id).await?;
            cx.print(&json!({ "ID": id }), |out| writeln!(out, "Role {id:?} deleted successfully"))
        }
        RoleCommand::List(RoleListArgs { output, http }) => {
            let roles = http.acl(cx).await?.list::<ExtendedRole>().await?;
            output.print(cx, &roles, |meta| roles.iter().map(|role| page(role, true, meta)).collect())
        }
        RoleCommand::Read(RoleReadArgs { which, output, http }) => {
            let role = which.find(&http.acl(cx).await?).await?;
            output.print(cx, &role, |meta| page(&role, false, meta))
        }
        RoleCommand::Update(RoleUpdateArgs { renamed, content, no_merge, output, http }) => {
            let acl = http.acl(cx).await?;
            let (which, name) = renamed.split();
            let mut role: ExtendedRole = which.find(&acl).await?;
            if no_merge {
                role = empty(role.base.id, role.base.name);
            }
            role.base.name = name.unwrap_or(role.base.name);
            let role = content.apply_to(&acl, role).await?;
            let role = acl.update(&role.id, &role).await?;
            output.print(cx, &role, |meta| page(&role, false, meta))
        }
    }
}

fn empty(id: String, name: String) -> ExtendedRole {
    ExtendedRole { base: acl::Role { id, name, ..acl::Role::default() }, ..ExtendedRole::default() }
}

impl RoleFlags {
    async fn apply_to(self, acl: &Client, mut role: ExtendedRole) -> anyhow::Result<ExtendedRole> {
        role.base.description = self.description.unwrap_or(role.base.description);
        let acl::Role { policies, service_identities, node_identities, .. } = &mut role.base;
        self.linked
            .add_to(acl, policies, service_identities, node_identities, &mut role.extension.templated_policies)
            .await?;
        Ok(role)
    }
}

fn page(role: &ExtendedRole, listed: bool, meta: bool) -> String {
    let mut page = AclTextLayout::named(&role.id, &role.name, &role.description, listed);
    if meta {
        page.meta(&role.hash, role.create_index, role.modify_index);
    }
    links::show(&mut page, &role.policies, &[], &role.service_identities, &role.node_identities);
    links::show_templates(&mut page, &role.extension);
    page.finish()
}
