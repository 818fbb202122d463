//! The DNS protocol: names of nodes and services, for programs that can only resolve names.
//!
//! `question.rs` reads a message, `answer.rs` answers it from the state, and `wire.rs` encodes as much of the answer as
//! fits. These three are pure. `server.rs` has the sockets. `outside.rs` asks other name servers about names outside
//! our zones. `resolver.rs` decides on a server which datacenter answers. `remote.rs` sends questions to other
//! nodes, and `cache.rs` caches the answers. DNS never changes anything, and no message can stop the server.
//!
//! Start with `answer.rs` and one of the scripts in `testscripts/`.

mod answer;
mod cache;
mod names;
mod outside;
mod question;
mod remote;
mod resolver;
mod server;
mod settings;
#[cfg(test)]
mod tests;
mod wire;

pub use resolver::DnsResolver;
pub use server::{DnsServerSetup, start};
pub use settings::DnsSettingsCache;
