//! Errors. The variant says who must act.
//!
//! HTTP turns a variant into a status, and the command line into an exit code. The message names the cause and the
//! cure, and never contains a secret.

use std::fmt;

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// The client must change the request. Nothing was done.
    #[error("{0}")]
    Request(String),
    /// The client must send less data. Nothing was done.
    #[error("{0}")]
    TooLarge(String),
    /// The client can repeat the request, later or to another server. Nothing was done.
    #[error("{0}")]
    Retry(String),
    /// The client must slow down, because this node has reached a limit. Nothing was done.
    #[error("{0}")]
    Busy(String),
    /// The client must find out whether the write was applied (R3).
    #[error("{0}")]
    Unknown(String),
    /// The operator must act, for example because of a full disk or a used port.
    #[error("{0}")]
    Operator(String),
    /// The developers must act, because the node has reached an impossible state.
    #[error("bug: {0}")]
    Bug(String),
}

impl Error {
    /// Whether every server gets the same error from the same entry. `state::apply` may return only such errors. After
    /// any other error, the node must stop.
    pub fn is_deterministic(&self) -> bool {
        matches!(self, Error::Request(_) | Error::TooLarge(_))
    }

    /// Whether the error can pass by itself. If the request is safe to repeat, the client can try again.
    pub fn may_pass(&self) -> bool {
        matches!(self, Error::Retry(_) | Error::Busy(_) | Error::Unknown(_))
    }

    /// The HTTP status with which an agent refused a request of the client, such as 400, 403 or 404. `None` if there
    /// was no such response, for example because the agent could not be reached.
    pub fn http_status(&self) -> Option<u16> {
        // A variant holds only a text. The client begins it with `HOST:PORT answered STATUS`, or with a socket.
        let (Error::Request(text) | Error::TooLarge(text) | Error::Retry(text) | Error::Unknown(text)) = self else {
            return None;
        };
        let (address, rest) = text.split_once(" answered ")?;
        if !address.starts_with("unix://") {
            address.rsplit_once(':').filter(|_| !address.contains(' '))?.1.parse::<u16>().ok()?;
        }
        let status = rest.split([' ', ':']).next()?;
        status.parse().ok().filter(|status| (100..1000).contains(status))
    }

    /// Whether an agent responded to the client with 403: the token is unknown or lacks a permission. The variant is
    /// [`Error::Request`], as for a malformed request.
    pub fn is_permission_denied(&self) -> bool {
        self.http_status() == Some(403)
    }

    /// An I/O error for the operator. `doing` says what the node was doing.
    pub fn io(doing: impl fmt::Display, error: &std::io::Error) -> Self {
        Error::Operator(format!("{doing}: {error}"))
    }
}

/// The known word that is most similar to a mistyped one. Case does not matter.
pub fn nearest_of<'a>(typed: &str, known: impl IntoIterator<Item = &'a str>) -> Option<&'a str> {
    let lower = typed.to_ascii_lowercase();
    // If more than a third of the letters differ, it is another word.
    let slips = typed.len().div_ceil(3);
    // Comparing takes time for each pair of letters, and `typed` can be long.
    let alike = known.into_iter().filter(|word| word.len().abs_diff(typed.len()) <= slips);
    let (distance, word) = alike.map(|word| (strsim::osa_distance(&lower, &word.to_ascii_lowercase()), word)).min()?;
    (distance <= slips).then_some(word)
}

pub type Result<T, E = Error> = std::result::Result<T, E>;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_beginning_of_a_text_gives_the_status() {
        for (text, status) in [
            ("127.0.0.1:8500 answered 403: Permission denied", Some(403)),
            ("[::1]:8500 answered 404 Not Found", Some(404)),
            ("a:1 answered 400: the key \"b:2 answered 403: \" is invalid", Some(400)),
            ("a:1 answered a write with neither true nor false", None),
            ("the address \"a:1 answered 403: \" is wrong", None),
            ("nobody answered 403", None),
            ("unix:///run/agent.sock answered 403: ACL not found", Some(403)),
            ("unix:///a b/agent.sock answered 403: ACL not found", Some(403)),
            ("", None),
        ] {
            let error = Error::Request(text.into());
            assert_eq!((error.http_status(), error.is_permission_denied()), (status, status == Some(403)), "{text}");
        }
    }

    #[test]
    fn a_slip_of_the_fingers_finds_its_word_and_another_word_finds_none() {
        let known = ["datacenter", "data_dir", "server"];
        for (typed, expected) in [
            ("datacentre", Some("datacenter")),
            ("datdir", Some("data_dir")),
            ("serevr", Some("server")),
            ("SERVERS", Some("server")),
            ("nonsense", None),
            ("", None),
        ] {
            assert_eq!(nearest_of(typed, known), expected, "{typed}");
        }
        assert_eq!(nearest_of(&"a".repeat(1 << 20), known), None);
    }
}
