//! Explains TLS errors to operators.

use std::io;

use rustls::{AlertDescription, CertificateError, Error};

/// The error of a TLS connection, with a likely cause.
pub fn explain(error: &io::Error) -> String {
    let inner = error.get_ref().and_then(|inner| inner.downcast_ref::<Error>());
    match inner {
        Some(Error::InvalidCertificate(CertificateError::UnknownIssuer)) => {
            "its certificate is not signed by a trusted authority; a command needs CONSUL_CACERT or -ca-file, and \
             between agents, it may belong to another cluster, or have another gossip key"
                .into()
        }
        _ if let Some(advice) = advice(error) => advice,
        Some(Error::InvalidCertificate(
            reason @ (CertificateError::NotValidYetContext { .. } | CertificateError::ExpiredContext { .. }),
        )) => format!("its certificate is not accepted: {reason}; check the clocks of both hosts"),
        Some(Error::InvalidCertificate(reason)) => format!("its certificate is not accepted: {reason}"),
        Some(Error::AlertReceived(alert)) if is_distrust(*alert) => {
            "it wants a certificate that it trusts; between agents, it may belong to another cluster, or have another gossip key".into()
        }
        Some(Error::InvalidMessage(_)) => "it does not encrypt".into(),
        _ => error.to_string(),
    }
}

/// The cause and the cure, if the peer's certificate or its ciphers are of a kind that stays refused.
pub fn advice(error: &io::Error) -> Option<String> {
    let cause = match error.get_ref()?.downcast_ref::<Error>()? {
        Error::AlertReceived(AlertDescription::HandshakeFailure | AlertDescription::ProtocolVersion) => {
            return Some(
                "the handshake failed: it needs TLS 1.2 or 1.3 with ECDHE and GCM or ChaCha20, and CBC is refused"
                    .into(),
            );
        }
        Error::InvalidCertificate(reason) => match reason {
            CertificateError::NotValidForNameContext { presented, .. } if presented.is_empty() => {
                "has its name only in CN, and not in subjectAltName"
            }
            CertificateError::UnsupportedSignatureAlgorithmContext { .. } => {
                "is signed with SHA-1, MD5 or an unknown algorithm"
            }
            other if format!("{other:?}").contains("CriticalExtension") => "has a critical extension that is not known",
            _ => return None,
        },
        _ => return None,
    };
    Some(format!("its certificate {cause}. {MAKE_ANOTHER}"))
}

pub(super) const MAKE_ANOTHER: &str = "Make another with `quorate tls cert create -server` (or -client, or -cli), or with \
    `openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout new.key -out new.crt -subj /CN=NAME \
    -addext subjectAltName=DNS:NAME`";

fn is_distrust(alert: AlertDescription) -> bool {
    use AlertDescription::{
        AccessDenied, BadCertificate, CertificateRequired, CertificateUnknown, DecryptError, UnknownCA,
    };
    [AccessDenied, BadCertificate, CertificateRequired, CertificateUnknown, DecryptError, UnknownCA].contains(&alert)
}
