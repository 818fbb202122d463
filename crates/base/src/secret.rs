//! A text that must not appear in logs, such as the secret of a token.

use std::fmt;

use serde::{Deserialize, Serialize};

/// Debug output shows `(secret)` instead of the text.
#[derive(Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct Secret(pub String);

impl fmt::Debug for Secret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("(secret)")
    }
}
