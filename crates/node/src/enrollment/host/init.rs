//! `-init`: creates the CA, the gossip key and the first ACL token of a cluster, and writes `admin.env`.
//!
//! Each start repeats these steps until the last one has removed the admin token from the credentials. No later start
//! bootstraps raft.

use std::net::{Ipv4Addr, SocketAddr};
use std::path::Path;
use std::time::Duration;

use quorate_base::probe;

use super::credentials::HostCredentials;
use super::{HostEnrollment, write};
use crate::archive::{BackupArchive, BackupReadPurpose};
use crate::backup::reading::{AgeIdentityFile, BackupReader};
use crate::backup::{AsyncBackupDecoder, dir_with_backups};
use crate::config::enrollment::in_place::has_implied_deny;
use crate::config::enrollment::init_file::InitFile;
use crate::config::{Config, HostIdentity, Managed};
use crate::enrollment::messages::Base64Encoded;
use crate::enrollment::{leader, messages};
use crate::error::{Error, Result};
use crate::gossip::GossipKeyring;
use crate::gossip::keyring::KEYRING_FILE;
use crate::rpc::enrollment::endorsements::EndorsementChain;
use crate::secret::Secret;
use crate::state::enrollment::roll::RollChange;
use crate::state::enrollment::view::EnrollmentView;
use crate::state::enrollment::{CaRow, EnrollmentChange};
use crate::state::fork::{BackupPosition, ForkChange};
use crate::state::{Command, State};
use crate::store::Store;
use crate::tls::cluster_ca::{self, Fingerprint};
use crate::tls::enrollment::host::HostKey;
use crate::tls::issue::Issued;
use crate::world::World;
use crate::world::retry::Retry;
use crate::{acl, limits};

/// How long `quorate agent -init` retries each of its writes.
const INIT_TIMEOUT: Duration = Duration::from_secs(120);

pub(crate) const ADMIN_ENV: &str = "admin.env";

/// Refuses `init` if there are signs of an existing cluster. The setting stays in a configuration, which is copied to
/// other servers and outlives a disk. So an empty directory does not prove that the operator wants an empty cluster. A
/// cluster that waits for a restore is allowed, because it misleads no client.
pub(super) async fn check_no_cluster(world: &World, config: &Config) -> Result<()> {
    const CURE: &str = "To add this server to a running cluster, replace init with a join token for servers";
    if config.await_restore {
        return Ok(());
    }
    // With an init file, `creates_cluster` has already tried the addresses to join, and no server has responded.
    let has_tried_join = config.managed.as_deref().and_then(InitFile::of).is_some();
    if !has_tried_join && (!config.join.retry_join.is_empty() || !config.join.start_join.is_empty()) {
        return Err(Error::Operator(format!(
            "init would create a separate cluster, which cannot join other nodes. {CURE}. On the first server, remove \
             retry_join and start_join"
        )));
    }
    if let Some(dir) = dir_with_backups(world, config).await {
        return Err(Error::Operator(format!(
            "init would create an empty cluster, but {} has the backups of an earlier one. {CURE}. To restore a backup, \
             set init_from, or await_restore for a new CA. To begin empty, move the backups away",
            dir.display()
        )));
    }
    Ok(())
}

/// The credentials of a cluster's first server. The CA is from the backup of `init_from`, from an init file, or new.
pub(super) async fn create_credentials(
    world: &World,
    (settings, datacenter): (&Managed, &str),
    identity: impl Fn(Fingerprint) -> HostIdentity,
) -> Result<HostCredentials> {
    let file = InitFile::of(settings);
    let new = |ca| FirstSecrets { ca, rebuild_key: None, backup: None };
    let FirstSecrets { ca: Issued { certificate, key }, rebuild_key, backup } = match &settings.init_from {
        None if let Some(file) = file => new(Issued { certificate: file.ca.clone(), key: file.ca_key.0.clone() }),
        None => new(cluster_ca::create(world)?),
        Some(backup) => Box::pin(read_secrets(world, backup, settings, datacenter))
            .await
            .map_err(|error| Error::Operator(format!("init_from: {}: {error}", backup.display())))?,
    };
    let identity = identity(cluster_ca::fingerprint(&certificate)?);
    let admin = file.map_or_else(|| Secret(world.entropy.uuid().to_string()), |file| file.admin.clone());
    Ok(HostCredentials {
        first_join_tokens: file.into_iter().flat_map(InitFile::rows).collect(),
        ca: Some(certificate),
        ca_key: Some(Secret(key)),
        admin: Some((world.entropy.uuid(), admin)),
        rebuild_secret: Some(Secret(rebuild_key.unwrap_or_else(|| HostKey::generate(world)).pem())),
        rebuilt_from: backup,
        ..HostCredentials::new(world, identity)
    })
}

/// What a new cluster begins with.
struct FirstSecrets {
    ca: Issued,
    /// The key by which the client agents of a backup recognize a rebuilt cluster.
    rebuild_key: Option<HostKey>,
    backup: Option<BackupPosition>,
}

/// Reads the CA and the rebuild key from a backup, and checks that this configuration can continue its cluster.
async fn read_secrets(
    world: &World,
    backup: &Path,
    settings: &Managed,
    datacenter: &str,
) -> anyhow::Result<FirstSecrets> {
    let identity = AgeIdentityFile { file: settings.init_identity.as_deref(), option: "-init-identity" };
    let mut reader = BackupReader::open(world, backup, identity).await?;
    let mut decoder = AsyncBackupDecoder::new(world, BackupReadPurpose::Load);
    while let Some(piece) = reader.next().await? {
        decoder.feed(piece).await?;
    }
    let BackupArchive { meta, state, .. } = decoder.finish().await?.archive;
    // The hosts have the name in their credentials, so a cluster with another one would get none of them.
    if let Some(name) = EnrollmentView::of(&state).own_datacenter()
        && !name.eq_ignore_ascii_case(datacenter)
    {
        anyhow::bail!(
            "it is a backup of the datacenter {name}, and this server would be in {datacenter}: add -datacenter={name}"
        );
    }
    if EnrollmentView::of(&state).has_begun_in_place() && has_implied_deny(settings) {
        anyhow::bail!(
            "its cluster has moved to join tokens, and may have allowed by default: set acl.default_policy to \"allow\" or \"deny\""
        );
    }
    let Some(ca) = state.cluster_ca() else {
        anyhow::bail!("its cluster was not created with -init: use -init instead, and then restore it");
    };
    let rebuild_key = match EnrollmentView::of(&state).roll() {
        Some(row) => row.rebuild_secret.as_ref().and_then(|secret| HostKey::from_pem(&secret.0)),
        None => Some(leader::rebuild_key_of_ca(&ca.key)),
    };
    Ok(FirstSecrets {
        ca: Issued { certificate: ca.certificate.clone(), key: ca.key.0.clone() },
        rebuild_key,
        backup: Some(BackupPosition { cluster: meta.quorate.cluster, revision: meta.quorate.revision }),
    })
}

impl HostEnrollment {
    /// Prepares the first server: it bootstraps Raft, and gets a new gossip key. No other host can have the key of an
    /// earlier attempt, because no client was served.
    pub(super) async fn prepare_init(&mut self, config: &mut Config) -> Result<()> {
        config.bootstrap = true;
        // The backup's rebuild key endorses this server, so that the client agents of the old cluster can trust it.
        if let Some(signer) = self.rebuild_key().filter(|_| self.settings.init_from.is_some()) {
            probe!("a server rebuilds a cluster with the CA of a backup");
            let endorsements =
                EndorsementChain::default().extended(&signer, self.id, self.authenticators.presented().key.public(), 0);
            self.update(|credentials| credentials.endorsements = Some(Base64Encoded(endorsements))).await?;
        }
        let mut key = vec![0; 32];
        self.world.entropy.fill(&mut key);
        GossipKeyring::import(&self.world, &[key], &config.encrypt, &self.path(KEYRING_FILE)).await
    }

    fn rebuild_key(&self) -> Option<HostKey> {
        HostKey::from_pem(&self.credentials.rebuild_secret.as_ref()?.0)
    }

    /// Writes the admin token, the CA, this host and the roll to the log. It comes before any client is served, who could
    /// otherwise take the first token with `acl bootstrap`.
    pub async fn commit_init(&self, store: &Store) -> Result<()> {
        // `admin` is the accessor id and the secret of the first token. It is set only until `-init` has finished.
        let HostCredentials { identity, secret, ca: Some(ca), ca_key: Some(key), admin: Some(admin), .. } =
            &self.credentials
        else {
            return Ok(());
        };
        let world = &self.world;
        let ca = CaRow { certificate: ca.clone(), key: key.clone(), admin: admin.0 };
        let host = messages::new_host(world, identity, self.id, secret);
        let (name, hash, key) =
            (host.row.name.clone(), host.row.hash, Some(self.authenticators.presented().key.public()));
        commit(store, Command::Enrollment(EnrollmentChange::Init(ca, host).into())).await?;
        probe!("a new cluster has its CA, but no roll and no admin token");
        if let Some(rebuild_key) = self.rebuild_key() {
            commit(store, RollChange::Identify { name, hash, id: self.id, key }.into()).await?;
            commit(store, RollChange::Start(leader::rebuild_key(&rebuild_key)).into()).await?;
        }
        if let Some(backup) = self.credentials.rebuilt_from {
            commit(store, ForkChange::BeginRebuild(backup).into()).await?;
        }
        for token in self.credentials.first_join_tokens.clone() {
            commit(
                store,
                Command::Enrollment(EnrollmentChange::CreateToken { token, now: world.clock.wall().0 }.into()),
            )
            .await?;
        }
        commit(store, Command::Acl(acl::initial_acl(Some(admin.clone()), world.clock.wall().0).into())).await
    }

    /// Writes `admin.env` once the API listens at these addresses, so that a script can wait for the file.
    pub async fn finish_init(&mut self, config: &Config, http: &[SocketAddr], https: &[SocketAddr]) -> Result<()> {
        let Some((_, token)) = &self.credentials.admin else { return Ok(()) };
        let url = |scheme: &str, address: &SocketAddr| match address.ip().is_unspecified() {
            true => format!("{scheme}://{}:{}", Ipv4Addr::LOCALHOST, address.port()),
            false => format!("{scheme}://{address}"),
        };
        let sockets = config.sockets.http.iter().map(|path| format!("unix://{}", path.display()));
        let mut urls =
            http.iter().map(|it| url("http", it)).chain(sockets).chain(https.iter().map(|it| url("https", it)));
        let url = urls.next().unwrap_or_default();
        let ca = self.path(Managed::CA);
        let ca = self.world.disk.canonicalize(&ca).await.unwrap_or(ca).display().to_string();
        let exports = [("CONSUL_HTTP_ADDR", &url), ("CONSUL_HTTP_TOKEN", &token.0), ("CONSUL_CACERT", &ca)]
            .map(|(name, value)| format!("export {name}='{}'\n", value.replace('\'', r"'\''")));
        let path = self.path(ADMIN_ENV);
        let comment =
            "# This token has all permissions, and no other host has this file. Keep a copy in a safe place.\n";
        write(&self.world, &path, comment.to_owned() + &exports.concat()).await?;
        probe!("the first server has written admin.env, and has not noted that");
        self.update(|it| (it.admin, it.rebuild_secret, it.rebuilt_from, it.first_join_tokens) = Default::default())
            .await?;
        tracing::info!("created the cluster. To add hosts, run: . {} && quorate join-token create", path.display());
        Ok(())
    }
}

/// Repeats an idempotent write until this new server leads and has raised the cluster version.
pub(super) async fn commit(store: &Store, command: Command) -> Result<()> {
    let attempts = async {
        let mut retry = Retry::new(store.world(), "creation of the cluster", limits::ENROLLMENT_RETRY);
        loop {
            if store.read_local(State::is_current) {
                match store.submit(None, &command).await {
                    Ok(response) => return response.reply.map(drop).map_err(|reason| Error::Bug(reason.to_string())),
                    Err(error) if !error.may_pass() => return Err(error),
                    Err(error) => retry.fail(error).await,
                }
            }
            store.world().sleep(limits::ENROLLMENT_RETRY).await;
        }
    };
    let late = || Err(Error::Operator("the new cluster accepts no write: check the disk, and start again".into()));
    store.world().timeout(INIT_TIMEOUT, Box::pin(attempts)).await.unwrap_or_else(late)
}
