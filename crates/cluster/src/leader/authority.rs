//! Keeps a root certificate that can sign: creates the first one, replaces it before it expires, and forgets earlier
//! ones. An operator's changes take the same way ([`configure`], [`rotate`]).
//!
//! Randomness and time come from the [`World`], so a simulated cluster has the same certificate for the same seed.

use uuid::Uuid;

use crate::api::ca::{Configuration, Settings};
use crate::error::{Error, Result};
use crate::limits;
use crate::raft::Raft;
use crate::secret::Secret;
use crate::state::{AuthorityChange, CaRoot, CaRootRotation, CertificateAuthority, Command, State};
use crate::tls::ca::{Description, RootKey, Signer};
use crate::tls::{issue, pem};
use crate::world::World;

/// The leader rotates a root certificate when the time left is its lifetime divided by this number.
const ROOT_RENEWAL_SHARE: u64 = 10;
/// The start of 2026 in Unix time. An earlier clock was never set, and does not trigger `ROOT_TOO_EARLY`.
const EARLIEST_TIME: u64 = 1_767_225_600;
/// Cross-signed roots in the chain of a leaf certificate. Some TLS libraries accept at most six intermediates.
const CROSS_SIGNED_ROOTS: usize = 5;

/// What the authority needs next.
#[derive(Debug, PartialEq, Eq)]
enum DueCaAction {
    FirstRoot,
    Rotation,
    Pruning,
}

fn due(state: &State, now: u64) -> Option<DueCaAction> {
    let authority = state.authority();
    match authority.signer() {
        None => Some(DueCaAction::FirstRoot),
        Some((root, _)) if (is_ending(root, now) || is_premature(root, now)) && !names_root(&settings(authority)) => {
            Some(DueCaAction::Rotation)
        }
        _ => authority.row().retired.iter().any(|retired| retired.until <= now).then_some(DueCaAction::Pruning),
    }
}

/// Does what is due. After an error, the next attempt tries again.
pub(super) async fn maintain_root(raft: &Raft, term: u64, trust_domain: Option<Uuid>) -> Result<()> {
    let world = &raft.world_with_cluster_time();
    if due(&raft.view().state, now(world)).is_none() {
        return Ok(());
    }
    // A new leader may know no clock but its own yet.
    if !raft.compare_servers().await {
        return Err(Error::Retry("no majority has told its time".into()));
    }
    let view = raft.view();
    let (authority, now) = (view.state.authority(), now(world));
    let command = match due(&view.state, now) {
        None => return Ok(()),
        Some(DueCaAction::FirstRoot) => {
            let (root, key) = first_root(world, authority, trust_domain)?;
            Command::InstallRoot { root: root.into(), key }
        }
        Some(DueCaAction::Rotation) => {
            tracing::info!("the root certificate ends soon, or is not valid yet, so a new one replaces it");
            rotate(world, authority, false)?
        }
        Some(DueCaAction::Pruning) => Command::Authority(AuthorityChange::Prune { now }.into()),
    };
    drop(view);
    raft.propose_in(term, command).await.map(drop)
}

/// Whether the root was made with a clock that was far ahead.
fn is_premature(root: &CaRoot, now: u64) -> bool {
    now >= EARLIEST_TIME && root.not_before > now + limits::ROOT_TOO_EARLY.as_secs()
}

/// The root signed by the one before it, that one signed by the one before it, and so on, while they are valid. With
/// them, a peer that knows only an earlier root accepts what this one signs.
pub fn cross_signed(world: &World, authority: &CertificateAuthority) -> Vec<String> {
    let (chain, now) = (authority.row().cross_signed, now(world));
    let certificates = chain.split("-----BEGIN").skip(1).map(|rest| format!("-----BEGIN{rest}"));
    certificates.take_while(|pem| Description::of(pem).is_ok_and(|described| now < described.not_after)).collect()
}

fn now(world: &World) -> u64 {
    world.clock.wall().0 / 1000
}

fn is_ending(root: &CaRoot, now: u64) -> bool {
    root.not_after.saturating_sub(now) < root.not_after.saturating_sub(root.not_before) / ROOT_RENEWAL_SHARE
}

/// Whether the operator has supplied the root's certificate or key. Then the leader never replaces it by itself.
fn names_root(settings: &Settings) -> bool {
    settings.root_cert.is_some() || settings.private_key.is_some()
}

/// The configuration as its operator has set it.
pub fn configuration(authority: &CertificateAuthority) -> Configuration {
    let row = authority.row();
    let mut configuration =
        serde_json::from_str(&row.configuration.0).map_or_else(|_| Configuration::defaults(), Configuration::of);
    (configuration.create_index, configuration.modify_index) = row.indexes;
    configuration
}

pub fn settings(authority: &CertificateAuthority) -> Settings {
    // It was checked when it was set.
    configuration(authority).settings().unwrap_or_default()
}

/// The root, and what signs with it.
///
/// # Errors
/// [`Error::Retry`] until there is a root with a key.
pub fn signer(authority: &CertificateAuthority) -> Result<(&CaRoot, Signer)> {
    let (root, key) = authority.signer().ok_or_else(no_signer)?;
    Ok((root, Signer::new(&root.certificate, RootKey::from_pem(&key.0)?)?))
}

fn no_signer() -> Error {
    Error::Retry("The root certificate cannot sign yet: wait for a leader, or finish the upgrade of the servers".into())
}

/// The command that sets a configuration. One that requests another key or certificate also replaces the root.
///
/// # Errors
/// [`Error::Request`] if the configuration is invalid. As [`signer`].
pub fn configure(world: &World, authority: &CertificateAuthority, wanted: &Configuration) -> Result<Command> {
    let (settings, (root, _)) = (wanted.settings().map_err(Error::Request)?, signer(authority)?);
    if settings.cluster_id.is_some_and(|id| id != root.trust_domain) {
        let own = root.trust_domain;
        return Err(Error::Request(format!("the trust domain cannot change: remove ClusterID, or set it to {own}")));
    }
    let (certificate, bits) = (issue::parse(&root.certificate)?, Description::of(&root.certificate)?.key_bits);
    let is_other = |text: &String| issue::parse(text).map_or(true, |own| own != certificate);
    // The key of the next root, or `None` if the root stays. It changes for another key, certificate or key size.
    let key = match settings.private_key.as_ref().map(|key| RootKey::from_pem(&key.0)).transpose()? {
        Some(key) => (!key.fits(&certificate) || settings.root_cert.as_ref().is_some_and(is_other)).then_some(key),
        // The configuration that a client has read has no key.
        None if settings.root_cert.as_ref().is_some_and(is_other) => {
            return Err(Error::Request("a new RootCert needs its PrivateKey".into()));
        }
        None => settings.key_bits.filter(|wanted| *wanted != bits).map(|bits| RootKey::generate(world, bits)),
    };
    let mut rotation = key.map(|key| rotation(world, authority, &key, &settings)).transpose()?;
    if let Some(rotation) = rotation.as_mut().filter(|_| wanted.force_without_cross_signing) {
        rotation.cross_signed.clear();
    }
    let text = Secret(serde_json::Value::Object(wanted.config.clone()).to_string());
    Ok(set(authority, Some((text, settings.leaf_life.as_secs())), rotation))
}

/// The command that replaces the root by one with a new key. With `revoke`, no earlier certificate is accepted any more.
///
/// # Errors
/// [`Error::Request`] if the key is the operator's. As [`signer`].
pub fn rotate(world: &World, authority: &CertificateAuthority, revoke: bool) -> Result<Command> {
    let settings = settings(authority);
    if names_root(&settings) {
        let text = "the configuration names the root: set one with another PrivateKey, or one without it and RootCert";
        return Err(Error::Request(text.into()));
    }
    let bits = Description::of(&signer(authority)?.0.certificate)?.key_bits;
    let mut rotation = rotation(world, authority, &RootKey::generate(world, bits), &settings)?;
    if revoke {
        (rotation.cross_signed, rotation.retire_until) = (String::new(), None);
    }
    Ok(set(authority, None, Some(rotation)))
}

fn set(
    authority: &CertificateAuthority,
    configuration: Option<(Secret, u64)>,
    rotation: Option<CaRootRotation>,
) -> Command {
    // The root's id and the configuration's modify index on which this change is based.
    let seen = (authority.root().map(|row| row.root.id.clone()).unwrap_or_default(), authority.row().indexes.1);
    Command::Authority(AuthorityChange::Set { seen, configuration, rotation: rotation.map(Box::new) }.into())
}

fn rotation(
    world: &World,
    authority: &CertificateAuthority,
    key: &RootKey,
    settings: &Settings,
) -> Result<CaRootRotation> {
    let (old, signer) = signer(authority)?;
    let root = make_root(world, old.trust_domain, key, settings)?;
    // Agents get their certificates from the same root, and theirs have the default life.
    let longest = authority.row().longest_life.max(limits::LEAF_LIFE.as_secs()) + limits::ROOT_LEEWAY.as_secs();
    let chain = [signer.cross_sign(world, &root.certificate, key)?].into_iter().chain(cross_signed(world, authority));
    let cross_signed = chain.take(CROSS_SIGNED_ROOTS).collect();
    Ok(CaRootRotation { root, key: Secret(key.pem()?), cross_signed, retire_until: Some(now(world) + longest) })
}

/// Creates a root with its private key. It keeps the trust domain of a root that has no key.
pub(crate) fn first_root(
    world: &World,
    authority: &CertificateAuthority,
    wanted: Option<Uuid>,
) -> Result<(CaRoot, Secret)> {
    let key = RootKey::generate(world, 256);
    let trust_domain =
        authority.root().map(|row| row.root.trust_domain).or(wanted).unwrap_or_else(|| world.entropy.uuid());
    Ok((make_root(world, trust_domain, &key, &Settings::default())?, Secret(key.pem()?)))
}

fn make_root(world: &World, trust_domain: Uuid, key: &RootKey, settings: &Settings) -> Result<CaRoot> {
    let certificate = match &settings.root_cert {
        Some(pem) if pem.matches("-----BEGIN").count() != 1 => {
            return Err(Error::Request("RootCert must be one certificate in PEM, and nothing else".into()));
        }
        // Clients get this text, and their readers of PEM are stricter.
        Some(pem) => pem::encode_certificate(&issue::parse(pem)?),
        None => key.self_signed(world, &format!("{trust_domain}.consul"), settings.root_life)?,
    };
    let signer = Signer::new(&certificate, key.clone())?;
    let Description { fingerprint, key_id, serial, not_before, not_after, .. } = Description::of(&certificate)?;
    if !(not_before..not_after).contains(&now(world)) {
        return Err(Error::Request("RootCert has expired, or is not valid yet".into()));
    }
    if settings.root_cert.is_some() {
        signer.check(world, &format!("{trust_domain}.consul"))?;
    }
    let name = "Consul CA Primary Cert".into();
    Ok(CaRoot {
        id: fingerprint,
        name,
        serial,
        signing_key_id: key_id,
        trust_domain,
        not_before,
        not_after,
        certificate,
    })
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;
    use crate::state::{CommandEntry, CommandReply, LogTime, State};
    use crate::world::{Entropy, MemoryDisk, real};

    /// A source of randomness that always returns the same byte.
    struct Seed(u8);

    impl Entropy for Seed {
        fn fill(&self, buffer: &mut [u8]) {
            buffer.fill(self.0);
        }
    }

    fn world(seed: u8) -> World {
        World {
            clock: Arc::new(real::RealClock),
            net: Arc::new(real::RealNetwork),
            disk: Arc::new(MemoryDisk::default()),
            entropy: Arc::new(Seed(seed)),
            spawn: Arc::new(real::RealSpawn),
        }
    }

    #[test]
    fn a_root_is_replaced_once_and_stays_until_its_certificates_have_expired() {
        let (mut state, first) =
            (State::default(), first_root(&world(1), &CertificateAuthority::default(), None).unwrap());
        let apply = |state: &mut State, command| {
            state.apply(1, &CommandEntry::new(LogTime(0), command), &mut Vec::new()).reply.unwrap()
        };
        let retired = |state: &State| Vec::from_iter(state.authority().row().retired.into_iter().map(|own| own.until));
        apply(&mut state, Command::InstallRoot { root: first.0.clone().into(), key: first.1 });
        let month = Configuration::of([("LeafCertTTL".into(), "720h".into())].into_iter().collect());
        for wanted in [month, Configuration::defaults()] {
            let command = configure(&world(2), state.authority(), &wanted).unwrap();
            assert_eq!((apply(&mut state, command), retired(&state)), (CommandReply::Done(true), vec![]));
        }

        let [one, other] = [2, 3].map(|seed| rotate(&world(seed), state.authority(), false).unwrap());
        assert_eq!(
            [one, other].map(|command| apply(&mut state, command)),
            [CommandReply::Done(true), CommandReply::Done(false)]
        );
        assert_eq!(state.authority().root().unwrap().root.trust_domain, first.0.trust_domain);
        let until = retired(&state)[0];
        assert!(until > first.0.not_before + 720 * 3600, "a certificate of the longer life can still be valid");
        let mut revoked = state.clone();
        apply(&mut revoked, rotate(&world(4), state.authority(), true).unwrap());
        assert_eq!((retired(&revoked), &*revoked.authority().row().cross_signed), (vec![], ""));
        for (now, left) in [(until - 1, 1), (until, 0)] {
            apply(&mut state, Command::Authority(AuthorityChange::Prune { now }.into()));
            assert_eq!(retired(&state).len(), left);
        }
    }

    #[test]
    fn a_root_follows_from_randomness_and_time_alone_and_holds_for_ten_years() {
        let [root, again, other] =
            [7, 7, 8].map(|seed| first_root(&world(seed), &CertificateAuthority::default(), None).unwrap().0);
        assert_eq!(
            (&root.signing_key_id, root.trust_domain, root.serial),
            (&again.signing_key_id, again.trust_domain, again.serial)
        );
        assert_ne!((&root.signing_key_id, root.trust_domain), (&other.signing_key_id, other.trust_domain));
        assert_eq!(root.not_after - root.not_before, (limits::ROOT_LIFE + limits::ROOT_LEEWAY).as_secs());
        assert!(!is_ending(&root, root.not_before) && is_ending(&root, root.not_after - 300 * 86400));
        assert!(
            root.certificate.starts_with("-----BEGIN CERTIFICATE-----")
                && root.certificate.len() < limits::MAX_ROOT / 8
        );
        assert_eq!(root.id.len(), 59, "20 bytes in hexadecimal with colons");
    }
}
