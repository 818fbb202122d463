//! When a token expires, as a request says it.

use std::time::Duration;

use crate::api::{acl as api, time};
use crate::http::server::reply::HttpError;
use crate::http::v1::datacenters::NEVER;
use crate::limits;
use crate::world::WallTime;

/// In milliseconds since 1970.
const YEAR_10000: u64 = 253_402_300_800_000;

/// The time until a new token expires.
pub(super) fn life(request: &api::Token, now: WallTime) -> Result<Option<Duration>, HttpError> {
    let wrong = |reason: &str| HttpError::internal(format!("Invalid expiration of the token: {reason}"));
    let written = Some(&*request.expiration_time).filter(|time| *time != NEVER);
    let life = match (&request.expiration_ttl, written.unwrap_or_default()) {
        (Some(ttl), "") => ttl.to_std().ok_or_else(|| wrong("ExpirationTTL must be above 0"))?,
        (None, "") => return Ok(None),
        (Some(_), _) => return Err(wrong("ExpirationTTL and ExpirationTime exclude each other")),
        (None, written) => {
            let ends =
                time::unix_millis(written).ok_or_else(|| wrong("ExpirationTime is written as 2030-01-31T12:00:00Z"))?;
            // Go's clients could read no list with this token.
            if ends >= YEAR_10000 {
                return Err(wrong("it must be before the year 10000"));
            }
            Duration::from_millis(ends.saturating_sub(now.0))
        }
    };
    match life {
        Duration::ZERO if request.expiration_ttl.is_some() => Ok(None),
        life if life < limits::TOKEN_LIFE_MIN => Err(wrong("it must live for a minute at least")),
        life => Ok(Some(life)),
    }
}

/// An update cannot change when a token expires. Clients send back the time that they have read, some in whole seconds.
pub(super) fn check_same_expiration(written: &str, ends: Option<u64>) -> Result<(), HttpError> {
    let same = time::unix_millis(written).zip(ends).is_some_and(|(written, ends)| written.abs_diff(ends) < 1000);
    if same || written.is_empty() || written == NEVER {
        return Ok(());
    }
    Err(HttpError::internal("The ExpirationTime of a token cannot change: leave it out, or make a new token"))
}
