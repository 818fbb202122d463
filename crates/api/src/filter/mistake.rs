//! The errors of filters, with their positions.

use std::fmt;

/// The message for the client, which quotes the mistake.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Error(pub(super) String);

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl std::error::Error for Error {}

#[derive(Debug)]
pub struct FilterSyntaxError {
    /// In bytes.
    pub at: usize,
    /// The cause and the cure.
    pub said: String,
}

impl FilterSyntaxError {
    /// The number of characters of the filter that an error quotes.
    const QUOTED: usize = 24;

    /// The message for the client.
    pub fn to_error(&self, text: &str) -> Error {
        let (before, rest) = text.split_at_checked(self.at).unwrap_or((text, ""));
        let quoted: String = rest.chars().take(Self::QUOTED).collect();
        let location = match quoted.as_str() {
            "" => "at its end".to_string(),
            quoted => format!("at character {}, `{quoted}`", before.chars().count() + 1),
        };
        Error(format!("Invalid filter {location}: {}", self.said))
    }
}
