//! Enrollment: how the hosts of `-init` and `-join-token` get their gossip key, their certificate and their ACL token, and how
//! the cluster takes them away again.
//!
//! | module | runs on | job |
//! |---|---|---|
//! | `host` | every enrolled host | creates or joins a cluster, stores the credentials, and keeps them current |
//! | `issuer` | every server | the other side of that exchange: authenticates a host, or admits it by a join token |
//! | `leader` | the leader | makes Raft, gossip and the catalog follow the roll, and drives a rotation |
//! | `datacenters` | every server | admits other datacenters, and exchanges rolls with them |
//! | `rivals` | every server | lets a declared successor and its original agree on which of them grants locks |
//!
//! Each decision is a pure function with a table of tests, and the code around it only gathers and acts. Who may connect is
//! decided in `rpc/enrollment` of the crate `network`. Start with [`HostEnrollment::open`].

mod attestation;
mod authenticators;
mod datacenters;
mod host;
mod issuer;
mod leader;
mod messages;
mod names;
mod rivals;

pub(crate) use authenticators::ForkInviter;
pub(crate) use host::{ADMIN_ENV, FORMER_CREDENTIALS, HostEnrollment};
pub(crate) use leader::{LeaderDuty, while_leading};
pub(crate) use names::server_name;
