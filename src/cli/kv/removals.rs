//! The old values of a folder that are gone on purpose, as far as its log tells. A rollback or a restore must not bring
//! them back unasked.

use std::collections::BTreeMap;

use crate::cli::http_flags::HttpFlags;
use crate::client::http::Http;

/// The revisions in one request for the log.
const LOG_PAGE: u64 = 100;

/// The versions of each key, by its full name, newest first.
pub struct RemovedValues(BTreeMap<String, Vec<LoggedVersion>>);

struct LoggedVersion {
    revision: u64,
    /// Whether the servers themselves deleted the key.
    is_expiry: bool,
    is_erased: bool,
}

impl RemovedValues {
    /// Reads the log of a folder after a revision.
    pub async fn read(client: &Http, prefix: &str, after: u64, http: &HttpFlags) -> anyhow::Result<RemovedValues> {
        let (mut versions, mut before) = (BTreeMap::<_, Vec<_>>::new(), None);
        loop {
            let page = client.folder_log(prefix, LOG_PAGE, before, &http.read_options()).await?.data;
            before = page.last().map(|entry| entry.revision).filter(|last| *last > after);
            for entry in page.into_iter().filter(|entry| entry.revision > after) {
                let is_by_servers = entry.author.is_empty() && entry.accessor.is_empty();
                for key in entry.keys {
                    let is_expiry = is_by_servers && key.deleted;
                    let version = LoggedVersion { revision: entry.revision, is_expiry, is_erased: key.erased };
                    versions.entry(key.key).or_default().push(version);
                }
            }
            if before.is_none() {
                return Ok(RemovedValues(versions));
            }
        }
    }

    /// Whether the key's first change after a revision was its expiry. Its old value would come back without one.
    pub fn has_expired_after(&self, key: &str, revision: u64) -> bool {
        self.of(key).iter().rfind(|version| version.revision > revision).is_some_and(|version| version.is_expiry)
    }

    /// Whether the cluster still has the value that the key got at a revision.
    pub fn keeps_version(&self, key: &str, revision: u64) -> bool {
        self.of(key).iter().any(|version| version.revision == revision && !version.is_erased)
    }

    fn of(&self, key: &str) -> &[LoggedVersion] {
        self.0.get(key).map_or(&[], Vec::as_slice)
    }
}
