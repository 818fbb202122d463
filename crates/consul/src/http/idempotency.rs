//! The request id of a write, tied to what the client has sent with it (R3).

use sha2::{Digest, Sha256};
use twox_hash::XxHash3_128;
use uuid::Uuid;

use super::server::reply::HttpError;
use super::{HttpCall, ServerCall, extract};
use crate::state::{IdempotencyKey, RequestId};

/// Parameters that do not change what a write does, so a retry may have other values.
const INCIDENTAL: [&[u8]; 8] =
    [b"token", b"dc", b"datacenter", b"wait", b"pretty", b"stale", b"consistent", b"max_stale"];

/// Servers compare these hashes, so the function is part of the format.
fn hash(parts: &[&[u8]]) -> u64 {
    parts.iter().fold(0, |seed, part| XxHash3_128::oneshot_with_seed(seed, part) as u64)
}

impl HttpCall {
    /// Makes the body a part of the request's fingerprint.
    pub(super) fn record_body(&self, body: &[u8]) {
        if self.head.headers.contains_key(extract::REQUEST_ID) {
            self.body_hash.get_or_init(|| hash(&[body]));
        }
    }

    /// A hash of the method, the path, the body, and the parameters in any order.
    fn fingerprint(&self) -> u64 {
        let path = Vec::from_iter(percent_encoding::percent_decode_str(self.head.uri.path()));
        let body = self.body_hash.get().unwrap_or(&0).to_le_bytes();
        // The hashes of the parameters are summed, so that their order does not matter.
        let parameters = self.query.pairs().filter(|(name, _)| !INCIDENTAL.contains(name));
        parameters
            .map(|(name, value)| hash(&[name, value]))
            .fold(hash(&[self.head.method.as_str().as_bytes(), &path, &body]), u64::wrapping_add)
    }
}

impl ServerCall {
    /// The id with which the client can repeat a write. A handler reads its body first.
    pub(super) fn request_id(&self) -> Result<Option<IdempotencyKey>, HttpError> {
        let id = extract::request_id(&self.head.headers, self.store.unchecked().entries())?;
        Ok(id.map(|id| IdempotencyKey { id, fingerprint: self.fingerprint() }))
    }

    /// The id for a row that the request creates. A repeated request gets the same one, also at another server. The id of
    /// a row is public, so it must not reveal the request id.
    pub(super) fn new_id(&self) -> Result<Uuid, HttpError> {
        let Some(key) = self.request_id()? else { return Ok(self.context.world.entropy.uuid()) };
        let RequestId { incarnation, sequence, .. } = key.id;
        let digest = Sha256::new_with_prefix(incarnation).chain_update(sequence.to_be_bytes()).finalize();
        Ok(uuid::Builder::from_random_bytes(std::array::from_fn(|at| digest[at])).into_uuid())
    }
}
