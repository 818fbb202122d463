//! The events of the console and the controls of the service, as signals.

use std::io;

use tokio::signal::windows::{CtrlBreak, CtrlC, CtrlClose, ctrl_break, ctrl_c, ctrl_close};

use super::service::{RELOAD, STOP};
use crate::world::real::Signal;

/// The signals of this process since the creation of this value.
pub struct Signals {
    ctrl_c: CtrlC,
    ctrl_break: CtrlBreak,
    close: CtrlClose,
}

impl Signals {
    /// Takes over the events of the console.
    ///
    /// # Errors
    /// If the operating system refuses.
    pub fn new() -> io::Result<Self> {
        Ok(Signals { ctrl_c: ctrl_c()?, ctrl_break: ctrl_break()?, close: ctrl_close()? })
    }

    /// Waits for a signal that ends the process. A hangup stays for [`Signals::next`].
    pub async fn next_stop(&mut self) -> Signal {
        tokio::select! {
            _ = self.ctrl_c.recv() => Signal::Interrupt,
            _ = self.ctrl_break.recv() => Signal::Interrupt,
            _ = self.close.recv() => Signal::Terminate,
            () = STOP.notified() => Signal::Terminate,
        }
    }

    pub async fn next(&mut self) -> Signal {
        tokio::select! {
            signal = self.next_stop() => signal,
            () = RELOAD.notified() => Signal::Hangup,
        }
    }
}

/// Does nothing: Windows has no other signals.
///
/// # Errors
/// None on this platform.
pub fn discard_unused_signals() -> io::Result<()> {
    Ok(())
}
