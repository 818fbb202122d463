//! The certificate of a CA, and what TLS libraries demand of a chain of them (RFC 5280, section 6).
//!
//! webpki alone is no judge of that: it reads only the name, the key and the name constraints of a root, and it knows no
//! policies. Start with [`check_chain`].

use std::collections::BTreeSet;

use rustls::pki_types::CertificateDer;
use x509_cert::Certificate;
use x509_cert::der::oid::db::rfc5280 as oid;
use x509_cert::der::oid::{AssociatedOid, ObjectIdentifier};
use x509_cert::der::{Decode, DecodeOwned, Encode};
use x509_cert::ext::pkix::name::GeneralName;
use x509_cert::ext::pkix::{
    AuthorityKeyIdentifier, BasicConstraints, ExtendedKeyUsage, NameConstraints, PolicyConstraints,
    SubjectKeyIdentifier,
};
use x509_cert::name::Name;

use crate::tls::{constraints, der, provider};
use crate::world::WallTime;

/// webpki refuses these if they are critical, except in a root.
const POLICY_EXTENSIONS: [(ObjectIdentifier, &str); 3] = [
    (oid::ID_CE_POLICY_CONSTRAINTS, "policyConstraints"),
    (oid::ID_CE_POLICY_MAPPINGS, "policyMappings"),
    (oid::ID_CE_INHIBIT_ANY_POLICY, "inhibitAnyPolicy"),
];

/// What is wrong with one certificate of a chain.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub(super) enum CertificateDefect {
    #[error("it cannot be read: {0}")]
    Unreadable(#[from] x509_cert::der::Error),
    #[error("it is no CA: its basic constraints need CA:TRUE")]
    NoAuthority,
    #[error("{0}")]
    Unfit(String),
    #[error("it has expired, or is not valid yet")]
    NotValidNow,
    #[error("Go refuses its negative serial number")]
    NegativeSerial,
    #[error("Go refuses it, because it has one extension twice")]
    RepeatedExtension,
    #[error("OpenSSL needs both serverAuth and clientAuth in its extended key usage")]
    NoTlsUsage,
    #[error("it has requireExplicitPolicy, so Go and Java would refuse the hosts' certificates, which have no policy")]
    RequiresPolicy,
    #[error("quorate cannot apply its critical extension {0}: have it issued without that extension")]
    CriticalPolicy(&'static str),
    #[error("Java permits no name by its name constraint {0:?}: have it issued without the leading dot")]
    LeadingDot(String),
    #[error("its path length of {0} is too small for the CAs below it")]
    PathTooLong(u8),
    #[error("it is not issued by the next one: put each certificate before that of its issuer, and add no others")]
    OtherIssuer,
    #[error(
        "TLS libraries refuse the algorithm of its signature, such as SHA-1, or RSA-PSS with a salt that is not as long as the hash"
    )]
    UnknownAlgorithm,
    #[error("the next one has not signed it, or has an RSA key of less than 2048 bits")]
    BadSignature,
    #[error("it is no root, and OpenSSL needs one: add the certificate of {0:?}, and its issuers up to the root")]
    NoRoot(String),
}

/// How a certificate names its issuer. Libraries search by this, before they verify any signature.
#[derive(Clone, Copy)]
pub(super) struct IssuerId<'a> {
    pub name: &'a Name,
    key_id: Option<&'a [u8]>,
}

pub(super) struct CaCertificate {
    der: CertificateDer<'static>,
    certificate: Certificate,
    key_id: Option<Vec<u8>>,
    issuer_key_id: Option<Vec<u8>>,
    /// The most CAs that may be below it.
    pub path_length: Option<u8>,
    pub requires_policy: bool,
}

fn extension<T>(certificate: &Certificate) -> Result<Option<T>, CertificateDefect>
where
    T: DecodeOwned<Error = x509_cert::der::Error> + AssociatedOid,
{
    Ok(certificate.tbs_certificate().filter_extensions::<T>().next().transpose()?.map(|(_, value)| value))
}

impl CaCertificate {
    pub fn read(der: &CertificateDer<'static>) -> Result<CaCertificate, CertificateDefect> {
        let certificate = Certificate::from_der(der)?;
        let basic = extension::<BasicConstraints>(&certificate)?
            .filter(|basic| basic.ca)
            .ok_or(CertificateDefect::NoAuthority)?;
        let issuer_key_id = extension::<AuthorityKeyIdentifier>(&certificate)?.and_then(|id| id.key_identifier);
        let policies = extension::<PolicyConstraints>(&certificate)?;
        Ok(CaCertificate {
            der: der.clone(),
            key_id: extension::<SubjectKeyIdentifier>(&certificate)?.map(|id| id.0.as_bytes().into()),
            issuer_key_id: issuer_key_id.map(|id| id.as_bytes().into()),
            path_length: basic.path_len_constraint,
            requires_policy: policies.is_some_and(|policies| policies.require_explicit_policy.is_some()),
            certificate,
        })
    }

    pub fn name(&self) -> &Name {
        self.certificate.tbs_certificate().subject()
    }

    pub fn key(&self) -> &[u8] {
        self.certificate.tbs_certificate().subject_public_key_info().subject_public_key.raw_bytes()
    }

    /// What the certificates that it signs say about it.
    pub fn id(&self) -> IssuerId<'_> {
        IssuerId { name: self.name(), key_id: self.key_id.as_deref() }
    }

    pub fn issuer(&self) -> IssuerId<'_> {
        IssuerId { name: self.certificate.tbs_certificate().issuer(), key_id: self.issuer_key_id.as_deref() }
    }

    pub fn has_id(&self, id: IssuerId<'_>) -> bool {
        self.name() == id.name && self.key_id.as_deref().zip(id.key_id).is_none_or(|(key_id, named)| key_id == named)
    }

    /// Whether it has the name of its issuer, as a root has, or a CA that its namesake has signed.
    pub fn is_self_issued(&self) -> bool {
        self.name() == self.issuer().name
    }

    /// No library verifies the signature of a root, so it may be one with SHA-1.
    pub fn is_root(&self) -> bool {
        self.has_id(self.issuer())
    }

    /// Whether both certify one name and one key, whoever has issued them.
    pub fn is_same_ca(&self, other: &CaCertificate) -> bool {
        self.name() == other.name() && self.key() == other.key()
    }

    pub fn is_signed_by(&self, issuer: &CaCertificate) -> bool {
        // The original bytes, because the library may encode them in another way.
        let signed = der::expect(&mut &*self.der, der::SEQUENCE).and_then(|mut parts| der::whole(&mut parts));
        let Some(signed) = signed else { return false };
        let signature = self.certificate.signature().raw_bytes();
        self.verifiers().any(|algorithm| algorithm.verify_signature(issuer.key(), signed, signature).is_ok())
    }

    /// Those for the algorithm of its signature.
    fn verifiers(
        &self,
    ) -> impl Iterator<Item = &'static dyn rustls::pki_types::SignatureVerificationAlgorithm> + use<> {
        let used = self.certificate.signature_algorithm().to_der().unwrap_or_default();
        let all = provider().signature_verification_algorithms.all.iter().copied();
        all.filter(move |algorithm| der::write(der::SEQUENCE, algorithm.signature_alg_id().as_ref()) == used)
    }

    /// What holds for every certificate, wherever it is in its chain.
    fn check_content(&self, now: WallTime) -> Result<(), CertificateDefect> {
        constraints::check_authority(&self.der).map_err(CertificateDefect::Unfit)?;
        let content = self.certificate.tbs_certificate();
        let [start, end] = [content.validity().not_before, content.validity().not_after];
        if !(start.to_unix_duration().as_millis()..end.to_unix_duration().as_millis()).contains(&u128::from(now.0)) {
            return Err(CertificateDefect::NotValidNow);
        }
        if content.serial_number().as_bytes().first().is_some_and(|byte| *byte >= 0x80) {
            return Err(CertificateDefect::NegativeSerial);
        }
        let mut seen = BTreeSet::new();
        if !content.extensions().into_iter().flatten().all(|extension| seen.insert(extension.extn_id)) {
            return Err(CertificateDefect::RepeatedExtension);
        }
        if let Some(ExtendedKeyUsage(usages)) = extension(&self.certificate)?
            && !(usages.contains(&oid::ID_KP_SERVER_AUTH) && usages.contains(&oid::ID_KP_CLIENT_AUTH))
        {
            return Err(CertificateDefect::NoTlsUsage);
        }
        let permitted = extension::<NameConstraints>(&self.certificate)?.and_then(|names| names.permitted_subtrees);
        for subtree in permitted.unwrap_or_default() {
            if let GeneralName::DnsName(domain) = subtree.base
                && domain.as_str().starts_with('.')
            {
                return Err(CertificateDefect::LeadingDot(domain.as_str().into()));
            }
        }
        Ok(())
    }

    /// What holds for every certificate but the root.
    fn check_issued_by(&self, issuer: &CaCertificate) -> Result<(), CertificateDefect> {
        if !issuer.has_id(self.issuer()) {
            return Err(CertificateDefect::OtherIssuer);
        }
        if self.verifiers().next().is_none() {
            return Err(CertificateDefect::UnknownAlgorithm);
        }
        if !self.is_signed_by(issuer) {
            return Err(CertificateDefect::BadSignature);
        }
        if self.requires_policy {
            return Err(CertificateDefect::RequiresPolicy);
        }
        for extension in self.certificate.tbs_certificate().extensions().into_iter().flatten() {
            if let Some((_, name)) = POLICY_EXTENSIONS.iter().find(|(id, _)| *id == extension.extn_id)
                && extension.critical
            {
                return Err(CertificateDefect::CriticalPolicy(name));
            }
        }
        Ok(())
    }

    fn check(&self, cas_below: usize, issuer: Option<&CaCertificate>, now: WallTime) -> Result<(), CertificateDefect> {
        self.check_content(now)?;
        match issuer {
            Some(issuer) => self.check_issued_by(issuer)?,
            None if self.is_root() => {}
            None => return Err(CertificateDefect::NoRoot(self.issuer().name.to_string())),
        }
        match self.path_length {
            Some(max) if usize::from(max) < cas_below => Err(CertificateDefect::PathTooLong(max)),
            _ => Ok(()),
        }
    }
}

/// Checks a CA that is followed by its issuers, except for the names that it may sign.
///
/// # Errors
/// The first defect, after the number of its certificate.
pub(super) fn check_chain(chain: &[CertificateDer<'static>], now: WallTime) -> Result<(), (usize, CertificateDefect)> {
    let read = chain.iter().zip(1..).map(|(der, number)| CaCertificate::read(der).map_err(|defect| (number, defect)));
    let chain = read.collect::<Result<Vec<_>, _>>()?;
    for (position, authority) in chain.iter().enumerate() {
        authority.check(position, chain.get(position + 1), now).map_err(|defect| (position + 1, defect))?;
    }
    Ok(())
}
