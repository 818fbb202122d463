//! The limits of memory that the cgroups of a process set, and what is charged to them.
//!
//! A machine can mount both versions of cgroups at once. All functions here are pure, apart from the `ReadFile` that they get.

use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt;
use std::path::{Component, Path, PathBuf};

use super::proc;

/// `None` if the file cannot be read.
pub(super) type ReadFile<'a> = &'a dyn Fn(&Path) -> Option<Vec<u8>>;

/// The cgroup of this process, or one of its ancestors.
#[derive(Clone)]
pub(super) struct Cgroup {
    dir: PathBuf,
    version: CgroupVersion,
    /// Whether the process is directly in it.
    is_own: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum CgroupVersion {
    One,
    Two,
}

/// In bytes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct CgroupMemoryCharges {
    pub anonymous: u64,
    /// Page tables, stacks and the like.
    pub kernel: u64,
    pub sockets: u64,
}

impl Cgroup {
    /// The use above which the kernel slows the processes down, but ends none.
    pub(super) fn throttling_limit(&self, read: ReadFile<'_>) -> Option<u64> {
        proc::number(read(&self.dir.join("memory.high"))?.into_iter(), "")
    }

    /// The use at which the kernel ends a process. A file without a limit says `max`, or a huge number.
    pub(super) fn limit(&self, read: ReadFile<'_>) -> Option<u64> {
        let number = |file, name| proc::number(read(&self.dir.join(file))?.into_iter(), name);
        let limits = match self.version {
            // Only the second shows the limit of an ancestor outside the mount.
            CgroupVersion::One if self.is_own => {
                [number("memory.limit_in_bytes", ""), number("memory.stat", "hierarchical_memory_limit ")]
            }
            CgroupVersion::One => [number("memory.limit_in_bytes", ""), None],
            CgroupVersion::Two => [number("memory.max", ""), None],
        };
        limits.into_iter().flatten().min()
    }

    /// The memory that is charged to it and its descendants, without what the kernel can drop at any time.
    ///
    /// This is a sum from one file. The whole charge less the page cache would jump when the cache changes between two reads.
    pub(super) fn unreclaimable(&self, read: ReadFile<'_>) -> Option<CgroupMemoryCharges> {
        let stat = read(&self.dir.join("memory.stat"))?;
        let number = |name: &str| proc::number(stat.iter().copied(), name);
        let sum = |names: &[&str]| names.iter().filter_map(|name| number(name)).fold(0, u64::saturating_add);
        // The lists of anonymous pages have those of tmpfs too.
        Some(match self.version {
            // It charges sockets elsewhere, and does not tell the kernel's own memory from its caches.
            CgroupVersion::One => CgroupMemoryCharges {
                anonymous: sum(&["total_active_anon ", "total_inactive_anon ", "total_unevictable "]),
                kernel: 0,
                sockets: 0,
            },
            CgroupVersion::Two => {
                let kernel = match number("kernel ") {
                    Some(all) => all.saturating_sub(sum(&["slab_reclaimable "])),
                    // Linux before 5.18.
                    None => sum(&["kernel_stack ", "pagetables ", "percpu ", "slab_unreclaimable "]),
                };
                let anonymous = sum(&["active_anon ", "inactive_anon ", "unevictable "]);
                CgroupMemoryCharges { anonymous, kernel, sockets: sum(&["sock "]) }
            }
        })
    }
}

/// Finds the cgroups of a process, with all ancestors that are mounted. It takes the files `cgroup` and `mountinfo` of proc(5).
pub(super) fn find(membership: &[u8], mounts: &[u8]) -> Vec<Cgroup> {
    split(mounts, b'\n').filter_map(|mount| in_mount(membership, mount)).flatten().collect()
}

fn in_mount(membership: &[u8], mount: &[u8]) -> Option<Vec<Cgroup>> {
    let mut fields = split(mount, b' ').skip(3);
    let (root, mount_point) = (fields.next()?, fields.next()?);
    // The type, the source and the options follow a varying number of fields.
    let mut fields = fields.skip_while(|field| *field != b"-").skip(1);
    let (version, controller): (_, &[u8]) = match (fields.next()?, fields.nth(1)?) {
        (b"cgroup", options) if split(options, b',').any(|option| option == b"memory") => {
            (CgroupVersion::One, b"memory")
        }
        (b"cgroup2", _) => (CgroupVersion::Two, b""),
        _ => return None,
    };
    let group = split(membership, b'\n').find_map(|line| {
        let mut fields = line.splitn(3, |byte| *byte == b':').skip(1);
        if split(fields.next()?, b',').any(|name| name == controller) { fields.next() } else { None }
    })?;
    // A container mounts only its own part of the hierarchy, and a process can be outside of that.
    let group = Path::new(OsStr::from_bytes(group)).strip_prefix(unescape(root)).ok()?;
    if group.components().any(|part| part == Component::ParentDir) {
        return None;
    }
    let mount_point = unescape(mount_point);
    let cgroup = |path: &Path| Cgroup { dir: mount_point.join(path), version, is_own: path == group };
    Some(group.ancestors().map(cgroup).collect())
}

fn split(bytes: &[u8], separator: u8) -> impl Iterator<Item = &[u8]> {
    bytes.split(move |byte| *byte == separator)
}

/// `mountinfo` writes white space and backslashes as a backslash and three octal digits.
fn unescape(field: &[u8]) -> PathBuf {
    let octal = |digits: &[u8]| u8::from_str_radix(str::from_utf8(digits).ok()?, 8).ok();
    let mut parts = split(field, b'\\');
    let mut path = parts.next().unwrap_or_default().to_vec();
    for part in parts {
        let escaped = part.split_at_checked(3).and_then(|(digits, rest)| Some((octal(digits)?, rest)));
        let (byte, rest) = escaped.unwrap_or((b'\\', part));
        path.push(byte);
        path.extend(rest);
    }
    OsStr::from_bytes(&path).into()
}

#[cfg(test)]
mod tests {
    use super::*;

    const HYBRID: &[u8] = b"25 30 0:23 / /sys rw,nosuid,nodev,noexec,relatime shared:7 - sysfs sysfs rw\n\
        31 30 8:17 / /media/caf\xe9 rw,relatime shared:61 - vfat /dev/sdb1 rw\n\
        34 33 0:29 / /cg/unified rw,nosuid,nodev,noexec,relatime shared:10 - cgroup2 cgroup2 rw,nsdelegate\n\
        38 33 0:33 / /cg/cpu,cpuacct rw,relatime shared:15 - cgroup cgroup rw,cpu,cpuacct\n\
        40 33 0:35 / /cg/memory rw,relatime shared:17 master:3 - cgroup cgroup rw,memory\n";

    #[test]
    fn the_groups_of_a_process_are_found_whatever_their_names_are() {
        let unified = b"42 36 0:38 / /cg rw shared:9 - cgroup2 cgroup2 rw\n";
        let docker = b"40 36 0:36 /docker/ab12 /cg ro,nosuid master:17 - cgroup cgroup rw,memory\n";
        let escaped = b"42 36 0:38 /a\\134x2db /c\\040-\\040g\\011\xff rw - cgroup2 none rw\n";
        type Case<'a> = (&'a [u8], &'a [u8], &'a [&'a [u8]]);
        let cases: [Case<'_>; 8] = [
            (b"0::/system.slice/q.service\n", unified, &[b"/cg/system.slice/q.service", b"/cg/system.slice", b"/cg"]),
            (b"0::/\n", unified, &[b"/cg"]),
            (b"0::/a:b\xff c\n", unified, &[b"/cg/a:b\xff c", b"/cg"]),
            (b"0::/../other\n", unified, &[]),
            (b"5:cpu,cpuacct:/x\n4:memory:/y\n0::/\n", HYBRID, &[b"/cg/unified", b"/cg/memory/y", b"/cg/memory"]),
            (b"4:memory:/docker/ab12\n", docker, &[b"/cg"]),
            (b"4:memory:/docker/other\n", docker, &[]),
            (b"0::/a\\x2db/c\n", escaped, &[b"/c - g\t\xff/c", b"/c - g\t\xff"]),
        ];
        for (membership, mounts, expected) in cases {
            let found = Vec::from_iter(find(membership, mounts).into_iter().map(|cgroup| cgroup.dir));
            let expected = Vec::from_iter(expected.iter().map(|dir| Path::new(OsStr::from_bytes(dir))));
            assert_eq!(found, expected, "{}", membership.escape_ascii());
        }
    }

    #[test]
    fn all_that_is_charged_counts_but_the_caches() {
        let one = "cache 9000\nrss 1\nshmem 2\ninactive_anon 3\nactive_anon 4\nhierarchical_memory_limit 99999\n\
            total_cache 9020\ntotal_rss 100\ntotal_shmem 20\ntotal_dirty 700\ntotal_inactive_anon 70\ntotal_active_anon 50\n\
            total_inactive_file 5000\ntotal_active_file 3997\ntotal_unevictable 3\n";
        let two = "anon 100\nfile 9020\nkernel 864\nkernel_stack 10\npagetables 20\nsec_pagetables 0\npercpu 1\nsock 4000\n\
            vmalloc 3\nshmem 20\nfile_mapped 60\nfile_dirty 700\nanon_thp 0\ninactive_anon 70\nactive_anon 50\n\
            inactive_file 5000\nactive_file 3997\nunevictable 3\nslab_reclaimable 800\nslab_unreclaimable 30\nslab 830\n\
            workingset_refault_anon 77\n";
        let older = two.replace("kernel 864\n", "").replace("vmalloc 3\n", "");
        for (version, stat, kernel, sockets) in [
            (CgroupVersion::One, one, 0, 0),
            (CgroupVersion::Two, two, 64, 4000),
            (CgroupVersion::Two, &older, 61, 4000),
        ] {
            let cgroup = Cgroup { dir: PathBuf::new(), version, is_own: true };
            assert_eq!(
                cgroup.unreclaimable(&|_| Some(stat.into())),
                Some(CgroupMemoryCharges { anonymous: 123, kernel, sockets }),
                "{stat}"
            );
        }
    }
}
