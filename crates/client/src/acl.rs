//! Access control: policies, roles and tokens, and the tokens of the agent itself.

use bytes::Bytes;
use hyper::{Method, StatusCode};
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::json;
use uuid::Uuid;

use super::http::{Http, Reply, Request};
use super::path::Path;
use crate::api::acl::{Expanded, Policy, PolicyHead, Role, Token};
use crate::api::json::{Style, to_vec};
use crate::api::login::{
    AuthMethod, BindingRule, Extended, Login, OidcAuthUrlRequest, OidcAuthUrlResponse, OidcCallbackRequest, Template,
    Variables,
};
use crate::error::{Error, Result};

/// Policies, roles and tokens: they have the same requests.
pub trait Kind: Serialize + DeserializeOwned {
    /// The name in paths and messages.
    const NAME: &'static str;
    /// The path of the list.
    const ALL: &'static str;
    /// An element of the list.
    type Head: DeserializeOwned;

    /// The id of an element.
    fn id(head: &Self::Head) -> &str;
}

impl Kind for Policy {
    const NAME: &'static str = "policy";
    const ALL: &'static str = "/v1/acl/policies";
    type Head = PolicyHead;

    fn id(head: &PolicyHead) -> &str {
        &head.id
    }
}

impl Kind for Role {
    const NAME: &'static str = "role";
    const ALL: &'static str = "/v1/acl/roles";
    type Head = Role;

    fn id(head: &Role) -> &str {
        &head.id
    }
}

/// The id is the accessor.
impl Kind for Token {
    const NAME: &'static str = "token";
    const ALL: &'static str = "/v1/acl/tokens";
    type Head = Token;

    fn id(head: &Token) -> &str {
        &head.accessor_id
    }
}

impl<K: Kind<Head = K>> Kind for Extended<K> {
    const NAME: &'static str = K::NAME;
    const ALL: &'static str = K::ALL;
    type Head = Self;

    fn id(head: &Self) -> &str {
        K::id(head)
    }
}

/// The id is the name.
impl Kind for AuthMethod {
    const NAME: &'static str = "auth-method";
    const ALL: &'static str = "/v1/acl/auth-methods";
    type Head = AuthMethod;

    fn id(head: &AuthMethod) -> &str {
        &head.name
    }
}

impl Kind for BindingRule {
    const NAME: &'static str = "binding-rule";
    const ALL: &'static str = "/v1/acl/binding-rules";
    type Head = BindingRule;

    fn id(head: &BindingRule) -> &str {
        &head.id
    }
}

/// Servers accept this instead of the accessor of the anonymous token.
const ANONYMOUS: &str = "anonymous";

/// Servers accept this instead of the accessor of the token in the request.
pub const OWN: &str = "self";

/// A client for the access control of one datacenter.
pub struct Client {
    http: Http,
    datacenter: Option<String>,
    stale: bool,
}

impl Client {
    /// Creates a client for a datacenter, or for the agent's own. `stale` accepts old data.
    pub fn new(http: Http, datacenter: Option<String>, stale: bool) -> Client {
        Client { http, datacenter, stale }
    }

    /// Creates the first token, which allows everything.
    ///
    /// # Errors
    /// As [`Http::send`], and the server's errors.
    pub async fn bootstrap(&self, secret: Option<&str>) -> Result<Token> {
        let body = secret.map_or_else(Bytes::new, |secret| written(&json!({ "BootstrapSecret": secret })));
        let token: Token = self.request_json(Method::PUT, Path::new("/v1/acl/bootstrap".into()), body).await?;
        // The secret again, for old clients.
        Ok(Token { id: String::new(), ..token })
    }

    /// Lists all policies, roles or tokens.
    ///
    /// # Errors
    /// As [`Client::bootstrap`].
    pub async fn list<K: Kind>(&self) -> Result<Vec<K::Head>> {
        self.request_json(Method::GET, Path::new(K::ALL.into()), Bytes::new()).await
    }

    /// Completes an id from its first characters.
    ///
    /// # Errors
    /// `Request` if no id or more than one begins with them. Otherwise as [`Client::bootstrap`].
    pub async fn whole_id<K: Kind>(&self, typed: &str) -> Result<String> {
        if typed == ANONYMOUS || Uuid::try_parse(typed).is_ok() {
            return Ok(typed.into());
        }
        if typed.is_empty() {
            return Err(Error::Request(format!("The id of the {} is empty", K::NAME)));
        }
        let all = self.list::<K>().await?;
        let mut matches =
            all.iter().map(K::id).filter(|id| id.to_ascii_lowercase().starts_with(&typed.to_ascii_lowercase()));
        match (matches.next(), matches.next()) {
            (Some(id), None) => Ok(id.into()),
            (None, _) => Err(Error::Request(format!("No {} has an id that begins with {typed:?}", K::NAME))),
            (Some(one), Some(other)) => Err(Error::Request(format!(
                "More than one {} has an id that begins with {typed:?}, such as {one} and {other}: type more of it",
                K::NAME
            ))),
        }
    }

    /// Finds a policy or a role by its id.
    ///
    /// # Errors
    /// As [`Client::bootstrap`].
    pub async fn read<K: Kind>(&self, id: &str) -> Result<Option<K>> {
        self.find(one::<K>(id)).await
    }

    /// Finds a policy or a role by its name.
    ///
    /// # Errors
    /// As [`Client::bootstrap`].
    pub async fn named<K: Kind>(&self, name: &str) -> Result<Option<K>> {
        self.find(Path::named(&format!("/v1/acl/{}/name/", K::NAME), name)).await
    }

    /// Reads a token by its accessor, or with [`OWN`] the token of this client.
    ///
    /// # Errors
    /// As [`Client::bootstrap`].
    pub async fn token(&self, accessor: &str) -> Result<Token> {
        self.request_json(Method::GET, one::<Token>(accessor), Bytes::new()).await
    }

    /// Reads a token with the rules of its policies and roles.
    ///
    /// # Errors
    /// As [`Client::bootstrap`].
    pub async fn expanded(&self, accessor: &str) -> Result<Expanded> {
        self.request_json(Method::GET, one::<Token>(accessor).with("expanded", Some("true")), Bytes::new()).await
    }

    /// Creates a policy, a role or a token, and returns what the server stored.
    ///
    /// # Errors
    /// As [`Client::bootstrap`].
    pub async fn create<K: Kind>(&self, new: &K) -> Result<K> {
        self.request_json(Method::PUT, Path::new(format!("/v1/acl/{}", K::NAME)), written(new)).await
    }

    /// Replaces a policy, a role or a token, and returns what the server stored.
    ///
    /// # Errors
    /// As [`Client::bootstrap`].
    pub async fn update<K: Kind>(&self, id: &str, new: &K) -> Result<K> {
        self.request_json(Method::PUT, one::<K>(id), written(new)).await
    }

    /// Deletes a policy, a role or a token.
    ///
    /// # Errors
    /// As [`Client::bootstrap`].
    pub async fn delete<K: Kind>(&self, id: &str) -> Result<()> {
        self.request_json::<bool>(Method::DELETE, one::<K>(id), Bytes::new()).await.map(drop)
    }

    /// Creates a copy of a token with a new secret. An empty description keeps the old one.
    ///
    /// # Errors
    /// As [`Client::bootstrap`].
    pub async fn clone_token(&self, accessor: &str, description: &str) -> Result<Token> {
        let path = Path::new(String::from(one::<Token>(accessor)) + "/clone");
        self.request_json(Method::PUT, path, written(&json!({ "Description": description }))).await
    }

    /// Sets a token that the agent itself uses. An empty secret removes it.
    ///
    /// # Errors
    /// As [`Client::bootstrap`].
    pub async fn set_agent_token(&self, purpose: &str, secret: &str) -> Result<()> {
        let path = Path::named("/v1/agent/token/", purpose);
        let reply = self.send(Method::PUT, path, written(&json!({ "Token": secret }))).await?;
        if reply.status == StatusCode::OK { Ok(()) } else { Err(reply.error(self.http.address())) }
    }

    /// [`Client::token`] with its auth method and its templated policies.
    ///
    /// # Errors
    /// As [`Client::bootstrap`], also for the next ones.
    pub async fn extended_token(&self, accessor: &str) -> Result<Extended<Token>> {
        self.request_json(Method::GET, one::<Token>(accessor), Bytes::new()).await
    }

    /// Exchanges a credential for a token.
    pub async fn login(&self, login: &Login) -> Result<Extended<Token>> {
        self.request_json(Method::POST, Path::new("/v1/acl/login".into()), written(login)).await
    }

    /// Begins a login with OIDC. The user opens the returned URL in a browser.
    pub async fn oidc_auth_url(&self, request: &OidcAuthUrlRequest) -> Result<OidcAuthUrlResponse> {
        self.request_json(Method::POST, Path::new("/v1/acl/oidc/auth-url".into()), written(request)).await
    }

    /// Exchanges the provider's code for a token.
    pub async fn oidc_callback(&self, request: &OidcCallbackRequest) -> Result<Extended<Token>> {
        self.request_json(Method::POST, Path::new("/v1/acl/oidc/callback".into()), written(request)).await
    }

    /// Deletes the token of this client, which is from a login.
    pub async fn logout(&self) -> Result<()> {
        self.request_json::<bool>(Method::POST, Path::new("/v1/acl/logout".into()), Bytes::new()).await.map(drop)
    }

    /// All templated policies, by name.
    pub async fn templates(&self) -> Result<std::collections::BTreeMap<String, Template>> {
        self.request_json(Method::GET, Path::new("/v1/acl/templated-policies".into()), Bytes::new()).await
    }

    /// The policy that a template gives.
    pub async fn preview(&self, template: &str, variables: &Variables) -> Result<Policy> {
        self.request_json(Method::POST, Path::named("/v1/acl/templated-policy/preview/", template), written(variables))
            .await
    }

    async fn find<K: Kind>(&self, path: Path) -> Result<Option<K>> {
        let reply = self.send(Method::GET, path, Bytes::new()).await?;
        if reply.status == StatusCode::NOT_FOUND { Ok(None) } else { self.parse(&reply).map(Some) }
    }

    async fn request_json<T: DeserializeOwned>(&self, method: Method, path: Path, body: Bytes) -> Result<T> {
        self.parse(&self.send(method, path, body).await?)
    }

    fn parse<T: DeserializeOwned>(&self, reply: &Reply) -> Result<T> {
        let address = self.http.address();
        if reply.status != StatusCode::OK {
            return Err(reply.error(address));
        }
        let wrong = |error| Error::Unknown(format!("{address} answered with something else: {error}"));
        serde_json::from_slice(&reply.body).map_err(wrong)
    }

    async fn send(&self, method: Method, mut path: Path, body: Bytes) -> Result<Reply> {
        if self.datacenter.is_some() {
            path = path.with("dc", self.datacenter.as_deref());
        }
        if self.stale && method == Method::GET {
            path = path.with("stale", None);
        }
        self.http.send(Request { body, ..Request::new(method, path.into()) }).await
    }
}

fn one<K: Kind>(id: &str) -> Path {
    Path::named(&format!("/v1/acl/{}/", K::NAME), id)
}

fn written(value: &impl Serialize) -> Bytes {
    to_vec(value, Style::Compact).into()
}
