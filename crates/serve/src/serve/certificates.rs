//! The certificates of a port that only servers have.

use super::PreparedReload;
use crate::config::Certificates;
use crate::context::ProtocolContext;
use crate::error::{Error, Result};
use crate::tls;

/// `None` if the port has no TLS.
///
/// # Errors
/// [`Error::Operator`] if a certificate cannot be used.
pub async fn acceptor(context: &ProtocolContext, wanted: Option<&Certificates>) -> Result<Option<tls::Acceptor>> {
    let Some(wanted) = wanted else { return Ok(None) };
    tls::Acceptor::new(&context.world, read(context, wanted).await?).map(Some)
}

/// Reads the files again. `port` is its key in the configuration.
///
/// # Errors
/// The same, or if TLS would be turned on or off.
pub async fn prepare_reload<'a>(
    context: &'a ProtocolContext,
    acceptor: Option<&'a tls::Acceptor>,
    wanted: Option<&Certificates>,
    port: &str,
) -> Result<PreparedReload<'a>> {
    match (acceptor, wanted) {
        (Some(acceptor), Some(wanted)) => {
            let served = read(context, wanted).await?;
            Ok(Box::new(move || acceptor.replace(&context.world, served)))
        }
        (None, None) => Ok(Box::new(|| Ok(()))),
        _ => Err(Error::Operator(format!("a reload cannot turn TLS of {port} on or off: restart"))),
    }
}

async fn read(context: &ProtocolContext, wanted: &Certificates) -> Result<tls::Served> {
    let tls::Certificates { authorities, credential } = wanted.files().read(&context.machine).await?;
    let credential = credential.ok_or_else(|| Error::Bug("the configuration has a certificate for the port".into()))?;
    Ok(tls::Served { credential, clients: authorities.filter(|_| wanted.verify_incoming), newest: wanted.newest })
}
