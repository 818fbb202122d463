//! Reads the information about this machine from `/proc`.

use std::collections::BTreeMap;
use std::fs;
use std::io;
use std::path::Path;
use std::time::Duration;

use rustix::fs::statvfs;
use rustix::system::uname;

use crate::world::{Machine, Space, Usage};

/// The information includes the disk that contains `dir`.
pub fn describe(dir: &Path) -> io::Result<Machine> {
    let own = uname();
    let text = |part: &std::ffi::CStr| part.to_string_lossy().into_owned();
    let uptime = fs::read_to_string("/proc/uptime")?;
    let uptime = uptime.split(' ').next().and_then(|seconds| seconds.parse().ok()).unwrap_or_default();
    let processes =
        fs::read_dir("/proc")?.flatten().filter(|entry| entry.file_name().to_string_lossy().parse::<u32>().is_ok());
    let memory = fs::read_to_string("/proc/meminfo")?;
    let bytes = |(name, value): (String, String)| {
        let (number, unit) = value.split_once(' ').unwrap_or((&value, ""));
        Some((name, number.parse::<u64>().ok()? * if unit == "kB" { 1024 } else { 1 }))
    };
    let processors = fs::read_to_string("/proc/cpuinfo")?;
    let disk = statvfs(dir)?;
    Ok(Machine {
        name: text(own.nodename()),
        kernel: text(own.release()),
        architecture: text(own.machine()),
        system: pairs(&fs::read_to_string("/etc/os-release").unwrap_or_default(), '=').into_iter().collect(),
        uptime: Duration::from_secs_f64(uptime),
        processes: processes.count() as u64,
        memory: pairs(&memory, ':').into_iter().filter_map(bytes).collect(),
        processors: processors
            .split("\n\n")
            .map(|one| BTreeMap::from_iter(pairs(one, ':')))
            .filter(|one| !one.is_empty())
            .collect(),
        disk: Space {
            total: disk.f_blocks * disk.f_frsize,
            free: disk.f_bfree * disk.f_frsize,
            available: disk.f_bavail * disk.f_frsize,
            files: disk.f_files,
            files_free: disk.f_ffree,
        },
    })
}

pub fn usage() -> Option<Usage> {
    let status = BTreeMap::from_iter(pairs(&fs::read_to_string("/proc/self/status").ok()?, ':'));
    let number = |name: &str| status.get(name)?.trim_end_matches(" kB").parse::<u64>().ok();
    Some(Usage {
        cpu: super::own_cpu(),
        resident: number("VmRSS")? * 1024,
        anonymous: number("RssAnon")? * 1024,
        threads: number("Threads")?,
        open_files: fs::read_dir("/proc/self/fd").ok()?.count() as u64,
    })
}

/// The lines that consist of a name and a value.
fn pairs(text: &str, between: char) -> Vec<(String, String)> {
    let pairs = text.lines().filter_map(|line| line.split_once(between));
    pairs.map(|(name, value)| (name.trim().to_owned(), value.trim().trim_matches('"').to_owned())).collect()
}
