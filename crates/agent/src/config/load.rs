//! Reads all sources of a configuration, and combines them.

use serde_json::json;

use super::merge::MergedLayers;
use super::raw::{Format, Layer};
use super::{Config, Flags, dns, enrollment, files, rules, secrets};
use crate::error::Result;
use crate::world::World;

/// Like [`Config::load`].
///
/// # Errors
/// `Retry` if the same configuration may load later, because it needs the network or a file that another program writes.
pub async fn load_config(world: &World, flags: &Flags) -> Result<Config> {
    let mut warnings = Vec::new();
    let mut layers = Vec::new();
    if flags.dev {
        layers.push(dev_defaults());
    }
    layers.extend(flags.lists.iter().map(Layer::of_flag));
    layers.extend(files::read(world, &flags.paths, flags.format, &mut warnings).await?);
    layers.extend(flags.scalars.iter().map(Layer::of_flag));
    for fragment in &flags.hcl {
        layers.push(Layer::read("-hcl", fragment, Format::Hcl, &mut warnings)?);
    }
    let mut merged = MergedLayers::default();
    for layer in layers {
        layer.check()?;
        merged.add(layer);
    }
    warnings.extend(merged.warnings());
    // Turn `init` and `join_token` into the ordinary settings for TLS, gossip and ACLs.
    let managed = Box::pin(enrollment::expand(world, &mut merged, flags.dev, &mut warnings)).await?;
    let read = rules::SettingReader::new(&merged, &*world.net);
    warnings.extend(secrets::check(&read, secrets::host_stage(world, &read, managed.is_some() || flags.dev).await)?);
    let mut config = rules::config(&merged, flags.dev, world.net.as_ref(), warnings)?;
    config.managed = managed.map(Box::new);
    config.dns.recursors = dns::recursors(&read, world).await?;
    Ok(config)
}

/// The defaults of `-dev`.
fn dev_defaults() -> Layer {
    let tree = json!({
        "bind_addr": "127.0.0.1",
        "server": true,
        "log_level": "DEBUG",
        "enable_debug": true,
        "ui_config": {"enabled": true},
    });
    Layer::new("-dev", tree)
}
