//! The commands of scripts for the quotas of prefixes. Each takes `space=NAME`, and is about Consul's keys without it.
//!
//! ```text
//! quota PREFIX [BYTES]                 without bytes, it removes the quota
//! quotas      usage PREFIX      largest PREFIX [limit=N]       reads
//! ```

use super::*;
use crate::state::prefix_quota::{KeySpace, PrefixQuotaUsage, PrefixUsage};

fn space(args: Args<'_, '_>) -> Parsed<KeySpace> {
    Ok(args.take_key("space").unwrap_or("consul").parse()?)
}

pub fn change(args: Args<'_, '_>) -> Parsed<Command> {
    let (space, prefix) = (space(args)?, Key::from(&*next(args)?));
    Ok(Command::SetPrefixQuota { space, prefix, bytes: args.next_pos().map(str::parse).transpose()? })
}

pub fn read(state: &State, name: &str, args: Args<'_, '_>) -> Output {
    let (space, prefix) = (space(args)?, args.next_pos().unwrap_or("").as_bytes());
    let show = |PrefixUsage { bytes, keys }| format!("{bytes} bytes, {keys} keys\n");
    let lines: String = match name {
        "usage" => show(state.prefix_usage(space, prefix)),
        "largest" => {
            let largest = state.largest_prefixes(space, prefix, args.parse_key("limit")?.unwrap_or(10));
            largest.into_iter().map(|(child, usage)| format!("{child}: {}", show(usage))).collect()
        }
        _ => state
            .prefix_quotas()
            .map(|PrefixQuotaUsage { space, prefix, limit, usage }| {
                format!("{space} {prefix:?} may have {limit}: {}", show(usage))
            })
            .collect(),
    };
    Ok(if lines.is_empty() { "none".into() } else { lines })
}
