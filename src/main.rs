//! The `quorate` program. It chooses the allocator and starts [`quorate::cli`].

#[cfg(feature = "mimalloc")]
mod allocator;

use std::process::ExitCode;

#[cfg(feature = "mimalloc")]
#[global_allocator]
static ALLOCATOR: allocator::MimallocAllocator = allocator::MimallocAllocator;

fn main() -> ExitCode {
    quorate::cli::main()
}
