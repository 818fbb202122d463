//! Reads and writes certificates and private keys in PEM (RFC 7468).
//!
//! A text gives all its certificates or an error, because one that is skipped shows only when its clients are refused.
//! No error quotes the text, which can have a key.

use ::pem::{EncodeConfig, LineEnding, Pem};
use rustls::pki_types::{CertificateDer, PrivateKeyDer};

use super::der;

pub(super) const BEGIN: &str = "-----BEGIN";
const END: &str = "-----END";

const CERTIFICATE: &str = "CERTIFICATE";
const PKCS1_KEY: &str = "RSA PRIVATE KEY";
const SEC1_KEY: &str = "EC PRIVATE KEY";
const PKCS8_KEY: &str = "PRIVATE KEY";

/// Why a text cannot be used. Each message follows the name of a file or a setting.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum PemError {
    #[error("there is no certificate in it: give one in PEM, which begins with -----BEGIN CERTIFICATE-----")]
    NoCertificate,
    #[error(
        "there is no private key in it: give one in PEM, which begins with a line like -----BEGIN PRIVATE KEY-----"
    )]
    NoKey,
    #[error("its key has a password: remove that with `openssl pkey`")]
    EncryptedKey,
    /// Counts from 1.
    #[error(
        "its PEM section {0} is damaged or incomplete: copy it again, from its line -----BEGIN to its line -----END"
    )]
    DamagedSection(usize),
    #[error("the first line of a PEM section is damaged or missing: restore it, as in -----BEGIN CERTIFICATE-----")]
    MissingBegin,
    #[error(
        "its PEM section {0} has certificates in another format: convert it with `openssl x509` or `openssl pkcs7`"
    )]
    OtherFormat(usize),
    #[error("it is not PEM in one encoding: save each part as PEM in UTF-8, and convert DER with `openssl x509`")]
    NotText,
}

/// All certificates of a text, at least one. Keys and the text between the sections are skipped.
///
/// # Errors
/// There is none, or one cannot be read.
pub fn certificates(text: &str) -> Result<Vec<CertificateDer<'static>>, PemError> {
    let mut certificates = Vec::new();
    for (number, section) in (1..).zip(sections(text)?) {
        match section.tag() {
            // Without one of its lines, a certificate is still base64.
            CERTIFICATE if der::expect(&mut section.contents(), der::SEQUENCE).is_none() => {
                return Err(PemError::DamagedSection(number));
            }
            CERTIFICATE => certificates.push(section.into_contents().into()),
            "TRUSTED CERTIFICATE" | "X509 CERTIFICATE" | "PKCS7" => return Err(PemError::OtherFormat(number)),
            _ => {}
        }
    }
    if certificates.is_empty() { Err(PemError::NoCertificate) } else { Ok(certificates) }
}

/// The first private key of a text.
///
/// # Errors
/// There is none without a password, or a section cannot be read.
pub fn private_key(text: &str) -> Result<PrivateKeyDer<'static>, PemError> {
    let key = sections(text).and_then(|sections| sections.into_iter().find_map(key_of).ok_or(PemError::NoKey));
    // The word is in the label of PKCS #8, and in a header of the older formats.
    key.map_err(|error| if text.contains("ENCRYPTED") { PemError::EncryptedKey } else { error })
}

fn key_of(section: Pem) -> Option<PrivateKeyDer<'static>> {
    match section.tag() {
        PKCS1_KEY => Some(PrivateKeyDer::Pkcs1(section.into_contents().into())),
        SEC1_KEY => Some(PrivateKeyDer::Sec1(section.into_contents().into())),
        PKCS8_KEY => Some(PrivateKeyDer::Pkcs8(section.into_contents().into())),
        _ => None,
    }
}

fn sections(text: &str) -> Result<Vec<Pem>, PemError> {
    // A program in C may end its text with a zero. Any other one belongs to a part in DER or in UTF-16.
    if text.trim_end_matches('\0').contains('\0') {
        return Err(PemError::NotText);
    }

    // The library would read a section behind a `#`, and take an empty line for the end of headers. Joined files have
    // byte order marks in the middle.
    let lines = text.split(['\r', '\n']).map(|line| line.trim_start_matches('\u{feff}').trim());
    let text = Vec::from_iter(lines.filter(|line| !line.is_empty() && !line.starts_with('#'))).join("\n");

    // Each beginning must give a section. `parse_many` would stop without an error at one that has no end.
    let mut sections = Vec::new();
    for (number, rest) in (1..).zip(text.split(BEGIN).skip(1)) {
        sections.push(::pem::parse(format!("{BEGIN}{rest}")).map_err(|_| PemError::DamagedSection(number))?);
    }

    // A first line that has lost a dash is no beginning, so the rest of its section gives it away.
    let certificates = sections.iter().filter(|section| section.tag().starts_with(CERTIFICATE)).count();
    if text.matches(END).count() > sections.len() || text.matches("BEGIN CERTIFICATE").count() > certificates {
        return Err(PemError::MissingBegin);
    }
    Ok(sections)
}

pub fn encode_certificate(der: &[u8]) -> String {
    encode(CERTIFICATE, der)
}

pub fn encode_certificates(certificates: &[CertificateDer<'_>]) -> String {
    certificates.iter().map(|certificate| encode_certificate(certificate)).collect()
}

pub fn encode_key(key: &PrivateKeyDer<'_>) -> String {
    let label = match key {
        PrivateKeyDer::Pkcs1(_) => PKCS1_KEY,
        PrivateKeyDer::Sec1(_) => SEC1_KEY,
        _ => PKCS8_KEY,
    };
    encode(label, key.secret_der())
}

fn encode(label: &str, der: &[u8]) -> String {
    ::pem::encode_config(&Pem::new(label, der), EncodeConfig::new().set_line_ending(LineEnding::LF))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A sequence of three lines in base64.
    fn certificate(filling: u8) -> (CertificateDer<'static>, String) {
        let der = der::write(der::SEQUENCE, &[filling; 120]);
        (der.clone().into(), encode_certificate(&der))
    }

    #[test]
    fn a_bundle_gives_all_its_certificates_however_it_was_joined() {
        let [(first, a), (second, b), (_, disabled)] = [1, 2, 3].map(certificate);
        let disabled = String::from_iter(disabled.lines().map(|line| format!("# {line}\n")));
        for text in [
            format!("{a}{b}"),
            format!("\u{feff}{a}\u{feff}{b}"),
            format!("{}{b}", a.trim_end()),
            format!("{}\u{feff}{b}\0", a.trim_end()),
            format!("{a}{b}").replace('\n', "\r\n"),
            format!("{a}{b}").replace('\n', "\r"),
            format!("{a}{b}").replace('\n', " \n\n    "),
            format!("subject=CN = BACKEND CERTIFICATE AUTHORITY\n{a}{}{b}", encode(PKCS8_KEY, b"key")),
            format!("{a}\u{feff}{disabled}{b}"),
        ] {
            assert_eq!(certificates(&text), Ok(vec![first.clone(), second.clone()]), "{text}");
        }
    }

    #[test]
    fn a_bundle_with_one_unreadable_certificate_is_refused() {
        let [(_, a), (_, b)] = [1, 2].map(certificate);
        let without_line = |line: usize| b.replacen(b.split_inclusive('\n').nth(line).unwrap(), "", 1);
        for (damaged, error) in [
            (without_line(0), PemError::MissingBegin),
            (without_line(2), PemError::DamagedSection(2)),
            (without_line(4), PemError::DamagedSection(2)),
            (b[1..].to_owned(), PemError::MissingBegin),
            (format!("#{b}"), PemError::MissingBegin),
            (b.replace("-----", "—–"), PemError::MissingBegin),
            (b.replacen("AgIC", "Ag?C", 1), PemError::DamagedSection(2)),
            (b.replace(CERTIFICATE, "TRUSTED CERTIFICATE"), PemError::OtherFormat(2)),
            (b.replace("", "\0"), PemError::NotText),
        ] {
            for text in [format!("{a}{damaged}"), format!("{a}{damaged}{a}")] {
                assert_eq!(certificates(&text), Err(error.clone()), "{text}");
            }
        }
        assert_eq!(certificates(&encode(PKCS8_KEY, b"key")), Err(PemError::NoCertificate));
    }

    #[test]
    fn a_key_keeps_its_format_and_a_password_is_named() {
        let (_, certificate) = certificate(1);
        for label in ["RSA PRIVATE KEY", "EC PRIVATE KEY", "PRIVATE KEY"] {
            let text = format!("-----BEGIN {label}-----\n{}\na2V5\n-----END {label}-----\n", "A".repeat(64));
            assert_eq!(encode_key(&private_key(&format!("{certificate}\u{feff}{text}")).unwrap()), text);
        }
        let with_headers = encode(PKCS1_KEY, b"key").replacen('\n', "\nProc-Type: 4,ENCRYPTED\n\n", 1);
        for text in [with_headers, encode("ENCRYPTED PRIVATE KEY", b"key")] {
            assert_eq!(private_key(&text), Err(PemError::EncryptedKey));
        }
        assert_eq!(private_key(&certificate), Err(PemError::NoKey));
    }
}
