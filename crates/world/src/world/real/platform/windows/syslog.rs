//! Refuses syslog, which Windows does not have.

use std::io;

use tracing::Level;

pub enum Syslog {}

impl Syslog {
    /// # Errors
    /// Always.
    pub fn open(_facility: u8) -> io::Result<Syslog> {
        Err(io::Error::new(io::ErrorKind::Unsupported, "Windows has no syslog: set log_file"))
    }

    pub fn send(&self, _level: Level, _line: &[u8]) {
        match *self {}
    }
}
