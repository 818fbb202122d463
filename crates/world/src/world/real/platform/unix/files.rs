//! The modes and owners of files, access at an offset, and the sync of a directory.
//!
//! On macOS `fsync` leaves data in the cache of the drive. The standard library therefore syncs with `F_FULLFSYNC`.

use std::fs::{self, File, OpenOptions};
use std::io;
use std::os::unix::fs::{DirBuilderExt, FileExt, MetadataExt, OpenOptionsExt, PermissionsExt};
use std::path::Path;
use std::time::SystemTime;

use rustix::fs::{Mode, statvfs};

use crate::world::{FileType, Space};

/// The permissions of all users but the owner.
const OTHERS: u32 = 0o077;
/// The sticky bit, which shared directories such as `/tmp` have.
const SHARED: u32 = 0o1000;

/// Options that create a file which only its owner can read.
fn private_options() -> OpenOptions {
    let mut options = OpenOptions::new();
    options.mode(0o600);
    options
}

/// Creates a file that only its owner can read. It must not exist.
pub fn create_private(path: &Path) -> io::Result<File> {
    private_options().read(true).write(true).create_new(true).open(path)
}

/// Opens a file that is only there to be locked, and creates it if necessary.
pub fn open_lock(path: &Path) -> io::Result<File> {
    private_options().create(true).truncate(false).write(true).open(path)
}

/// `None` if the file system does not know this time.
pub fn created(file: &fs::Metadata) -> Option<SystemTime> {
    file.created().ok()
}

/// Creates a directory and its parents. Only their owner can enter them.
pub fn create_private_dirs(dir: &Path) -> io::Result<()> {
    fs::DirBuilder::new().recursive(true).mode(0o700).create(dir)
}

/// From now on, only the owner can read the files that this process creates.
pub fn create_private_files() {
    rustix::process::umask(Mode::RWXG | Mode::RWXO);
}

/// Takes the permissions of other users away, unless the path is a shared directory. Returns whether they had any.
pub fn make_private(path: &Path) -> io::Result<bool> {
    let mode = fs::metadata(path)?.mode();
    if mode & OTHERS == 0 || mode & SHARED != 0 {
        return Ok(false);
    }
    fs::set_permissions(path, fs::Permissions::from_mode(mode & !OTHERS & 0o7777))?;
    Ok(true)
}

pub fn mode(path: &Path) -> io::Result<Option<u32>> {
    Ok(Some(fs::metadata(path)?.mode() & 0o777))
}

pub fn make_executable(path: &Path) -> io::Result<()> {
    let mode = fs::metadata(path)?.mode() & 0o777;
    fs::set_permissions(path, fs::Permissions::from_mode(mode | ((mode & 0o444) >> 2)))
}

/// The id of the user who owns a file, if it exists and this process runs as another user.
pub fn other_owner(path: &Path) -> Option<u32> {
    let owner = std::fs::metadata(path).ok()?.uid();
    (owner != rustix::process::geteuid().as_raw()).then_some(owner)
}

/// Whether this names one entry of a directory, and nothing else.
pub fn is_file_name(name: &str) -> bool {
    !matches!(name, "" | "." | "..") && !name.contains(['/', '\0'])
}

pub fn symlink(target: &Path, link: &Path, _of: FileType) -> io::Result<()> {
    std::os::unix::fs::symlink(target, link)
}

pub fn read_at(file: &File, buffer: &mut [u8], offset: u64) -> io::Result<usize> {
    file.read_at(buffer, offset)
}

pub fn write_all_at(file: &File, bytes: &[u8], offset: u64) -> io::Result<()> {
    file.write_all_at(bytes, offset)
}

/// Makes the names in a directory durable. Blocks.
///
/// # Errors
/// Those of the disk.
pub fn sync_dir(dir: &Path) -> io::Result<()> {
    File::open(dir)?.sync_all()
}

/// The disk that contains a directory.
pub fn space(dir: &Path) -> io::Result<Space> {
    let disk = statvfs(dir)?;
    Ok(Space {
        total: disk.f_blocks * disk.f_frsize,
        free: disk.f_bfree * disk.f_frsize,
        available: disk.f_bavail * disk.f_frsize,
        files: disk.f_files,
        files_free: disk.f_ffree,
    })
}
