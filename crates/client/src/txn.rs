//! Transactions: several operations, all or none.

use bytes::Bytes;
use hyper::{Method, StatusCode};

use super::http::{Http, Request};
use crate::api::txn::TxnAnswer;
use crate::error::{Error, Result};

impl Http {
    /// Sends a transaction: a JSON list of operations, as in the HTTP API. The response contains the results, or the
    /// reasons for a rollback.
    ///
    /// # Errors
    /// As [`Http::send`], and errors of the server. `Unknown` if the transaction may have been applied.
    pub async fn txn(&self, operations: Bytes) -> Result<TxnAnswer> {
        let request = Request { body: operations, ..Request::new(Method::PUT, "/v1/txn".into()) };
        let reply = self.send(request).await?;
        match (reply.status, serde_json::from_slice(&reply.body)) {
            (StatusCode::OK | StatusCode::CONFLICT, Ok(response)) => Ok(response),
            (StatusCode::OK, Err(e)) => {
                Err(Error::Unknown(format!("{} sent an unexpected answer: {e}", self.address())))
            }
            _ => Err(reply.error(self.address())),
        }
    }
}
