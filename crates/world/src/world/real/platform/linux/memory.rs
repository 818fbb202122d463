//! How much memory this process may use, and does use.

use std::fs;
use std::io::Read;
use std::path::{Path, PathBuf};

use rustix::process::{Resource, getrlimit};

use crate::world::real::THREAD_STACK;
use crate::world::real::heap::{self, Room};

/// The lowest limit among the machine, the cgroups of the process, and its resource limits.
pub fn memory_limit() -> Option<u64> {
    let read = |path: &Path| fs::read_to_string(path).ok();
    [machine_limit(&read), cgroup_limit(&read)].into_iter().chain(address_space_limits()).flatten().min()
}

pub fn memory_used(limit: u64) -> Option<u64> {
    used(&fs::read_to_string("/proc/self/status").ok()?, limit, address_space_limits(), heap::is_reserved())
}

/// `None` without a limit of the address space. This allocates nothing.
pub fn prepare_address_space() -> Option<Room> {
    let [data, whole] = address_space_limits();
    data.or(whole)?;
    let mut buffer = [0; 4096];
    let length = fs::File::open("/proc/self/status").and_then(|mut file| file.read(&mut buffer)).ok()?;
    let status = str::from_utf8(&buffer[..length]).ok()?;
    let mapped = number(status, "VmSize:")? * 1024;
    let whole = whole.map(|most| most.saturating_sub(mapped)).inspect(|_| share_c_heap());
    let mask = field(status, "Cpus_allowed:")?.chars().filter_map(|digit| digit.to_digit(16));
    let processors = mask.map(|bits| u64::from(bits.count_ones())).sum();
    Some(Room { bytes: [data, whole].into_iter().flatten().min()?, processors })
}

/// glibc would reserve 64 MiB for each thread, although it gets only a few small allocations.
#[allow(unsafe_code, reason = "no maintained library wraps this call")]
fn share_c_heap() {
    #[cfg(target_env = "gnu")]
    {
        use std::ffi::c_int;
        const M_ARENA_MAX: c_int = -8;
        unsafe extern "C" {
            safe fn mallopt(parameter: c_int, value: c_int) -> c_int;
        }
        mallopt(M_ARENA_MAX, 1);
    }
}

fn field<'a>(status: &'a str, name: &str) -> Option<&'a str> {
    status.lines().find_map(|line| line.strip_prefix(name))
}

fn number(status: &str, name: &str) -> Option<u64> {
    field(status, name)?.trim().trim_end_matches(" kB").parse().ok()
}

/// Those of `ulimit -d` and `ulimit -v`.
fn address_space_limits() -> [Option<u64>; 2] {
    [Resource::Data, Resource::As].map(|resource| getrlimit(resource).current)
}

/// The memory that is no file, because the system can drop the pages of files at any time. It is more if less of `limit` is
/// free under a limit of the address space.
///
/// The size of the address space is of use only if it `can_fall`. Otherwise the stacks stand for all that is only reserved.
fn used(status: &str, limit: u64, address_space_limits: [Option<u64>; 2], can_fall: bool) -> Option<u64> {
    let number = |name| number(status, name);
    let anonymous = (number("RssAnon:")? + number("VmSwap:").unwrap_or(0)) * 1024;
    let size = |name| {
        Some(if can_fall { number(name)? * 1024 } else { anonymous + number("Threads:")? * THREAD_STACK as u64 })
    };
    let limits = address_space_limits.into_iter().zip(["VmData:", "VmSize:"]);
    let free = limits.filter_map(|(most, name)| Some(most?.saturating_sub(size(name)?))).min();
    Some(anonymous.max(free.map_or(0, |free| limit.saturating_sub(free))))
}

type ReadFile<'a> = &'a dyn Fn(&Path) -> Option<String>;

fn machine_limit(read: ReadFile<'_>) -> Option<u64> {
    let text = read(Path::new("/proc/meminfo"))?;
    let total = text.lines().find_map(|line| line.strip_prefix("MemTotal:"))?;
    total.trim().strip_suffix(" kB")?.parse::<u64>().ok()?.checked_mul(1024)
}

/// A machine can mount both versions of cgroups at once. A file without a limit says `max`, or a huge number.
fn cgroup_limit(read: ReadFile<'_>) -> Option<u64> {
    let groups = read(Path::new("/proc/self/cgroup"))?;
    let mounts = read(Path::new("/proc/self/mountinfo"))?;
    let files = mounts.lines().filter_map(|mount| limit_files(mount, &groups)).flatten();
    files.filter_map(|file| parse_limit(&read(&file)?)).min()
}

/// A file with one number, or `memory.stat` of version 1. Only that one shows the limit of an ancestor outside the mount.
fn parse_limit(text: &str) -> Option<u64> {
    let inherited = text.lines().find_map(|line| line.strip_prefix("hierarchical_memory_limit "));
    inherited.unwrap_or(text).trim().parse().ok()
}

/// The files of a mount with the limits of this process's group and of its ancestors. See proc_pid_mountinfo(5).
fn limit_files(mount: &str, groups: &str) -> Option<Vec<PathBuf>> {
    let (paths, filesystem) = mount.split_once(" - ")?;
    let (controller, names): (_, &[_]) = match filesystem.split(' ').next()? {
        "cgroup" => ("memory", &["memory.limit_in_bytes", "memory.stat"]),
        "cgroup2" => ("", &["memory.max", "memory.high"]),
        _ => return None,
    };
    let mut groups = groups.lines().filter_map(|line| line.split_once(':')?.1.split_once(':'));
    let (_, group) = groups.find(|(controllers, _)| controllers.split(',').any(|name| name == controller))?;
    let mut paths = paths.split(' ').skip(3).map(|path| path.replace(r"\040", " ").replace(r"\134", r"\"));
    // A container mounts only its own part of the hierarchy.
    let group = Path::new(group).strip_prefix(paths.next()?).ok()?;
    let mount_point = PathBuf::from(paths.next()?);
    let directories = group.ancestors().map(|group| mount_point.join(group));
    Some(directories.flat_map(|directory| names.iter().map(move |name| directory.join(name))).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn limit(groups: &str, mounts: &str, files: &[(&str, &str)]) -> Option<u64> {
        let files = [files, &[("/proc/self/cgroup", groups), ("/proc/self/mountinfo", mounts)]].concat();
        cgroup_limit(&|path| {
            files.iter().find(|(name, _)| Path::new(name) == path).map(|(_, text)| format!("{text}\n"))
        })
    }

    #[test]
    fn the_lowest_limit_of_a_group_and_its_ancestors_counts() {
        let mount = "42 36 0:38 / /cg rw shared:9 - cgroup2 cgroup2 rw";
        let files = [("/cg/a/b/memory.max", "max"), ("/cg/a/memory.max", "700"), ("/cg/a/c/memory.high", "500")];
        assert_eq!(limit("0::/a/b", mount, &files), Some(700));
        assert_eq!(limit("0::/a/c", mount, &files), Some(500));
        assert_eq!(limit("0::/other", mount, &files), None);
        assert_eq!(limit("0::/", mount, &[("/cg/memory.max", "300")]), Some(300));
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
    fn reserved_memory_counts_only_where_a_limit_of_the_address_space_leaves_less_free() {
        let status = "VmSize:\t 8 kB\nVmRSS:\t 9 kB\nRssAnon:\t 2 kB\nVmData:\t 6 kB\nVmSwap:\t 1 kB\n";
        let used =
            |limits: [Option<u64>; 2]| used(status, 10 << 10, limits.map(|most| most.map(|most| most << 10)), true);
        let uses = [[None, None], [Some(20), None], [Some(12), None], [Some(10), None], [Some(10), Some(10)]].map(used);
        assert_eq!(uses, [3, 3, 4, 6, 8].map(|used| Some(used << 10)));
    }

    #[test]
    fn stacks_count_in_place_of_a_size_that_cannot_fall() {
        let (status, stack) = ("RssAnon:\t 3 kB\nVmData:\t 999999 kB\nThreads:\t2\n", THREAD_STACK as u64);
        let uses = [2, 1, 0].map(|slack| used(status, 9 * stack, [Some((9 + slack) * stack), None], false));
        assert_eq!(uses, [0, stack, 2 * stack].map(|stacks| Some(3072 + stacks)));
    }

    #[test]
    fn the_memory_of_the_machine_is_in_bytes() {
        assert_eq!(machine_limit(&|_| Some("MemTotal:    16 kB\nMemFree: 1 kB\n".into())), Some(16_384));
    }
}
