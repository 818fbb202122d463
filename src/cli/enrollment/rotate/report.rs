//! What `quorate rotate` tells the operator: the progress, and what is left to do.

use std::collections::BTreeSet;

use hyper::Method;
use quorate_api::api::join_token::EnrolledHost;
use serde_json::{Value, json};
use uuid::Uuid;

use super::{overlap, send};
use crate::api::acl::Token;
use crate::api::rotation::{RotatedSecret, RotationStatus, RotationStep};
use crate::cli::context::CliContext;
use crate::cli::table::columns;
use crate::client::http::Http;

pub(super) fn progress(status: &RotationStatus) -> String {
    let step = match status.step {
        RotationStep::Trust => "1 of 3, hosts accept the new secrets",
        RotationStep::Use => "2 of 3, hosts use the new secrets",
        _ => "3 of 3, hosts drop the old secrets",
    };
    let waiting = match &status.waiting_for[..] {
        [] => String::new(),
        names => format!(", waiting for {}", names.join(", ")),
    };
    format!("==> Step {step}: {} of {} hosts{waiting}", status.hosts_done, status.hosts)
}

pub(super) fn summary(cx: &mut CliContext, before: &RotationStatus, status: &RotationStatus) -> anyhow::Result<()> {
    let names = status.secrets.iter().map(|secret| match secret {
        RotatedSecret::Gossip => "the gossip key",
        RotatedSecret::Ca => "the CA",
        RotatedSecret::Hosts => "the hosts' tokens",
        _ => "the service mesh's CA",
    });
    writeln!(cx.out, "Replaced {}.", Vec::from_iter(names).join(", "))?;
    if let behind @ 1.. = status.hosts.saturating_sub(status.hosts_done) {
        writeln!(cx.out, "Hosts that are off or slow: {behind}. They catch up by themselves.")?;
    }
    if !status.locked_out.is_empty() {
        let names = status.locked_out.join(", ");
        writeln!(cx.out, "Locked out, because their release is too old: {names}. Upgrade them, and join them again.")?;
    }
    if status.leaked {
        writeln!(cx.out, "A host that was revoked during the rotation may have the new secrets.")?;
    }
    if status.compromised {
        writeln!(cx.out, "All join tokens are deleted.")?;
    }
    if status.secrets.contains(&RotatedSecret::Ca) {
        overlap::describe(&mut cx.out, before, status)?;
        writeln!(
            cx.out,
            "\nHosts follow no cluster that is rebuilt from an earlier backup, so run quorate snapshot save."
        )?;
    }
    Ok(())
}

/// Lists the secrets of which a stolen server or backup has a copy, and that only their owners can replace.
pub(super) async fn remaining(
    cx: &mut CliContext,
    client: &Http,
    status: &RotationStatus,
    new_admin: Option<Uuid>,
) -> anyhow::Result<()> {
    let hosts: Vec<EnrolledHost> = send(client, Method::GET, "/v1/operator/hosts", Vec::new()).await?;
    let replaced = BTreeSet::from_iter(hosts.iter().map(|host| host.accessor_id).chain(new_admin));
    let mut tokens: Vec<Token> = send(client, Method::GET, "/v1/acl/tokens", Vec::new()).await?;
    tokens.retain(|it| it.secret_id != "anonymous" && !it.accessor_id.parse().is_ok_and(|id| replaced.contains(&id)));
    let servers = Vec::from_iter(hosts.iter().filter(|host| host.server).map(|host| &*host.node));
    let listed = Vec::from_iter(tokens.iter().map(without_secret));
    cx.print_line(&json!({ "RemainingTokens": listed, "Servers": servers }), |_| Ok(()))?;
    if !tokens.is_empty() {
        writeln!(cx.out, "\nThese ACL tokens are still valid, and their owners must replace them:")?;
        let row = |token: Token| {
            let grants = token.policies.iter().chain(&token.roles).map(|link| &*link.name);
            vec![
                token.accessor_id.clone(),
                Vec::from_iter(grants).join(","),
                token.description.escape_debug().collect(),
            ]
        };
        let header = Vec::from(["AccessorID", "Policies and roles", "Description"].map(String::from));
        write!(cx.out, "{}", columns(&Vec::from_iter([header].into_iter().chain(tokens.into_iter().map(row)))))?;
        writeln!(cx.out, "A token with acl = \"write\" can read the new secrets. Replace it, and then rotate again.")?;
    }
    writeln!(cx.out, "\nThese secrets must be replaced too:")?;
    for secret in status.remaining.iter().map(String::as_str).chain(["the secrets in your keys, znodes and checks"]) {
        writeln!(cx.out, "  {secret}")?;
    }
    if !status.secrets.contains(&RotatedSecret::Hosts) {
        writeln!(cx.out, "  the other secrets of the cluster, with quorate rotate all -compromised")?;
    }
    writeln!(cx.out, "\nThese servers have the new secrets: {}.", servers.join(", "))?;
    Ok(writeln!(cx.out, "If a copy of one of them was stolen, revoke it, and then rotate again.")?)
}

fn without_secret(Token { accessor_id, description, policies, roles, .. }: &Token) -> Value {
    json!({ "AccessorID": accessor_id, "Description": description, "Policies": policies, "Roles": roles })
}
