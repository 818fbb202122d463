//! A client for the HTTP API of quorate and Consul: keys, locks, elections and service discovery.
//!
//! The code on this page is from `examples/guide.rs`, which has the imports. quorate's tests run it against a server.
//!
//! # Connect
//!
//! All calls are methods of [`http::Http`], and run on tokio. The address is `HOST:PORT` or `https://HOST:PORT`
//! ([`address`]), and the token is optional. A client sends one request at a time, so give each task that waits for
//! changes [its own](http::Http::another).
//!
//! ```ignore
//! let client = Http::new(real::world(), address.parse()?, token)?;
//! println!("the leader is {:?}", client.leader().await?);
//! ```
//!
//! # Keys
//!
//! [`kv`] reads and writes keys, [`txn`] changes several at once, and [`stream`] follows every change.
//! [`folder`] has versions, drafts and rollouts of configuration.
//!
//! ```ignore
//! client.kv_put("guide/color", "red".into(), &PutOptions::default()).await?;
//! let pair = client.kv_get("guide/color", &ReadOptions::default()).await?.data.expect("it was written");
//! assert_eq!(pair.value, "red");
//!
//! // Compare-and-set: only the first of these writes finds the key unchanged.
//! let unchanged = PutOptions { when: When::Unchanged(pair.modify_index), ..PutOptions::default() };
//! assert!(client.kv_put("guide/color", "green".into(), &unchanged).await?);
//! assert!(!client.kv_put("guide/color", "blue".into(), &unchanged).await?);
//! ```
//!
//! # A lock
//!
//! A [`lock`] keeps its session alive by itself. Work outside the store must stop when [`lock::Guard::lost`] returns.
//! [`semaphore`] and [`election`] work in the same way.
//!
//! ```ignore
//! if let Some(guard) = Lock::new(client, "guide/lock").acquire(Some(Duration::from_secs(60))).await? {
//!     // quorate refuses this write if the lock is lost before it arrives. Consul has no such fence.
//!     let fenced = PutOptions { under: guard.under(), ..PutOptions::default() };
//!     let written = client.kv_put("guide/report", "done".into(), &fenced).await;
//!     guard.release().await?;
//!     written?;
//! }
//! ```
//!
//! # Discovery
//!
//! A program registers with its agent ([`services`]). Others find it by [`health`], or in the [`catalog`].
//!
//! ```ignore
//! let check = CheckDefinition { id: "web-alive".into(), ttl: Duration::from_secs(90).into(), ..Default::default() };
//! let web = ServiceDefinition { name: "web".into(), port: 8080, check: Some(check), ..Default::default() };
//! client.register_service(&web).await?;
//! // Repeat this well within the TTL, for as long as the service works.
//! client.update_ttl("web-alive", Status::Passing, "ready").await?;
//!
//! let mut options = ReadOptions::default();
//! let instances = loop {
//!     let answer = client.passing_instances("web", &Filter::default(), &options).await?;
//!     if !answer.data.is_empty() {
//!         break answer.data;
//!     }
//!     // With this index, the next read waits for a change.
//!     options.index = answer.index;
//! };
//! assert_eq!(instances[0].service.port, 8080);
//! client.deregister_service("web").await?;
//! ```
//!
//! # Errors
//!
//! The variant of an [`error::Error`] says who must act, and [`http_status`](error::Error::http_status) what the agent
//! has responded. The client never repeats a request that may have been applied. If the response to a write is lost,
//! the error is [`Unknown`](error::Error::Unknown): read to find out, or repeat the write if that does no harm.
//!
//! ```ignore
//! let nameless = ServiceDefinition::default();
//! let advice = match client.register_service(&nameless).await {
//!     Ok(()) => "go on",
//!     Err(error) if error.is_permission_denied() => "get a token with more rights",
//!     Err(error) if error.http_status() == Some(400) => "correct the request",
//!     Err(error) if error.may_pass() => "try again soon",
//!     Err(error) => return Err(error),
//! };
//! assert_eq!(advice, "correct the request");
//! ```

// Other programs use this crate. In all others, a comment is needed only where a name does not say enough.
#![warn(missing_docs)]

pub mod acl;
pub mod address;
pub mod agent;
mod body;
pub mod catalog;
mod cause;
mod cluster;
mod contend;
pub mod election;
#[doc(hidden)]
pub mod fence;
pub mod folder;
pub mod health;
#[doc(hidden)]
pub mod hidden;
pub mod http;
mod job;
pub mod keeper;
pub mod kv;
#[doc(hidden)]
pub mod limits;
pub mod lock;
pub mod log;

mod members;
pub mod mesh;
pub mod operator;
mod origin;
pub mod path;
pub mod queue;
pub mod quota;
mod retry;
pub mod semaphore;
pub mod services;
pub mod session;
pub mod snapshot;
mod status;
pub mod stream;
mod token;
pub mod txn;

#[cfg(test)]
mod tests;

pub use quorate_api::api;
pub use quorate_base::error;
pub use quorate_world::{tls, world};
