//! Values in the sentence of a violation, without the syntax of Rust.

use std::fmt::Display;

/// The items of a collection or an option, with commas between them, or `none`.
pub fn listed(items: impl IntoIterator<Item: Display>) -> String {
    let items = Vec::from_iter(items.into_iter().map(|item| item.to_string()));
    if items.is_empty() { "none".into() } else { items.join(", ") }
}

/// The result of a lookup by DNS.
pub fn ports(found: Option<impl IntoIterator<Item: Display>>) -> String {
    found.map_or_else(|| "no response".into(), |ports| format!("the ports [{}]", listed(ports)))
}
