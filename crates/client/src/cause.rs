//! The causes of failures on which the client decides. Consul's protocol has only words for them, and only this file reads
//! those words.

use crate::api::phrase;
use crate::error::Error;

/// A server begins the refusal with these words.
const QUOTA_EXCEEDED: &str = "Storage quota exceeded";

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum FailureCause {
    NoPathToDatacenter,
    InvalidSession,
    QuotaExceeded,
}

impl FailureCause {
    /// Reads the body of a response. Consul puts words before a cause that it has forwarded.
    pub(crate) fn of_body(text: &str) -> Option<FailureCause> {
        // Keys and names are in quotes, and can contain any phrase.
        let unquoted = text.split_inclusive('"').next()?;
        match () {
            () if text.ends_with(phrase::NO_PATH) => Some(FailureCause::NoPathToDatacenter),
            () if unquoted.contains(QUOTA_EXCEEDED) => Some(FailureCause::QuotaExceeded),
            () => {
                unquoted.strip_suffix(" \"")?.ends_with(phrase::INVALID_SESSION).then_some(FailureCause::InvalidSession)
            }
        }
    }

    /// The cause of an error that was made from a response with status 500.
    pub(crate) fn of(error: &Error) -> Option<FailureCause> {
        FailureCause::of_body(&error.to_string()).filter(|_| error.http_status() == Some(500))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_phrase_in_a_key_is_no_cause() {
        for (response, cause) in [
            (r#"500: invalid session "a": it has ended"#, Some(FailureCause::InvalidSession)),
            (r#"500: rpc error making call: invalid session "a""#, Some(FailureCause::InvalidSession)),
            ("500: Storage quota exceeded: the cluster stores 2 bytes", Some(FailureCause::QuotaExceeded)),
            ("500: No path to datacenter", Some(FailureCause::NoPathToDatacenter)),
            (r#"500: key "invalid session " cannot be locked twice"#, None),
            (r#"500: key "Storage quota exceeded" cannot be locked twice"#, None),
            (r#"400: invalid session "a""#, None),
        ] {
            assert_eq!(FailureCause::of(&Error::Unknown(format!("a:1 answered {response}"))), cause, "{response}");
        }
    }
}
