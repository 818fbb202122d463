//! Rules with all their settings, and the log of their changes.

use hyper::Method;

use super::{Answer, Http, Path, ReadOptions, json, number, path};
use crate::api::folder::{ExtendedLogEntry, ExtendedRule};
use crate::error::Result;

impl Http {
    /// Lists the rules of all folders, with all their settings.
    ///
    /// # Errors
    /// As [`Http::folder_rules`].
    pub async fn folder_extended_rules(&self, options: &ReadOptions) -> Result<Answer<Vec<ExtendedRule>>> {
        self.read(Path::new("/v1/folder/rules".into()).with("extended", None), options).await
    }

    /// Creates or replaces the rule of a prefix.
    ///
    /// # Errors
    /// As [`Http::folder_rules`].
    pub async fn folder_set_extended_rule(&self, rule: &ExtendedRule) -> Result<()> {
        // The servers end a protection only if the body names it.
        let mut body = serde_json::json!(rule);
        body["Publisher"] = rule.publisher.as_str().into();
        self.change_folder(Method::PUT, path("rule", &rule.prefix), json(&body)?).await.map(drop)
    }

    /// [`Http::folder_log`] with the changes of the rules above, at and below the prefix.
    ///
    /// # Errors
    /// As [`Http::folder_rules`].
    pub async fn folder_extended_log(
        &self,
        prefix: &str,
        limit: u64,
        before: Option<u64>,
        options: &ReadOptions,
    ) -> Result<Answer<Vec<ExtendedLogEntry>>> {
        let path = path("log", prefix).with("rules", None);
        self.read(number(number(path, "limit", Some(limit)), "before", before), options).await
    }
}
