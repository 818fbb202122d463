//! Wrong clocks for a real process, by libfaketime.
//!
//! libfaketime has one setting for all clocks that it changes, and a monotonic clock must never jump. So in a run either
//! the wall clocks jump, or all clocks run up to 1 % too fast or too slow.

use std::io;
use std::path::{Path, PathBuf};
use std::process::Command;

use quorate_sim::world::clock::ClockDrift;

/// The clocks of one node.
pub struct Clocks {
    library: PathBuf,
    /// libfaketime reads the setting from this file once in a second.
    file: PathBuf,
    setting: String,
    jumps: bool,
}

impl Clocks {
    /// Keeps the setting in this directory.
    pub fn new(dir: &Path, jumps: bool) -> io::Result<Self> {
        let debian = format!("/usr/lib/{}-linux-gnu", std::env::consts::ARCH);
        let directories = [&debian, "/usr/lib64", "/usr/lib", "/usr/local/lib"];
        let mut libraries =
            directories.iter().map(|directory| Path::new(directory).join("faketime/libfaketimeMT.so.1"));
        let library = libraries.find(|library| library.exists());
        let library = library.ok_or_else(|| io::Error::other("there is no libfaketime here: install libfaketime"))?;
        Ok(Clocks { library, file: dir.join("clock"), setting: String::new(), jumps })
    }

    /// Gives these clocks to a program.
    pub fn give(&self, command: &mut Command) {
        command.env("LD_PRELOAD", &self.library).env("FAKETIME_TIMESTAMP_FILE", &self.file);
        command.env("FAKETIME_CACHE_DURATION", "1").env("NO_FAKE_STAT", "1");
        command.env("FAKETIME_DONT_FAKE_MONOTONIC", if self.jumps { "1" } else { "0" });
    }

    /// Makes the clocks as wrong as those of the simulated machine.
    #[expect(clippy::disallowed_methods, reason = "a real process reads this file")]
    pub fn follow(&mut self, drift: &ClockDrift) -> io::Result<()> {
        let setting = match self.jumps {
            true => format!("{:+}", drift.wall() / 1000),
            false => format!("+0 x{}", drift.rate() as f64 / 1e6),
        };
        if setting != self.setting {
            // The process must never read half a file.
            let new = self.file.with_extension("new");
            std::fs::write(&new, &setting)?;
            std::fs::rename(new, &self.file)?;
            self.setting = setting;
        }
        Ok(())
    }
}
