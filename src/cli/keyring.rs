//! `quorate keyring`: the keys that encrypt the traffic between agents.

use std::process::ExitCode;

use anyhow::bail;
use clap::Args;
use hyper::Method;
use serde_json::json;

use super::context::CliContext;
use super::http_flags::HttpFlags;

/// Lists and rotates the keys that encrypt the traffic between agents
///
/// To rotate the key without downtime, -install the new key, -use the new key, and -remove the old key. An agent that
/// was offline learns the new key when it returns, provided that one of that agent's keys is still installed.
#[derive(Args)]
#[command(after_help = "Examples:\n  \
    quorate keyring -list\n  \
    quorate keyring -install=$(cat new.key)\n  \
    quorate keyring -use=$(cat new.key)\n  \
    quorate keyring -remove=$(cat old.key)\n\n\
    After a rotation, put the new key into the `encrypt` setting, because new agents start with that key.")]
pub struct KeyringArgs {
    /// Install a key, which agents then accept for decryption
    #[arg(long, value_name = "KEY")]
    install: Option<String>,
    /// Encrypt with this key, which must be installed
    #[arg(long = "use", value_name = "KEY")]
    use_key: Option<String>,
    /// Remove a key that is not used for encryption
    #[arg(long, value_name = "KEY")]
    remove: Option<String>,
    /// List the keys, and how many agents have each key
    #[arg(long)]
    list: bool,
    /// List the keys that agents encrypt with
    #[arg(long)]
    list_primary: bool,
    /// Only for compatibility with Consul; has no effect
    #[arg(long, hide = true)]
    relay_factor: Option<u8>,
    /// With -list: show only the keys used within this datacenter
    #[arg(long)]
    local_only: bool,
    #[command(flatten)]
    http: HttpFlags,
}

pub async fn run(cx: &mut CliContext, keyring: KeyringArgs) -> anyhow::Result<ExitCode> {
    let lists = [keyring.list, keyring.list_primary];
    let changes = [
        (&keyring.install, "install", Method::POST, "Installing new gossip encryption key..."),
        (&keyring.use_key, "use", Method::PUT, "Changing primary gossip encryption key..."),
        (&keyring.remove, "remove", Method::DELETE, "Removing gossip encryption key..."),
    ];
    let actions = lists.iter().filter(|list| **list).count() + changes.iter().filter(|(key, ..)| key.is_some()).count();
    if actions != 1 {
        bail!("say one thing to do: -list, -list-primary, -install=KEY, -use=KEY or -remove=KEY");
    }
    if keyring.local_only && !lists.contains(&true) {
        bail!("-local-only is only for -list and -list-primary: a change of the keys affects all agents");
    }
    let client = keyring.http.client(cx).await?;
    for (key, operation, method, saying) in changes {
        if let Some(key) = key {
            writeln!(cx.text_out(), "==> {saying}")?;
            client.change_keyring(method, key).await?;
            cx.print_json(&json!({ "Operation": operation }))?;
            return Ok(ExitCode::SUCCESS);
        }
    }
    let which = if keyring.list_primary { "primary encryption" } else { "encryption" };
    writeln!(cx.text_out(), "==> Gathering installed {which} keys...")?;
    let mut rings = client.keyring(keyring.local_only).await?;
    if keyring.list_primary {
        // The other keys are secrets that nobody has requested.
        for ring in &mut rings {
            ring.keys.retain(|key, _| ring.primary_keys.contains_key(key));
        }
    }
    cx.print_json(&rings)?;
    for ring in rings {
        let pool = if ring.wan { "WAN".into() } else { format!("{} (LAN)", ring.datacenter) };
        writeln!(cx.text_out(), "\n{pool}:")?;
        let keys = if keyring.list_primary { &ring.primary_keys } else { &ring.keys };
        for (key, nodes) in keys {
            writeln!(cx.text_out(), "  {key} [{nodes}/{}]", ring.num_nodes)?;
        }
    }
    Ok(ExitCode::SUCCESS)
}
