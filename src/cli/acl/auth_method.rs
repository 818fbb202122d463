//! `quorate acl auth-method …`

use anyhow::Context as _;
use clap::{Args, Subcommand};
use serde_json::{Value, json};

use super::page::{AclOutputFlags, AclTextLayout};
use crate::api::duration::GoDuration;
use crate::api::login::AuthMethod;
use crate::cli::context::CliContext;
use crate::cli::http_flags::HttpFlags;
use crate::client::acl::Client;

/// Manages auth methods, which exchange credentials of other systems for ACL tokens
#[derive(Subcommand)]
#[command(after_help = "Examples:\n  \
    quorate acl auth-method create -name=ci -type=jwt -config=@ci.json\n  \
    quorate acl auth-method list\n  \
    quorate acl auth-method delete -name=ci")]
pub enum AuthMethodCommand {
    /// Creates an auth method
    #[command(after_help = "Examples:\n  \
        quorate acl auth-method create -name=ci -type=jwt -max-token-ttl=1h -config=@ci.json\n  \
        quorate acl auth-method create -name=pods -type=kubernetes -kubernetes-host=https://10.0.0.1:6443 \\\n    \
        -kubernetes-ca-cert=@ca.crt -kubernetes-service-account-jwt=@reviewer.jwt")]
    Create {
        /// The type of the auth method: jwt, kubernetes or oidc
        #[arg(long = "type", value_name = "TYPE")]
        kind: String,
        #[command(flatten)]
        content: AuthMethodFlags,
    },
    /// Deletes an auth method, with its binding rules and its tokens
    #[command(after_help = "Examples:\n  quorate acl auth-method delete -name=ci")]
    Delete {
        /// The name
        #[arg(long)]
        name: String,
        #[command(flatten)]
        http: HttpFlags,
    },
    /// Lists all auth methods
    #[command(after_help = "Examples:\n  quorate acl auth-method list -format=json")]
    List {
        #[command(flatten)]
        output: AclOutputFlags,
        #[command(flatten)]
        http: HttpFlags,
    },
    /// Shows an auth method
    #[command(after_help = "Examples:\n  quorate acl auth-method read -name=ci")]
    Read {
        /// The name
        #[arg(long)]
        name: String,
        #[command(flatten)]
        output: AclOutputFlags,
        #[command(flatten)]
        http: HttpFlags,
    },
    /// Updates an auth method. Fields that you omit keep their values
    #[command(after_help = "Examples:\n  quorate acl auth-method update -name=ci -config=@ci.json")]
    Update {
        /// Clear the fields that you omit
        #[arg(long)]
        no_merge: bool,
        #[command(flatten)]
        content: AuthMethodFlags,
    },
}

#[derive(Args)]
pub struct AuthMethodFlags {
    /// The name
    #[arg(long)]
    name: String,
    /// A human-readable name
    #[arg(long, value_name = "TEXT")]
    display_name: Option<String>,
    /// A human-readable description
    #[arg(long, value_name = "TEXT")]
    description: Option<String>,
    /// The lifetime of the tokens that the method issues, at least 1m [default: 8h for oidc, otherwise unlimited]
    #[arg(long, value_name = "DURATION")]
    max_token_ttl: Option<GoDuration>,
    /// Whether issued tokens are valid in this datacenter or in all datacenters [default: local]
    #[arg(long, value_name = "local|global")]
    token_locality: Option<String>,
    /// The configuration as JSON, @FILE, or - for standard input
    #[arg(long, value_name = "JSON", allow_hyphen_values = true)]
    config: Option<String>,
    /// The URL of the Kubernetes API server
    #[arg(long, value_name = "URL")]
    kubernetes_host: Option<String>,
    /// The CA certificate of the Kubernetes API server in PEM, or @FILE
    #[arg(long, value_name = "PEM", allow_hyphen_values = true)]
    kubernetes_ca_cert: Option<String>,
    /// The JWT of a service account that may call the TokenReview API, or @FILE
    #[arg(long, value_name = "JWT")]
    kubernetes_service_account_jwt: Option<String>,
    #[command(flatten)]
    output: AclOutputFlags,
    #[command(flatten)]
    http: HttpFlags,
}

pub async fn run(cx: &mut CliContext, command: AuthMethodCommand) -> anyhow::Result<()> {
    match command {
        AuthMethodCommand::Create { kind, content } => {
            content.store(cx, AuthMethod { name: content.name.clone(), kind, ..AuthMethod::default() }).await
        }
        AuthMethodCommand::Delete { name, http } => {
            http.acl(cx).await?.delete::<AuthMethod>(&name).await?;
            cx.print(&json!({ "Name": name }), |out| writeln!(out, "Auth method {name:?} deleted successfully"))
        }
        AuthMethodCommand::List { output, http } => {
            let methods = http.acl(cx).await?.list::<AuthMethod>().await?;
            output.print(cx, &methods, |meta| methods.iter().map(|method| page(method, meta)).collect())
        }
        AuthMethodCommand::Read { name, output, http } => {
            let method = find(&http.acl(cx).await?, &name).await?;
            output.print(cx, &method, |meta| page(&method, meta))
        }
        AuthMethodCommand::Update { no_merge, content } => {
            let old = find(&content.http.acl(cx).await?, &content.name).await?;
            let method =
                if no_merge { AuthMethod { name: old.name, kind: old.kind, ..AuthMethod::default() } } else { old };
            content.store(cx, method).await
        }
    }
}

async fn find(acl: &Client, name: &str) -> anyhow::Result<AuthMethod> {
    acl.read(name)
        .await?
        .with_context(|| format!("There is no auth method {name:?}: quorate acl auth-method list shows all"))
}

impl AuthMethodFlags {
    async fn store(&self, cx: &mut CliContext, mut method: AuthMethod) -> anyhow::Result<()> {
        let texts = [
            (&mut method.display_name, &self.display_name),
            (&mut method.description, &self.description),
            (&mut method.token_locality, &self.token_locality),
        ];
        for (field, flag) in texts {
            *field = flag.clone().unwrap_or_else(|| field.clone());
        }
        method.max_token_ttl = self.max_token_ttl.or(method.max_token_ttl);
        if let Some(config) = &self.config {
            method.config =
                Some(serde_json::from_str(&cx.json_text(config).await?).context("-config is no JSON object")?);
        }
        let kubernetes = [
            ("Host", &self.kubernetes_host),
            ("CACert", &self.kubernetes_ca_cert),
            ("ServiceAccountJWT", &self.kubernetes_service_account_jwt),
        ];
        for (key, flag) in kubernetes {
            if let Some(flag) = flag {
                method.config.get_or_insert_default().insert(key.into(), cx.text(flag).await?.into());
            }
        }
        let method = self.http.acl(cx).await?.create(&method).await?;
        self.output.print(cx, &method, |meta| page(&method, meta))
    }
}

/// A method from a list has no configuration, and its name as the title.
fn page(method: &AuthMethod, meta: bool) -> String {
    let mut page = match method.config {
        Some(_) => AclTextLayout::new("TokenLocality: ".len()),
        None => AclTextLayout::titled(&method.name),
    };
    page.optional("Name", method.config.as_ref().map_or("", |_| &method.name));
    page.line("Type", &method.kind);
    page.optional("DisplayName", &method.display_name);
    page.line("Description", &method.description);
    if meta {
        page.indexes(method.create_index, method.modify_index);
    }
    if let Some(config) = &method.config {
        page.optional("MaxTokenTTL", &method.max_token_ttl.map(|ttl| ttl.to_string()).unwrap_or_default());
        page.optional("TokenLocality", &method.token_locality);
        let mut config = Value::Object(config.clone());
        config.sort_all_objects();
        page.block("Config", &format!("{config:#}"));
    }
    page.finish()
}
