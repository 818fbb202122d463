//! The body of `GET /v1/agent/host`. Consul returns the structs of a Go library, so the names are from there.

use serde::Serialize;

#[derive(Debug, Serialize)]
#[serde(rename_all = "PascalCase")]
pub struct Host {
    pub memory: Memory,
    #[serde(rename = "CPU")]
    pub cpu: Vec<Cpu>,
    pub host: System,
    pub disk: Disk,
    /// In nanoseconds since 1970.
    pub collection_time: u64,
    /// Always null.
    pub errors: Option<()>,
}

/// In bytes.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Memory {
    pub total: u64,
    pub available: u64,
    pub used: u64,
    pub used_percent: f64,
    pub free: u64,
    pub active: u64,
    pub inactive: u64,
    pub buffers: u64,
    pub cached: u64,
    pub dirty: u64,
    pub shared: u64,
    pub slab: u64,
    pub swap_total: u64,
    pub swap_free: u64,
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Cpu {
    pub cpu: usize,
    pub vendor_id: String,
    pub family: String,
    pub model: String,
    pub stepping: u32,
    pub physical_id: String,
    pub core_id: String,
    pub cores: u32,
    pub model_name: String,
    pub mhz: f64,
    pub flags: Vec<String>,
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct System {
    pub hostname: String,
    /// In seconds.
    pub uptime: u64,
    /// In seconds since 1970.
    pub boot_time: u64,
    pub procs: u64,
    pub os: &'static str,
    pub platform: String,
    pub platform_version: String,
    pub kernel_version: String,
    pub kernel_arch: String,
}

/// In bytes.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Disk {
    pub path: String,
    pub total: u64,
    pub free: u64,
    pub used: u64,
    pub used_percent: f64,
    pub inodes_total: u64,
    pub inodes_used: u64,
    pub inodes_free: u64,
    pub inodes_used_percent: f64,
}
