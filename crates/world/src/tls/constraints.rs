//! What an authority may sign (RFC 5280): its usages, and its constraints for names.
//!
//! The library checks constraints for DNS names and addresses, and refuses every URI under a constraint for URIs. Those
//! of a root are checked here, and the library gets a copy of the root without them. A URI that is not understood changes
//! nothing, so it is refused.

use std::borrow::Cow;
use std::time::Duration;

use rustls::RootCertStore;
use rustls::pki_types::{CertificateDer, UnixTime};
use x509_cert::ext::pkix::KeyUsage;

use super::der::{self, OBJECT, SEQUENCE};
use super::{provider, subject};
use crate::world::World;

/// 2.5.29.30
const NAME_CONSTRAINTS: [u8; 3] = [0x55, 0x1d, 0x1e];
/// 2.5.29.37
const EXTENDED_USAGE: [u8; 3] = [0x55, 0x1d, 0x25];
const ANY_USAGE: &[u8] = &[0x55, 0x1d, 0x25, 0];
/// For servers and for clients: 1.3.6.1.5.5.7.3.1 and 2.
const TLS_USAGES: [&[u8]; 2] = [&[0x2b, 6, 1, 5, 5, 7, 3, 1], &[0x2b, 6, 1, 5, 5, 7, 3, 2]];
/// The extensions below 2.5.29 that may be critical for Go and OpenSSL: usages, names, constraints and policies.
const UNDERSTOOD: [u8; 10] = [15, 17, 19, 30, 31, 32, 33, 36, 37, 54];
/// The tags of the two lists of name constraints.
const PERMITTED: u8 = 0xa0;
const EXCLUDED: u8 = 0xa1;

/// Checks what Go and OpenSSL demand of a root for TLS in both directions. The library ignores all this in a root.
pub fn check_authority(root: &[u8]) -> Result<(), String> {
    if subject::decoded::<KeyUsage>(root).is_some_and(|usage| !usage.is_ok_and(|usage| usage.key_cert_sign())) {
        return Err("add keyCertSign to its key usage".into());
    }
    if let Some(mut value) = subject::extension(root, EXTENDED_USAGE) {
        let mut list = der::expect(&mut value, SEQUENCE).unwrap_or_default();
        let usages = Vec::from_iter(std::iter::from_fn(|| der::expect(&mut list, OBJECT)));
        if !usages.contains(&ANY_USAGE) && !TLS_USAGES.iter().all(|usage| usages.contains(usage)) {
            return Err("its extended key usage needs both serverAuth and clientAuth".into());
        }
    }
    let is_understood = |id: &[u8]| matches!(id, [0x55, 0x1d, last] if UNDERSTOOD.contains(last));
    if subject::extensions(root).any(|extension| extension.is_critical && !is_understood(extension.id)) {
        return Err("remove its critical extension that TLS libraries do not know".into());
    }
    match subject::read(root) {
        Some(subject) if subject.name != [SEQUENCE, 0] => Ok(()),
        _ => Err("give it a subject".into()),
    }
}

/// Whether a root has name constraints.
pub(super) fn has_any(root: &[u8]) -> bool {
    subject::extension(root, NAME_CONSTRAINTS).is_some()
}

/// The name constraints of a certificate, for another certificate.
pub(super) fn copy(certificate: &[u8]) -> Option<rcgen::CustomExtension> {
    let value = subject::extension(certificate, NAME_CONSTRAINTS)?;
    let mut extension = rcgen::CustomExtension::from_oid_content(&[2, 5, 29, 30], value.into());
    extension.set_criticality(true);
    Some(extension)
}

/// Verifies a leaf as a proxy would.
pub(super) fn verify(world: &World, root: &CertificateDer<'_>, leaf: &CertificateDer<'_>) -> Result<(), webpki::Error> {
    let store = RootCertStore { roots: vec![webpki::anchor_from_trusted_cert(root)?.to_owned()] };
    let (store, algorithms) = (roots_for(&store, leaf), provider().signature_verification_algorithms.all);
    let (now, usage) =
        (UnixTime::since_unix_epoch(Duration::from_millis(world.clock.wall().0)), webpki::KeyUsage::client_auth());
    webpki::EndEntityCert::try_from(leaf)?
        .verify_for_usage(algorithms, &store.roots, &[], now, usage, None, None)
        .map(drop)
}

/// The roots, without the constraints for URIs that this leaf meets.
pub(super) fn roots_for<'a>(roots: &'a RootCertStore, leaf: &[u8]) -> Cow<'a, RootCertStore> {
    let mut copy = Cow::Borrowed(roots);
    for (position, root) in roots.roots.iter().enumerate() {
        if let Some(rest) = root.name_constraints.as_ref().and_then(|all| without_uris(all, &subject::uris(leaf))) {
            copy.to_mut().roots[position].name_constraints = (!rest.is_empty()).then(|| rest.into());
        }
    }
    copy
}

/// The other constraints, if there are some for URIs, and these URIs meet them.
pub fn without_uris(mut constraints: &[u8], uris: &[&[u8]]) -> Option<Vec<u8>> {
    let hosts: Vec<String> = uris.iter().map(|uri| host(uri)).collect::<Option<_>>()?;
    let (mut rest, mut has_any) = (Vec::new(), false);
    while !constraints.is_empty() {
        let (tag, mut subtrees) = der::next(&mut constraints)?;
        let (mut domains, mut others) = (Vec::new(), Vec::new());
        while !subtrees.is_empty() {
            let subtree = der::whole(&mut subtrees)?;
            let mut fields = der::expect(&mut &*subtree, SEQUENCE)?;
            match der::next(&mut fields)? {
                (subject::URI, domain) if fields.is_empty() => {
                    domains.push(str::from_utf8(domain).ok()?.to_ascii_lowercase())
                }
                _ => others.extend(subtree),
            }
        }
        // A domain with a dot before it stands for the hosts below it, and another one for itself.
        let covers =
            |domain: &str, host: &str| if domain.starts_with('.') { host.ends_with(domain) } else { host == domain };
        // For Go the latter stands for both, and an empty one for all.
        let may_cover =
            |domain: &str, host: &str| domain.is_empty() || covers(domain, host) || covers(&format!(".{domain}"), host);
        let is_met = |host: &String| match tag {
            PERMITTED => domains.is_empty() || domains.iter().any(|domain| covers(domain, host)),
            EXCLUDED => !domains.iter().any(|domain| may_cover(domain, host)),
            _ => false,
        };
        if !hosts.iter().all(is_met) {
            return None;
        }
        has_any |= !domains.is_empty();
        if !others.is_empty() {
            rest.extend(der::write(tag, &others));
        }
    }
    (has_any && !hosts.is_empty()).then_some(rest)
}

/// The host of a URI in lower case, if it is a plain DNS name without a user or a port.
fn host(uri: &[u8]) -> Option<String> {
    let (scheme, rest) = str::from_utf8(uri).ok()?.split_once("://")?;
    let host = rest.split('/').next()?;
    let is_label =
        |label: &str| !label.is_empty() && label.bytes().all(|c| c.is_ascii_alphanumeric() || b"-_".contains(&c));
    let is_name = host.split('.').all(is_label) && host.parse::<std::net::IpAddr>().is_err();
    (is_label(scheme) && is_name).then(|| host.to_ascii_lowercase())
}

#[cfg(test)]
mod tests {
    use rcgen::{CertificateParams, CustomExtension, ExtendedKeyUsagePurpose, KeyUsagePurpose, SerialNumber};

    use super::*;
    use crate::tls::ca::{RootKey, Signer};
    use crate::tls::issue::{self, CertificateIssuer, KeyPair, Wanted};
    use crate::tls::mesh::MeshTls;
    use crate::world::real::{self, block_on};

    const DOMAIN: &str = "test.consul";
    const DAY: Duration = Duration::from_secs(86400);
    const DNS: u8 = 0x82;

    /// A root with the name `DC=com, DC=example`, which rcgen alone cannot write.
    fn root(world: &World, change: impl FnOnce(&mut CertificateParams)) -> (String, RootKey, Signer) {
        let part = |text: &[u8]| {
            let kind = der::write(OBJECT, &[9, 0x92, 0x26, 0x89, 0x93, 0xf2, 0x2c, 0x64, 1, 0x19]);
            der::write(der::SET, &der::write(SEQUENCE, &[kind, der::write(0x16, text)].concat()))
        };
        let name = der::write(SEQUENCE, &[part(b"com"), part(b"example")].concat());
        let key = RootKey::generate(world, 256);
        let mut params = issue::authority_params(world, &Wanted { life: DAY, ..Wanted::default() }).unwrap();
        params.serial_number = Some(SerialNumber::from(1));
        params.key_identifier_method = rcgen::KeyIdMethod::PreSpecified(vec![7; 20]);
        change(&mut params);
        let mut root = key.self_signed(world, DOMAIN, DAY).unwrap();
        // The first round gives it the name as its subject, and the second also as its issuer.
        for _ in 0..2 {
            let issuer = CertificateIssuer::new(&issue::parse(&root).unwrap(), key.clone()).unwrap();
            root = issuer.sign(params.clone(), &key, Some(&name)).unwrap();
        }
        assert_eq!(subject::read(&issue::parse(&root).unwrap()).unwrap().name, name);
        (root.clone(), key.clone(), Signer::new(&root, key).unwrap())
    }

    fn list(tag: u8, names: &[(u8, &str)]) -> Vec<u8> {
        let subtrees = names.iter().flat_map(|(kind, name)| der::write(SEQUENCE, &der::write(*kind, name.as_bytes())));
        der::write(tag, &Vec::from_iter(subtrees))
    }

    fn critical(id: &[u64], content: &[u8]) -> impl FnOnce(&mut CertificateParams) + use<> {
        let mut extension = CustomExtension::from_oid_content(id, der::write(SEQUENCE, content));
        extension.set_criticality(true);
        |params| params.custom_extensions.push(extension)
    }

    fn constrained(tag: u8, names: &[(u8, &str)]) -> impl FnOnce(&mut CertificateParams) + use<> {
        critical(&[2, 5, 29, 30], &list(tag, names))
    }

    fn service(name: &str) -> Wanted {
        let uri = Some(format!("spiffe://{DOMAIN}/ns/default/dc/dc1/svc/{name}"));
        Wanted { name: name.into(), uri, life: DAY, ..Wanted::default() }
    }

    #[test]
    fn a_uri_must_be_permitted_and_not_excluded() {
        for (tag, domain, uri, is_met) in [
            (PERMITTED, ".consul", "spiffe://A.Consul/ns", true),
            (PERMITTED, "a.consul", "spiffe://a.consul", true),
            (PERMITTED, "consul", "spiffe://a.consul", false),
            (PERMITTED, ".consul", "spiffe://aconsul", false),
            (PERMITTED, ".consul", "spiffe://other/a.consul", false),
            (PERMITTED, ".consul", "spiffe://other?a.consul", false),
            (PERMITTED, ".consul", "urn:a://a.consul", false),
            (EXCLUDED, ".example", "spiffe://a.consul", true),
            (EXCLUDED, "consul", "spiffe://a.consul", false),
            (EXCLUDED, ".consul", "spiffe://a.consul.", false),
            (EXCLUDED, ".consul", "spiffe://a.consul:1", false),
            (EXCLUDED, "", "spiffe://a.consul", false),
        ] {
            let rest = without_uris(&list(tag, &[(DNS, "test"), (subject::URI, domain)]), &[uri.as_bytes()]);
            assert_eq!(rest, is_met.then(|| list(tag, &[(DNS, "test")])), "{tag:x} {domain} {uri}");
        }
        assert_eq!(without_uris(&list(PERMITTED, &[(subject::URI, ".a")]), &[b"x://in.a", b"x://in.b"]), None);
    }

    #[test]
    fn a_root_whose_leaves_nobody_would_accept_is_refused() {
        let world = &real::world();
        for ((_, _, signer), cure) in [
            (root(world, |params| params.key_usages = vec![KeyUsagePurpose::CrlSign]), "keyCertSign"),
            (
                root(world, |params| params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth]),
                "clientAuth",
            ),
            (root(world, critical(&[1, 2, 3], &[])), "critical extension"),
            (root(world, constrained(PERMITTED, &[(subject::URI, ".example")])), "must permit the URI test.consul"),
            (root(world, constrained(PERMITTED, &[(0xa4, "\x30\0")])), "directory names"),
        ] {
            let error = signer.check(world, DOMAIN).unwrap_err().to_string();
            assert!(error.contains(cure), "{error}");
        }
    }

    #[test]
    fn proxies_connect_under_a_root_with_constraints_and_repeated_name_parts() {
        block_on(async |world| {
            let (own, key, signer) =
                root(&world, constrained(PERMITTED, &[(subject::URI, ".consul"), (DNS, "consul")]));
            signer.check(&world, DOMAIN).unwrap();
            let old_key = RootKey::generate(&world, 256);
            let old = old_key.self_signed(&world, DOMAIN, DAY).unwrap();
            let cross = Signer::new(&old, old_key).unwrap().cross_sign(&world, &own, &key).unwrap();
            let KeyPair { public, private } = KeyPair::new(&world).unwrap();
            let leaf = signer.leaf(&world, &service("web.v2"), public.clone()).unwrap();
            assert_eq!(subject::common_name(&issue::parse(&leaf).unwrap()).unwrap(), "web v2");
            for (trusted, chain) in [(&own, leaf.clone()), (&old, leaf.clone() + &cross)] {
                let tls = MeshTls::new(&world, DOMAIN, &[trusted], (&chain, &private)).unwrap();
                let (here, there) = tokio::io::duplex(64 * 1024);
                let (client, server) = tokio::join!(tls.connect(Box::new(here), "web.v2"), tls.accept(Box::new(there)));
                assert_eq!((client.is_ok(), server.unwrap().1.name), (true, "web.v2".into()));
            }
            let agent = Wanted { names: vec!["localhost".into()], ..service("agent") };
            assert!(signer.leaf(&world, &agent, public).unwrap_err().to_string().contains("must permit localhost"));
        })
        .unwrap();
    }
}
