//! The signals that this process handles, and those that it discards.

use std::io;

use tokio::signal::unix::{self, SignalKind, signal};

use crate::world::real::Signal;

/// The signals of this process since the creation of this value.
pub struct Signals {
    interrupt: unix::Signal,
    terminate: unix::Signal,
    hangup: unix::Signal,
}

impl Signals {
    /// Takes over the three signals.
    ///
    /// # Errors
    /// If the operating system refuses.
    pub fn new() -> io::Result<Self> {
        Ok(Signals {
            interrupt: signal(SignalKind::interrupt())?,
            terminate: signal(SignalKind::terminate())?,
            hangup: signal(SignalKind::hangup())?,
        })
    }

    /// Waits for a signal that ends the process. A hangup stays for [`Signals::next`].
    pub async fn next_stop(&mut self) -> Signal {
        tokio::select! {
            _ = self.interrupt.recv() => Signal::Interrupt,
            _ = self.terminate.recv() => Signal::Terminate,
        }
    }

    pub async fn next(&mut self) -> Signal {
        tokio::select! {
            _ = self.interrupt.recv() => Signal::Interrupt,
            _ = self.terminate.recv() => Signal::Terminate,
            _ = self.hangup.recv() => Signal::Hangup,
        }
    }
}

/// From now on, this process survives the signals that have no effect on a Go program such as Consul.
///
/// They get a handler, which tokio never removes. Child programs would inherit `SIG_IGN`, but not a handler.
///
/// # Errors
/// Those of the operating system.
pub fn discard_unused_signals() -> io::Result<()> {
    use rustix::process::Signal;
    for unused in [
        Signal::USR1,
        Signal::USR2,
        Signal::ALARM,
        Signal::VTALARM,
        Signal::PROF,
        Signal::IO,
        Signal::XCPU,
        Signal::XFSZ,
    ] {
        drop(signal(SignalKind::from_raw(unused.as_raw()))?);
    }
    // The C library can reserve some of these, and then refuses a handler.
    super::os::unused_signals().for_each(|number| drop(signal(SignalKind::from_raw(number))));
    Ok(())
}
