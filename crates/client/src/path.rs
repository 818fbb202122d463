//! Builds a path with its query, percent-encoded.

use percent_encoding::{NON_ALPHANUMERIC, percent_encode};

/// A path with a query.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Path {
    text: String,
    queried: bool,
}

impl Path {
    /// A path without a query. It must be encoded already.
    pub fn new(text: String) -> Path {
        Path { text, queried: false }
    }

    /// An encoded path that may have a query already.
    pub(super) fn with_query(text: String) -> Path {
        Path { queried: text.contains('?'), text }
    }

    /// Adds a name to a route, as one segment of the path.
    pub fn named(route: &str, name: &str) -> Path {
        Path::new(format!("{route}{}", percent_encode(name.as_bytes(), NON_ALPHANUMERIC)))
    }

    /// Adds a parameter, with or without a value.
    pub fn with(self, name: &str, value: Option<&str>) -> Path {
        self.with_bytes(name, value.map(str::as_bytes))
    }

    /// Adds a parameter whose value can be any bytes.
    pub fn with_bytes(mut self, name: &str, value: Option<&[u8]>) -> Path {
        self.text.push(if self.queried { '&' } else { '?' });
        self.queried = true;
        self.text.push_str(name);
        if let Some(value) = value {
            self.text.push('=');
            self.text.extend(percent_encode(value, NON_ALPHANUMERIC));
        }
        self
    }
}

impl From<Path> for String {
    fn from(path: Path) -> String {
        path.text
    }
}

/// Adds a datacenter to an encoded path. `None` if its query names one already.
pub(super) fn with_datacenter(path: &str, datacenter: &str) -> Option<String> {
    let query = path.split_once('?').map(|(_, query)| query);
    let named = query.is_some_and(|query| query.split('&').any(|part| part.starts_with("dc=")));
    (!named).then(|| Path::with_query(path.into()).with("dc", Some(datacenter)).into())
}
