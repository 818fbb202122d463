//! Lets the command line say where an address comes from, when no connection to it succeeds.

use crate::http::Http;

/// The methods of [`Http`] that only quorate's own crates call.
pub trait HttpExt {
    /// Adds these sentences to the error of each failed connection.
    fn with_origin(self, origin: &str) -> Http;
}

impl HttpExt for Http {
    fn with_origin(mut self, origin: &str) -> Http {
        self.origin = Some(origin.into());
        self
    }
}
