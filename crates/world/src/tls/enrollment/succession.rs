//! Replaces the CA of a cluster: checks an operator's CA, and lets the former CA vouch for the next one.
//!
//! A CA is a text in PEM: the certificate that signs, followed by those of its issuers. An *isolated* CA also has a
//! self-signed copy of the first at its end, which clients trust instead of the issuers. Start with [`accept`].

use std::time::Duration;

use rcgen::{KeyIdMethod, PublicKeyData, SigningKey};
use rustls::pki_types::{CertificateDer, TrustAnchor, UnixTime};

use super::{authority, cluster_ca};
use crate::error::{Error, Result};
use crate::limits;
use crate::tls::ca::RootKey;
use crate::tls::issue::{self, CertificateIssuer, Issued, KeyPair, Wanted, refused};
use crate::tls::normalize::{ChainPosition, normalized, with_chain};
use crate::tls::{constraints, distinguished, expiry, mutual, pem, subject};
use crate::world::World;

/// The key of a CA. Keys on the usual curves sign without randomness, so that a simulated run repeats.
pub(super) enum CaKey {
    Curve(Box<RootKey>),
    Other(issue::Signer),
}

impl CaKey {
    pub fn from_pem(text: &str) -> Result<CaKey> {
        if let Ok(key) = RootKey::from_pem(text) {
            return Ok(CaKey::Curve(key.into()));
        }
        let other = pem::private_key(text).ok().and_then(|key| issue::signer(key).ok());
        other.map(CaKey::Other).ok_or_else(|| {
            unusable(
                "its key must be in PEM without a password, and of RSA (2048 to 4096 bits), P-256, P-384 or Ed25519",
            )
        })
    }

    fn inner(&self) -> &dyn SigningKey {
        match self {
            CaKey::Curve(key) => &**key,
            CaKey::Other(key) => key,
        }
    }
}

impl PublicKeyData for CaKey {
    fn der_bytes(&self) -> &[u8] {
        self.inner().der_bytes()
    }

    fn algorithm(&self) -> &'static rcgen::SignatureAlgorithm {
        self.inner().algorithm()
    }
}

impl SigningKey for CaKey {
    fn sign(&self, message: &[u8]) -> Result<Vec<u8>, rcgen::Error> {
        self.inner().sign(message)
    }
}

fn unusable(reason: impl std::fmt::Display) -> Error {
    Error::Request(format!("this CA cannot be used: {reason}"))
}

/// The certificates of a stored text, up to the first one that cannot be read.
pub fn certificates(text: &str) -> Vec<CertificateDer<'static>> {
    pem::stored_certificates(text).map_while(Result::ok).collect()
}

/// The certificates of a CA, by what they are for.
pub(super) struct CaCertificateSet {
    /// Its own, and those of its issuers.
    chain: Vec<CertificateDer<'static>>,
    /// Only an isolated CA has one.
    copy: Option<CertificateDer<'static>>,
}

impl CaCertificateSet {
    pub fn of(ca: &str) -> CaCertificateSet {
        let mut chain = certificates(ca);
        let is_isolated =
            matches!(&chain[..], [first, .., last] if subject::public_key(first) == subject::public_key(last));
        let copy = if is_isolated { chain.pop() } else { None };
        CaCertificateSet { chain, copy }
    }

    pub fn trusted(self) -> Vec<CertificateDer<'static>> {
        self.copy.map_or(self.chain, |copy| vec![copy])
    }

    /// `None` if the CA is a root itself.
    pub fn root(&self) -> Option<CertificateDer<'static>> {
        self.chain.get(1..)?.last().filter(|last| mutual::is_issued_by(last, last)).cloned()
    }

    /// A root is of use only to clients that have it. The CA's own certificate is always there, for join tokens.
    pub fn sent(mut self) -> Vec<CertificateDer<'static>> {
        if self.root().is_some() {
            self.chain.pop();
        }
        self.chain
    }
}

/// The subject of a CA, as in RFC 2253.
pub fn name(ca: &str) -> String {
    issue::parse(ca).ok().and_then(|parsed| distinguished::name(&parsed)).unwrap_or_default()
}

/// When the first certificate of a CA expires, in milliseconds since 1970.
pub fn end(ca: &str) -> u64 {
    certificates(ca).iter().filter_map(|one| expiry::validity(one)).map(|(_, end)| end.0).min().unwrap_or(0)
}

/// Whether another authority has issued the CA, so that clients may trust that one instead.
pub fn is_intermediate(ca: &str) -> bool {
    issue::parse(ca).is_ok_and(|parsed| !mutual::is_issued_by(&parsed, &parsed))
}

pub fn is_isolated(ca: &str) -> bool {
    CaCertificateSet::of(ca).copy.is_some()
}

pub fn have_same_chain(one: &str, other: &str) -> bool {
    CaCertificateSet::of(one).chain == CaCertificateSet::of(other).chain
}

pub fn have_same_key(one: &str, other: &str) -> bool {
    let key = |ca| subject::public_key(&issue::parse(ca).ok()?).map(<[u8]>::to_vec);
    key(one) == key(other)
}

/// Checks that clients would accept what an operator's CA signs for these names. Returns the CA without any other text,
/// because its certificates become public, and a file can have them together with the key.
///
/// # Errors
/// [`Error::Request`] with what the CA lacks.
pub fn accept(world: &World, (ca, key): (&str, &str), needed: &Wanted) -> Result<Issued> {
    let chain = pem::certificates(ca).map_err(unusable)?;
    let first = &chain[0];
    let ca = pem::encode_certificates(&chain);
    if chain.len() > limits::CLUSTER_CA_CERTIFICATES {
        return Err(unusable(format!("it has more than {} certificates", limits::CLUSTER_CA_CERTIFICATES)));
    }
    if ca.len() > limits::CLUSTER_CA_BYTES {
        return Err(unusable(format!("its certificates have more than {} bytes", limits::CLUSTER_CA_BYTES)));
    }
    if subject::public_key(first) != Some(CaKey::from_pem(key)?.der_bytes()) {
        return Err(unusable("the key is not that of the first certificate: put the CA's own before its issuers'"));
    }
    authority::check_chain(&chain, world.clock.wall())
        .map_err(|(number, defect)| unusable(format!("certificate {number}: {defect}")))?;
    let public = KeyPair::new(world)?.public;
    let key = pem::encode_key(&pem::private_key(key).map_err(unusable)?);
    let (root, between) = chain.split_last().unwrap_or((first, &[]));
    let root = anchor(root).map_err(unusable)?;
    let check = |wanted: &Wanted| {
        Ok(verify(world, &root, between, &cluster_ca::sign(world, (&ca, &key), wanted, public.clone())?))
    };
    match check(needed)? {
        Ok(()) => Ok(Issued { certificate: ca, key }),
        Err(webpki::Error::NameConstraintViolation) => {
            let permitted = permitted(needed, check)?;
            let names = needed.names.iter().filter(|name| !permitted.names.contains(name)).cloned();
            let addresses = needed.addresses.iter().filter(|address| !permitted.addresses.contains(address));
            let lacking = Vec::from_iter(names.chain(addresses.map(ToString::to_string))).join(", ");
            Err(unusable(format!("its name constraints must permit {lacking}, and cannot be for directory names")))
        }
        Err(error) => Err(unusable(format!("quorate's TLS library refuses what it signs ({error})"))),
    }
}

/// [`cluster_ca::sign`] without the names that the constraints of one of the `binding` certificates forbid.
pub(super) fn sign_permitted(
    world: &World,
    ca: (&str, &str),
    binding: &[CertificateDer<'_>],
    wanted: &Wanted,
    public: Vec<u8>,
) -> Result<String> {
    let sign = |wanted: &Wanted| cluster_ca::sign(world, ca, wanted, public.clone());
    let leaf = sign(wanted)?;
    // The library applies constraints only in a path. So each one gets the shortest: the CA itself, as if it had them.
    let mut anchors = Vec::new();
    for constrained in binding.iter().filter(|one| constraints::has_any(one)) {
        if let (Ok(ours), Ok(other)) = (anchor(&issue::parse(ca.0)?), anchor(constrained)) {
            anchors.push(TrustAnchor { name_constraints: other.name_constraints, ..ours });
        }
    }
    let check = |leaf: &str| anchors.iter().try_for_each(|anchor| verify(world, anchor, &[], leaf));
    if check(&leaf) == Err(webpki::Error::NameConstraintViolation) {
        return sign(&permitted(wanted, |one| Ok(check(&sign(one)?)))?);
    }
    Ok(leaf)
}

/// Tries each name by itself.
fn permitted(wanted: &Wanted, check: impl Fn(&Wanted) -> Result<Result<(), webpki::Error>>) -> Result<Wanted> {
    let nameless = Wanted { names: Vec::new(), addresses: Vec::new(), ..wanted.clone() };
    let names = wanted.names.iter().map(|name| Wanted { names: vec![name.clone()], ..nameless.clone() });
    let addresses = wanted.addresses.iter().map(|address| Wanted { addresses: vec![*address], ..nameless.clone() });
    let mut permitted = nameless.clone();
    for one in names.chain(addresses) {
        if check(&one)? != Err(webpki::Error::NameConstraintViolation) {
            permitted.names.extend(one.names);
            permitted.addresses.extend(one.addresses);
        }
    }
    Ok(permitted)
}

fn anchor(certificate: &CertificateDer<'_>) -> Result<TrustAnchor<'static>, webpki::Error> {
    Ok(webpki::anchor_from_trusted_cert(&normalized(certificate, ChainPosition::Authority))?.to_owned())
}

/// As quorate's own clients do.
fn verify(
    world: &World,
    anchor: &TrustAnchor<'_>,
    between: &[CertificateDer<'_>],
    leaf: &str,
) -> Result<(), webpki::Error> {
    let now = UnixTime::since_unix_epoch(Duration::from_millis(world.clock.wall().0));
    with_chain(&issue::parse(leaf).map_err(|_| webpki::Error::BadDer)?, between, |leaf, between, algorithms| {
        let (leaf, usage) = (webpki::EndEntityCert::try_from(leaf)?, webpki::KeyUsage::server_auth());
        leaf.verify_for_usage(algorithms, std::slice::from_ref(anchor), between, now, usage, None, None).map(drop)
    })
}

/// The next CA, signed by the former one. With it, a client that trusts only the former accepts what the next one signs.
/// It is empty if the two have the same name and key, and so need none.
///
/// It is valid for as long as the former CA. Hosts stop sending it earlier, and its end would make them warn.
///
/// # Errors
/// A certificate or a key cannot be read.
pub fn cross_sign(world: &World, former: (&str, &str), next: &Issued) -> Result<String> {
    if read_subject(&next.certificate)?.name == read_subject(former.0)?.name
        && have_same_key(former.0, &next.certificate)
    {
        return Ok(String::new());
    }
    certify(world, former, next, None)
}

/// Adds a self-signed copy to a CA, so that `tls/ca.pem` no longer needs its issuers. They would also vouch for a stolen
/// intermediate CA, and its revocation reaches only the few clients that request it.
///
/// # Errors
/// A certificate or the key cannot be read.
pub fn isolate(world: &World, ca: Issued) -> Result<Issued> {
    let chain = CaCertificateSet::of(&ca.certificate).chain;
    // As a root, the CA would otherwise count for every name. The nearest constraints are usually the narrowest.
    let constraints = chain.iter().find_map(|certificate| constraints::copy(certificate));
    let copy = certify(world, (&ca.certificate, &ca.key), &ca, constraints)?;
    Ok(Issued { certificate: pem::encode_certificates(&chain) + &copy, key: ca.key })
}

fn read_subject(ca: &str) -> Result<subject::Subject> {
    subject::read(&issue::parse(ca)?).ok_or_else(|| refused(&"the name of the CA is not supported"))
}

/// Another certificate for the name and the key of a CA, which ends with its issuer.
fn certify(
    world: &World,
    (issuer, issuer_key): (&str, &str),
    ca: &Issued,
    constraints: Option<rcgen::CustomExtension>,
) -> Result<String> {
    let (subject, key) = (read_subject(&ca.certificate)?, CaKey::from_pem(&ca.key)?);
    let life = Duration::from_millis(end(issuer).saturating_sub(world.clock.wall().0));
    let mut params = issue::authority_params(world, &Wanted { life, ..Wanted::default() })?;
    params.not_before = time::OffsetDateTime::UNIX_EPOCH;
    params.custom_extensions.extend(constraints);
    params.key_identifier_method = match subject.key_id.is_empty() {
        true => cluster_ca::key_id(key.der_bytes()),
        false => KeyIdMethod::PreSpecified(subject.key_id),
    };
    CertificateIssuer::new(&issue::parse(issuer)?, CaKey::from_pem(issuer_key)?)?.sign(
        params,
        &key,
        Some(&subject.name),
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tls::enrollment::lineage::{Lineage, Predecessor};
    use crate::tls::{Acceptor, Credential, Served};
    use crate::world::real;

    const DAY: Duration = Duration::from_secs(24 * 60 * 60);

    fn names(names: &[&str]) -> Wanted {
        Wanted {
            name: "a b".into(),
            names: names.iter().map(|&name| name.into()).collect(),
            life: DAY,
            ..Wanted::default()
        }
    }

    fn pair(ca: &Issued) -> (&str, &str) {
        (&ca.certificate, &ca.key)
    }

    /// A CA below this root, with the root behind it.
    fn intermediate(world: &World, root: &Issued) -> Issued {
        let own = cluster_ca::create(world).unwrap();
        Issued { certificate: cross_sign(world, pair(root), &own).unwrap() + &root.certificate, key: own.key }
    }

    #[test]
    fn a_ca_is_refused_with_what_it_lacks() {
        let world = &real::world();
        let (root, other) =
            (issue::authority(world, names(&["corp.test"])).unwrap(), cluster_ca::create(world).unwrap());
        let ca = intermediate(world, &root);
        let KeyPair { public, private } = KeyPair::new(world).unwrap();
        let leaf = cluster_ca::sign(world, pair(&other), &names(&["a.test"]), public).unwrap();
        let expired = issue::authority(world, Wanted { life: Duration::ZERO, ..names(&[]) }).unwrap();
        let rootless = pem::encode_certificates(&certificates(&ca.certificate)[..1]);
        let unrelated = other.certificate.clone() + &root.certificate;
        for (given, name, words) in [
            (("", &*ca.key), "corp.test", "there is no certificate"),
            ((&*ca.certificate, "text"), "corp.test", "without a password"),
            ((&*ca.certificate, &*root.key), "corp.test", "not that of the first certificate"),
            ((&*leaf, &*private), "corp.test", "CA:TRUE"),
            (pair(&expired), "corp.test", "has expired"),
            ((&*unrelated, &*other.key), "corp.test", "issued by the next one"),
            ((&*rootless, &*ca.key), "corp.test", "it is no root"),
            (pair(&ca), "localhost", "must permit localhost,"),
        ] {
            let reason = accept(world, given, &names(&["a.corp.test", name])).err().unwrap().to_string();
            assert!(reason.contains(words), "{reason}");
        }
        let both = ca.key.clone() + &ca.certificate;
        let accepted = accept(world, (&both, &both), &names(&["a.corp.test"])).unwrap();
        assert_eq!(certificates(&accepted.certificate), certificates(&ca.certificate));
        assert!(!accepted.certificate.contains("KEY") && !accepted.key.contains("CERTIFICATE"));
        assert!(is_intermediate(&ca.certificate) && !is_intermediate(&root.certificate));
        assert_eq!(end(&ca.certificate) / 10_000_000, end(&root.certificate) / 10_000_000);
    }

    #[test]
    fn nothing_that_an_isolated_ca_gives_to_clients_vouches_for_its_sibling() {
        let world = &real::world();
        let root = cluster_ca::create(world).unwrap();
        let (stolen, next) = (intermediate(world, &root), intermediate(world, &root));
        let forged = cluster_ca::sign(world, pair(&stolen), &names(&["a.test"]), KeyPair::new(world).unwrap().public);
        let is_fooled = |ca: &Issued| {
            let trusted = certificates(&Lineage { present: &ca.certificate, ..Lineage::default() }.trusted());
            let (between, forged) = (certificates(&stolen.certificate), forged.as_ref().unwrap());
            trusted.iter().any(|one| verify(world, &anchor(one).unwrap(), &between, forged).is_ok())
        };
        assert!(is_fooled(&next) && !is_isolated(&next.certificate));
        let (given, isolated) = (next.certificate.clone(), isolate(world, next).unwrap());
        assert!(!is_fooled(&isolated) && is_isolated(&isolated.certificate));
        assert!(have_same_chain(&given, &isolated.certificate));
        let lineage = Lineage { present: &isolated.certificate, ..Lineage::default() };
        assert_eq!([lineage.rejecting_with_file(lineage.present), lineage.rejecting_with_root(&given)], [[], []]);
    }

    #[test]
    fn an_isolated_ca_keeps_the_name_constraints_of_its_issuer() {
        let world = &real::world();
        let root = issue::authority(world, names(&["corp.test"])).unwrap();
        let isolated = isolate(world, intermediate(world, &root)).unwrap();
        let copy = anchor(certificates(&isolated.certificate).last().unwrap()).unwrap();
        let is_accepted = |name| {
            let public = KeyPair::new(world).unwrap().public;
            verify(world, &copy, &[], &cluster_ca::sign(world, pair(&isolated), &names(&[name]), public).unwrap())
                .is_ok()
        };
        assert_eq!(["a.corp.test", "bank.test"].map(is_accepted), [true, false]);
    }

    #[test]
    fn the_path_to_the_root_comes_first_only_if_the_former_ca_has_that_root_too() {
        let world = &real::world();
        let [root, other] = [(); 2].map(|()| cluster_ca::create(world).unwrap());
        let former = intermediate(world, &root);
        for (next, is_fallback) in [(intermediate(world, &root), true), (intermediate(world, &other), false)] {
            let cross_signed = &cross_sign(world, pair(&former), &next).unwrap();
            let former = vec![Predecessor { ca: &former.certificate, cross_signed, is_fallback }];
            let lineage = Lineage { present: &next.certificate, next: "", former };
            assert_eq!(lineage.prefers_fallback(), is_fallback);
            assert_eq!(lineage.rejecting_with_file(lineage.former[0].ca), []);
        }
    }

    #[test]
    fn the_fingerprint_of_a_former_ca_needs_its_signature_on_the_next() {
        let test = async |world: World| {
            let former = cluster_ca::create(&world).unwrap();
            let next = intermediate(&world, &issue::authority(&world, names(&["corp.test"])).unwrap());
            let cross_signed = cross_sign(&world, pair(&former), &next).unwrap();
            let KeyPair { public, private } = KeyPair::new(&world).unwrap();
            let lineage = Lineage { present: &next.certificate, ..Lineage::default() };
            let leaf = lineage.sign(&world, &next.key, &names(&["s.corp.test", "forbidden.test"]), public).unwrap();
            for (pinned, between, is_trusted) in
                [(&next, "", true), (&former, "", false), (&former, &*cross_signed, true)]
            {
                let chain = [&*leaf, between, &next.certificate, &former.certificate].concat();
                let credential = Credential::of_chain(&chain, &private).unwrap();
                let acceptor = Acceptor::new(&world, Served { credential, clients: None, newest: true }).unwrap();
                let (near, far) = tokio::io::duplex(1 << 16);
                let pin = (cluster_ca::fingerprint(&pinned.certificate).unwrap(), "s.corp.test");
                let connect = cluster_ca::tests::connect(&world, Box::new(near), pin, b"http/1.1");
                assert_eq!(tokio::join!(connect, acceptor.accept(Box::new(far))).0.is_ok(), is_trusted);
            }
        };
        real::block_on(test).unwrap();
    }
}
