//! Login in the HTTP API: auth methods, binding rules, templated policies, and the fields that tokens and roles have
//! for them.

use std::collections::BTreeMap;
use std::ops::{Deref, DerefMut};

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use super::decode::{self, DecodeError, Unknown, same_name};
use super::duration::GoDuration;

/// A way to exchange a credential of another system for a token.
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct AuthMethod {
    pub name: String,
    /// `jwt`, `kubernetes` or `oidc`.
    #[serde(rename = "Type")]
    pub kind: String,
    /// The name to show to people.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub display_name: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    pub description: String,
    /// How long its tokens live.
    #[serde(rename = "MaxTokenTTL", skip_serializing_if = "Option::is_none")]
    pub max_token_ttl: Option<GoDuration>,
    /// `local`, which is the default, or `global`.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub token_locality: String,
    /// Depends on the type. A list leaves it out.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub config: Option<Map<String, Value>>,
    pub create_index: u64,
    pub modify_index: u64,
}

/// Gives permissions to the logins that its selector accepts.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct BindingRule {
    #[serde(rename = "ID")]
    pub id: String,
    pub description: String,
    pub auth_method: String,
    /// A filter over the claims of a login, such as `value.team == web`.
    pub selector: String,
    /// `service`, `node`, `role`, `policy` or `templated-policy`.
    pub bind_type: String,
    /// May contain claims, such as `${value.name}`.
    pub bind_name: String,
    /// For a templated policy. They may contain claims, too.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub bind_vars: Option<Variables>,
    pub create_index: u64,
    pub modify_index: u64,
}

/// What a login has proved.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Claims {
    /// By the names in `ClaimMappings`.
    pub value: BTreeMap<String, String>,
    /// By the names in `ListClaimMappings`.
    pub list: BTreeMap<String, Vec<String>>,
    /// `namespace`, `name` and `uid` in Kubernetes.
    pub serviceaccount: BTreeMap<String, String>,
}

/// The body of `POST /v1/acl/login`.
#[derive(Clone, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct Login {
    pub auth_method: String,
    /// The credential of the other system, such as a JWT.
    pub bearer_token: String,
    /// Goes into the description of the token.
    pub meta: BTreeMap<String, String>,
}

/// The body of `POST /v1/acl/oidc/auth-url`.
#[derive(Clone, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct OidcAuthUrlRequest {
    pub auth_method: String,
    /// Where the provider sends the browser afterwards.
    #[serde(rename = "RedirectURI")]
    pub redirect_uri: String,
    /// A random secret. Only a caller that repeats it can finish the login.
    pub client_nonce: String,
    /// Goes into the description of the token.
    pub meta: BTreeMap<String, String>,
}

#[derive(Clone, Default, Serialize, Deserialize)]
pub struct OidcAuthUrlResponse {
    /// The URL to open in a browser.
    #[serde(rename = "AuthURL")]
    pub auth_url: String,
}

/// The body of `POST /v1/acl/oidc/callback`. The state and the code come from the provider's redirect.
#[derive(Clone, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct OidcCallbackRequest {
    pub auth_method: String,
    /// The parameter `state` of the redirect.
    pub state: String,
    /// The parameter `code` of the redirect.
    pub code: String,
    /// The nonce with which the login began.
    pub client_nonce: String,
}

/// The variables of a templated policy.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Variables {
    /// The name to fill in, such as that of a service.
    #[serde(alias = "Name")]
    pub name: String,
}

/// A link to a templated policy.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct TemplatedPolicy {
    /// The name of the template, such as `builtin/service`.
    pub template_name: String,
    /// The values to fill in, if the template has variables.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub template_variables: Option<Variables>,
    /// Empty for all.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub datacenters: Vec<String>,
}

/// `GET /v1/acl/templated-policy/name/:name`
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct Template {
    /// The name of the template, such as `builtin/service`.
    pub template_name: String,
    /// The JSON Schema of its variables. Empty without any.
    pub schema: String,
    /// The rules.
    pub template: String,
    pub description: String,
}

/// The further fields of a token or a role.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct Extension {
    /// The auth method whose login created the token.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub auth_method: String,
    /// Policies that are made from built-in templates.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub templated_policies: Vec<TemplatedPolicy>,
}

impl Extension {
    pub fn is_empty(&self) -> bool {
        *self == Extension::default()
    }
}

/// A token or a role with its [`Extension`], in one JSON object.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct Extended<T> {
    #[serde(flatten)]
    pub base: T,
    #[serde(flatten)]
    pub extension: Extension,
}

impl<T: DeserializeOwned> Extended<T> {
    /// [`decode::from_value`], which cannot read flattened fields.
    ///
    /// # Errors
    /// The same.
    pub fn decode(mut document: Value, unknown: Unknown) -> Result<Self, DecodeError> {
        let mut extra = Map::new();
        if let Value::Object(fields) = &mut document {
            let is_own = |name: &str| same_name(name, "AuthMethod") || same_name(name, "TemplatedPolicies");
            (extra, *fields) = std::mem::take(fields).into_iter().partition(|(name, _)| is_own(name));
        }
        Ok(Extended {
            base: decode::from_value(document, unknown)?,
            extension: decode::from_value(extra.into(), unknown)?,
        })
    }
}

impl<T> Deref for Extended<T> {
    type Target = T;

    fn deref(&self) -> &T {
        &self.base
    }
}

impl<T> DerefMut for Extended<T> {
    fn deref_mut(&mut self) -> &mut T {
        &mut self.base
    }
}
