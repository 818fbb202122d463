//! `quorate keyring`: the keys that encrypt the traffic between agents.

use std::process::ExitCode;

use anyhow::bail;
use clap::Args;
use hyper::Method;

use super::context::Context;
use super::http_flags::HttpFlags;

/// Shows and replaces the key that encrypts the traffic between agents
///
/// To replace a key while everything runs, install the new one, use it, and remove the old one. An agent that was away
/// learns the new key when it returns, as long as one key that it knows is still installed.
#[derive(Args)]
#[command(after_help = "Examples:\n  \
    quorate keyring -list\n  \
    quorate keyring -install=$(cat new.key)\n  \
    quorate keyring -use=$(cat new.key)\n  \
    quorate keyring -remove=$(cat old.key)\n\n\
    Afterwards write the new key into the configuration (encrypt): agents that are added begin with it.")]
pub struct Keyring {
    /// Add a key, which agents then accept
    #[arg(long, value_name = "KEY")]
    install: Option<String>,
    /// Encrypt with a key that was added
    #[arg(long = "use", value_name = "KEY")]
    use_key: Option<String>,
    /// Remove a key that is not in use
    #[arg(long, value_name = "KEY")]
    remove: Option<String>,
    /// List the keys, and how many agents have each
    #[arg(long)]
    list: bool,
    /// List the keys in use
    #[arg(long)]
    list_primary: bool,
    /// Only for compatibility with Consul; has no effect
    #[arg(long, hide = true)]
    relay_factor: Option<u8>,
    /// With -list: only the keys within the datacenter
    #[arg(long)]
    local_only: bool,
    #[command(flatten)]
    http: HttpFlags,
}

pub async fn run(cx: &mut Context, keyring: Keyring) -> anyhow::Result<ExitCode> {
    let lists = [keyring.list, keyring.list_primary];
    let changes = [
        (&keyring.install, Method::POST, "Installing new gossip encryption key..."),
        (&keyring.use_key, Method::PUT, "Changing primary gossip encryption key..."),
        (&keyring.remove, Method::DELETE, "Removing gossip encryption key..."),
    ];
    let asked = lists.iter().filter(|list| **list).count() + changes.iter().filter(|(key, ..)| key.is_some()).count();
    if asked != 1 {
        bail!("say one thing to do: -list, -list-primary, -install=KEY, -use=KEY or -remove=KEY");
    }
    if keyring.local_only && !lists.contains(&true) {
        bail!("-local-only is only for -list and -list-primary: a change of the keys affects all agents");
    }
    let client = keyring.http.client(cx).await?;
    for (key, method, saying) in changes {
        if let Some(key) = key {
            writeln!(cx.out, "==> {saying}")?;
            client.change_keyring(method, key).await?;
            return Ok(ExitCode::SUCCESS);
        }
    }
    let which = if keyring.list_primary { "primary encryption" } else { "encryption" };
    writeln!(cx.out, "==> Gathering installed {which} keys...")?;
    for ring in client.keyring(keyring.local_only).await? {
        let pool = if ring.wan { "WAN".into() } else { format!("{} (LAN)", ring.datacenter) };
        writeln!(cx.out, "\n{pool}:")?;
        let keys = if keyring.list_primary { &ring.primary_keys } else { &ring.keys };
        for (key, nodes) in keys {
            writeln!(cx.out, "  {key} [{nodes}/{}]", ring.num_nodes)?;
        }
    }
    Ok(ExitCode::SUCCESS)
}
