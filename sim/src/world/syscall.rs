//! Seeds the randomness of TLS. ring asks the kernel through libc's `syscall`, and so passes by the `getrandom` of both engines.
//! Its nonces decide the length of each ECDSA signature, and so of certificates, log entries and handshakes.

#![allow(unsafe_code, reason = "a symbol of libc is replaced, which only unsafe attributes can")]

use std::cell::RefCell;
use std::ffi::c_void;
use std::sync::atomic::{AtomicPtr, Ordering};

use libc::c_long;

use crate::rng::Rng;

thread_local! {
    static RANDOM: RefCell<Option<Rng>> = const { RefCell::new(None) };
}

/// From here on, this thread is a run of this seed.
pub fn enter(seed: u64) {
    RANDOM.set(Some(Rng::named(seed, "syscall")));
}

/// Replaces libc's, which is variadic. Linux passes such integers like fixed arguments, and those that are missing are not used.
///
/// # Safety
/// As for the original.
#[unsafe(no_mangle)]
unsafe extern "C" fn syscall(number: c_long, a: usize, b: usize, c: usize, d: usize, e: usize, f: usize) -> c_long {
    let fill = |rng: &mut Rng| {
        // SAFETY: the caller of `getrandom` gives a buffer and its length.
        rng.fill(unsafe { std::slice::from_raw_parts_mut(a as *mut u8, b) });
    };
    if number == libc::SYS_getrandom
        && b > 0
        && let Ok(Some(())) = RANDOM.try_with(|random| random.borrow_mut().as_mut().map(fill))
    {
        return b as c_long;
    }
    // No lock, because locks wait through this function.
    static ORIGINAL: AtomicPtr<c_void> = AtomicPtr::new(std::ptr::null_mut());
    if ORIGINAL.load(Ordering::Relaxed).is_null() {
        // SAFETY: the name ends with a zero.
        ORIGINAL.store(unsafe { libc::dlsym(libc::RTLD_NEXT, c"syscall".as_ptr()) }, Ordering::Relaxed);
    }
    type Syscall = unsafe extern "C" fn(c_long, ...) -> c_long;
    // SAFETY: libc has this function, and gets the caller's arguments.
    unsafe { std::mem::transmute::<*mut c_void, Syscall>(ORIGINAL.load(Ordering::Relaxed))(number, a, b, c, d, e, f) }
}
