//! Stores the registrations of programs, and the status of all checks.
//!
//! `registrations` is a list of changes. Each line has a checksum and a change as JSON: the id, and the definition or
//! null if it was removed. Changes at the same time share one write and one sync. Zeros follow the list, so a sync does
//! not have to update the file system's data. When the zeros are used up, the agent writes the list again, without old
//! definitions and with new zeros.
//!
//! `states.json` has the status of all checks.

use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use super::local::{PersistedDefinition, RegistrationId};
use crate::error::{Error, Result};
use crate::limits::KIB;
use crate::state::catalog::CheckStatus;
use crate::storage::small;
use crate::storage::small::replace_in_pieces;
use crate::world::{File, OpenMode, World};

/// The file of registrations is written in pieces of about this size.
const REGISTRATIONS_PIECE: usize = 256 * KIB;
/// Space reserved at the end of an agent's file of registrations. About a hundred registrations can be appended before
/// the file is rewritten.
const REGISTRATIONS_RESERVE: usize = 256 * KIB;

/// The status and the output of each check, by id in lower case.
pub type CheckStates = BTreeMap<String, (CheckStatus, String)>;

const LIST: &str = "registrations";
const STATES: &str = "states.json";
/// A stored directory can also have one file for each service and each check. They are read once, and become the list.
const SINGLE_FILE_PREFIXES: [&str; 2] = ["service-", "check-"];

/// The files of an agent.
pub struct RegistrationFiles {
    world: World,
    dir: PathBuf,
    /// `None` if the list must be written again before anything is appended.
    list: Option<RegistrationList>,
    /// Whether a change could not be stored.
    missed: bool,
}

/// The list on disk.
struct RegistrationList {
    file: Arc<dyn File>,
    /// The end of its last line.
    end: u64,
    /// The size of the file, with the zeros.
    size: u64,
}

impl RegistrationFiles {
    /// Opens the files in a directory, and creates it if it is missing.
    ///
    /// # Errors
    /// [`Error::Operator`] if the disk refuses.
    pub async fn open(world: &World, dir: PathBuf) -> Result<RegistrationFiles> {
        let made = async {
            world.disk.create_dir_all(&dir).await?;
            // Without this sync, a power failure could remove the directory with all its files.
            world.disk.sync_dir(dir.parent().unwrap_or(Path::new(""))).await
        };
        made.await.map_err(|e| Error::io(format!("cannot make {}", dir.display()), &e))?;
        Ok(RegistrationFiles { world: world.clone(), dir, list: None, missed: false })
    }

    /// Reads all registrations, services first, and the status of the checks. The log names what cannot be read. One
    /// damaged line does not affect the others.
    ///
    /// # Errors
    /// [`Error::Operator`] if the disk refuses.
    pub async fn load(&mut self) -> Result<(Vec<PersistedDefinition>, CheckStates)> {
        let loaded = self.read_all().await;
        loaded.map_err(|error| Error::io(format!("cannot read or write {}", self.dir.display()), &error))
    }

    async fn read_all(&mut self) -> io::Result<(Vec<PersistedDefinition>, CheckStates)> {
        let states = self.read_states().await?;
        let mut persisted = BTreeMap::new();
        self.list = self.read_list(&mut persisted).await?;
        self.migrate_single_files(&mut persisted).await?;
        Ok((persisted.into_values().collect(), states))
    }

    /// Reads the status of the checks. A missing or damaged file counts as empty.
    async fn read_states(&self) -> io::Result<CheckStates> {
        let Some(text) = small::read(&self.world, &self.dir.join(STATES)).await? else { return Ok(CheckStates::new()) };
        match serde_json::from_slice::<CheckStates>(&text) {
            Ok(states) => Ok(states),
            Err(error) => {
                tracing::error!(%error, "cannot read the stored status of the checks: they begin as critical");
                Ok(CheckStates::new())
            }
        }
    }

    /// Moves the registrations that have a file of their own into `persisted` and into the list.
    async fn migrate_single_files(
        &mut self,
        persisted: &mut BTreeMap<RegistrationId, PersistedDefinition>,
    ) -> io::Result<()> {
        let names = self.world.disk.list(&self.dir).await?;
        let paths: Vec<PathBuf> =
            names.iter().filter(|name| is_single_file(name)).map(|name| self.dir.join(name)).collect();
        if paths.is_empty() {
            return Ok(());
        }
        for path in &paths {
            let text = small::read(&self.world, path).await?.unwrap_or_default();
            match serde_json::from_slice::<PersistedDefinition>(&text) {
                Ok(definition) => {
                    persisted.insert(definition.item(), definition);
                }
                Err(error) => {
                    let path = path.display();
                    tracing::error!(%error, %path, "cannot read a stored registration: register it again");
                }
            }
        }
        // The list is written before the files are removed, so that a crash loses nothing.
        self.rewrite(persisted.clone().into_iter()).await?;
        for path in &paths {
            self.world.disk.remove(path).await?;
        }
        self.world.disk.sync_dir(&self.dir).await
    }

    /// Reads the list. Returns `None` if it does not end with a whole line, because then it must be written again.
    async fn read_list(
        &self,
        persisted: &mut BTreeMap<RegistrationId, PersistedDefinition>,
    ) -> io::Result<Option<RegistrationList>> {
        let file = match self.world.disk.open(&self.dir.join(LIST), OpenMode::Write).await {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            file => file?,
        };
        let size = file.size().await?;
        let text = file.read_at(0, usize::try_from(size).map_err(io::Error::other)?).await?;
        // The text ends where the reserved zeros begin.
        let end = text.iter().rposition(|byte| *byte != 0).map_or(0, |last| last + 1);
        let mut whole = end == 0 || text[end - 1] == b'\n';
        for line in text[..end].split_inclusive(|byte| *byte == b'\n') {
            match change_of(line) {
                Some((item, Some(one))) => drop(persisted.insert(item, one)),
                Some((item, None)) => drop(persisted.remove(&item)),
                None => {
                    whole = false;
                    // Nobody got a response that these registrations are stored.
                    tracing::warn!(
                        path = %self.dir.join(LIST).display(),
                        "a stored registration is incomplete or damaged, and is ignored"
                    );
                }
            }
        }
        Ok(whole.then_some(RegistrationList { file, end: end as u64, size }))
    }

    /// Appends changes to the list. `all` returns all registrations, in case the list must be written again.
    ///
    /// # Errors
    /// The disk refuses. The next call stores everything that is missing.
    pub async fn persist<A: IntoIterator<Item = (RegistrationId, PersistedDefinition), IntoIter: Send>>(
        &mut self,
        changes: &[(RegistrationId, Option<PersistedDefinition>)],
        all: impl FnOnce() -> A,
    ) -> io::Result<()> {
        if changes.is_empty() && !self.missed {
            return Ok(());
        }
        // This stays set if the write fails or is cancelled, so that the next call writes the whole list.
        self.missed = true;
        let lines: Vec<u8> = changes.iter().flat_map(|(item, persisted)| line(item, persisted.as_ref())).collect();
        // `list` stays `None` if the write fails, because half a line may be left.
        match self.list.take().filter(|list| list.end + lines.len() as u64 <= list.size) {
            Some(mut list) => {
                let lines = list.file.write_and_sync(list.end, lines).await?;
                list.end += lines.len() as u64;
                self.list = Some(list);
            }
            None => self.rewrite(all().into_iter()).await?,
        }
        self.missed = false;
        Ok(())
    }

    /// Replaces the list with these registrations, followed by zeros as room for later changes.
    async fn rewrite(
        &mut self,
        mut all: impl Iterator<Item = (RegistrationId, PersistedDefinition)> + Send,
    ) -> io::Result<()> {
        let (path, mut end, mut size) = (self.dir.join(LIST), 0, 0);
        // `end` counts the bytes of text so far, and `size` all bytes, with the zeros.
        let mut pieces = std::iter::from_fn(|| {
            let mut piece = Vec::new();
            while piece.len() < REGISTRATIONS_PIECE
                && let Some((item, persisted)) = all.next()
            {
                piece.extend(line(&item, Some(&persisted)));
            }
            end += piece.len();
            // A short piece means that the text is over. As many zeros follow as there is text, but at least the
            // reserve. `rest` is what the file still lacks of that size, and can take several pieces.
            if piece.len() < REGISTRATIONS_PIECE {
                let rest = end + end.max(REGISTRATIONS_RESERVE) - size;
                piece.resize(rest.min(2 * REGISTRATIONS_PIECE), 0);
            }
            size += piece.len();
            Some(piece).filter(|piece| !piece.is_empty())
        })
        .fuse();
        replace_in_pieces(&self.world, &path, &mut pieces).await?;
        drop(pieces);
        let file = self.world.disk.open(&path, OpenMode::Write).await?;
        self.list = Some(RegistrationList { file, end: end as u64, size: size as u64 });
        Ok(())
    }

    /// Stores the status of the checks.
    ///
    /// # Errors
    /// The disk refuses.
    pub async fn persist_states(&self, states: &CheckStates) -> io::Result<()> {
        let text = serde_json::to_vec(states).expect("texts and words are JSON");
        small::replace(&self.world, &self.dir.join(STATES), |_| text).await
    }
}

/// Stores registrations from elsewhere in a directory. Those that it has already stay.
///
/// # Errors
/// [`Error::Operator`] if the disk refuses.
pub async fn import(
    world: &World,
    dir: PathBuf,
    imported: Vec<PersistedDefinition>,
    mut states: CheckStates,
) -> Result<()> {
    let mut files = RegistrationFiles::open(world, dir).await?;
    let (saved, own_states) = files.load().await?;
    states.extend(own_states);
    let all: BTreeMap<_, _> =
        imported.into_iter().chain(saved).map(|persisted| (persisted.item(), persisted)).collect();
    let written = async { files.rewrite(all.into_iter()).await.and(files.persist_states(&states).await) }.await;
    written.map_err(|error| Error::io(format!("cannot write in {}", files.dir.display()), &error))
}

/// Whether the file with this name holds one service or one check.
fn is_single_file(name: &str) -> bool {
    name.ends_with(".json") && SINGLE_FILE_PREFIXES.iter().any(|prefix| name.starts_with(prefix))
}

/// A change as a line: a checksum of eight digits, a space, and JSON.
fn line(item: &RegistrationId, persisted: Option<&PersistedDefinition>) -> Vec<u8> {
    let json = serde_json::to_string(&(item, persisted)).expect("definitions are JSON");
    format!("{:08x} {json}\n", crc32c::crc32c(json.as_bytes())).into_bytes()
}

/// Parses what `line` has written. `None` if the line is incomplete or damaged.
fn change_of(line: &[u8]) -> Option<(RegistrationId, Option<PersistedDefinition>)> {
    let (sum, json) = std::str::from_utf8(line).ok()?.strip_suffix('\n')?.split_once(' ')?;
    let sum = u32::from_str_radix(sum, 16).ok()?;
    if sum == crc32c::crc32c(json.as_bytes()) { serde_json::from_str(json).ok() } else { None }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::api::definition::{CheckDefinition, ServiceDefinition};
    use crate::world::{MemoryDisk, real};

    fn service(name: &str, port: u16) -> PersistedDefinition {
        PersistedDefinition::Service(Box::new(ServiceDefinition {
            name: name.into(),
            port,
            ..ServiceDefinition::default()
        }))
    }

    fn check(name: &str) -> PersistedDefinition {
        PersistedDefinition::Check(Box::new(CheckDefinition { name: name.into(), ..CheckDefinition::default() }))
    }

    fn run<F: Future>(test: impl FnOnce(World) -> F) -> F::Output {
        real::block_on(|world| test(World { disk: Arc::new(MemoryDisk::default()), ..world })).unwrap()
    }

    async fn loaded(world: &World) -> (RegistrationFiles, Vec<PersistedDefinition>) {
        let mut files = RegistrationFiles::open(world, "/agent".into()).await.unwrap();
        let persisted = files.load().await.unwrap().0;
        (files, persisted)
    }

    async fn persist(
        files: &mut RegistrationFiles,
        all: &mut BTreeMap<RegistrationId, PersistedDefinition>,
        item: RegistrationId,
        persisted: Option<PersistedDefinition>,
    ) {
        match &persisted {
            Some(persisted) => drop(all.insert(item.clone(), persisted.clone())),
            None => drop(all.remove(&item)),
        }
        files.persist(&[(item, persisted)], || all.clone()).await.unwrap();
    }

    async fn contents(world: &World) -> (Arc<dyn File>, Vec<u8>) {
        let file = world.disk.open(Path::new("/agent/registrations"), OpenMode::Write).await.unwrap();
        let text = file.read_at(0, usize::MAX).await.unwrap();
        (file, text)
    }

    #[test]
    fn what_was_registered_last_is_there_again_however_often_the_list_was_written_anew() {
        run(async |world| {
            let (mut files, mut all) = (loaded(&world).await.0, BTreeMap::new());
            let mut rewritten = 0;
            for port in 0..2000 {
                let name = format!("s{}", port % 7);
                rewritten += usize::from(files.list.as_ref().is_none_or(|list| list.size - list.end < 1000));
                persist(&mut files, &mut all, RegistrationId::Service(name.clone()), Some(service(&name, port))).await;
                persist(
                    &mut files,
                    &mut all,
                    RegistrationId::Check(name.clone()),
                    (port % 2 == 0).then(|| check(&name)),
                )
                .await;
                if port % 500 == 0 {
                    let (again, persisted) = loaded(&world).await;
                    assert_eq!(persisted, all.values().cloned().collect::<Vec<_>>());
                    files = again;
                }
            }
            assert!(rewritten > 2, "the test needs more changes");
            assert_eq!(loaded(&world).await.1, all.into_values().collect::<Vec<_>>());
            let size = contents(&world).await.1.len();
            assert!(size < 3 * REGISTRATIONS_RESERVE, "{size}");
        });
    }

    #[test]
    fn a_list_that_was_cut_anywhere_gives_all_whole_lines_and_goes_on() {
        run(async |world| {
            let (mut files, mut all) = (loaded(&world).await.0, BTreeMap::new());
            persist(&mut files, &mut all, RegistrationId::Service("a".into()), Some(service("a", 1))).await;
            let whole = files.list.as_ref().unwrap().end as usize;
            persist(&mut files, &mut all, RegistrationId::Service("b".into()), Some(service("b", 2))).await;
            let end = files.list.as_ref().unwrap().end as usize;
            let text = contents(&world).await.1;
            for cut in (whole..end).step_by(37).chain([end - 1]) {
                let mut torn = text.clone();
                torn[cut..].fill(0);
                contents(&world).await.0.write_at(0, torn).await.unwrap();
                let (mut files, persisted) = loaded(&world).await;
                assert_eq!(persisted, [service("a", 1)], "cut at {cut} of {end}");
                // A new line must not be joined to the half line.
                let mut all = BTreeMap::from([(RegistrationId::Service("a".into()), service("a", 1))]);
                persist(&mut files, &mut all, RegistrationId::Service("c".into()), Some(service("c", 3))).await;
                assert_eq!(loaded(&world).await.1, [service("a", 1), service("c", 3)], "cut at {cut} of {end}");
            }
        });
    }

    #[test]
    fn a_list_of_many_pieces_is_whole_and_has_room() {
        run(async |world| {
            let names = (0..10).map(|digit| digit.to_string().repeat(REGISTRATIONS_PIECE / 5));
            let all = BTreeMap::from_iter(names.map(|name| (RegistrationId::Service(name.clone()), service(&name, 1))));
            loaded(&world).await.0.rewrite(all.clone().into_iter()).await.unwrap();
            let (files, persisted) = loaded(&world).await;
            assert!(persisted.into_iter().eq(all.into_values()));
            assert!(files.list.is_some_and(|list| list.size == 2 * list.end));
        });
    }

    #[test]
    fn a_damaged_line_takes_no_other_down() {
        run(async |world| {
            let (mut files, mut all) = (loaded(&world).await.0, BTreeMap::new());
            for name in ["a", "b", "c"] {
                persist(&mut files, &mut all, RegistrationId::Service(name.into()), Some(service(name, 1))).await;
            }
            let (file, text) = contents(&world).await;
            let at = text.windows(3).position(|part| part == b"\"b\"").unwrap();
            file.write_at(at as u64 + 1, b"x".to_vec()).await.unwrap();
            assert_eq!(loaded(&world).await.1, [service("a", 1), service("c", 1)]);
        });
    }

    #[test]
    fn the_files_of_the_first_version_are_read_once_and_become_the_list() {
        run(async |world| {
            for (name, text) in [
                ("service-0a.json", r#"{"Service":{"ID":"","Name":"Web","Port":80}}"#),
                ("check-0b.json", r#"{"Check":{"CheckID":"beat","Name":"b","ServiceID":"web","TTL":"10m"}}"#),
                ("states.json", r#"{"beat":["Passing","fine"]}"#),
            ] {
                let file = world.disk.open(&Path::new("/agent").join(name), OpenMode::Create).await.unwrap();
                file.write_at(0, text.as_bytes().to_vec()).await.unwrap();
            }
            let mut files = RegistrationFiles::open(&world, "/agent".into()).await.unwrap();
            let (persisted, states) = files.load().await.unwrap();
            assert_eq!(persisted[0], service("Web", 80));
            assert!(
                matches!(&persisted[1], PersistedDefinition::Check(check)
                    if check.id == "beat" && check.service_id == "web"),
                "{persisted:?}"
            );
            assert_eq!(states["beat"], (CheckStatus::Passing, "fine".into()));
            assert_eq!(world.disk.list(Path::new("/agent")).await.unwrap(), ["registrations", "states.json"]);
            files.persist(&[(RegistrationId::Service("web".into()), None)], BTreeMap::new).await.unwrap();
            assert_eq!(loaded(&world).await.1, persisted[1..]);
        });
    }
}
