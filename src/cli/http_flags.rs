//! The flags and environment variables of all commands that use HTTP.

use std::path::PathBuf;
use std::sync::Arc;

use anyhow::{Context as _, bail};
use clap::Args;

use super::context::Context;
use crate::client::address::Address;
use crate::client::http::Http;
use crate::client::kv::{Consistency, ReadOptions};
use crate::tls::{self, Certificates, Files, Trust};

#[derive(Args, Debug, Clone, Default)]
#[command(next_help_heading = "HTTP options")]
pub struct HttpFlags {
    /// The address of the agent [env: CONSUL_HTTP_ADDR or QUORATE_HTTP_ADDR] [default: 127.0.0.1:8500]
    #[arg(long, value_name = "ADDRESS")]
    http_addr: Option<String>,
    /// A file with trusted CA certificates [env: CONSUL_CACERT] [default: the system's CAs]
    #[arg(long, value_name = "FILE")]
    ca_file: Option<PathBuf>,
    /// A directory of trusted CA certificates [env: CONSUL_CAPATH]
    #[arg(long, value_name = "DIR")]
    ca_path: Option<PathBuf>,
    /// A client certificate for mutual TLS [env: CONSUL_CLIENT_CERT]
    #[arg(long, value_name = "FILE")]
    client_cert: Option<PathBuf>,
    /// The private key of -client-cert [env: CONSUL_CLIENT_KEY]
    #[arg(long, value_name = "FILE")]
    client_key: Option<PathBuf>,
    /// The name expected in the agent's certificate [env: CONSUL_TLS_SERVER_NAME] [default: the host of -http-addr]
    #[arg(long, value_name = "NAME")]
    tls_server_name: Option<String>,
    /// The ACL token to authenticate with [env: CONSUL_HTTP_TOKEN]
    #[arg(long, hide_env_values = true)]
    token: Option<String>,
    /// A file with the ACL token, read again when a request is denied [env: CONSUL_HTTP_TOKEN_FILE]
    #[arg(long, value_name = "FILE")]
    token_file: Option<PathBuf>,
    /// The datacenter to query [default: the agent's datacenter]
    #[arg(long, value_name = "NAME")]
    pub datacenter: Option<String>,
    /// Accept a response from any server, even if that server's data is out of date
    #[arg(long)]
    pub stale: bool,
}

impl HttpFlags {
    /// The address from the flag, the environment or the default.
    ///
    /// # Errors
    /// If the address is invalid or not supported, or if its certificates cannot be used.
    pub async fn address(&self, cx: &Context) -> anyhow::Result<Address> {
        let mut address = self.host(cx)?;
        // CONSUL_HTTP_SSL turns on HTTPS, even if the address has no scheme.
        if address.tls.is_some() || switch(cx, "CONSUL_HTTP_SSL", false)? {
            address.tls = Some(Arc::new(self.tls(cx).await?));
        }
        Ok(address)
    }

    /// The TLS settings from the flags and the environment.
    async fn tls(&self, cx: &Context) -> anyhow::Result<tls::Client> {
        let file = |flag: &Option<PathBuf>, name| flag.clone().or_else(|| (cx.var)(name).map(PathBuf::from));
        let files = Files {
            ca_file: file(&self.ca_file, "CONSUL_CACERT"),
            ca_path: file(&self.ca_path, "CONSUL_CAPATH"),
            cert_file: file(&self.client_cert, "CONSUL_CLIENT_CERT"),
            key_file: file(&self.client_key, "CONSUL_CLIENT_KEY"),
        };
        let Certificates { authorities, credential } = files.read(&cx.world).await?;
        let trust = match authorities {
            _ if !switch(cx, "CONSUL_HTTP_SSL_VERIFY", true)? => Trust::Anybody,
            Some(authorities) => Trust::These(authorities),
            None => Trust::Authorities,
        };
        let name = self.tls_server_name.clone().or_else(|| (cx.var)("CONSUL_TLS_SERVER_NAME"));
        Ok(tls::Client { trust, name, shows: credential })
    }

    fn host(&self, cx: &Context) -> anyhow::Result<Address> {
        if (cx.var)("CONSUL_HTTP_AUTH").is_some() {
            bail!("CONSUL_HTTP_AUTH asks for basic authentication, which is not supported yet: unset it");
        }
        for name in ["CONSUL_NAMESPACE", "CONSUL_PARTITION"] {
            if let Some(tenant) = (cx.var)(name).filter(|tenant| !matches!(&**tenant, "" | "default")) {
                bail!("{name} selects {tenant:?}, but namespaces and partitions belong to Consul Enterprise: unset it");
            }
        }
        if let Some(text) = &self.http_addr {
            return text.parse().context("-http-addr");
        }
        for name in ["QUORATE_HTTP_ADDR", "CONSUL_HTTP_ADDR"] {
            if let Some(text) = (cx.var)(name) {
                return text.parse().context(name);
            }
        }
        Ok("127.0.0.1:8500".parse()?)
    }

    /// The settings of these flags as environment variables, for child processes.
    ///
    /// # Errors
    /// As [`HttpFlags::address`].
    pub fn variables(&self, cx: &Context) -> anyhow::Result<Vec<(&'static str, String)>> {
        let files = [
            ("CONSUL_CACERT", &self.ca_file),
            ("CONSUL_CAPATH", &self.ca_path),
            ("CONSUL_CLIENT_CERT", &self.client_cert),
            ("CONSUL_CLIENT_KEY", &self.client_key),
        ];
        let files = files.into_iter().filter_map(|(name, file)| Some((name, file.as_ref()?.display().to_string())));
        let mut all: Vec<_> = files.collect();
        all.extend(self.tls_server_name.clone().map(|name| ("CONSUL_TLS_SERVER_NAME", name)));
        if self.http_addr.is_some() {
            let address = self.host(cx)?.variable();
            all.extend(["CONSUL_HTTP_ADDR", "QUORATE_HTTP_ADDR"].map(|name| (name, address.clone())));
        }
        Ok(all)
    }

    /// The token from the flags or the environment. Flags come first, and the environment's file last.
    ///
    /// # Errors
    /// If the file cannot be read.
    pub async fn token(&self, cx: &Context) -> anyhow::Result<Option<String>> {
        if self.token.is_some() && self.token_file.is_some() {
            bail!("use -token or -token-file, not both");
        }
        let Some(file) = self.token_file(cx) else { return Ok(self.token_text(cx)) };
        let text =
            quorate_api::text::decode(&cx.file(&file).await?).map_err(|why| anyhow::anyhow!("the token file {why}"))?;
        Ok(Some(text.trim().to_owned()).filter(|token| !token.is_empty()))
    }

    fn token_text(&self, cx: &Context) -> Option<String> {
        self.token.clone().or_else(|| (cx.var)("CONSUL_HTTP_TOKEN")).map(|token| token.trim().into())
    }

    pub(super) fn token_file(&self, cx: &Context) -> Option<PathBuf> {
        let variable =
            || (cx.var)("CONSUL_HTTP_TOKEN_FILE").filter(|file| !file.is_empty() && self.token_text(cx).is_none());
        self.token_file.clone().or_else(|| variable().map(PathBuf::from))
    }

    /// Creates a client. It connects at its first request.
    ///
    /// # Errors
    /// As [`HttpFlags::address`] and [`HttpFlags::token`].
    pub async fn client(&self, cx: &Context) -> anyhow::Result<Http> {
        let token = self.token(cx).await?;
        Ok(self.client_with(cx, token.as_deref()).await?.with_token_file(self.token_file(cx)))
    }

    /// The same with this token.
    pub(super) async fn client_with(&self, cx: &Context, token: Option<&str>) -> anyhow::Result<Http> {
        let http = Http::new(cx.world.clone(), self.address(cx).await?, token)?.in_datacenter(self.datacenter.clone());
        Ok(http.noting_hidden(cx.hidden.clone().unwrap_or_default()))
    }

    /// Creates a client for a command about the agent itself, which no request can reach in another datacenter.
    ///
    /// # Errors
    /// As [`HttpFlags::client`]. Also if `-datacenter` is not that of the agent.
    pub async fn agent_client(&self, cx: &Context) -> anyhow::Result<Http> {
        let http = self.client(cx).await?;
        let Some(named) = self.datacenter.as_ref().filter(|named| !named.is_empty()) else { return Ok(http) };
        let own = agent_datacenter(&http).await.context("-datacenter: cannot find out the agent's datacenter")?;
        if !own.eq_ignore_ascii_case(named) {
            bail!("-datacenter: this agent is in {own}; set -http-addr to an agent of {named}");
        }
        Ok(http)
    }

    /// The options for reads from these flags.
    pub fn read_options(&self) -> ReadOptions {
        let consistency = if self.stale { Consistency::Stale } else { Consistency::Default };
        ReadOptions { consistency, datacenter: self.datacenter.clone(), ..ReadOptions::default() }
    }
}

/// Asks an agent for the name of its datacenter.
async fn agent_datacenter(http: &Http) -> anyhow::Result<String> {
    if let Ok(facts) = http.facts().await {
        return Ok(facts.datacenter);
    }
    // The token may lack agent:read. This list needs a server, but no right, and begins with the server's datacenter.
    let names = http.another().in_datacenter(None).catalog_datacenters(&ReadOptions::default()).await?;
    names.into_iter().next().context("the list of datacenters is empty")
}

/// Reads a Boolean variable.
fn switch(cx: &Context, name: &str, default: bool) -> anyhow::Result<bool> {
    let Some(text) = (cx.var)(name) else { return Ok(default) };
    super::argv::go_bool(&text).with_context(|| format!("{name} is {text:?}: use true or false"))
}
