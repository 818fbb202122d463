//! A connection to the source, with its login. It logs in again when the auth token has ended.

use anyhow::{Context as _, ensure};
use prost::Message;
use quorate_node::etcd::client::{EtcdClient, EtcdClientWatch};
use quorate_node::etcd::messages::{Empty, StatusResponse, WatchCreateRequest, WatchResponse};

use crate::cli::migration::{SourceLogin, fatal};
use crate::client::address::Address;
use crate::error::Error;
use crate::limits;
use crate::world::World;

/// How often an importer logs in again for one request to etcd.
const ETCD_IMPORT_LOGINS: usize = 3;

pub struct EtcdSourceConnection {
    world: World,
    client: EtcdClient,
    /// The user and the password.
    login: Option<(String, String)>,
    has_token: bool,
}

/// The refusals that the importer acts on. etcd has executed nothing of such a request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum EtcdAuthRefusal {
    NeedsLogin,
    LoginsOff,
    Denied,
}

impl EtcdAuthRefusal {
    /// etcd's own client also goes by the words, because errors share their codes, and a cancelled watch has none.
    fn from_message(message: &str) -> Option<EtcdAuthRefusal> {
        let known = [
            ("invalid auth token", EtcdAuthRefusal::NeedsLogin),
            ("user name is empty", EtcdAuthRefusal::NeedsLogin),
            // A JWT ends with any change of a user or a role. The words depend on the version.
            ("revision of auth store is old", EtcdAuthRefusal::NeedsLogin),
            ("revision in header is old", EtcdAuthRefusal::NeedsLogin),
            ("authentication is not enabled", EtcdAuthRefusal::LoginsOff),
            ("permission denied", EtcdAuthRefusal::Denied),
        ];
        known.into_iter().find(|(words, _)| message.ends_with(words)).map(|(_, refusal)| refusal)
    }

    fn of<T>(result: &Result<T, Error>) -> Option<EtcdAuthRefusal> {
        EtcdAuthRefusal::from_message(&result.as_ref().err()?.to_string())
    }
}

impl EtcdSourceConnection {
    pub async fn open(
        world: &World,
        address: &Address,
        logins: &[SourceLogin],
    ) -> anyhow::Result<EtcdSourceConnection> {
        let client = EtcdClient::connect(world, address)
            .await
            .context("cannot connect to the source: check its URL, -etcd-ca-file and -etcd-cert")?;
        let login = match logins {
            [SourceLogin::Password { user, password }] => Some((user.clone(), password.clone())),
            _ => None,
        };
        let mut connection = EtcdSourceConnection { world: world.clone(), client, login, has_token: false };
        connection.log_in().await?;
        Ok(connection)
    }

    /// Whether the source has accepted a password.
    pub fn has_token(&self) -> bool {
        self.has_token
    }

    pub async fn call<A: Message + Default>(&mut self, name: &str, request: &impl Message) -> anyhow::Result<A> {
        let result = self.send(name, request).await;
        match (EtcdAuthRefusal::of(&result), result) {
            (Some(EtcdAuthRefusal::Denied), Err(error)) => Err(fatal(format!(
                "{error}. Give the user of -etcd-user or -etcd-cert a role that may read all keys of -prefix, and for \
                 -copy-back also write them"
            ))),
            (_, result) => Ok(result?),
        }
    }

    /// Whether the progress notifications of the source never overtake events.
    pub async fn orders_progress(&mut self) -> bool {
        let status = self.send::<StatusResponse>("Maintenance/Status", &Empty {}).await;
        // The versions that tell only `root` their number, such as 3.5.28 and 3.6.0, are all recent enough.
        EtcdAuthRefusal::of(&status) == Some(EtcdAuthRefusal::Denied)
            || status.is_ok_and(|status| orders_progress(&status.version))
    }

    /// Returns once the source has accepted the watch. `None` if the user may not read its keys.
    pub async fn watch(&mut self, create: WatchCreateRequest) -> anyhow::Result<Option<EtcdClientWatch>> {
        let (mut watch, mut response) = self.create_watch(create.clone()).await?;
        // Older versions report a token that has ended as a missing permission.
        if response.canceled && self.login.is_some() {
            self.log_in().await?;
            (watch, response) = self.create_watch(create).await?;
        }
        if EtcdAuthRefusal::from_message(&response.cancel_reason) == Some(EtcdAuthRefusal::Denied) {
            return Ok(None);
        }
        ensure!(response.created && !response.canceled, "the source refuses the watch: {}", response.cancel_reason);
        Ok(Some(watch))
    }

    async fn create_watch(&mut self, create: WatchCreateRequest) -> anyhow::Result<(EtcdClientWatch, WatchResponse)> {
        let mut watch = self.client.watch(create).await?;
        let response = self.world.timeout(limits::IMPORT_TIMEOUT, watch.receive()).await;
        Ok((watch, response.context("the source does not confirm the watch")??))
    }

    async fn send<A: Message + Default>(&mut self, name: &str, request: &impl Message) -> Result<A, Error> {
        let mut logins = 0;
        loop {
            let result = self.client.call(name, request).await;
            let may_log_in = self.login.is_some() && logins < ETCD_IMPORT_LOGINS;
            if !may_log_in || EtcdAuthRefusal::of(&result) != Some(EtcdAuthRefusal::NeedsLogin) {
                return result;
            }
            logins += 1;
            self.log_in().await?;
        }
    }

    /// Goes on without a token while the logins of the source are off, as etcd's own client does.
    async fn log_in(&mut self) -> Result<(), Error> {
        let Some((user, password)) = self.login.clone() else { return Ok(()) };
        let result = self.client.authenticate(user, password).await;
        self.has_token = result.is_ok();
        if EtcdAuthRefusal::of(&result) == Some(EtcdAuthRefusal::LoginsOff) { Ok(()) } else { result }
    }
}

/// These are the versions whose progress notifications Kubernetes trusts.
fn orders_progress(version: &str) -> bool {
    match Vec::from_iter(version.split(['.', '-']).map_while(|number| number.parse::<u32>().ok()))[..] {
        [3, 4, patch] => patch >= 31,
        [major, minor, patch] => (major, minor, patch) >= (3, 5, 13),
        _ => false,
    }
}
