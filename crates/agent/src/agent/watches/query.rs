//! Repeats a blocking query, and returns each new result once.
//!
//! The next query is sent when the caller has handled the last result. If there was a change in the meantime, the
//! response comes at once, with the newest result. Older ones are skipped.

use std::time::Duration;

use bytes::Bytes;
use serde_json::Value;

use super::plan::{WatchRequest, WatchType};
use super::result;
use crate::client::http::Http;
use crate::client::kv::{Answer, ReadOptions};
use crate::error::{Error, Result};

/// How long one blocking query of `quorate watch` waits. A dead connection is noticed within this time.
const WATCH_WAIT: Duration = Duration::from_secs(60);
/// Pause of `quorate watch` after a failed query. After n refusals in a row it is n² times as long. As in Consul.
const WATCH_RETRY: Duration = Duration::from_secs(5);
/// Longest pause of `quorate watch` after a refused query. As in Consul.
const WATCH_RETRY_CAP: Duration = Duration::from_secs(180);

pub struct WatchPoller<'a> {
    http: &'a Http,
    request: &'a WatchRequest,
    options: ReadOptions,
    seen: LastWatchResult,
    /// The id of the last event that was returned.
    heard: Option<Value>,
    failures: u32,
    /// The number of refusals in a row.
    refusals: u32,
}

/// A new result.
#[derive(Debug, Clone)]
pub struct WatchResult {
    pub index: u64,
    pub result: Value,
    /// The same as one line of JSON.
    pub json: Bytes,
}

pub struct WatchFailure {
    pub error: Error,
    /// How long to wait before the next attempt.
    pub pause: Duration,
    /// The first query was refused, so all later ones would be as well. After a success, it is worth trying again.
    pub hopeless: bool,
}

impl<'a> WatchPoller<'a> {
    pub fn new(http: &'a Http, request: &'a WatchRequest, options: ReadOptions) -> Self {
        WatchPoller { http, request, options, seen: LastWatchResult::default(), heard: None, failures: 0, refusals: 0 }
    }

    /// Waits for the next new result.
    ///
    /// # Errors
    /// If the query failed. The next call tries again.
    pub async fn next(&mut self) -> Result<WatchResult, WatchFailure> {
        loop {
            // After a failure, another server can respond, and it can be behind. So first read what it has.
            let index = if self.failures == 0 { self.seen.index } else { 0 };
            let options = ReadOptions { index, wait: Some(WATCH_WAIT), ..self.options.clone() };
            let response = match fetch(self.http, self.request, &options).await {
                Ok(response) => response,
                Err(error) => {
                    self.failures += 1;
                    let refused = matches!(error, Error::Request(_) | Error::TooLarge(_));
                    let hopeless = refused && self.seen.last.is_none();
                    // Only a refusal that will last makes the pauses longer. That of a datacenter without a path has
                    // the status 500, and ends when its servers are back.
                    let lasts = refused && error.http_status().is_none_or(|status| status < 500);
                    self.refusals = if lasts { self.refusals + 1 } else { 0 };
                    return Err(WatchFailure { error, pause: pause(self.refusals), hopeless });
                }
            };
            (self.failures, self.refusals) = (0, 0);
            let mut result = result::extract(self.request.kind, response.data);
            if self.request.kind == WatchType::Event {
                self.leave_unheard(&mut result);
            }
            let json = match &self.seen.last {
                // No new event is no new result.
                Some(last) if self.request.kind == WatchType::Event && result == Value::Array(Vec::new()) => {
                    last.clone()
                }
                _ => Bytes::from(result.to_string()),
            };
            if self.seen.is_new(response.index, &json) {
                return Ok(WatchResult { index: response.index, result, json });
            }
        }
    }
}

impl WatchPoller<'_> {
    /// An agent lists all events that it remembers. Removes those that were already returned.
    fn leave_unheard(&mut self, events: &mut Value) {
        let Some(events) = events.as_array_mut() else { return };
        if let Some(known) = events.iter().position(|event| Some(&event["ID"]) == self.heard.as_ref()) {
            events.drain(..=known);
        }
        self.heard = events.last().map(|event| event["ID"].clone()).or(self.heard.take());
    }
}

async fn fetch(http: &Http, request: &WatchRequest, options: &ReadOptions) -> Result<Answer<Value>> {
    let response: Answer<Value> = http.read(request.path.clone(), options).await?;
    if response.index == 0 {
        // Without an index, the next query could not wait.
        return Err(Error::Retry(format!("{} gave no index", http.address())));
    }
    Ok(response)
}

/// The pause after a failure. Only refusals in a row make it longer, so that a watch resumes soon after an outage.
fn pause(refusals: u32) -> Duration {
    WATCH_RETRY.saturating_mul(refusals.saturating_mul(refusals).max(1)).min(WATCH_RETRY_CAP)
}

/// The last result.
#[derive(Default)]
struct LastWatchResult {
    /// The index for the next query.
    index: u64,
    last: Option<Bytes>,
}

impl LastWatchResult {
    /// Whether the content has changed. A change of permissions can change it at the same index.
    fn is_new(&mut self, index: u64, json: &Bytes) -> bool {
        // If the index goes back, another server responds, or a backup was restored. Then read everything again.
        self.index = if index < self.index { 0 } else { index };
        if self.last.as_ref() == Some(json) {
            return false;
        }
        self.last = Some(json.clone());
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_result_is_told_once_and_an_index_that_goes_back_begins_anew() {
        let mut seen = LastWatchResult::default();
        for (index, json, delivered, next) in [
            (5, "1", true, 5),
            (5, "1", false, 5),
            (7, "1", false, 7),
            (8, "2", true, 8),
            (8, "4", true, 8),
            (3, "3", true, 0),
            (3, "3", false, 3),
            (2, "3", false, 0),
            (9, "1", true, 9),
        ] {
            assert_eq!((seen.is_new(index, &json.into()), seen.index), (delivered, next), "{index} {json}");
        }
    }

    #[test]
    fn pauses_grow_with_the_square_up_to_their_bound() {
        let seconds = [0, 1, 2, 3, 5, 6, 7, u32::MAX].map(|refusals| pause(refusals).as_secs());
        assert_eq!(seconds, [5, 5, 20, 45, 125, 180, 180, 180]);
    }
}
