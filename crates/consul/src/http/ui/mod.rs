//! The files of the web page. The page uses the public HTTP API.
//!
//! The files in `page/` are sent as they are, without a build step. The program contains them. `ui_config.dir` names a
//! directory to read them from instead, so that a changed file is used at the next reload. `handler.rs` sends the
//! files.
//!
//! Start reading the page at `page/app.js`.

pub(super) mod handler;
#[cfg(test)]
mod tests;

use std::fmt;
use std::path::PathBuf;
use std::sync::Arc;

use bytes::Bytes;

use crate::limits::MIB;
use crate::world::{Disk, OpenMode};

/// Largest file of the web UI, if the UI is served from a directory.
const PAGE_FILE: usize = 4 * MIB;

#[derive(Clone)]
pub struct UiAssets {
    path: String,
    /// `None` for the files in the program.
    dir: Option<PathBuf>,
    disk: Arc<dyn Disk>,
}

pub struct UiFile {
    /// The media type.
    pub kind: &'static str,
    pub content: Bytes,
}

macro_rules! files {
    ($($name:literal)*) => { &[$(($name, include_bytes!(concat!("page/", $name)))),*] }
}

/// The files in the program.
static FILES: &[(&str, &[u8])] = files! {
    "access.js"
    "acl.js"
    "action.js"
    "api.js"
    "app.js"
    "backups.js"
    "changes.js"
    "checks.js"
    "cluster.js"
    "code.js"
    "commands.js"
    "compare.js"
    "contact.js"
    "difference.js"
    "drafts.js"
    "early.js"
    "edit.js"
    "editor.js"
    "encoding.js"
    "entry.js"
    "etcd.js"
    "failing.js"
    "folder.js"
    "found.js"
    "grant.js"
    "hosts.js"
    "html.js"
    "icon.svg"
    "index.html"
    "intentions.js"
    "joining.js"
    "keys.js"
    "live.js"
    "lockout.js"
    "locks.js"
    "log.js"
    "maintenance.js"
    "nodes.js"
    "oidc.js"
    "overview.js"
    "parts.js"
    "place.js"
    "problems.js"
    "proposal.js"
    "reading.js"
    "resolve.js"
    "review.js"
    "rollout.js"
    "rotation.js"
    "rule.js"
    "rules.js"
    "services.js"
    "shared.js"
    "sources.js"
    "standing.js"
    "style.css"
    "table.js"
    "texts.js"
    "time.js"
    "token.js"
    "traffic.js"
    "transfer.js"
    "usage.js"
    "value.js"
    "vendor/LICENSES.txt"
    "vendor/hooks.js"
    "vendor/htm.js"
    "vendor/plex-mono.woff2"
    "vendor/plex-sans.woff2"
    "vendor/preact.js"
    "vendor/toml/date.js"
    "vendor/toml/error.js"
    "vendor/toml/extract.js"
    "vendor/toml/parse.js"
    "vendor/toml/primitive.js"
    "vendor/toml/struct.js"
    "vendor/toml/util.js"
    "vendor/yaml.js"
    "versions.js"
    "zookeeper.js"
};

impl UiAssets {
    /// `path` begins and ends with a slash.
    pub fn new(path: &str, dir: Option<PathBuf>, disk: Arc<dyn Disk>) -> UiAssets {
        UiAssets { path: path.into(), dir, disk }
    }

    /// Such as `/ui/`.
    pub fn path(&self) -> &str {
        &self.path
    }

    pub async fn file(&self, name: &str) -> Option<UiFile> {
        let content = match &self.dir {
            None => Bytes::from_static(FILES.iter().find(|(file_name, _)| *file_name == name)?.1),
            Some(dir) if is_plain(name) => self.read(dir.join(name)).await?,
            Some(_) => return None,
        };
        Some(UiFile { kind: kind(name), content })
    }

    async fn read(&self, path: PathBuf) -> Option<Bytes> {
        let file = self.disk.open(&path, OpenMode::Read).await.ok()?;
        let size = usize::try_from(file.size().await.ok()?).ok().filter(|size| *size <= PAGE_FILE)?;
        file.read_at(0, size).await.ok().map(Bytes::from)
    }
}

impl fmt::Debug for UiAssets {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Ui").field("path", &self.path).field("dir", &self.dir).finish_non_exhaustive()
    }
}

/// Whether a name stays in the directory and is not a hidden file.
fn is_plain(name: &str) -> bool {
    let plain = |byte: u8| byte.is_ascii_alphanumeric() || b"._-".contains(&byte);
    name.split('/').all(|part| !part.is_empty() && !part.starts_with('.') && part.bytes().all(plain))
}

/// The media type of a file name.
fn kind(name: &str) -> &'static str {
    match name.rsplit('.').next() {
        Some("html") => "text/html; charset=utf-8",
        Some("css") => "text/css; charset=utf-8",
        Some("js" | "mjs") => "text/javascript; charset=utf-8",
        Some("json") => "application/json",
        Some("svg") => "image/svg+xml",
        Some("png") => "image/png",
        Some("woff2") => "font/woff2",
        _ => "text/plain; charset=utf-8",
    }
}
