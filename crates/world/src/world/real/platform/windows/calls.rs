//! The performance counter, Ctrl-Break and the event log.

#![allow(unsafe_code, reason = "no maintained library wraps these calls")]

use std::ffi::OsStr;
use std::os::windows::ffi::OsStrExt;
use std::ptr::{null, null_mut};
use std::time::Duration;

use windows_sys::Win32::System::Console::{CTRL_BREAK_EVENT, GenerateConsoleCtrlEvent};
use windows_sys::Win32::System::EventLog::{
    DeregisterEventSource, EVENTLOG_ERROR_TYPE, RegisterEventSourceW, ReportEventW,
};
use windows_sys::Win32::System::Performance::{QueryPerformanceCounter, QueryPerformanceFrequency};

/// The time since the start of the machine, including sleep and hibernation. `std::time::Instant` reads the same
/// counter, but its value cannot be passed to another process.
pub fn since_boot() -> Duration {
    let (mut ticks, mut per_second) = (0, 1);
    // SAFETY: each call writes one number to a variable of this function. Neither can fail.
    unsafe {
        QueryPerformanceCounter(&raw mut ticks);
        QueryPerformanceFrequency(&raw mut per_second);
    }
    Duration::from_nanos_u128(u128::from(ticks.unsigned_abs()) * 1_000_000_000 / u128::from(per_second.unsigned_abs()))
}

/// Sends Ctrl-Break to the processes of a group that use the console of this one.
pub fn send_break(group: u32) {
    // SAFETY: the call takes only numbers.
    unsafe { GenerateConsoleCtrlEvent(CTRL_BREAK_EVENT, group) };
}

/// Writes an error to the log "Application". If that fails, nobody is left to tell.
pub fn log_event(source: &str, text: &str) {
    let (source, text) = (wide(source), wide(text));
    let texts = [text.as_ptr()];
    // SAFETY: both texts end with a zero and outlive the calls. The handle is used only if it is valid, and closed once.
    unsafe {
        let log = RegisterEventSourceW(null(), source.as_ptr());
        if !log.is_null() {
            ReportEventW(log, EVENTLOG_ERROR_TYPE, 0, 1, null_mut(), 1, 0, texts.as_ptr(), null());
            DeregisterEventSource(log);
        }
    }
}

/// In UTF-16, with a zero at its end.
pub fn wide(text: impl AsRef<OsStr>) -> Vec<u16> {
    text.as_ref().encode_wide().chain([0]).collect()
}
