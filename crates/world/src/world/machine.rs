//! Information about a machine.

use std::collections::BTreeMap;
use std::time::Duration;

/// The names in the maps are those of the operating system.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Machine {
    pub name: String,
    /// The version of the kernel, such as `6.1.0`.
    pub kernel: String,
    /// Such as `x86_64`.
    pub architecture: String,
    /// The fields of os-release(5), such as `ID` and `VERSION_ID`.
    pub system: BTreeMap<String, String>,
    pub uptime: Duration,
    /// The number of processes.
    pub processes: u64,
    /// In bytes, with the names of proc(5), such as `MemTotal`.
    pub memory: BTreeMap<String, u64>,
    /// The fields of each processor in proc(5), such as `model name`.
    pub processors: Vec<BTreeMap<String, String>>,
    /// The disk that contains the given directory.
    pub disk: Space,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Space {
    /// In bytes.
    pub total: u64,
    /// In bytes.
    pub free: u64,
    /// In bytes, without the part that is reserved for the system.
    pub available: u64,
    /// The number of files that the disk can hold.
    pub files: u64,
    /// The number of files that can still be created.
    pub files_free: u64,
}

/// What this process uses.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Usage {
    pub cpu: Duration,
    /// Its memory in bytes, with the program and other files.
    pub resident: u64,
    /// The part of it that is no file.
    pub anonymous: u64,
    pub threads: u64,
    pub open_files: u64,
}
