//! What macOS and Windows share. sysinfo tells about the machine and its processes.

use std::collections::BTreeMap;
use std::io;
use std::net::{Ipv4Addr, UdpSocket};
use std::sync::LazyLock;
use std::time::Duration;

use sysinfo::{
    CpuRefreshKind, MemoryRefreshKind, Pid, Process, ProcessRefreshKind, ProcessesToUpdate, RefreshKind, System,
};

use crate::limits;
use crate::world::real::RealClock;
use crate::world::{Clock, Instant, Machine, Space, Usage};

/// These systems do not tell.
pub fn has_unsent(_: &tokio::net::TcpStream) -> bool {
    false
}

pub fn limit_unsent(_: &tokio::net::TcpStream) {}

/// A process cannot change its command line here.
///
/// # Errors
/// Always.
pub fn hide_arguments(_secrets: &[std::ops::Range<usize>]) -> io::Result<()> {
    Err(io::ErrorKind::Unsupported.into())
}

/// The fields have the names that they have on Linux.
pub fn describe(disk: Space) -> io::Result<Machine> {
    let wanted = RefreshKind::nothing()
        .with_memory(MemoryRefreshKind::everything())
        .with_cpu(CpuRefreshKind::nothing().with_frequency())
        .with_processes(ProcessRefreshKind::nothing().without_tasks());
    let system = System::new_with_specifics(wanted).map_err(io::Error::other)?;
    let processor = |cpu: &sysinfo::Cpu| {
        let speed = cpu.frequency().to_string();
        named([("vendor_id", cpu.vendor_id().into()), ("model name", cpu.brand().into()), ("cpu MHz", speed)])
    };
    Ok(Machine {
        name: super::host_name(),
        kernel: System::kernel_version().unwrap_or_default(),
        architecture: System::cpu_arch(),
        system: named([("ID", System::distribution_id()), ("VERSION_ID", System::os_version().unwrap_or_default())]),
        uptime: super::since_boot(),
        processes: system.processes().len() as u64,
        memory: named([
            ("MemTotal", system.total_memory()),
            ("MemAvailable", system.available_memory()),
            ("MemFree", system.free_memory()),
            ("SwapTotal", system.total_swap()),
            ("SwapFree", system.free_swap()),
        ]),
        processors: system.cpus().iter().map(processor).collect(),
        disk,
    })
}

/// The memory of the machine, which is read once.
pub fn memory_limit() -> Option<u64> {
    static LIMIT: LazyLock<Option<u64>> = LazyLock::new(|| {
        let wanted = RefreshKind::nothing().with_memory(MemoryRefreshKind::everything());
        Some(System::new_with_specifics(wanted).ok()?.total_memory()).filter(|bytes| *bytes > 0)
    });
    *LIMIT
}

pub fn memory_available() -> Option<u64> {
    None
}

pub fn reserve_heap(_adopt: fn(crate::world::real::heap::Heap) -> bool) {}

pub fn memory_used(_limit: u64) -> Option<u64> {
    read_process(std::process::id(), ProcessRefreshKind::nothing().with_memory(), Process::memory).ok()
}

fn named<T, const N: usize>(pairs: [(&str, T); N]) -> BTreeMap<String, T> {
    pairs.into_iter().map(|(name, value)| (name.to_owned(), value)).collect()
}

/// Reads something from one process.
pub fn read_process<T>(pid: u32, wanted: ProcessRefreshKind, read: impl FnOnce(&Process) -> T) -> io::Result<T> {
    let (mut system, id) = (System::new().map_err(io::Error::other)?, Pid::from_u32(pid));
    system.refresh_processes_specifics(ProcessesToUpdate::Some(&[id]), true, wanted.without_tasks());
    system.process(id).map(read).ok_or_else(|| io::Error::new(io::ErrorKind::NotFound, format!("no process {pid}")))
}

/// sysinfo knows neither the threads nor the anonymous memory, so they are 0.
pub fn usage() -> Option<Usage> {
    let read = |process: &Process| Usage {
        cpu: Duration::from_millis(process.accumulated_cpu_time()),
        resident: process.memory(),
        open_files: process.open_files().unwrap_or_default() as u64,
        ..Usage::default()
    };
    read_process(std::process::id(), ProcessRefreshKind::nothing().with_cpu().with_memory(), read).ok()
}

/// The CPU time that a process has used.
///
/// # Errors
/// If there is no such process.
pub fn cpu_of(pid: u32) -> io::Result<Duration> {
    read_process(pid, ProcessRefreshKind::nothing().with_cpu(), |process| {
        Duration::from_millis(process.accumulated_cpu_time())
    })
}

/// The network interface of the default route for IPv4.
pub fn default_interface() -> Option<String> {
    /// Reserved for documentation (RFC 5737), so only the default route leads there.
    const REMOTE_ADDRESS: Ipv4Addr = Ipv4Addr::new(203, 0, 113, 1);
    let socket = UdpSocket::bind((Ipv4Addr::UNSPECIFIED, 0)).ok()?;
    // This chooses a route, and sends nothing.
    socket.connect((REMOTE_ADDRESS, 9)).ok()?;
    let local_ip = socket.local_addr().ok()?.ip();
    if_addrs::get_if_addrs()
        .ok()?
        .into_iter()
        .find(|interface| interface.ip() == local_ip)
        .map(|interface| interface.name)
}

/// How long a supervisor may wait before it looks at the clock again.
pub fn tick(next: Option<Instant>) -> Duration {
    next.map_or(limits::LOCK_TICK, |next| next.since(RealClock.now()).min(limits::LOCK_TICK))
}

/// All threads keep the priority of the process.
pub fn lower_thread_priority() {}

/// These systems have no systemd.
pub mod systemd {
    use std::io;

    pub fn is_service() -> bool {
        false
    }

    /// # Errors
    /// None on this platform.
    pub fn notify_ready() -> io::Result<()> {
        Ok(())
    }

    /// # Errors
    /// None on this platform.
    pub fn notify_status(_status: &str) -> io::Result<()> {
        Ok(())
    }

    pub fn is_journal<S>(_stream: S) -> bool {
        false
    }
}

/// Does nothing: the agent inherits no orphans on this platform.
///
/// # Errors
/// None on this platform.
pub fn reap_orphans() -> io::Result<()> {
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_machine_and_this_process_are_described() {
        let machine = describe(Space::default()).unwrap();
        assert!(machine.memory["MemTotal"] > machine.memory["MemFree"] && machine.processes > 0, "{machine:?}");
        assert!(!machine.processors.is_empty() && !machine.kernel.is_empty(), "{machine:?}");
        let usage = usage().unwrap();
        assert!(usage.resident > 1 << 20 && usage.open_files >= 3, "{usage:?}");
        assert!(cpu_of(std::process::id()).unwrap() >= usage.cpu);
        assert_eq!(cpu_of(i32::MAX.cast_unsigned()).unwrap_err().kind(), io::ErrorKind::NotFound);
    }
}
