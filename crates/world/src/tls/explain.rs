//! Explains TLS errors to operators.

use std::io;

use rustls::{AlertDescription, CertificateError, Error};

/// The error of a TLS connection, with a likely cause.
pub fn explain(error: &io::Error) -> String {
    let inner = error.get_ref().and_then(|inner| inner.downcast_ref::<Error>());
    match inner {
        Some(Error::InvalidCertificate(CertificateError::UnknownIssuer)) => {
            "its certificate is not signed by a trusted authority, or it has another key (encrypt)".into()
        }
        Some(Error::InvalidCertificate(why)) => format!("its certificate is not accepted: {why}"),
        Some(Error::AlertReceived(alert)) if is_distrust(*alert) => {
            "it wants a certificate that it trusts, or has another key (encrypt)".into()
        }
        Some(Error::InvalidMessage(_)) => "it does not encrypt".into(),
        _ => error.to_string(),
    }
}

fn is_distrust(alert: AlertDescription) -> bool {
    use AlertDescription::{
        AccessDenied, BadCertificate, CertificateRequired, CertificateUnknown, DecryptError, UnknownCA,
    };
    [AccessDenied, BadCertificate, CertificateRequired, CertificateUnknown, DecryptError, UnknownCA].contains(&alert)
}
