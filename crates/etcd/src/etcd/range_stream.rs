//! The call RangeStream: a range in many messages, all from one revision.
//!
//! Merged, they equal the response of Range. Only the last one has the header, `more` and `count`.

use axum::body::Body;
use futures_util::{StreamExt, TryStreamExt, stream};
use http::Response;
use serde_json::Value;

use super::json::{self, GatewayJson, JsonSink};
use super::messages::{RangeRequest, RangeResponse, messages};
use super::status::{GrpcCode, GrpcStatus};
use super::transport::WireFormat;
use super::{EtcdCall, kv};
use crate::budget::{BudgetAccount, BudgetPermit, BudgetResource};
use crate::error::Error;
use crate::limits;
use crate::serve::{view, yield_now};
use crate::state::etcd::RangeScan;

/// Rows in one message of RangeStream. Each is visited twice, and a connection can take two messages in one step.
const ETCD_STREAMED_ROWS: usize = 256;

messages! {
    RangeStreamResponse {
        1 range_response: Option<RangeResponse> = (message, optional),
    }
}

/// etcd refuses these with the same code.
const NOT_PLAIN: GrpcStatus = GrpcStatus::fixed(
    GrpcCode::Unimplemented,
    "RangeStream does not support custom sort orders or revision filters: use Range",
);

pub(super) async fn serve(
    call: &EtcdCall,
    format: WireFormat,
    request: RangeRequest,
) -> Result<Response<Body>, GrpcStatus> {
    let (scan, last) = kv::begin_scan(call, &request).await?.ok_or(NOT_PLAIN)?;
    let size = call.service.world.entropy.portion(limits::ETCD_WHOLE_LIST);
    let rest =
        RemainingRange { scan, last: Some(last), keys_only: request.keys_only, size, account: call.account.clone() };
    let messages = stream::unfold(rest, |mut rest| async move { Some((Ok::<_, Error>(rest.next().await?), rest)) });
    let messages = view::evictable(&call.account, messages.boxed()).map_err(GrpcStatus::from);
    Ok(format.stream_charged(call, messages.boxed()))
}

/// What is not sent yet.
struct RemainingRange {
    scan: RangeScan,
    /// The last response, without its rows.
    last: Option<RangeResponse>,
    keys_only: bool,
    /// A message ends with the row that fills this.
    size: usize,
    account: BudgetAccount,
}

impl RemainingRange {
    /// Charges a message, and then makes it.
    async fn next(&mut self) -> Option<(RangeStreamResponse, BudgetPermit)> {
        // The stream ends after the message that has taken `last`.
        self.last.as_ref()?;
        yield_now().await;
        let (count, bytes) = self.measure();
        let permit = self.account.acquire_eventually(BudgetResource::Responses, limits::ETCD_ROW_BYTES + bytes).await;
        let (mut kvs, keys_only) = (Vec::with_capacity(count), self.keys_only);
        self.scan.advance(&mut |key, row| {
            kvs.push(kv::listed(key, row, keys_only));
            kvs.len() < count
        });
        let head = if self.scan.is_finished() { self.last.take()? } else { RangeResponse::default() };
        Some((RangeStreamResponse { range_response: Some(RangeResponse { kvs, ..head }) }, permit))
    }

    /// The number of rows in the next message, and their memory.
    fn measure(&self) -> (usize, usize) {
        let (mut count, mut bytes) = (0, 0);
        for (key, row) in self.scan.rows().take(ETCD_STREAMED_ROWS) {
            (count, bytes) = (count + 1, bytes + kv::listed_size(key, row, self.keys_only));
            if bytes >= self.size {
                break;
            }
        }
        (count, bytes)
    }
}
