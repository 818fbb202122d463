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
    fn a_slip_of_the_fingers_finds_its_word_and_another_word_finds_none() {
        let known = ["datacenter", "data_dir", "server"];
        for (typed, meant) in [
            ("datacentre", Some("datacenter")),
            ("datdir", Some("data_dir")),
            ("serevr", Some("server")),
            ("SERVERS", Some("server")),
            ("nonsense", None),
            ("", None),
        ] {
            assert_eq!(nearest_of(typed, known), meant, "{typed}");
        }
        assert_eq!(nearest_of(&"a".repeat(1 << 20), known), None);
    }
}
