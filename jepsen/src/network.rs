//! The network between the hosts. Every packet passes through this program, and `Wires` decide what happens to it.
//!
//! Each node has a network namespace with a TUN device while its machine has power. The clients share the namespace of
//! this program. A thread reads what the devices send, and writes each packet to the device of its receiver. So one
//! place makes partitions, loss, repetition and latency, and the kernel's own TCP has to cope with them.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, Read as _, Write as _};
use std::net::{IpAddr, Ipv4Addr};
use std::os::fd::AsRawFd as _;
use std::os::unix::fs::OpenOptionsExt as _;
use std::process::Command;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::thread::JoinHandle;
use std::time::Duration;

use quorate_sim::world::primitives::Time;
use quorate_sim::world::wires::SimConnections;
use rustix::event::{PollFd, PollFlags, Timespec, poll};

/// The length of the longest packet.
const MTU: usize = 1_500;
/// How many packets can be under way. More are lost.
const UNDER_WAY: usize = 16_384;
/// How often the thread looks for new devices, and for packets that are not held up any more.
const POLL_INTERVAL: Duration = Duration::from_millis(5);
/// The name of the clients' device.
const SITES: &str = "sites";

/// The hosts' network. It ends when this is dropped.
pub struct Network {
    ports: Ports,
    over: Arc<AtomicBool>,
    carrier: Option<JoinHandle<()>>,
}

/// The devices.
type Ports = Arc<Mutex<Vec<Arc<Port>>>>;

/// A device, and the hosts behind it.
struct Port {
    name: String,
    device: File,
    hosts: Vec<IpAddr>,
}

impl Network {
    /// A network that only the clients are on.
    #[expect(clippy::disallowed_methods, reason = "packets must not wait for the tasks of the clients")]
    pub fn new(sites: &[IpAddr], wires: Arc<SimConnections>, time: Arc<dyn Time>) -> io::Result<Self> {
        let port = Port { name: SITES.into(), device: device(SITES)?, hosts: sites.to_vec() };
        for address in sites {
            ip(&format!("addr add {address}/24 dev {SITES}"))?;
        }
        ip(&format!("link set {SITES} up"))?;
        let (ports, over) = (Ports::new(Mutex::new(vec![Arc::new(port)])), Arc::new(AtomicBool::new(false)));
        let carrier = Carrier { ports: ports.clone(), wires, time, under_way: BTreeMap::new(), sent: 0 };
        let until = over.clone();
        let carrier = std::thread::spawn(move || carrier.run(&until));
        Ok(Network { ports, over, carrier: Some(carrier) })
    }

    /// Gives a host power: makes its namespace and its device, if they are not there.
    pub fn turn_on(&self, name: &str, address: IpAddr) -> io::Result<()> {
        if hold(&self.ports).iter().any(|port| port.name == name) {
            return Ok(());
        }
        let port = Port { name: name.into(), device: device(name)?, hosts: vec![address] };
        ip(&format!("netns add {name}"))?;
        ip(&format!("link set {name} netns {name}"))?;
        ip(&format!("-n {name} addr add {address}/24 dev {name}"))?;
        ip(&format!("-n {name} link set {name} up"))?;
        ip(&format!("-n {name} link set lo up"))?;
        hold(&self.ports).push(Arc::new(port));
        Ok(())
    }

    /// Takes a host's power: nothing that its kernel would still send arrives.
    pub fn turn_off(&self, name: &str) -> io::Result<()> {
        let before = hold(&self.ports).len();
        hold(&self.ports).retain(|port| port.name != name);
        if hold(&self.ports).len() < before { ip(&format!("netns del {name}")) } else { Ok(()) }
    }
}

impl Drop for Network {
    fn drop(&mut self) {
        self.over.store(true, Ordering::Relaxed);
        let carried = self.carrier.take().is_none_or(|carrier| carrier.join().is_ok());
        for port in std::mem::take(&mut *hold(&self.ports)).iter().filter(|port| port.name != SITES) {
            // The next run needs the names. The kernel removes all namespaces when this program ends.
            let _ = ip(&format!("netns del {}", port.name));
        }
        assert!(carried || std::thread::panicking(), "the network has failed");
    }
}

/// Runs `ip` with these arguments.
pub fn ip(arguments: &str) -> io::Result<()> {
    let output = Command::new("ip").args(arguments.split(' ')).output()?;
    let reason = String::from_utf8_lossy(&output.stderr);
    if output.status.success() { Ok(()) } else { Err(io::Error::other(format!("ip {arguments}: {}", reason.trim()))) }
}

/// Makes a TUN device. Reading from the file gives what its host sends, and its host receives what is written to it.
#[expect(unsafe_code, reason = "no library has this call")]
fn device(name: &str) -> io::Result<File> {
    const PATH: &str = "/dev/net/tun";
    let file = File::options().read(true).write(true).custom_flags(libc::O_NONBLOCK).open(PATH);
    let file = file.map_err(|error| io::Error::new(error.kind(), format!("{PATH}: {error}")))?;
    // SAFETY: this struct is plain data, and zeros are valid for it.
    let mut request: libc::ifreq = unsafe { std::mem::zeroed() };
    request.ifr_name.iter_mut().zip(name.bytes()).for_each(|(to, from)| *to = from.cast_signed());
    request.ifr_ifru.ifru_flags = (libc::IFF_TUN | libc::IFF_NO_PI) as libc::c_short;
    // SAFETY: the call reads and writes a value of this type, which outlives the call.
    match unsafe { libc::ioctl(file.as_raw_fd(), libc::TUNSETIFF, &raw mut request) } {
        0 => Ok(file),
        _ => Err(io::Error::last_os_error()),
    }
}

fn hold<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

struct Packet {
    from: IpAddr,
    to: IpAddr,
    bytes: Vec<u8>,
}

struct Carrier {
    ports: Ports,
    wires: Arc<SimConnections>,
    time: Arc<dyn Time>,
    /// Packets by the time of their arrival, and then in the order in which they were sent.
    under_way: BTreeMap<(Duration, u64), Packet>,
    sent: u64,
}

impl Carrier {
    fn run(mut self, over: &AtomicBool) {
        while !over.load(Ordering::Relaxed) {
            let ports = hold(&self.ports).clone();
            self.wait(&ports);
            ports.iter().for_each(|port| self.take(port));
            self.deliver(&ports);
        }
    }

    /// Waits until a host sends a packet, or one is due.
    fn wait(&self, ports: &[Arc<Port>]) {
        let next = self.under_way.first_key_value().map(|((due, _), _)| due.saturating_sub(self.time.elapsed()));
        let max = next.unwrap_or(POLL_INTERVAL).min(POLL_INTERVAL);
        let timeout = Timespec { tv_sec: 0, tv_nsec: max.subsec_nanos().into() };
        let mut devices: Vec<PollFd<'_>> = ports.iter().map(|port| PollFd::new(&port.device, PollFlags::IN)).collect();
        // An error only means that the devices are read too early.
        let _ = poll(&mut devices, Some(&timeout));
    }

    /// Reads what the hosts behind a port have sent.
    fn take(&mut self, port: &Port) {
        let mut buffer = [0; MTU];
        while let Ok(len) = (&port.device).read(&mut buffer) {
            let Some((from, to)) = ends(&buffer[..len]) else { continue };
            let now = self.time.elapsed();
            for late in self.wires.arrivals(from, to, len, now) {
                if self.under_way.len() < UNDER_WAY {
                    self.sent += 1;
                    self.under_way.insert((now + late, self.sent), Packet { from, to, bytes: buffer[..len].to_vec() });
                }
            }
        }
    }

    /// Delivers the packets that are due. Packets that are held up stay.
    fn deliver(&mut self, ports: &[Arc<Port>]) {
        let now = self.time.elapsed();
        let later = self.under_way.split_off(&(now, u64::MAX));
        let due = std::mem::replace(&mut self.under_way, later);
        for ((_, number), packet) in due {
            if self.wires.is_held(packet.from, packet.to) {
                self.under_way.insert((now + POLL_INTERVAL, number), packet);
            } else if let Some(port) = ports.iter().find(|port| port.hosts.contains(&packet.to)) {
                // The packet is lost if the device's queue is full.
                let _ = (&port.device).write(&packet.bytes);
            }
        }
    }
}

/// The sender and the receiver of a packet. All hosts have IPv4 addresses.
fn ends(packet: &[u8]) -> Option<(IpAddr, IpAddr)> {
    let address = |at: usize| Some(Ipv4Addr::from(<[u8; 4]>::try_from(packet.get(at..at + 4)?).ok()?).into());
    if packet.first()? >> 4 == 4 { Some((address(12)?, address(16)?)) } else { None }
}
