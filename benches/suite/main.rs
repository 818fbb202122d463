//! `cargo bench`: first whole servers, then single parts. `cargo bench NAME` runs the benchmarks whose names contain `NAME`.
//!
//! They are one program, so that they run in this order. `benches/compare` measures quorate beside other stores.

mod apply;
mod checkpoint;
mod cluster;
mod http;
mod throughput;
mod wal;

criterion::criterion_main!(throughput::benches, http::benches, apply::benches, wal::benches, checkpoint::benches);
