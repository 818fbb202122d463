//! The metrics of this process, with the names that Prometheus' own libraries use.

use super::MetricFamily;
use super::MetricValue::{Elapsed, Gauge};
use crate::world::World;

pub fn collect(world: &World) -> Vec<MetricFamily> {
    let Some(usage) = world.spawn.usage() else { return Vec::new() };
    let all = [
        ("process_cpu_seconds_total", "CPU time of this process.", Elapsed(usage.cpu)),
        ("process_resident_memory_bytes", "Memory of this process.", Gauge(usage.resident)),
        ("process_anonymous_memory_bytes", "Memory of this process, without mapped files.", Gauge(usage.anonymous)),
        ("process_threads", "Threads of this process.", Gauge(usage.threads)),
        ("process_open_fds", "Open files and connections.", Gauge(usage.open_files)),
        ("process_max_fds", "The limit of open files and connections.", Gauge(world.disk.open_files() as u64)),
    ];
    all.map(|(name, help, value)| MetricFamily::one(name, help, value)).into()
}
