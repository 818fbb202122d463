//! The private file with the contexts. No error quotes its content, which has secrets.

use std::collections::BTreeMap;
use std::fmt;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, anyhow, bail, ensure};
use quorate_storage::storage::small;
use quorate_world::tls;
use quorate_world::tls::{Certificates, Credential};
use serde::{Deserialize, Serialize};

use crate::cli::context::CliContext;
use crate::client::address::Address;
use crate::limits::MIB;
use crate::world::{FileType, Lock};

/// Largest file of contexts. The bundle of all CAs that browsers trust takes 220 KB.
const CONTEXTS_FILE: usize = 16 * MIB;
/// Most symbolic links on the way to the file of contexts. Linux follows as many.
const CONTEXTS_LINKS: usize = 40;
/// How long a command waits while another one changes the contexts, and how often it looks.
const CONTEXTS_LOCK_WAIT: Duration = Duration::from_secs(10);
const CONTEXTS_LOCK_POLL: Duration = Duration::from_millis(20);

/// The variable with the path of the file.
const PATH_VARIABLE: &str = "QUORATE_CONTEXTS";

/// An unknown field is an error, because a mistyped one must not send commands to the default address.
#[derive(Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default, deny_unknown_fields)]
pub struct ContextFile {
    /// The context of `quorate context use`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub current: Option<String>,
    pub contexts: BTreeMap<String, SavedContext>,
}

/// The settings of one context. Certificates and the key are in PEM.
#[derive(Clone, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", deny_unknown_fields)]
pub struct SavedContext {
    /// As `Address::variable` writes it.
    pub address: String,
    #[serde(rename = "CA", skip_serializing_if = "Option::is_none")]
    pub ca: Option<String>,
    #[serde(rename = "TLSServerName", skip_serializing_if = "Option::is_none")]
    pub tls_server_name: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub client_cert: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub client_key: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub token: Option<String>,
}

impl SavedContext {
    pub fn certificates(&self) -> anyhow::Result<Certificates> {
        let authorities = self.ca.as_deref().map(tls::authorities_in).transpose();
        let authorities = authorities.map_err(|reason| anyhow!("the CA cannot be used: {reason}"))?.map(Arc::new);
        let credential = match (&self.client_cert, &self.client_key) {
            (None, None) => None,
            (Some(chain), Some(key)) => Some(
                Credential::of_chain(chain, key)
                    .context("the client certificate cannot be used: give it and its own key in PEM")?,
            ),
            _ => bail!("a client certificate and its key belong together: give -client-cert and -client-key"),
        };
        Ok(Certificates { authorities, credential })
    }
}

/// The context of a command.
#[derive(Clone)]
pub struct SelectedContext {
    pub name: String,
    pub address: Address,
    pub saved: SavedContext,
}

impl fmt::Debug for SelectedContext {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.name)
    }
}

impl ContextFile {
    pub fn get_mut(&mut self, name: &str) -> anyhow::Result<&mut SavedContext> {
        self.contexts.get_mut(name).with_context(|| {
            format!(
                "there is no context {name:?}: see the names with quorate context list, or save it with quorate \
                 context add"
            )
        })
    }
}

/// The context with this name, or else the current one.
pub async fn choose(cx: &CliContext, name: Option<String>) -> anyhow::Result<Option<SelectedContext>> {
    let mut file = read(cx).await?;
    let Some(name) = name.or(file.current.take()) else { return Ok(None) };
    let saved = file.get_mut(&name)?.clone();
    let address = saved.address.parse::<Address>();
    let address = address.with_context(|| format!("the context {name:?} is damaged: remove it, and add it again"))?;
    Ok(Some(SelectedContext { name, address, saved }))
}

/// `None` without a home directory, as in a unit of systemd.
fn path(cx: &CliContext) -> Option<PathBuf> {
    if let Some(path) = (cx.var)(PATH_VARIABLE) {
        return Some(path.into());
    }
    let dir = |name: &str| (cx.var)(name).map(PathBuf::from).filter(|dir| dir.is_absolute());
    let usual = || match std::env::consts::OS {
        "windows" => dir("APPDATA"),
        _ => dir("HOME").map(|home| home.join(".config")),
    };
    Some(dir("XDG_CONFIG_HOME").or_else(usual)?.join("quorate").join("contexts.json"))
}

/// A missing or empty file has no contexts.
pub async fn read(cx: &CliContext) -> anyhow::Result<ContextFile> {
    let Some(path) = path(cx) else { return Ok(ContextFile::default()) };
    let (disk, name) = (&cx.world.disk, path.display());
    let bytes = match disk.read_all(&path, CONTEXTS_FILE).await {
        Ok(bytes) => bytes,
        Err(error) => {
            // A service often has a home directory that it may not enter.
            let may_be_missing = error.kind() == ErrorKind::NotFound || (cx.var)(PATH_VARIABLE).is_none();
            let real = behind_links(cx, &path).await;
            // A link into a directory that is missing may lead to a disk that is not mounted.
            let has_place = real == path || disk.canonicalize(&real.with_file_name(".")).await.is_ok();
            let is_missing = may_be_missing && has_place && disk.file_type(&real).await.is_err();
            ensure!(is_missing, "cannot read the contexts in {name}: {error}. Repair the file, or give -http-addr");
            Vec::new()
        }
    };
    let text = quorate_base::text::decode(&bytes).map_err(|reason| anyhow!("{name} {reason}"))?;
    if text.trim().is_empty() {
        return Ok(ContextFile::default());
    }
    serde_json::from_str(&quorate_api::text::strip_json_comments(&text)).map_err(|error| {
        anyhow!(
            "{name} is damaged at line {}, column {}, or is from a newer quorate: repair it, or delete it and run \
             quorate context add again",
            error.line(),
            error.column()
        )
    })
}

/// Changes the file atomically. After an error, it is as before.
pub async fn update<T>(
    cx: &CliContext,
    change: impl FnOnce(&mut ContextFile) -> anyhow::Result<T>,
) -> anyhow::Result<T> {
    let (path, _lock) = Box::pin(lock(cx)).await?;
    let mut file = read(cx).await?;
    let outcome = change(&mut file)?;
    let text = serde_json::to_string_pretty(&file)? + "\n";
    ensure!(text.len() <= CONTEXTS_FILE, "the contexts would be too large: remove some, or give fewer CAs");
    let written = Box::pin(small::replace(&cx.world, &path, |_| text.into_bytes())).await;
    written.with_context(|| format!("cannot write {}", path.display()))?;
    Ok(outcome)
}

/// Follows symbolic links, also to a file that does not exist yet.
async fn behind_links(cx: &CliContext, path: &Path) -> PathBuf {
    let mut path = path.to_owned();
    for _ in 0..CONTEXTS_LINKS {
        let Ok(target) = cx.world.disk.read_link(&path).await else { break };
        path.pop();
        path.push(target);
    }
    path
}

fn required_path(cx: &CliContext) -> anyhow::Result<PathBuf> {
    path(cx).with_context(|| format!("there is no home directory: set {PATH_VARIABLE} to a file"))
}

/// The directory of the file, which is created if it is missing.
pub async fn directory(cx: &CliContext) -> anyhow::Result<PathBuf> {
    let (disk, path) = (&cx.world.disk, required_path(cx)?);
    let dir = path.parent().unwrap_or(Path::new(""));
    disk.create_dir_all(dir).await.with_context(|| format!("cannot create {}", dir.display()))?;
    // Any other directory is the user's, and can have files for others.
    if (cx.var)(PATH_VARIABLE).is_none() {
        disk.make_private(dir).await.with_context(|| format!("cannot make {} private", dir.display()))?;
    }
    Ok(dir.into())
}

/// Keeps other commands from changing the file. Returns its real path, so that a link to it survives.
async fn lock(cx: &CliContext) -> anyhow::Result<(PathBuf, Box<dyn Lock>)> {
    let (disk, path) = (&cx.world.disk, required_path(cx)?);
    directory(cx).await?;
    let path = behind_links(cx, &path).await;
    let is_special = disk.file_type(&path).await.is_ok_and(|file_type| file_type != FileType::File);
    ensure!(!is_special, "{} is no regular file: set {PATH_VARIABLE} to one", path.display());
    let (beside, began) = (path.with_added_extension("lock"), cx.world.clock.now());
    loop {
        let may_wait = cx.world.clock.now().since(began) < CONTEXTS_LOCK_WAIT;
        match disk.lock(&beside).await {
            Ok(lock) => return Ok((path, lock)),
            Err(error) if error.kind() == ErrorKind::WouldBlock && may_wait => {}
            Err(error) => bail!("cannot lock {}: {error}", beside.display()),
        }
        cx.world.sleep(CONTEXTS_LOCK_POLL).await;
    }
}
