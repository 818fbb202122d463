//! Sends lines to the syslog daemon of this machine (RFC 3164).

use std::io;
use std::os::unix::net::UnixDatagram;
use std::path::PathBuf;

use tracing::Level;

const PATH: &str = if cfg!(target_os = "macos") { "/var/run/syslog" } else { "/dev/log" };

pub struct Syslog {
    socket: UnixDatagram,
    path: PathBuf,
    facility: u8,
}

impl Syslog {
    /// # Errors
    /// No daemon listens.
    pub fn open(facility: u8) -> io::Result<Syslog> {
        let named = |error: io::Error| io::Error::new(error.kind(), format!("no daemon listens at {PATH}: {error}"));
        Syslog::at(PATH.into(), facility).map_err(named)
    }

    fn at(path: PathBuf, facility: u8) -> io::Result<Syslog> {
        UnixDatagram::unbound()?.connect(&path)?;
        // Not connected, so that it also reaches a daemon that has restarted.
        let socket = UnixDatagram::unbound()?;
        socket.set_nonblocking(true)?;
        Ok(Syslog { socket, path, facility })
    }

    /// Never waits. The line is lost if the daemon is slow or gone.
    pub fn send(&self, level: Level, line: &[u8]) {
        let severity = [(Level::ERROR, 3), (Level::WARN, 4), (Level::INFO, 5), (Level::DEBUG, 6)];
        let severity = severity.iter().find(|(known, _)| *known == level).map_or(7, |(_, severity)| *severity);
        let head = format!("<{}>quorate[{}]: ", self.facility * 8 + severity, std::process::id());
        let _ = self.socket.send_to(&[head.as_bytes(), line.trim_ascii_end()].concat(), &self.path);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_line_arrives_with_its_priority() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("log");
        assert!(Syslog::at(path.clone(), 16).is_err());
        let (daemon, mut line) = (UnixDatagram::bind(&path).unwrap(), [0; 100]);
        Syslog::at(path, 16).unwrap().send(Level::WARN, b"careful\n");
        let len = daemon.recv(&mut line).unwrap();
        assert_eq!(&line[..len], format!("<132>quorate[{}]: careful", std::process::id()).as_bytes());
    }
}
