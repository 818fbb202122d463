//! The flags and environment variables of all commands that use HTTP, and the context that fills in what they omit.
//!
//! A context applies as a whole or not at all. It never applies to another address than its own, so its token and its
//! key go nowhere else. The flag `-context` wins over all variables, which `target` hides from the command.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::{Arc, OnceLock};

use anyhow::{Context as _, anyhow, bail, ensure};
use clap::Args;
use quorate_world::tls;
use quorate_world::tls::{Certificates, Files, Trust, pem};

use super::context::CliContext;
use super::contexts::file::{self, SavedContext, SelectedContext};
use super::target::{CommandEffect, CommandScope};
use crate::client::address::Address;
use crate::client::http::Http;
use crate::client::kv::{Consistency, ReadOptions};

pub(super) const DEFAULT_ADDRESS: &str = "127.0.0.1:8500";
pub(super) const CONTEXT_VARIABLE: &str = "QUORATE_CONTEXT";
/// The first one wins.
pub(super) const ADDRESS_VARIABLES: [&str; 2] = ["QUORATE_HTTP_ADDR", "CONSUL_HTTP_ADDR"];
/// Holds the name and the address of the context that `quorate lock` passes on to its child.
pub(super) const LOCK_TARGET_VARIABLE: &str = "QUORATE_LOCK_TARGET";
pub(super) const TOKEN_VARIABLES: [&str; 2] = ["CONSUL_HTTP_TOKEN", "CONSUL_HTTP_TOKEN_FILE"];
/// `USER:PASSWORD` for a proxy in front of the agent.
const BASIC_AUTH_VARIABLE: &str = "CONSUL_HTTP_AUTH";
/// The other variables that win over a setting of a context that no flag names.
pub(super) const SETTING_VARIABLES: [&str; 7] = [
    "CONSUL_HTTP_TOKEN",
    "CONSUL_HTTP_TOKEN_FILE",
    "CONSUL_CACERT",
    "CONSUL_CAPATH",
    "CONSUL_CLIENT_CERT",
    "CONSUL_TLS_SERVER_NAME",
    "CONSUL_HTTP_SSL_VERIFY",
];

/// The variables that `-context` replaces. They can be those of another cluster.
fn replaced_variables() -> impl Iterator<Item = &'static str> {
    let others = ["CONSUL_CLIENT_KEY", "CONSUL_HTTP_SSL", BASIC_AUTH_VARIABLE];
    ADDRESS_VARIABLES.into_iter().chain(SETTING_VARIABLES).chain(others)
}

pub(super) fn is_replaced(variable: &str) -> bool {
    replaced_variables().any(|name| name == variable)
}

#[derive(Args, Debug, Clone, Default)]
#[command(next_help_heading = "HTTP options")]
pub struct HttpFlags {
    /// The address of the agent [env: CONSUL_HTTP_ADDR or QUORATE_HTTP_ADDR] [default: 127.0.0.1:8500]
    #[arg(long, value_name = "ADDRESS")]
    http_addr: Option<String>,
    /// The saved context with the address, CA and token; wins over the CONSUL_* variables [env: QUORATE_CONTEXT]
    /// [default: that of `context use`, unless the command is about this host]
    #[arg(long, value_name = "NAME")]
    context: Option<String>,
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
    /// A command keeps its context, even if the file changes while it runs.
    #[arg(skip)]
    chosen: OnceLock<Option<Box<SelectedContext>>>,
}

impl HttpFlags {
    /// The context that applies to this command.
    ///
    /// # Errors
    /// If the context is unknown, or its file is damaged.
    pub(super) async fn chosen(&self, cx: &CliContext) -> anyhow::Result<Option<&SelectedContext>> {
        if self.chosen.get().is_none() {
            let chosen = Box::pin(self.choose(cx)).await?;
            self.chosen.get_or_init(|| chosen);
        }
        Ok(self.chosen.get().and_then(|chosen| chosen.as_deref()))
    }

    /// Reads the named context, or else the current one. `None` if an explicit address or the command's scope rules it
    /// out.
    async fn choose(&self, cx: &CliContext) -> anyhow::Result<Option<Box<SelectedContext>>> {
        let (named, explicit) =
            (self.context.clone().or_else(|| (cx.var)(CONTEXT_VARIABLE)), self.explicit_address(cx)?);
        // A script with an address of its own does not depend on the file.
        if named.is_none() && explicit.is_some() {
            return Ok(None);
        }
        if named.is_none() && cx.target.scope == CommandScope::Host {
            // A command about this host ignores the current context, and so even a damaged file.
            if let Some(name) = file::read(cx).await.unwrap_or_default().current {
                cx.warn(&format!(
                    "this command is about one host, so it goes to {DEFAULT_ADDRESS} and not to the current context. \
                     For the host of that context, add -context={name}"
                ));
            }
            return Ok(None);
        }
        let Some(chosen) = file::choose(cx, named).await? else { return Ok(None) };
        let name = chosen.name.escape_debug().to_string();
        if let Some((source, address)) = explicit {
            let (address, own) =
                (with_scheme(cx, address)?.variable(), with_scheme(cx, chosen.address.clone())?.variable());
            if address != own {
                // A flag wins over a variable. Between two flags or two variables, nothing says which one is meant.
                let is_unclear = self.http_addr.is_none() && cx.target.effect == CommandEffect::Destroys;
                ensure!(
                    self.context.is_none() && !is_unclear,
                    "the context {name} has the address {own}, but {source} names {address}: give either -context or \
                     -http-addr"
                );
                cx.warn(&format!(
                    "the context {name} is NOT used, because {source} wins: this command goes to {address}"
                ));
                return Ok(None);
            }
        }
        if cx.target.ignores_token && chosen.saved.token.is_none() && self.token.is_none() && self.token_file.is_none()
        {
            cx.warn(&format!(
                "the context {name} has no token, and -context takes none from variables: give -token-file"
            ));
        }
        Ok(Some(Box::new(chosen)))
    }

    /// Whether the flag `-context` is there.
    pub(super) fn names_context(&self) -> bool {
        self.context.is_some()
    }

    /// The address and the other settings that the flags and the environment give, for `quorate context add`.
    pub(super) async fn to_save(&self, cx: &CliContext) -> anyhow::Result<(Option<String>, SavedContext)> {
        ensure!(self.context.is_none(), "give the name of the context as the last argument, without -context");
        ensure!(
            self.datacenter.as_deref().is_none_or(str::is_empty) && !self.stale,
            "-datacenter and -stale are not saved in a context: give them to each command"
        );
        ensure!(
            (cx.var)(BASIC_AUTH_VARIABLE).is_none(),
            "{BASIC_AUTH_VARIABLE} is not saved in a context: unset it now. Later commands take it if the \
             context is the current one, and ignore it with -context"
        );
        let address = self.explicit_address(cx)?.map(|(_, address)| with_scheme(cx, address)).transpose()?;
        let Files { ca_file, ca_path, cert_file, key_file } = self.files(cx);
        let mut authorities = Vec::from_iter(ca_file);
        if let Some(dir) = ca_path {
            let names = cx.world.disk.list(&dir).await.with_context(|| format!("cannot read {}", dir.display()))?;
            ensure!(!names.is_empty(), "{} has no CAs: put their files there", dir.display());
            authorities.extend(names.iter().map(|name| dir.join(name)));
        }
        let mut saved = SavedContext { tls_server_name: self.server_name(cx), ..SavedContext::default() };
        for path in authorities {
            let text = pem::encode_certificates(&tls::certificates(&cx.world, &path).await?);
            saved.ca.get_or_insert_default().push_str(&text);
        }
        if let Some(path) = cert_file {
            saved.client_cert = Some(pem::encode_certificates(&tls::certificates(&cx.world, &path).await?));
        }
        if let Some(path) = key_file {
            saved.client_key = Some(pem::encode_key(&tls::key(&cx.world, &path).await?));
        }
        saved.token = self.explicit_token(cx).await?;
        ensure!(saved.token.is_some() || self.token_file.is_none(), "the token file is empty: put the token there");
        if let Some(text) = self.http_addr.as_ref().filter(|text| !text.contains("://")) {
            let has_tls = address.as_ref().is_some_and(|address| address.tls.is_some());
            ensure!(
                has_tls || (saved.ca.is_none() && saved.client_cert.is_none()),
                "a certificate is given, but {text} would get the token without TLS: write https://{text}, or \
                 http://{text} if you mean that"
            );
        }
        Ok((address.map(|address| address.variable()), saved))
    }

    /// Whether a flag has replaced the address that came with the token.
    pub(super) fn has_address_flag(&self) -> bool {
        self.http_addr.is_some()
    }

    /// Whether `-token` or `-token-file` names the token, and not a variable or a context.
    pub(super) fn has_token_flag(&self) -> bool {
        self.token.is_some() || self.token_file.is_some()
    }

    /// If the token of this command comes from a context, replaces or removes it in every context that has it for the
    /// same address. Returns the names of these contexts. Another address can be another cluster with the same token,
    /// as after a restore.
    ///
    /// # Errors
    /// If their file cannot be written.
    pub(super) async fn replace_saved_token(&self, cx: &CliContext, new: Option<&str>) -> anyhow::Result<Vec<String>> {
        let (Some(old), Some(chosen)) = (self.saved_token(cx).await?, self.chosen(cx).await?) else {
            return Ok(Vec::new());
        };
        Box::pin(file::update(cx, |file| {
            let mut names = Vec::new();
            for (name, saved) in &mut file.contexts {
                if saved.token.as_ref() == Some(&old) && saved.address == chosen.saved.address {
                    saved.token = new.map(String::from);
                    names.push(name.clone());
                }
            }
            Ok(names)
        }))
        .await
    }

    /// The address from the flag, the environment, the context or the default. Every client of a command gets its
    /// address here, so a destructive command names it before its first request.
    ///
    /// # Errors
    /// If the address is invalid or not supported, or if its certificates cannot be used.
    pub async fn address(&self, cx: &CliContext) -> anyhow::Result<Address> {
        let chosen = self.chosen(cx).await?;
        let (source, address) = match (self.explicit_address(cx)?, chosen) {
            (_, Some(chosen)) => (format!("context {}", chosen.name), chosen.address.clone()),
            (Some((source, address)), None) => (format!("from {source}"), address),
            (None, None) => ("the default address".into(), DEFAULT_ADDRESS.parse()?),
        };
        let mut address = with_scheme(cx, address)?;
        cx.name_target(|| match self.datacenter.as_deref() {
            None | Some("") => format!("{} ({source})", address.variable()),
            Some(datacenter) => format!("datacenter {datacenter}, through {} ({source})", address.variable()),
        });
        if address.tls.is_some() {
            address.tls = Some(Arc::new(Box::pin(self.tls(cx, chosen)).await?));
        }
        Ok(address)
    }

    pub(super) fn files(&self, cx: &CliContext) -> Files {
        let file = |flag: &Option<PathBuf>, name| flag.clone().or_else(|| (cx.var)(name).map(PathBuf::from));
        Files {
            ca_file: file(&self.ca_file, "CONSUL_CACERT"),
            ca_path: file(&self.ca_path, "CONSUL_CAPATH"),
            cert_file: file(&self.client_cert, "CONSUL_CLIENT_CERT"),
            key_file: file(&self.client_key, "CONSUL_CLIENT_KEY"),
        }
    }

    pub(super) fn server_name(&self, cx: &CliContext) -> Option<String> {
        self.tls_server_name.clone().or_else(|| (cx.var)("CONSUL_TLS_SERVER_NAME"))
    }

    /// The TLS settings from the flags, the environment and the context.
    async fn tls(&self, cx: &CliContext, chosen: Option<&SelectedContext>) -> anyhow::Result<tls::Client> {
        let Certificates { authorities, credential } = self.files(cx).read(&cx.world).await?;
        let saved = match chosen {
            Some(SelectedContext { name, saved, .. }) => saved
                .certificates()
                .with_context(|| format!("the context {name:?} is damaged: remove it, and add it again"))?,
            None => Certificates::default(),
        };
        let trust = match authorities.or(saved.authorities) {
            _ if !switch(cx, "CONSUL_HTTP_SSL_VERIFY", true)? => Trust::Anybody,
            Some(authorities) => Trust::These(authorities),
            None => Trust::Authorities,
        };
        let name = self.server_name(cx).or_else(|| chosen?.saved.tls_server_name.clone());
        Ok(tls::Client { trust, name, shows: credential.or(saved.credential) })
    }

    /// The name of the flag or variable that gives an address, and that address. It also refuses a namespace or a
    /// partition.
    fn explicit_address(&self, cx: &CliContext) -> anyhow::Result<Option<(&'static str, Address)>> {
        for name in ["CONSUL_NAMESPACE", "CONSUL_PARTITION"] {
            if let Some(tenant) = (cx.var)(name).filter(|tenant| !matches!(&**tenant, "" | "default")) {
                bail!("{name} selects {tenant:?}, but namespaces and partitions belong to Consul Enterprise: unset it");
            }
        }
        let of_variable = || ADDRESS_VARIABLES.into_iter().find_map(|name| Some((name, (cx.var)(name)?)));
        let explicit = self.http_addr.clone().map(|text| ("-http-addr", text)).or_else(of_variable);
        let Some((source, text)) = explicit else { return Ok(None) };
        Ok(Some((source, text.parse::<Address>().context(source)?)))
    }

    /// The settings of these flags as environment variables, for child processes. Call it after creating a client,
    /// which chooses the context. The child gets the context's name and address, but none of its secrets. `None` removes
    /// a variable.
    ///
    /// # Errors
    /// As [`HttpFlags::address`].
    pub fn variables(&self, cx: &CliContext) -> anyhow::Result<BTreeMap<&'static str, Option<String>>> {
        let files = [
            ("CONSUL_CACERT", &self.ca_file),
            ("CONSUL_CAPATH", &self.ca_path),
            ("CONSUL_CLIENT_CERT", &self.client_cert),
            ("CONSUL_CLIENT_KEY", &self.client_key),
        ];
        let files = files.into_iter().filter_map(|(name, file)| Some((name, file.as_ref()?.display().to_string())));
        let mut all: Vec<_> = files.collect();
        all.extend(self.tls_server_name.clone().map(|name| ("CONSUL_TLS_SERVER_NAME", name)));
        let chosen = self.chosen.get().and_then(|chosen| chosen.as_deref());
        all.extend(chosen.map(|chosen| (CONTEXT_VARIABLE, chosen.name.clone())));
        let address = match self.explicit_address(cx)? {
            Some((_, address)) => self.http_addr.is_some().then_some(address),
            None => {
                // The child would have inherited a context that the variable names, so there it means the host too.
                let own_choice = chosen.filter(|_| self.context.is_some() || (cx.var)(CONTEXT_VARIABLE).is_none());
                all.extend(
                    own_choice.map(|it| (LOCK_TARGET_VARIABLE, format!("{} {}", it.name, it.address.variable()))),
                );
                chosen.map(|chosen| chosen.address.clone())
            }
        };
        if let Some(address) = address {
            all.extend(ADDRESS_VARIABLES.map(|name| (name, address.variable())));
        }
        // The child must not inherit what this command has ignored.
        let mut ignored = vec![CONTEXT_VARIABLE];
        if self.context.is_some() {
            ignored.extend(replaced_variables());
        }
        let removed = ignored.into_iter().map(|name| (name, None));
        Ok(removed.chain(all.into_iter().map(|(name, value)| (name, Some(value)))).collect())
    }

    /// The token from the flags, the environment or the context, in this order.
    ///
    /// # Errors
    /// If a file cannot be read.
    pub async fn token(&self, cx: &CliContext) -> anyhow::Result<Option<String>> {
        let explicit = self.explicit_token(cx).await?;
        Ok(explicit.or(self.saved_token(cx).await?))
    }

    /// The token of the context, unless a flag or a variable names another, even an empty one.
    async fn saved_token(&self, cx: &CliContext) -> anyhow::Result<Option<String>> {
        if self.token_text(cx).is_some() || self.token_file(cx).is_some() {
            return Ok(None);
        }
        Ok(self.chosen(cx).await?.and_then(|chosen| chosen.saved.token.clone()))
    }

    /// The token from the flags or the environment. Flags come first, and the environment's file last.
    pub(super) async fn explicit_token(&self, cx: &CliContext) -> anyhow::Result<Option<String>> {
        if self.token.is_some() && self.token_file.is_some() {
            bail!("use -token or -token-file, not both");
        }
        let Some(file) = self.token_file(cx) else { return Ok(self.token_text(cx)) };
        let text =
            quorate_base::text::decode(&cx.file(&file).await?).map_err(|reason| anyhow!("the token file {reason}"))?;
        Ok(Some(text.trim().to_owned()).filter(|token| !token.is_empty()))
    }

    fn token_text(&self, cx: &CliContext) -> Option<String> {
        self.token.clone().or_else(|| (cx.var)("CONSUL_HTTP_TOKEN")).map(|token| token.trim().into())
    }

    pub(super) fn token_file(&self, cx: &CliContext) -> Option<PathBuf> {
        let variable =
            || (cx.var)("CONSUL_HTTP_TOKEN_FILE").filter(|file| !file.is_empty() && self.token_text(cx).is_none());
        self.token_file.clone().or_else(|| variable().map(PathBuf::from))
    }

    /// Creates a client. It connects at its first request.
    ///
    /// # Errors
    /// As [`HttpFlags::address`] and [`HttpFlags::token`].
    pub async fn client(&self, cx: &CliContext) -> anyhow::Result<Http> {
        let token = self.token(cx).await?;
        Ok(self.client_with(cx, token.as_deref()).await?.with_token_file(self.token_file(cx)))
    }

    /// The same with this token.
    pub(super) async fn client_with(&self, cx: &CliContext, token: Option<&str>) -> anyhow::Result<Http> {
        let http = Http::new(cx.world.clone(), self.address(cx).await?, token)?.in_datacenter(self.datacenter.clone());
        let http = http.noting_hidden(cx.hidden.clone().unwrap_or_default()).with_fence(cx.fence()?);
        let http = http.with_basic_auth((cx.var)(BASIC_AUTH_VARIABLE).as_deref());
        let Some(chosen) = self.chosen(cx).await? else { return Ok(http) };
        let name = chosen.name.escape_debug();
        let mut origin = format!("This is the address of the context {name}");
        if chosen.address.tls.is_some() {
            origin += &format!(". If the cluster has a new CA, run: quorate context add -ca-file=FILE {name}");
        }
        Ok(http.with_origin(&origin))
    }

    /// Creates a client for a command about the agent itself, which no request can reach in another datacenter.
    ///
    /// # Errors
    /// As [`HttpFlags::client`]. Also if `-datacenter` is not that of the agent.
    pub async fn agent_client(&self, cx: &CliContext) -> anyhow::Result<Http> {
        let http = self.client(cx).await?;
        let Some(named) = self.datacenter.as_ref().filter(|named| !named.is_empty()) else { return Ok(http) };
        let local = agent_datacenter(&http).await.context("-datacenter: cannot find out the agent's datacenter")?;
        if !local.eq_ignore_ascii_case(named) {
            bail!("-datacenter: this agent is in {local}; set -http-addr to an agent of {named}");
        }
        Ok(http)
    }

    /// The options for reads from these flags.
    pub fn read_options(&self) -> ReadOptions {
        let consistency = if self.stale { Consistency::Stale } else { Consistency::Default };
        ReadOptions { consistency, datacenter: self.datacenter.clone(), ..ReadOptions::default() }
    }
}

/// CONSUL_HTTP_SSL turns on HTTPS, even if the address has no scheme.
fn with_scheme(cx: &CliContext, mut address: Address) -> anyhow::Result<Address> {
    if address.tls.is_none() && switch(cx, "CONSUL_HTTP_SSL", false)? {
        address.tls = Some(Arc::default());
    }
    Ok(address)
}

/// Asks an agent for the name of its datacenter.
pub(super) async fn agent_datacenter(http: &Http) -> anyhow::Result<String> {
    if let Ok(agent_info) = http.facts().await {
        return Ok(agent_info.datacenter);
    }
    // The token may lack agent:read. This list needs a server, but no right, and begins with the server's datacenter.
    let names = http.another().in_datacenter(None).catalog_datacenters(&ReadOptions::default()).await?;
    names.into_iter().next().context("the list of datacenters is empty")
}

/// Reads a Boolean variable.
fn switch(cx: &CliContext, name: &str, default: bool) -> anyhow::Result<bool> {
    let Some(text) = (cx.var)(name) else { return Ok(default) };
    super::argv::go_bool(&text).with_context(|| format!("{name} is {text:?}: use true or false"))
}
