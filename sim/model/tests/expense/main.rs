//! Finds the requests and procedures that cost more than the server has charged or predicted for them.
//!
//! Nodes run in memory on one thread, so a counting allocator and the counter of visits see all that they do. `requests.rs`
//! sends every route, call of etcd, opcode of ZooKeeper and command, and `procedures.rs` runs what concerns every table.
//! `data.txt` has the data, `seeds.txt` the requests that `variants.rs` inflates, and `exceptions.txt` what may fail.
//!
//! Each request goes to a server with large data: with each parameter, with each part of the body as large as the
//! server accepts, and with the pairs of parts whose costs multiply. `requests.rs` has the bounds. The procedures are a
//! restart, a snapshot, a new leader, a backup and a restore, with N and with 10 N rows.
//!
//! `fleets.rs` looks at the product of many clients with something small: connections, tokens and watches.
//!
//! Run it with `cargo test --test expense`, and add `-- --nocapture` to see the costs. It is too slow for `.ci/run`, so
//! `.ci/long expense` runs it. `tests/run overload` sends the 30 most expensive requests to three real, full servers.
//!
//! | variable | effect |
//! |---|---|
//! | `EXPENSE_ONLY=TEXT` | sends only the operations whose names contain the text, and prints each cost |
//! | `EXPENSE_SCALE=10` | multiplies the rows of each table, and tries all pairs of a body |
//! | `EXPENSE_EXPORT=FILE` | writes the most expensive requests and their data, for `tests/run overload` |
//!
//! | finding | cure |
//! |---|---|
//! | `uncharged memory` | Charge the client's `Account` before you allocate, or produce the response in chunks. |
//! | `memory` | Produce the response in chunks, or bound what the entry copies. |
//! | `idle`, `frozen` | Share what each client of the fleet has a copy of, or charge it. |
//! | `step` | Move the work to a background thread, or do it in batches. |
//! | `passes` | Compute once what several elements of the response share, or add an index. |
//! | `estimate` | Count the entry's rows in `State::work`. |
//! | `turns` | Admit the write by its work. |
//! | `coverage`, `seed` | Add a small request that succeeds to `seeds.txt`, or rows to `data.txt`. |
//!
//! A `GET` route usually needs neither a seed nor rows. If a finding is intended, list it in `exceptions.txt` with its
//! highest size and the constant of the product that bounds it.
#![allow(clippy::unwrap_used, reason = "a test")]

mod client;
mod doubles;
mod export;
mod findings;
mod fleets;
mod inventory;
mod meter;
mod procedures;
mod requests;
mod script;
mod server;
mod variants;

use quorate_testkit::machine::Site;
use quorate_testkit::memory::CountingAllocator;

#[global_allocator]
static ALLOCATOR: CountingAllocator = CountingAllocator;

const MIB: usize = 1 << 20;

#[test]
#[cfg_attr(not(debug_assertions), ignore = "only a build with debug assertions counts visits and charges")]
fn no_request_costs_more_than_was_charged() {
    let (runtime, site) = Site::new(1);
    runtime.block_on(Box::pin(requests::run(&site))).conclude("requests");
}

#[test]
#[cfg_attr(not(debug_assertions), ignore = "only a build with debug assertions counts visits and charges")]
fn no_procedure_has_a_step_that_grows_with_the_data() {
    procedures::run().conclude("procedures");
}

#[test]
#[cfg_attr(not(debug_assertions), ignore = "only a build with debug assertions counts visits and charges")]
fn no_client_of_a_fleet_takes_more_than_was_planned_or_charged() {
    let (runtime, site) = Site::new(1);
    runtime.block_on(Box::pin(fleets::run(&site))).conclude("fleets");
}
