//! Reads and writes certificates and private keys in PEM (RFC 7468).
//!
//! A text from a user gives all its [`certificates`] or an error, because one that is skipped shows only when its clients
//! are refused. A text that is already stored keeps its meaning: see [`stored_certificates`].

use ::pem::{EncodeConfig, LineEnding, Pem};
use rustls::pki_types::pem::{self as reader, PemObject};
use rustls::pki_types::{CertificateDer, PrivateKeyDer};

use super::der;

pub(super) const BEGIN: &str = "-----BEGIN ";
const END: &str = "-----END ";
const DASHES: &str = "-----";

const CERTIFICATE: &str = "CERTIFICATE";
const PKCS1_KEY: &str = "RSA PRIVATE KEY";
const SEC1_KEY: &str = "EC PRIVATE KEY";
const PKCS8_KEY: &str = "PRIVATE KEY";
/// How the labels of sections without a certificate end.
const HARMLESS: [&str; 4] = ["KEY", "PARAMETERS", "REQUEST", "CRL"];

/// Why a text cannot be used. Each message follows the name of a file or a setting, and none quotes the text.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum PemError {
    #[error("there is no certificate in it: give one in PEM, which begins with -----BEGIN CERTIFICATE-----")]
    NoCertificate,
    #[error("there is no private key in it: give one in PEM, with a first line like -----BEGIN PRIVATE KEY-----")]
    NoKey,
    #[error("its key has a password: remove that with `openssl pkey`")]
    EncryptedKey,
    #[error("a PEM section is damaged or incomplete, from line {0}: copy it again, from -----BEGIN to -----END")]
    DamagedSection(usize),
    #[error("the first line of a PEM section is damaged or missing, above line {0}: add -----BEGIN CERTIFICATE-----")]
    MissingBegin(usize),
    #[error("the label in line {0} is not CERTIFICATE: convert that section with `openssl x509` or `openssl pkcs7`")]
    OtherLabel(usize),
    #[error("it is not PEM in one encoding: save each part as PEM in UTF-8, and convert DER with `openssl x509`")]
    NotText,
    #[error("a certificate does not begin its line: remove the blanks or the byte order mark, or add a line break")]
    NotStorable,
}

/// All certificates of a user's text, at least one. Keys and the text between the sections are skipped.
///
/// # Errors
/// There is none, or one cannot be read.
pub fn certificates(text: &str) -> Result<Vec<CertificateDer<'static>>, PemError> {
    let mut certificates = Vec::new();
    for section in sections(text) {
        let section = section?;
        if section.label == CERTIFICATE {
            let certificate: CertificateDer<'static> = section.decode()?;
            // Without one of its lines, a certificate is still base64.
            der::expect(&mut &certificate[..], der::SEQUENCE).ok_or(PemError::DamagedSection(section.line))?;
            certificates.push(certificate);
        } else if !section.body.is_empty() && !HARMLESS.iter().any(|end| section.label.ends_with(*end)) {
            return Err(PemError::OtherLabel(section.line));
        }
    }
    if certificates.is_empty() { Err(PemError::NoCertificate) } else { Ok(certificates) }
}

/// The certificates of a text in the state or in a file of quorate's own. Some were stored as their users typed them, so
/// this reading must neither refuse nor trust more of a text than it did then.
pub fn stored_certificates(text: &str) -> impl Iterator<Item = Result<CertificateDer<'static>, reader::Error>> {
    CertificateDer::pem_slice_iter(text.as_bytes())
}

/// Checks a user's text that is stored as it is.
///
/// # Errors
/// As [`certificates`]. Also if [`stored_certificates`] would not find them all.
pub fn check_storable(text: &str) -> Result<(), PemError> {
    let all = certificates(text)?;
    if all == Vec::from_iter(stored_certificates(text).flatten()) { Ok(()) } else { Err(PemError::NotStorable) }
}

/// The first private key of a text. The other sections do not matter.
///
/// # Errors
/// There is none, or it has a password, or it is damaged.
pub fn private_key(text: &str) -> Result<PrivateKeyDer<'static>, PemError> {
    let sections = Vec::from_iter(sections(text).into_iter().flatten());
    match sections.iter().find(|section| [PKCS1_KEY, SEC1_KEY, PKCS8_KEY].contains(&section.label)) {
        Some(key) if key.body.starts_with("Proc-Type: 4,ENCRYPTED") => Err(PemError::EncryptedKey),
        Some(key) => key.decode(),
        None if sections.iter().any(|section| section.label == "ENCRYPTED PRIVATE KEY") => Err(PemError::EncryptedKey),
        None => Err(PemError::NoKey),
    }
}

struct PemSection<'a> {
    /// Where it begins, from 1.
    line: usize,
    label: &'a str,
    /// All behind the label, with the last line if there is one.
    body: String,
}

impl PemSection<'_> {
    fn decode<T: PemObject>(&self) -> Result<T, PemError> {
        let text = format!("{BEGIN}{}{DASHES}\n{}", self.label, self.body);
        T::from_pem_slice(text.as_bytes()).map_err(|_| PemError::DamagedSection(self.line))
    }
}

/// Finds the sections, and the traces of lost ones, which the library would skip without an error.
fn sections(text: &str) -> Vec<Result<PemSection<'_>, PemError>> {
    let (mut sections, mut lines) = (Vec::new(), lines(text).into_iter().peekable());
    // Whether an end may come without a section: after another end, or after a beginning that is commented out.
    let (mut follows_end, mut is_disabled) = (false, false);
    while let Some((number, line)) = lines.next() {
        if let Some(rest) = line.strip_prefix(BEGIN) {
            let (label, body) = rest.split_once(DASHES).unwrap_or((rest, rest));
            let mut body = body.to_owned();
            while let Some((_, line)) = lines.next_if(|(_, line)| !line.starts_with(BEGIN)) {
                body.extend([line, "\n"]);
                if line.starts_with(END) {
                    break;
                }
            }
            sections.push(Ok(PemSection { line: number, label, body }));
            (follows_end, is_disabled) = (true, false);
            continue;
        }
        if line.contains('\0') {
            // It belongs to a part in DER or in UTF-16.
            sections.push(Err(PemError::NotText));
        } else if line.trim_matches(['-', '–', '—']) == "END CERTIFICATE" && !follows_end && !is_disabled {
            sections.push(Err(PemError::MissingBegin(number)));
        }
        follows_end = line.starts_with(END);
        is_disabled = (line.contains(BEGIN) && line.is_ascii()) || (is_disabled && !line.contains(END));
    }
    sections
}

/// The lines that are not blank, with their numbers. Joined files have byte order marks and the zeros of C between them, or
/// lack a line break there.
fn lines(text: &str) -> Vec<(usize, &str)> {
    let is_blank = |char: char| char.is_whitespace() || char.is_control() || char == '\u{feff}';
    let mut lines = Vec::new();
    for (number, line) in (1..).zip(text.lines()) {
        for line in line.split('\r').map(|line| line.trim_matches(is_blank)) {
            let (before, after) = line.split_at(line.find(BEGIN).unwrap_or(0));
            let before = before.trim_end_matches(is_blank);
            if before.starts_with(END) && before.ends_with(DASHES) {
                lines.extend([(number, before), (number, after)]);
            } else if !line.is_empty() {
                lines.push((number, line));
            }
        }
    }
    lines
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
        let [(first, a), (second, b)] = [1, 2].map(certificate);
        let encrypted = encode(PKCS1_KEY, b"key").replacen('\n', "\nProc-Type: 4,ENCRYPTED\n\n", 1);
        for text in [
            format!("{a}{b}"),
            format!("\u{feff}{a}\u{feff}{b}"),
            format!("{}{b}", a.trim_end()),
            format!("{}\u{feff}{b}\0", a.trim_end()),
            format!("{a}\0{b}\0\n"),
            format!("{a}{b}").replace('\n', "\r\n"),
            format!("{a}{b}").replace('\n', "\r"),
            format!("{a}{b}").replace('\n', " \n\n    "),
            format!("{a}{b}").replace('=', ""),
            format!("Paste from BEGIN CERTIFICATE to END CERTIFICATE\n{a}{encrypted}{b}"),
            format!("-----BEGIN ROOT CA-----\n{a}-----END CERTIFICATE-----\n{b}-----END OF CHAIN-----"),
        ] {
            assert_eq!(certificates(&text), Ok(vec![first.clone(), second.clone()]), "{text}");
        }
    }

    #[test]
    fn a_certificate_that_is_commented_out_is_not_trusted() {
        let [(first, a), (_, b)] = [1, 2].map(certificate);
        for prefix in ["#", "; ", "// ", "REVOKED ", "-"] {
            let each_line = String::from_iter(b.lines().map(|line| format!("{prefix}{line}\n")));
            for text in [format!("{a}{prefix}{b}"), format!("{prefix}{b}{a}"), format!("{a}\u{feff}{each_line}")] {
                assert_eq!(certificates(&text), Ok(vec![first.clone()]), "{text}");
            }
        }
    }

    #[test]
    fn a_bundle_with_one_unreadable_certificate_is_refused() {
        let [(_, a), (_, b)] = [1, 2].map(certificate);
        let without_line = |line: usize| b.replacen(b.split_inclusive('\n').nth(line).unwrap(), "", 1);
        for (damaged, error) in [
            (without_line(0), PemError::MissingBegin(9)),
            (without_line(2), PemError::DamagedSection(6)),
            (without_line(4), PemError::DamagedSection(6)),
            (b[1..].to_owned(), PemError::MissingBegin(10)),
            (b.replace(DASHES, "—–"), PemError::MissingBegin(10)),
            (b.replacen("AgIC", "Ag?C", 1), PemError::DamagedSection(6)),
            (b.replace(CERTIFICATE, "TRUSTED CERTIFICATE"), PemError::OtherLabel(6)),
            (b.replace(CERTIFICATE, "CERTIFICATE "), PemError::OtherLabel(6)),
            (b.replace(CERTIFICATE, "CMS"), PemError::OtherLabel(6)),
            (b.replace("", "\0"), PemError::NotText),
        ] {
            for text in [format!("{a}{damaged}"), format!("{a}{damaged}{a}")] {
                assert_eq!(certificates(&text), Err(error.clone()), "{text}");
            }
        }
        assert_eq!(certificates(&encode(PKCS8_KEY, b"key")), Err(PemError::NoCertificate));
    }

    #[test]
    fn a_stored_text_keeps_its_meaning_and_a_new_one_must_lose_nothing() {
        let [(first, a), (_, b)] = [1, 2].map(certificate);
        for text in [
            format!("{a}\0\n"),
            format!("{a}-----END CERTIFICATE-----\n"),
            a.replace('=', ""),
            format!("{a}{}", b.replace(CERTIFICATE, "TRUSTED CERTIFICATE")),
            format!("{a}\u{feff}{b}"),
        ] {
            assert_eq!(Vec::from_iter(stored_certificates(&text).map(Result::unwrap)), vec![first.clone()], "{text}");
            assert_eq!(crate::tls::issue::parse(&text).unwrap(), first);
        }
        assert_eq!(check_storable(&format!("{a}{b}")), Ok(()));
        assert_eq!(check_storable(&format!("{a}\u{feff}{b}")), Err(PemError::NotStorable));
    }

    #[test]
    fn a_key_keeps_its_format_and_a_password_is_named() {
        let (_, certificate) = certificate(1);
        let with_headers = encode(PKCS1_KEY, b"key").replacen('\n', "\nProc-Type: 4,ENCRYPTED\n\n", 1);
        for label in ["RSA PRIVATE KEY", "EC PRIVATE KEY", "PRIVATE KEY"] {
            let key = format!("-----BEGIN {label}-----\n{}\na2V5\n-----END {label}-----\n", "A".repeat(64));
            let text = format!("{}\n\u{feff}{key}{with_headers}", &certificate[..50]);
            assert_eq!(encode_key(&private_key(&text).unwrap()), key);
        }
        for text in [with_headers, encode("ENCRYPTED PRIVATE KEY", b"key")] {
            assert_eq!(private_key(&text), Err(PemError::EncryptedKey));
        }
        assert_eq!(private_key(&format!("NOT ENCRYPTED\n{certificate}")), Err(PemError::NoKey));
    }
}
