//! Why a login has failed. Its client has no token, so the log learns more than the response.

use std::fmt::Display;

use crate::limits;
use crate::world::{ProblemKind, World};

/// Neither text contains a secret.
#[derive(Debug, Clone)]
pub(super) struct LoginError {
    /// For the client.
    pub message: String,
    /// Only for the operator, such as a URL and the provider's words. Can be empty.
    pub detail: String,
    /// Whether the method or its provider is at fault, so that other logins fail too.
    pub is_outage: bool,
}

impl LoginError {
    pub fn new(message: impl Into<String>, detail: impl Display) -> LoginError {
        LoginError { message: message.into(), detail: detail.to_string(), is_outage: false }
    }

    pub fn outage(self) -> LoginError {
        LoginError { is_outage: true, ..self }
    }

    /// Logs the failure, reports an outage, and returns the message for the client.
    pub fn record(self, world: &World, sender: &str, method: &str) -> String {
        let cause = match self.message.split_once(": ") {
            _ if self.detail.is_empty() => self.message.clone(),
            // The part after the colon tells the client to read the log, so in the log the detail replaces it.
            Some((what, _)) => format!("{what}: {}", self.detail),
            None => format!("{}: {}", self.message, self.detail),
        };
        log_failed_login(sender, method, &cause);
        if self.is_outage {
            world.problems().report(ProblemKind::LoginsFail, method, cause);
        }
        self.message
    }
}

impl From<String> for LoginError {
    fn from(message: String) -> LoginError {
        LoginError::new(message, "")
    }
}

impl From<&str> for LoginError {
    fn from(message: &str) -> LoginError {
        LoginError::new(message, "")
    }
}

/// Writes the line that each failed login has in the log. A stranger can choose parts of the method and the cause.
///
/// The field `sender` makes the logger bound these lines.
pub(super) fn log_failed_login(sender: &str, method: &str, cause: &str) {
    let line = |text: &str| {
        String::from_iter(text.chars().take(limits::LOGIN_CAUSE).map(|c| if c.is_control() { ' ' } else { c }))
    };
    let (method, cause) = (line(method), line(cause));
    tracing::warn!(method, cause, sender, "a login has failed");
}
