//! The clock and the default route of this machine, and what `/proc` says about it.

use std::collections::BTreeMap;
use std::fs;
use std::io;
use std::path::Path;
use std::time::Duration;

use rustix::system::uname;
use rustix::time::ClockId;

use super::proc::read_text;
use crate::world::real::platform::unix::files::space;
use crate::world::real::platform::unix::process::{own_cpu, read_clock};
use crate::world::{Machine, Usage};

/// The time since the start of the machine, including the time in which it was suspended.
pub fn since_boot() -> Duration {
    read_clock(ClockId::Boottime)
}

/// The network interface of the default route for IPv4.
pub fn default_interface() -> Option<String> {
    let table = read_text("/proc/net/route").ok()?;
    let defaults = table.lines().filter_map(|line| match *Vec::from_iter(line.split_whitespace()) {
        [name, "00000000", _, _, _, _, metric, "00000000", ..] => Some((metric.parse::<u32>().ok()?, name)),
        _ => None,
    });
    defaults.min().map(|(_, name)| name.into())
}

/// The defaults allow the largest datagram.
pub fn prepare_datagrams(_socket: &tokio::net::UdpSocket) -> io::Result<()> {
    Ok(())
}

/// The information includes the disk that contains `dir`.
pub fn describe(dir: &Path) -> io::Result<Machine> {
    let system_info = uname();
    let text = |part: &std::ffi::CStr| part.to_string_lossy().into_owned();
    let uptime = read_text("/proc/uptime")?;
    let uptime = uptime.split(' ').next().and_then(|seconds| seconds.parse().ok()).unwrap_or_default();
    let processes =
        fs::read_dir("/proc")?.flatten().filter(|entry| entry.file_name().to_string_lossy().parse::<u32>().is_ok());
    let memory = read_text("/proc/meminfo")?;
    let bytes = |(name, value): (String, String)| {
        let (number, unit) = value.split_once(' ').unwrap_or((&value, ""));
        Some((name, number.parse::<u64>().ok()? * if unit == "kB" { 1024 } else { 1 }))
    };
    let processors = read_text("/proc/cpuinfo")?;
    Ok(Machine {
        name: text(system_info.nodename()),
        kernel: text(system_info.release()),
        architecture: text(system_info.machine()),
        system: pairs(&read_text("/etc/os-release").unwrap_or_default(), '=').into_iter().collect(),
        uptime: Duration::from_secs_f64(uptime),
        processes: processes.count() as u64,
        memory: pairs(&memory, ':').into_iter().filter_map(bytes).collect(),
        processors: processors
            .split("\n\n")
            .map(|one| BTreeMap::from_iter(pairs(one, ':')))
            .filter(|one| !one.is_empty())
            .collect(),
        disk: space(dir)?,
    })
}

pub fn usage() -> Option<Usage> {
    let status = read_text("/proc/self/status").ok()?;
    let number = |name: &str| {
        let value = status.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(':'))?;
        value.trim().trim_end_matches(" kB").parse::<u64>().ok()
    };
    Some(Usage {
        cpu: own_cpu(),
        resident: number("VmRSS")? * 1024,
        anonymous: number("RssAnon")? * 1024,
        threads: number("Threads")?,
        open_files: count_open_files().ok()?,
    })
}

/// Since Linux 6.2, the size of this directory is the number of its entries. Listing them takes time for each connection.
fn count_open_files() -> io::Result<u64> {
    const DIRECTORY: &str = "/proc/self/fd";
    match fs::metadata(DIRECTORY)?.len() {
        0 => Ok(fs::read_dir(DIRECTORY)?.count() as u64),
        count => Ok(count),
    }
}

/// The lines that consist of a name and a value.
fn pairs(text: &str, between: char) -> Vec<(String, String)> {
    let pairs = text.lines().filter_map(|line| line.split_once(between));
    pairs.map(|(name, value)| (name.trim().to_owned(), value.trim().trim_matches('"').to_owned())).collect()
}
