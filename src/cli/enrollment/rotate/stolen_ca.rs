//! Takes a stolen CA out of the saved contexts, where it would let the thief pose as a server and collect the new token.

use quorate_world::tls::pem;

use crate::cli::context::CliContext;
use crate::cli::contexts;
use crate::cli::http_flags::HttpFlags;

/// Only the contexts with this command's address get the `new` CA, because a restored copy of the cluster keeps the `stolen` one.
pub(super) async fn replace_in_contexts(
    cx: &mut CliContext,
    http: &HttpFlags,
    stolen: &str,
    new: &str,
) -> anyhow::Result<()> {
    let address = http.chosen(cx).await?.map(|chosen| chosen.saved.address.clone());
    // The rotation does not depend on that file.
    let all = contexts::file::read(cx).await.unwrap_or_default().contexts;
    for (name, saved) in all {
        if !saved.ca.as_ref().is_some_and(|ca| share_a_certificate(ca, stolen)) {
            continue;
        }
        let escaped = name.escape_debug();
        if Some(&saved.address) != address.as_ref() {
            let cure = format!("If it is for this cluster, run: quorate context add -ca-file=FILE {escaped}");
            writeln!(cx.err, "Warning: the context {escaped} still trusts the stolen CA. {cure}")?;
            continue;
        }
        contexts::file::update(cx, |file| {
            if let Some(saved) = file.contexts.get_mut(&name) {
                saved.ca = Some(new.into());
            }
            Ok(())
        })
        .await?;
        writeln!(cx.err, "==> The context {escaped} has the new CA.")?;
    }
    Ok(())
}

fn share_a_certificate(one: &str, other: &str) -> bool {
    let [ones, others] = [one, other].map(|text| Vec::from_iter(pem::stored_certificates(text).flatten()));
    ones.iter().any(|certificate| others.contains(certificate))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn certificates_are_compared_without_their_line_breaks() {
        let pem = |body| format!("-----BEGIN CERTIFICATE-----\n{body}\n-----END CERTIFICATE-----\n");
        let bundle = pem("MAEB") + &pem("MA\r\nEC");
        assert!(share_a_certificate(&pem("MAEC"), &bundle));
        assert!(!share_a_certificate(&pem("MAED"), &bundle) && !share_a_certificate("", &bundle));
    }
}
