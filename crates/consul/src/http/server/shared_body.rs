//! A body that many clients receive at once. It is in memory once, so it is charged once.
//!
//! The bodies that are being sent have a capacity of their own. While slow readers fill it, each client is charged for
//! the whole body, as for any other response.

use std::io::Read;
use std::sync::{Arc, Weak};

use bytes::Bytes;
use http::HeaderMap;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use super::charging::ChargedMarker;
use super::reply::{EncodedBody, Response};
use crate::http::HttpContext;
use crate::limits;
use crate::sync::{Mutex, MutexExt};

pub struct SharedBody {
    encoded: EncodedBody,
    permit: Mutex<Weak<OwnedSemaphorePermit>>,
}

struct InFlight {
    bytes: Bytes,
    _permit: Arc<OwnedSemaphorePermit>,
}

impl AsRef<[u8]> for InFlight {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

impl SharedBody {
    pub fn new(encoded: EncodedBody) -> Arc<SharedBody> {
        Arc::new(SharedBody { encoded, permit: Mutex::default() })
    }

    pub fn size(&self) -> usize {
        self.encoded.bytes.len()
    }

    /// Must be called inside of [`make`](super::charging::make), which charges the client if the capacity is used
    /// up.
    pub fn response(&self, context: &HttpContext, headers: HeaderMap) -> Response {
        let mut encoded = self.encoded.clone();
        let permit = (self.size() > limits::UNCOUNTED_BYTES).then(|| self.acquire(&context.shared_bodies));
        let Some(permit) = permit.flatten() else { return encoded.json(headers) };
        encoded.bytes = Bytes::from_owner(InFlight { bytes: encoded.bytes, _permit: permit });
        let mut response = encoded.json(headers);
        response.extensions_mut().insert(ChargedMarker);
        response
    }

    /// Panics unless a client would decode these bytes.
    pub fn assert_content(&self, fresh: &[u8]) {
        let EncodedBody { bytes, gzip } = &self.encoded;
        let mut inflated = Vec::new();
        let is_inflated = *gzip && flate2::read::GzDecoder::new(&bytes[..]).read_to_end(&mut inflated).is_ok();
        let plain = if is_inflated { &inflated[..] } else { &bytes[..] };
        debug_assert_eq!(String::from_utf8_lossy(plain), String::from_utf8_lossy(fresh), "a shared body is outdated");
    }

    /// The permit that all responses with this body share. The first one takes it, and the last one to be sent releases
    /// it. `None` if the capacity is used up.
    fn acquire(&self, capacity: &Arc<Semaphore>) -> Option<Arc<OwnedSemaphorePermit>> {
        let mut shared = self.permit.locked();
        let first = || capacity.clone().try_acquire_many_owned(self.size().try_into().ok()?).ok().map(Arc::new);
        let permit = shared.upgrade().or_else(first)?;
        *shared = Arc::downgrade(&permit);
        Some(permit)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_body_counts_once_and_until_its_last_reader_is_done() {
        let capacity = Arc::new(Semaphore::new(15));
        let [body, other] = [0, 1].map(|byte| SharedBody::new(EncodedBody::accepting(false, vec![byte; 10].into())));
        let [fast, slow] = [(); 2].map(|()| body.acquire(&capacity).unwrap());
        drop(fast);
        assert!(other.acquire(&capacity).is_none());
        drop(slow);
        assert!(other.acquire(&capacity).is_some());
    }
}
