//! What only the command line knows about the way to an agent: where the address comes from, and the password of a proxy.

use base64::prelude::{BASE64_STANDARD, Engine};
use hyper::header::HeaderValue;

use crate::error::Result;
use crate::http::Http;

#[doc(hidden)]
impl Http {
    /// Adds these sentences to the error of each failed connection.
    pub fn with_origin(mut self, origin: &str) -> Http {
        self.origin = Some(origin.into());
        self
    }

    /// Sends `USER:PASSWORD`, or a user without a password, by HTTP's basic authentication.
    pub fn with_basic_auth(mut self, credentials: Option<&str>) -> Http {
        self.basic_auth = credentials.map(|credentials| {
            let (user, password) = credentials.split_once(':').unwrap_or((credentials, ""));
            let encoded = BASE64_STANDARD.encode(format!("{user}:{password}"));
            let mut value = HeaderValue::try_from(format!("Basic {encoded}")).expect("base64 is header text");
            value.set_sensitive(true);
            value
        });
        self
    }

    /// A client without a token that takes the same way to the agent.
    pub fn anonymous(&self) -> Result<Http> {
        let mut http = Http::new(self.world().clone(), self.address().clone(), None)?;
        http.basic_auth.clone_from(&self.basic_auth);
        Ok(http)
    }
}
