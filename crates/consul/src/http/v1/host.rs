//! `/v1/agent/host`: describes the machine that this node runs on.

use std::collections::BTreeMap;
use std::time::Duration;

use http::{HeaderMap, Method};

use crate::api::host::{Cpu, Disk, Host, Memory, System};
use crate::api::json;
use crate::http::routes::{AccessLevel, Handler, HttpRoute, Permission, RequestBodyKind, ServedBy, boxed};
use crate::http::server::reply::{self, HttpError};
use crate::http::{HandlerResult, HttpCall};
use crate::world::Machine;

/// Timeout of `/v1/agent/host`. A disk that hangs never reports its size.
const HOST_TIMEOUT: Duration = Duration::from_secs(30);

pub static ROUTES: &[HttpRoute] = &[HttpRoute {
    method: Method::GET,
    path: "/v1/agent/host",
    docs: "Describes the machine: its memory, processors, system, and the disk of the data directory.",
    parameters: &[],
    body: RequestBodyKind::Nothing,
    needs: &[Permission::Operator(AccessLevel::Read)],
    by: ServedBy::Node,
    handler: Handler::Node(|call, _| boxed(get(call))),
}];

/// Lets one request at a time read the machine's data, because each would start a thread.
static READING: tokio::sync::Mutex<()> = tokio::sync::Mutex::const_new(());

/// `GET /v1/agent/host`
pub async fn get(call: HttpCall) -> HandlerResult {
    let (world, dir) = (&call.context.world, &call.context.config.data_dir);
    let reading = async {
        let _guard = READING.lock().await;
        world.spawn.machine(dir).await
    };
    let late = || HttpError::internal("This machine does not give its data in time: check the disk of data_dir");
    let machine = world.timeout(HOST_TIMEOUT, reading).await.ok_or_else(late)?;
    let machine =
        machine.map_err(|error| HttpError::internal(format!("Cannot read the data of this machine: {error}")))?;
    let body = to_api(machine, dir.display().to_string(), Duration::from_millis(world.clock.wall().0));
    Ok(reply::json(&call.head.headers, HeaderMap::new(), json::to_vec(&body, call.style())))
}

fn to_api(machine: Machine, path: String, since_1970: Duration) -> Host {
    let memory = |name: &str| machine.memory.get(name).copied().unwrap_or_default();
    let (total, available) = (memory("MemTotal"), memory("MemAvailable"));
    let disk = machine.disk;
    let (used, inodes_used) = (disk.total.saturating_sub(disk.free), disk.files.saturating_sub(disk.files_free));
    let system = |name: &str| machine.system.get(name).cloned().unwrap_or_default();
    Host {
        memory: Memory {
            total,
            available,
            used: total.saturating_sub(available),
            used_percent: percent(total.saturating_sub(available), total),
            free: memory("MemFree"),
            active: memory("Active"),
            inactive: memory("Inactive"),
            buffers: memory("Buffers"),
            cached: memory("Cached"),
            dirty: memory("Dirty"),
            shared: memory("Shmem"),
            slab: memory("Slab"),
            swap_total: memory("SwapTotal"),
            swap_free: memory("SwapFree"),
        },
        cpu: machine.processors.iter().enumerate().map(|(cpu, fields)| processor(cpu, fields)).collect(),
        host: System {
            uptime: machine.uptime.as_secs(),
            boot_time: since_1970.saturating_sub(machine.uptime).as_secs(),
            procs: machine.processes,
            os: std::env::consts::OS,
            platform: system("ID"),
            platform_version: system("VERSION_ID"),
            hostname: machine.name,
            kernel_version: machine.kernel,
            kernel_arch: machine.architecture,
        },
        disk: Disk {
            path,
            total: disk.total,
            free: disk.available,
            used,
            // As `df` shows it: blocks that are reserved for the system are neither used nor free.
            used_percent: percent(used, used + disk.available),
            inodes_total: disk.files,
            inodes_used,
            inodes_free: disk.files_free,
            inodes_used_percent: percent(inodes_used, disk.files),
        },
        collection_time: u64::try_from(since_1970.as_nanos()).unwrap_or(u64::MAX),
        errors: None,
    }
}

fn processor(cpu: usize, fields: &BTreeMap<String, String>) -> Cpu {
    let text = |name: &str| fields.get(name).cloned().unwrap_or_default();
    Cpu {
        cpu,
        vendor_id: text("vendor_id"),
        family: text("cpu family"),
        model: text("model"),
        stepping: text("stepping").parse().unwrap_or_default(),
        physical_id: text("physical id"),
        core_id: text("core id"),
        cores: text("cpu cores").parse().unwrap_or(1),
        model_name: text("model name"),
        mhz: text("cpu MHz").parse().unwrap_or_default(),
        flags: text("flags").split_whitespace().map(String::from).collect(),
    }
}

fn percent(part: u64, whole: u64) -> f64 {
    if whole == 0 { 0.0 } else { part as f64 * 100.0 / whole as f64 }
}
