//! How much memory this process may use, and does use.

use std::cell::Cell;
use std::fs;
use std::path::Path;
use std::sync::Mutex;
use std::time::Duration;

use rustix::io::Errno;
use rustix::process::{Resource, getrlimit};

use super::cgroup::{self, Cgroup, CgroupMemoryCharges, ReadFile};
use super::{heap, proc, since_boot};
use crate::limits;
use crate::sync::MutexExt;
use crate::world::real::THREAD_STACK;

pub(super) const STATUS: &str = "/proc/self/status";

/// The lowest limit among the machine, the cgroups of the process, and its resource limits. Each can change.
pub fn memory_limit() -> Option<u64> {
    address_space_limits().into_iter().chain([bounds().limit]).flatten().min()
}

/// The most that the buffers of one socket take, with the kernel's default settings for sending.
const SOCKET_BUFFER: u64 = 4 << 20;

/// The kernel does not say whose sockets a cgroup is `charged` for. They count for this process, as far as its open sockets
/// can hold so much.
fn own_socket_buffers(charged: u64) -> u64 {
    // A process that is out of files has many sockets.
    let Ok(files) = fs::read_dir("/proc/self/fd") else { return charged };
    let targets = files.flatten().filter_map(|file| fs::read_link(file.path()).ok());
    let sockets = targets.filter(|target| target.as_os_str().as_encoded_bytes().starts_with(b"socket:"));
    charged.min(sockets.take(charged.div_ceil(SOCKET_BUFFER) as usize).count() as u64 * SOCKET_BUFFER)
}

pub fn memory_available() -> Option<u64> {
    bounds().share.map(CgroupMemoryShare::total)
}

pub fn memory_used(limit: u64) -> Option<u64> {
    used(&fs::read(STATUS).ok()?, limit, bounds().share, address_space_limits(), heap::fixed_size())
}

/// Those of `ulimit -d` and `ulimit -v`.
pub(super) fn address_space_limits() -> [Option<u64>; 2] {
    [Resource::Data, Resource::As].map(|resource| getrlimit(resource).current)
}

/// The memory that is no file, because the system can drop the pages of files at any time.
fn anonymous(status: &[u8]) -> Option<u64> {
    proc::size(status.iter().copied(), "RssAnon:")
}

fn swapped(status: &[u8]) -> u64 {
    proc::size(status.iter().copied(), "VmSwap:").unwrap_or(0)
}

/// The anonymous and the swapped memory. Sockets count too in a cgroup, and reserved memory under a limit of the address
/// space, but only as far as they would end the process before `limit` does. Other processes never count.
///
/// The size of the data falls only with a [`heap`], beside which so many bytes are `fixed`. Without a heap, the stacks stand
/// for all that is only reserved.
fn used(
    status: &[u8],
    limit: u64,
    share: Option<CgroupMemoryShare>,
    address_space_limits: [Option<u64>; 2],
    fixed: Option<u64>,
) -> Option<u64> {
    let size = |name| proc::size(status.iter().copied(), name);
    let of_process = anonymous(status)? + swapped(status);
    let mapped = match fixed {
        Some(fixed) => size("VmData:").map(|data| [data, data + fixed]),
        None => {
            proc::number(status.iter().copied(), "Threads:").map(|count| [of_process + count * THREAD_STACK as u64; 2])
        }
    };
    let limits = address_space_limits.into_iter().zip(mapped.into_iter().flatten());
    let reserved = limits.filter_map(|(max, mapped)| Some(mapped.saturating_sub(max?.saturating_sub(limit))));
    let charged = share.map(|share| (of_process + share.sockets).saturating_sub(share.total().saturating_sub(limit)));
    reserved.chain(charged).chain([of_process]).max()
}

/// What the other processes of a cgroup leave to this one.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct CgroupMemoryShare {
    /// The anonymous memory with which this process would fill the cgroup, and what it has in the swap space.
    anonymous: u64,
    /// What the kernel holds for the sockets of this process.
    sockets: u64,
}

impl CgroupMemoryShare {
    fn of(limit: u64, all: CgroupMemoryCharges, status: &[u8], own_sockets: u64) -> Option<CgroupMemoryShare> {
        let others = all.anonymous.saturating_sub(anonymous(status)?);
        let left = limit.saturating_sub(others).saturating_sub(all.kernel).saturating_sub(all.sockets);
        Some(CgroupMemoryShare { anonymous: left + swapped(status), sockets: own_sockets })
    }

    fn total(self) -> u64 {
        self.anonymous + self.sockets
    }
}

/// What the machine and the cgroups allow this process.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
struct MemoryBounds {
    limit: Option<u64>,
    /// That of the fullest cgroup.
    share: Option<CgroupMemoryShare>,
}

/// The bounds, at most [`limits::MEMORY_BOUNDS_AGE`] old.
fn bounds() -> MemoryBounds {
    static LAST: Mutex<Option<(Duration, MemoryReading)>> = Mutex::new(None);
    let (mut last, now) = (LAST.locked(), since_boot());
    if let Some((at, reading)) = &*last
        && now.saturating_sub(*at) < limits::MEMORY_BOUNDS_AGE
    {
        return reading.bounds;
    }
    // A process that is out of files or memory has not lost its limits.
    let is_incomplete = Cell::new(false);
    let read = |path: &Path| {
        let file = fs::read(path);
        let errno = file.as_ref().err().and_then(Errno::from_io_error);
        is_incomplete.set(is_incomplete.get() || matches!(errno, Some(Errno::MFILE | Errno::NFILE | Errno::NOMEM)));
        file.ok()
    };
    let before = last.take().map(|(_, reading)| reading);
    let new = MemoryReading::take(&read, before.as_ref());
    let reading = match before {
        Some(before) if is_incomplete.get() => before,
        _ => new,
    };
    last.insert((now, reading)).1.bounds
}

struct MemoryReading {
    /// The content of `/proc/self/cgroup`.
    membership: Vec<u8>,
    cgroups: Vec<Cgroup>,
    bounds: MemoryBounds,
}

impl MemoryReading {
    fn take(read: ReadFile<'_>, before: Option<&MemoryReading>) -> MemoryReading {
        let file = |path| read(Path::new(path)).unwrap_or_default();
        let membership = file("/proc/self/cgroup");
        // The list of mounts can be long, so it is read only after a move to another cgroup.
        let cgroups = match before {
            Some(before) if before.membership == membership => before.cgroups.clone(),
            _ => cgroup::find(&membership, &file("/proc/self/mountinfo")),
        };
        let machine = proc::size(file("/proc/meminfo").into_iter(), "MemTotal:");
        let mut bounds = MemoryBounds { limit: machine, share: None };
        for cgroup in &cgroups {
            bounds.limit = bounds.limit.into_iter().chain(cgroup.throttling_limit(read)).min();
            // A container can show its own limit as the memory of the machine.
            let Some(limit) = cgroup.limit(read).filter(|limit| machine.is_none_or(|all| *limit <= all)) else {
                continue;
            };
            let share = cgroup
                .unreclaimable(read)
                .and_then(|all| CgroupMemoryShare::of(limit, all, &file(STATUS), own_socket_buffers(all.sockets)));
            bounds.limit = bounds.limit.into_iter().chain([limit]).min();
            bounds.share = bounds.share.into_iter().chain(share).min_by_key(|share| share.anonymous);
        }
        MemoryReading { membership, cgroups, bounds }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const UNIFIED: &str = "42 36 0:38 / /cg rw shared:9 - cgroup2 cgroup2 rw";

    /// On a machine with 16 KiB, for a process that has 1 KiB.
    fn reading(groups: &str, mounts: &str, files: &[(&str, &str)], before: Option<&MemoryReading>) -> MemoryReading {
        let of_proc = [
            ("/proc/self/cgroup", groups),
            ("/proc/self/mountinfo", mounts),
            ("/proc/meminfo", "MemTotal:    16 kB\nMemFree: 1 kB"),
            (STATUS, "RssAnon:\t 1 kB"),
        ];
        let text =
            |path: &Path| files.iter().chain(&of_proc).find(|(name, _)| Path::new(name) == path).map(|file| file.1);
        MemoryReading::take(&|path| Some(format!("{}\n", text(path)?).into()), before)
    }

    fn limit(groups: &str, mounts: &str, files: &[(&str, &str)]) -> Option<u64> {
        reading(groups, mounts, files, None).bounds.limit
    }

    #[test]
    fn the_lowest_limit_of_the_machine_a_group_and_its_ancestors_counts() {
        let files = [("/cg/a/b/memory.max", "max"), ("/cg/a/memory.max", "700"), ("/cg/a/c/memory.high", "500")];
        assert_eq!(limit("0::/a/b", UNIFIED, &files), Some(700));
        assert_eq!(limit("0::/a/c", UNIFIED, &files), Some(500));
        assert_eq!(limit("0::/other", UNIFIED, &files), Some(16_384));
        assert_eq!(limit("0::/", UNIFIED, &[("/cg/memory.max", "300")]), Some(300));
    }

    #[test]
    fn a_container_finds_its_group_of_version_1_at_the_mount_point() {
        let mounts =
            "40 36 0:36 /pod/x /cg/memory rw - cgroup cgroup rw,memory\n46 36 0:42 / /cg/2 rw - cgroup2 none rw";
        let files = [("/cg/memory/memory.limit_in_bytes", "900")];
        assert_eq!(limit("5:cpu:/\n4:memory:/pod/x\n0::/", mounts, &files), Some(900));
    }

    #[test]
    fn a_group_of_version_1_inherits_the_limit_of_an_ancestor_outside_its_mount() {
        let mount = "40 36 0:36 /task/x /cg ro - cgroup cgroup rw,memory";
        let stat = "cache 0\nhierarchical_memory_limit 600\nhierarchical_memsw_limit 500";
        let files = [("/cg/memory.limit_in_bytes", "9223372036854771712"), ("/cg/memory.stat", stat)];
        assert_eq!(limit("4:memory:/task/x", mount, &files), Some(600));
    }

    #[test]
    fn a_new_limit_and_a_move_to_another_group_are_noticed() {
        let first = reading("0::/a", UNIFIED, &[("/cg/a/memory.max", "700")], None);
        let files = [("/cg/a/memory.max", "900"), ("/cg/b/memory.max", "400")];
        assert_eq!(reading("0::/a", "not read again", &files, Some(&first)).bounds.limit, Some(900));
        assert_eq!(reading("0::/b", UNIFIED, &files, Some(&first)).bounds.limit, Some(400));
    }

    #[test]
    fn the_fullest_group_with_a_limit_bounds_the_anonymous_memory() {
        let available = |parent_limit, parent_stat| {
            let own = [
                ("/cg/a/b/memory.max", "8000"),
                ("/cg/a/b/memory.stat", "sock 500\nactive_anon 1024\nactive_file 6000"),
            ];
            let parent = [("/cg/a/memory.max", parent_limit), ("/cg/a/memory.stat", parent_stat)];
            reading("0::/a/b", UNIFIED, &[own, parent].concat(), None).bounds.share.map(|share| share.anonymous)
        };
        assert_eq!(available("12000", "active_anon 2024"), Some(7500));
        assert_eq!(available("12000", "active_anon 10024"), Some(3000));
        assert_eq!([available("max", "active_anon 16000"), available("17000", "active_anon 16000")], [Some(7500); 2]);
        assert_eq!(reading("0::/", UNIFIED, &[("/cg/memory.stat", "sock 1")], None).bounds.share, None);
    }

    #[test]
    fn a_limit_that_ends_no_process_leaves_the_neighbours_out() {
        let files = [("/cg/memory.high", "8000"), ("/cg/memory.stat", "active_anon 7900")];
        assert_eq!(reading("0::/", UNIFIED, &files, None).bounds, MemoryBounds { limit: Some(8000), share: None });
    }

    #[test]
    fn a_neighbour_lowers_what_is_available_and_only_own_sockets_are_used() {
        const MIB: u64 = 1 << 20;
        let status = b"Name:\tq\xff\nRssAnon:\t 6144 kB\n";
        // In MiB, in a cgroup of 16,000: its charges, the node's sockets and its limit, and then what is used and what is available.
        for ([anonymous, kernel, sockets, own, limit], expected) in [
            ([6, 0, 0, 0, 16_000], [6, 16_000]),
            ([14_006, 0, 0, 0, 16_000], [6, 2_000]),
            ([6, 14_000, 0, 0, 16_000], [6, 2_000]),
            ([14_006, 0, 200, 200, 16_000], [206, 2_000]),
            ([6, 0, 14_000, 32, 16_000], [38, 2_032]),
            ([14_006, 0, 200, 200, 1_000], [6, 2_000]),
            ([14_006, 0, 200, 200, 1_900], [106, 2_000]),
        ] {
            let all = CgroupMemoryCharges { anonymous: anonymous * MIB, kernel: kernel * MIB, sockets: sockets * MIB };
            let share = CgroupMemoryShare::of(16_000 * MIB, all, status, own * MIB).unwrap();
            let used = used(status, share.total().min(limit * MIB), Some(share), [None; 2], None).unwrap();
            assert_eq!([used / MIB, share.total() / MIB], expected, "beside {all:?}");
        }
    }

    #[test]
    fn swapped_pages_take_none_of_the_free_memory() {
        let status = b"RssAnon:\t 100 kB\nVmSwap:\t 400 kB\n";
        let share = CgroupMemoryShare::of(
            2000 << 10,
            CgroupMemoryCharges { anonymous: 1600 << 10, kernel: 0, sockets: 0 },
            status,
            0,
        )
        .unwrap();
        let used = used(status, share.total(), Some(share), [None; 2], None);
        assert_eq!((used, share.total()), (Some(500 << 10), 900 << 10));
    }

    #[test]
    fn reserved_memory_counts_only_where_a_limit_of_the_address_space_leaves_less_free() {
        let status = "VmSize:\t 10 kB\nVmRSS:\t 9 kB\nRssAnon:\t 2 kB\nVmData:\t 6 kB\nVmSwap:\t 1 kB\n";
        let used = |limits: [Option<u64>; 2]| {
            used(status.as_bytes(), 10 << 10, None, limits.map(|max| max.map(|max| max << 10)), Some(2 << 10))
        };
        let uses = [[None, None], [Some(20), None], [Some(12), None], [Some(10), None], [Some(10), Some(10)]].map(used);
        assert_eq!(uses, [3, 3, 4, 6, 8].map(|used| Some(used << 10)));
    }

    #[test]
    fn stacks_count_in_place_of_a_size_that_cannot_fall() {
        let (status, stack) = ("RssAnon:\t 3 kB\nVmData:\t 999999 kB\nThreads:\t2\n", THREAD_STACK as u64);
        let uses =
            [2, 1, 0].map(|slack| used(status.as_bytes(), 9 * stack, None, [Some((9 + slack) * stack), None], None));
        assert_eq!(uses, [0, stack, 2 * stack].map(|stacks| Some(3072 + stacks)));
    }
}
