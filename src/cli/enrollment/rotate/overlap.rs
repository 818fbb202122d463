//! What a new CA means for the clients and the join tokens of the former ones. The servers have checked each promise.

use std::io::{self, Write};

use hyper::Method;
use quorate_api::api::join_token::JoinTokenInfo;

use super::send;
use crate::api::rotation::{FormerCaStatus, RotationStatus};
use crate::cli::context::CliContext;
use crate::client::http::Http;

const FILE: &str = "tls/ca.pem";

/// `before` is the status from before the rotation, whose promises it may have broken.
pub(super) fn describe(out: &mut dyn Write, before: &RotationStatus, status: &RotationStatus) -> io::Result<()> {
    writeln!(out, "\nGive the file {FILE} of any host's data directory to the clients that use TLS.")?;
    if status.compromised {
        return writeln!(out, "Do it now: the thief can pose as a server to a client with the old file.");
    }
    match (status.former_cas.first(), &*status.overlap_end) {
        (_, "") => writeln!(out, "Clients with the old file, and older join tokens, no longer work.")?,
        (None, end) => writeln!(out, "The overlap ends at {end}.")?,
        (Some(former), end) if former.rejected_by.is_empty() => {
            writeln!(out, "Clients with the old file, and older join tokens, work until {end}.")?;
        }
        (Some(former), end) => {
            let libraries = either(&former.rejected_by);
            writeln!(out, "Do it now: clients with the old file no longer work if they use {libraries}.")?;
            writeln!(out, "Other clients, and older join tokens, work until {end}.")?;
        }
    }
    if let Some(former) = status.former_cas.first().filter(|former| !former.root_rejected_by.is_empty()) {
        let libraries = either(&former.root_rejected_by);
        writeln!(out, "Clients that trust only the old CA's root need the new file now if they use {libraries}.")?;
    }
    if !status.root_rejected_by.is_empty() {
        let libraries = either(&status.root_rejected_by);
        writeln!(out, "Until the overlap ends, the new CA's root alone is not enough for {libraries}.")?;
    }
    for earlier in &before.former_cas {
        let present = status.former_cas.iter().find(|former| former.fingerprint == earlier.fingerprint);
        describe_earlier(out, earlier, present)?;
    }
    Ok(())
}

/// Prints what has become worse for the clients that are more than one rotation behind.
fn describe_earlier(out: &mut dyn Write, was: &FormerCaStatus, is: Option<&FormerCaStatus>) -> io::Result<()> {
    let name = format!("the earlier CA {:?}", was.name);
    let Some(is) = is else { return writeln!(out, "Clients and join tokens of {name} no longer work.") };
    if is.overlap_end != was.overlap_end {
        writeln!(out, "Clients and join tokens of {name} now work only until {}.", is.overlap_end)?;
    }
    for (trusted, before, after) in
        [("file", &was.rejected_by, &is.rejected_by), ("root", &was.root_rejected_by, &is.root_rejected_by)]
    {
        if after.iter().any(|library| !before.contains(library)) {
            writeln!(out, "Clients with the {trusted} of {name} no longer work if they use {}.", either(after))?;
        }
    }
    Ok(())
}

fn either(libraries: &[String]) -> String {
    libraries.join(" or ")
}

pub(super) async fn join_tokens(client: &Http) -> crate::error::Result<Vec<JoinTokenInfo>> {
    send(client, Method::GET, "/v1/operator/join-tokens", Vec::new()).await
}

/// A join token has the fingerprint of its CA, and so ends with the overlap. Revokes the `older` ones if that is over, and
/// else names those that seem to be valid for longer.
pub(super) async fn end_join_tokens(
    cx: &mut CliContext,
    client: &Http,
    older: Vec<JoinTokenInfo>,
    status: &RotationStatus,
) -> anyhow::Result<()> {
    // Both times are in UTC and have one format, so they compare as texts.
    let ids = Vec::from_iter(older.iter().filter(|it| it.expiration_time > status.overlap_end).map(|it| &*it.id));
    if ids.is_empty() {
        return Ok(());
    }
    let (listed, cure) = (ids.join(", "), "Replace them with: quorate join-token create");
    if !status.overlap_end.is_empty() {
        return Ok(writeln!(cx.out, "These join tokens end with the overlap, before they expire: {listed}. {cure}")?);
    }
    for id in ids {
        match send::<bool>(client, Method::DELETE, &format!("/v1/operator/join-token/{id}"), Vec::new()).await {
            Err(error) if error.http_status() != Some(404) => return Err(error.into()),
            _ => {}
        }
    }
    Ok(writeln!(cx.out, "These join tokens had the old CA, and are revoked: {listed}. {cure}")?)
}
