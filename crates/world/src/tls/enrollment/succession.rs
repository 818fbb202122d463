//! Replaces the CA of a cluster: checks an operator's CA, and lets the former CA vouch for the next one.
//!
//! A CA is a text in PEM: the certificate that signs, followed by those of its issuers. Start with [`accept`].

use std::time::Duration;

use rcgen::{KeyIdMethod, PublicKeyData, SigningKey};
use rustls::RootCertStore;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, UnixTime};

use super::cluster_ca;
use crate::error::{Error, Result};
use crate::limits;
use crate::tls::ca::RootKey;
use crate::tls::issue::{self, Issued, Issuer, KeyPair, Wanted, refused};
use crate::tls::normalize::{Place, normalized, with_chain};
use crate::tls::{constraints, expiry, subject};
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
        let other = PrivateKeyDer::from_pem_slice(text.as_bytes()).ok().and_then(|key| issue::signer(key).ok());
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

fn unusable(why: impl std::fmt::Display) -> Error {
    Error::Request(format!("this CA cannot be used: {why}"))
}

/// The certificates of a text, up to the first one that cannot be read.
pub fn certificates(pem: &str) -> Vec<CertificateDer<'static>> {
    CertificateDer::pem_slice_iter(pem.as_bytes()).map_while(Result::ok).collect()
}

/// When the first certificate of a CA expires, in milliseconds since 1970.
pub fn end(ca: &str) -> u64 {
    certificates(ca).iter().filter_map(|one| expiry::validity(one)).map(|(_, end)| end.0).min().unwrap_or(0)
}

/// Whether another authority has issued the CA, so that clients may trust that one instead.
pub fn is_intermediate(ca: &str) -> bool {
    issue::parse(ca).is_ok_and(|own| !crate::tls::mutual::is_issued_by(&own, &own))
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
    let chain = CertificateDer::pem_slice_iter(ca.as_bytes()).collect::<Result<Vec<_>, _>>().unwrap_or_default();
    let own = chain.first().ok_or_else(|| unusable("its certificate must be in PEM"))?;
    let ca = String::from_iter(chain.iter().map(|one| issue::pem_of("CERTIFICATE", one)));
    if ca.len() > limits::CLUSTER_CA_BYTES {
        return Err(unusable(format!("its certificates have more than {} bytes", limits::CLUSTER_CA_BYTES)));
    }
    if subject::public_key(own) != Some(CaKey::from_pem(key)?.der_bytes()) {
        return Err(unusable("the key is not that of the first certificate: put the CA's own before its issuers'"));
    }
    let now = world.clock.wall().0;
    for (certificate, number) in chain.iter().zip(1..) {
        let invalid = |why: &str| unusable(format!("certificate {number}: {why}"));
        if !subject::is_authority(certificate) {
            return Err(invalid("it is no CA: its basic constraints need CA:TRUE"));
        }
        constraints::check_authority(certificate).map_err(|why| invalid(&why))?;
        if !expiry::validity(certificate).is_some_and(|(start, end)| (start.0..end.0).contains(&now)) {
            return Err(invalid("it has expired, or is not valid yet"));
        }
    }
    let (public, key) = (KeyPair::new(world)?.public, PrivateKeyDer::from_pem_slice(key.as_bytes()));
    let key = match key.map_err(unusable)? {
        PrivateKeyDer::Pkcs1(rsa) => issue::pem_of("RSA PRIVATE KEY", rsa.secret_pkcs1_der()),
        other => issue::pem(&other),
    };
    let check =
        |wanted: &Wanted| Ok(verify(world, &chain, &cluster_ca::sign(world, (&ca, &key), wanted, public.clone())?));
    match check(needed)? {
        Ok(()) => Ok(Issued { certificate: ca, key }),
        Err(webpki::Error::NameConstraintViolation) => {
            let permitted = permitted(needed, check)?;
            let names = needed.names.iter().filter(|name| !permitted.names.contains(name)).cloned();
            let addresses = needed.addresses.iter().filter(|address| !permitted.addresses.contains(address));
            let lacking = Vec::from_iter(names.chain(addresses.map(ToString::to_string))).join(", ");
            Err(unusable(format!("its name constraints must permit {lacking}, and cannot be for directory names")))
        }
        Err(error) => Err(unusable(format!("each certificate must be issued by the next one ({error})"))),
    }
}

/// [`cluster_ca::sign`] without the names that the CA's constraints forbid, because one of them makes all invalid.
///
/// # Errors
/// The same.
pub fn sign_permitted(world: &World, ca: (&str, &str), wanted: &Wanted, public: Vec<u8>) -> Result<String> {
    let (chain, sign) = (certificates(ca.0), |wanted: &Wanted| cluster_ca::sign(world, ca, wanted, public.clone()));
    let leaf = sign(wanted)?;
    let is_constrained = chain.iter().any(|one| constraints::has_any(one));
    if is_constrained && verify(world, &chain, &leaf) == Err(webpki::Error::NameConstraintViolation) {
        return sign(&permitted(wanted, |one| Ok(verify(world, &chain, &sign(one)?)))?);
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

/// As a client that trusts the last certificate of the chain.
fn verify(world: &World, chain: &[CertificateDer<'static>], leaf: &str) -> Result<(), webpki::Error> {
    let (root, between) = chain.split_last().ok_or(webpki::Error::UnknownIssuer)?;
    let mut roots = RootCertStore::empty();
    roots.add(normalized(root, Place::Authority)).map_err(|_| webpki::Error::BadDer)?;
    let now = UnixTime::since_unix_epoch(Duration::from_millis(world.clock.wall().0));
    with_chain(&issue::parse(leaf).map_err(|_| webpki::Error::BadDer)?, between, |leaf, between, algorithms| {
        let (leaf, usage) = (webpki::EndEntityCert::try_from(leaf)?, webpki::KeyUsage::server_auth());
        leaf.verify_for_usage(algorithms, &roots.roots, between, now, usage, None, None).map(drop)
    })
}

/// The next CA, signed by the former one. With it, a client that trusts only the former accepts what the next one signs.
/// It is empty if the two have the same name and key, and so need none.
///
/// It is valid for as long as the former CA. Hosts stop sending it earlier, and its end would make them warn.
///
/// # Errors
/// A certificate or a key cannot be read.
pub fn cross_sign(world: &World, (former, former_key): (&str, &str), next: &Issued) -> Result<String> {
    let read = |ca| subject::read(&issue::parse(ca)?).ok_or_else(|| refused(&"the name of the CA is not supported"));
    let subject = read(&next.certificate)?;
    if subject.name == read(former)?.name && have_same_key(former, &next.certificate) {
        return Ok(String::new());
    }
    let life = Duration::from_millis(end(former).saturating_sub(world.clock.wall().0));
    let mut params = issue::authority_params(world, &Wanted { life, ..Wanted::default() })?;
    params.not_before = time::OffsetDateTime::UNIX_EPOCH;
    params.key_identifier_method = KeyIdMethod::PreSpecified(subject.key_id);
    let issuer = Issuer::new(&issue::parse(former)?, CaKey::from_pem(former_key)?)?;
    issuer.sign(params, &CaKey::from_pem(&next.key)?, Some(&subject.name))
}

#[cfg(test)]
mod tests {
    use super::*;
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
        let unrelated = other.certificate.clone() + &root.certificate;
        for (given, name, words) in [
            (("", &*ca.key), "corp.test", "must be in PEM"),
            ((&*ca.certificate, "text"), "corp.test", "without a password"),
            ((&*ca.certificate, &*root.key), "corp.test", "not that of the first certificate"),
            ((&*leaf, &*private), "corp.test", "CA:TRUE"),
            (pair(&expired), "corp.test", "has expired"),
            ((&*unrelated, &*other.key), "corp.test", "issued by the next one"),
            (pair(&ca), "localhost", "must permit localhost,"),
        ] {
            let why = accept(world, given, &names(&["a.corp.test", name])).err().unwrap().to_string();
            assert!(why.contains(words), "{why}");
        }
        let both = ca.key.clone() + &ca.certificate;
        let accepted = accept(world, (&both, &both), &names(&["a.corp.test"])).unwrap();
        assert_eq!(certificates(&accepted.certificate), certificates(&ca.certificate));
        assert!(!accepted.certificate.contains("KEY") && !accepted.key.contains("CERTIFICATE"));
        assert!(is_intermediate(&ca.certificate) && !is_intermediate(&root.certificate));
        assert_eq!(end(&ca.certificate) / 10_000_000, end(&root.certificate) / 10_000_000);
    }

    #[test]
    fn the_fingerprint_of_a_former_ca_needs_its_signature_on_the_next() {
        let test = async |world: World| {
            let former = cluster_ca::create(&world).unwrap();
            let next = intermediate(&world, &issue::authority(&world, names(&["corp.test"])).unwrap());
            let cross_signed = cross_sign(&world, pair(&former), &next).unwrap();
            let KeyPair { public, private } = KeyPair::new(&world).unwrap();
            let leaf = sign_permitted(&world, pair(&next), &names(&["s.corp.test", "forbidden.test"]), public).unwrap();
            for (pinned, between, is_trusted) in
                [(&next, "", true), (&former, "", false), (&former, &*cross_signed, true)]
            {
                let chain = [&*leaf, between, &next.certificate, &former.certificate].concat();
                let credential = Credential::of_chain(&chain, &private).unwrap();
                let acceptor = Acceptor::new(&world, Served { credential, clients: None, newest: true }).unwrap();
                let (near, far) = tokio::io::duplex(1 << 16);
                let pin = (cluster_ca::fingerprint(&pinned.certificate).unwrap(), "s.corp.test");
                let connect = cluster_ca::connect(&world, Box::new(near), pin, b"http/1.1");
                assert_eq!(tokio::join!(connect, acceptor.accept(Box::new(far))).0.is_ok(), is_trusted);
            }
        };
        real::block_on(test).unwrap();
    }
}
