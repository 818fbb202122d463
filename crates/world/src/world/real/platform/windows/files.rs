//! Private files, access at an offset, and the sync of a directory.
//!
//! A file is private if only this account, the system and the administrators have rights to it.

use std::fs::{self, File};
use std::io;
use std::os::windows::fs::{FileExt, OpenOptionsExt};
use std::path::Path;
use std::sync::OnceLock;
use std::time::SystemTime;

use sysinfo::{Disks, ProcessRefreshKind, UpdateKind};
use windows_sys::Win32::Storage::FileSystem::{FILE_ADD_FILE, FILE_ADD_SUBDIRECTORY, FILE_FLAG_BACKUP_SEMANTICS};

use super::access::Access;
use crate::world::real::platform::portable;
use crate::world::{FileType, Space};

/// The access list of a private file. It inherits nothing. A directory passes it on to all that is created in it.
fn private() -> io::Result<Access> {
    static ACCOUNT: OnceLock<String> = OnceLock::new();
    let account = match ACCOUNT.get() {
        Some(account) => account,
        None => {
            let wanted = ProcessRefreshKind::nothing().with_user(UpdateKind::Always);
            let found = portable::read_process(std::process::id(), wanted, |process| {
                process.user_id().map(|id| (**id).to_string())
            })?;
            let found = found.ok_or_else(|| io::Error::other("Windows does not name the account of this process"))?;
            ACCOUNT.get_or_init(|| found)
        }
    };
    Access::parse(&format!("D:P(A;OICI;FA;;;{account})(A;OICI;FA;;;SY)(A;OICI;FA;;;BA)"))
}

/// Creates a private file. It must not exist.
pub fn create_private(path: &Path) -> io::Result<File> {
    private()?.create_file(path)
}

/// Opens a file that is only there to be locked, and creates it if necessary.
pub fn open_lock(path: &Path) -> io::Result<File> {
    match create_private(path) {
        Err(error) if error.kind() == io::ErrorKind::AlreadyExists => File::options().write(true).open(path),
        created => created,
    }
}

/// Always `None`. Any program can set this time, and NTFS gives a new file the time of the one that it replaces.
pub fn created(_file: &fs::Metadata) -> Option<SystemTime> {
    None
}

/// Creates a private directory and its parents.
pub fn create_private_dirs(dir: &Path) -> io::Result<()> {
    let missing: Vec<&Path> = dir.ancestors().take_while(|dir| *dir != Path::new("") && !dir.is_dir()).collect();
    for dir in missing.into_iter().rev() {
        match private()?.create_dir(dir) {
            Err(_) if dir.is_dir() => {}
            created => created?,
        }
    }
    Ok(())
}

/// Does nothing: a new file inherits the list of its private directory.
pub fn create_private_files() {}

/// Takes the rights of other accounts away. Returns whether they had any.
pub fn make_private(path: &Path) -> io::Result<bool> {
    let private = private()?;
    // Windows writes both texts, so an account has the same name in both.
    let (ours, present) = (private.sddl()?, Access::of(path)?.sddl()?);
    // Without a list, everybody has all rights.
    if present.contains('(')
        && allowed(&present).all(|account| allowed(&ours).any(|allowed_account| allowed_account == account))
    {
        return Ok(false);
    }
    private.apply(path)?;
    Ok(true)
}

pub fn mode(_path: &Path) -> io::Result<Option<u32>> {
    Ok(None)
}

/// The ending of its name decides that.
pub fn make_executable(_path: &Path) -> io::Result<()> {
    Ok(())
}

/// The accounts that a list gives rights to. An entry is `(type;flags;rights;;;account)`, and the type `D` denies.
fn allowed(sddl: &str) -> impl Iterator<Item = &str> {
    let entries = sddl.split(['(', ')']).filter(|entry| !entry.starts_with("D;"));
    entries.filter_map(|entry| entry.split(';').nth(5))
}

/// Always `None`: rights come from the access list, and not from the owner.
pub fn other_owner(_path: &Path) -> Option<u32> {
    None
}

/// Whether this names one entry of a directory, and nothing else: no drive, stream or device. Windows drops dots and
/// spaces at the end of a name.
pub fn is_file_name(name: &str) -> bool {
    let stem = name.split('.').next().unwrap_or(name).trim_end().to_ascii_uppercase();
    let port = stem.strip_prefix("COM").or_else(|| stem.strip_prefix("LPT"));
    let device = matches!(&*stem, "CON" | "PRN" | "AUX" | "NUL" | "CONIN$" | "CONOUT$")
        || port.is_some_and(|number| number.chars().count() == 1 && number.chars().all(char::is_numeric));
    let forbidden = |letter: char| letter < ' ' || r#"/\:*?"<>|"#.contains(letter);
    !(name.is_empty() || device || name.ends_with(['.', ' ']) || name.contains(forbidden))
}

/// Needs the right to create symbolic links, or the Developer Mode.
pub fn symlink(target: &Path, link: &Path, of: FileType) -> io::Result<()> {
    match of {
        FileType::Dir => std::os::windows::fs::symlink_dir(target, link),
        _ => std::os::windows::fs::symlink_file(target, link),
    }
}

pub fn read_at(file: &File, buffer: &mut [u8], offset: u64) -> io::Result<usize> {
    file.seek_read(buffer, offset)
}

pub fn write_all_at(file: &File, bytes: &[u8], offset: u64) -> io::Result<()> {
    let mut done = 0;
    while done < bytes.len() {
        match file.seek_write(&bytes[done..], offset + done as u64)? {
            0 => return Err(io::ErrorKind::WriteZero.into()),
            written => done += written,
        }
    }
    Ok(())
}

/// Makes the names in a directory durable. Blocks.
///
/// # Errors
/// Those of the disk.
pub fn sync_dir(dir: &Path) -> io::Result<()> {
    // A flush needs one of these rights.
    for right in [FILE_ADD_FILE, FILE_ADD_SUBDIRECTORY] {
        match File::options().access_mode(right).custom_flags(FILE_FLAG_BACKUP_SEMANTICS).open(dir) {
            Err(error) if error.kind() == io::ErrorKind::PermissionDenied => {}
            opened => return opened?.sync_all(),
        }
    }
    // Without both, this process has put no name there.
    Ok(())
}

/// The disk that contains a directory. All numbers are 0 for a share of the network.
pub fn space(dir: &Path) -> io::Result<Space> {
    let (dir, disks) = (fs::canonicalize(dir)?, Disks::new_with_refreshed_list().map_err(io::Error::other)?);
    let around = disks.iter().filter(|disk| fs::canonicalize(disk.mount_point()).is_ok_and(|top| dir.starts_with(top)));
    let Some(disk) = around.max_by_key(|disk| disk.mount_point().as_os_str().len()) else {
        return Ok(Space::default());
    };
    let free = disk.available_space();
    Ok(Space { total: disk.total_space(), free, available: free, ..Space::default() })
}
