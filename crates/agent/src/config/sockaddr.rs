//! go-sockaddr templates, which read addresses from the machine: `{{ GetPrivateInterfaces | attr "address" }}`.
//!
//! An action is a pipeline of calls, and each gets the result of the one before as its last argument. Go's `if`, `range`
//! and variables are refused. This module is pure. Start with [`expand`].

use std::cmp::Ordering;
use std::net::IpAddr;

use ipnet::IpNet;

use crate::world::Link;

/// How deep parentheses may be nested.
const DEPTH: usize = 16;
/// The networks that an RFC names.
const RFCS: &[(&str, &str)] = &[
    ("1918", "10.0.0.0/8 172.16.0.0/12 192.168.0.0/16"),
    ("3927", "169.254.0.0/16"),
    ("4193", "fc00::/7"),
    ("5737", "192.0.2.0/24 198.51.100.0/24 203.0.113.0/24"),
    ("6598", "100.64.0.0/10"),
    (
        "6890",
        "0.0.0.0/8 10.0.0.0/8 100.64.0.0/10 127.0.0.0/8 169.254.0.0/16 172.16.0.0/12 192.0.0.0/24 192.0.2.0/24 \
         192.88.99.0/24 192.168.0.0/16 198.18.0.0/15 198.51.100.0/24 203.0.113.0/24 240.0.0.0/4 ::/127 64:ff9b::/96 \
         100::/64 2001::/23 2001:db8::/32 2002::/16 fc00::/7 fe80::/10",
    ),
];

#[derive(Clone)]
enum TemplateValue {
    Text(String),
    Links(Vec<Link>),
}

use TemplateValue::{Links, Text};

/// Replaces each `{{ … }}` in a text.
///
/// # Errors
/// What is wrong with a template.
pub fn expand(mut rest: &str, links: &[Link]) -> Result<String, String> {
    let mut expanded = String::new();
    while let Some((before, action)) = rest.split_once("{{") {
        // As in Go, `{{- ` removes the white space before an action, and `-}}` that after it.
        let trimmed = action.strip_prefix("- ");
        expanded += if trimmed.is_some() { before.trim_end() } else { before };
        rest = trimmed.unwrap_or(action);
        match pipeline(&mut rest, links, 0)? {
            Text(text) => expanded += &text,
            Links(_) => return Err("a template must end with an address: add | attr \"address\"".into()),
        }
        let after = rest.strip_prefix("-}}").map(str::trim_start).or(rest.strip_prefix("}}"));
        rest = after.ok_or("a template lacks the closing }}")?;
    }
    Ok(expanded + rest)
}

/// Evaluates calls that are joined by `|`, and moves `rest` past them. `depth` counts the open parentheses.
fn pipeline(rest: &mut &str, links: &[Link], depth: usize) -> Result<TemplateValue, String> {
    let mut piped = None;
    loop {
        *rest = rest.trim_start();
        let (name, mut arguments) = (word(rest), Vec::new());
        while let Some(argument) = argument(rest, links, depth)? {
            arguments.push(argument);
        }
        arguments.extend(piped);
        let result = call(name, &arguments, links)?;
        match rest.strip_prefix('|') {
            Some(next) => (*rest, piped) = (next, Some(result)),
            None => return Ok(result),
        }
    }
}

/// Takes the next word from `rest`. It is empty at a delimiter, and at the closing `-}}`.
fn word<'a>(rest: &mut &'a str) -> &'a str {
    let end = rest.find(|c: char| c.is_whitespace() || "|()}\"`".contains(c)).unwrap_or(rest.len());
    let (word, after) = rest.split_at(if rest.starts_with("-}") { 0 } else { end });
    *rest = after;
    word
}

/// Takes the next argument from `rest`: a pipeline in parentheses, a string, a number, or a function without arguments.
/// `None` if the call has no more.
fn argument(rest: &mut &str, links: &[Link], depth: usize) -> Result<Option<TemplateValue>, String> {
    *rest = rest.trim_start();
    if let Some(inside) = rest.strip_prefix('(') {
        *rest = inside;
        let value = if depth < DEPTH { pipeline(rest, links, depth + 1)? } else { Err("too many parentheses")? };
        *rest = rest.strip_prefix(')').ok_or("a template lacks a closing )")?;
        return Ok(Some(value));
    }
    if let Some(inside) = rest.strip_prefix('`') {
        let (text, after) = inside.split_once('`').ok_or("a template lacks a closing `")?;
        *rest = after;
        return Ok(Some(Text(text.into())));
    }
    if rest.starts_with('"') {
        let mut texts = serde_json::Deserializer::from_str(rest).into_iter::<String>();
        let text =
            texts.next().and_then(Result::ok).ok_or("a template has a string that does not end, or a wrong \\")?;
        *rest = &rest[texts.byte_offset()..];
        return Ok(Some(Text(text)));
    }
    match word(rest) {
        "" => Ok(None),
        number if number.parse::<i64>().is_ok() => Ok(Some(Text(number.into()))),
        name => call(name, &[], links).map(Some),
    }
}

/// Runs one function of go-sockaddr. `all` has the addresses of the machine.
fn call(name: &str, arguments: &[TemplateValue], all: &[Link]) -> Result<TemplateValue, String> {
    // An address is private if RFC 6890 lists its network, and public otherwise.
    let reachable = |private: bool| -> Result<Vec<Link>, String> {
        let usable = Vec::from_iter(all.iter().filter(|link| link.is_up && is_forwardable(link.addr)).cloned());
        sorted("default,type,size", &select("rfc", "6890", &usable, private)?)
    };
    // A name in the plural, such as `GetPrivateIPs`, gives all addresses, and any other only the first.
    let addresses = |links: Vec<Link>| match (links.first(), name.ends_with('s')) {
        (None, _) => Err(format!("{name}: no network card has such an address; there are {}", names(all))),
        (Some(first), false) => Ok(Text(first.addr.to_string())),
        (_, true) => Ok(Text(Vec::from_iter(links.iter().map(|link| link.addr.to_string())).join(" "))),
    };
    let count = |text: &str| text.parse::<usize>().map_err(|_| format!("{name}: {text} is no count"));
    Ok(match (name, arguments) {
        // A value without a function, such as a string.
        ("", [value]) => value.clone(),
        ("GetAllInterfaces", []) => Links(all.into()),
        ("GetDefaultInterfaces", []) => Links(all.iter().filter(|link| link.is_default).cloned().collect()),
        ("GetPrivateInterfaces", []) => Links(reachable(true)?),
        ("GetPublicInterfaces", []) => Links(reachable(false)?),
        ("GetPrivateIP" | "GetPrivateIPs", []) => addresses(reachable(true)?)?,
        ("GetPublicIP" | "GetPublicIPs", []) => addresses(reachable(false)?)?,
        ("GetInterfaceIP" | "GetInterfaceIPs", [Text(interface)]) => {
            let exact = Vec::from_iter(all.iter().filter(|link| link.name == *interface).cloned());
            let mut found =
                sorted("type,size", &if exact.is_empty() { select("name", interface, all, true)? } else { exact })?;
            if found.iter().any(|link| is_forwardable(link.addr)) {
                found.retain(|link| is_forwardable(link.addr));
            }
            addresses(found)?
        }
        ("include" | "exclude", [Text(by), Text(wanted), Links(links)]) => {
            Links(select(by, wanted, links, name == "include")?)
        }
        ("sort", [Text(by), Links(links)]) => Links(sorted(by, links)?),
        ("limit", [Text(max), Links(links)]) => Links(links.iter().take(count(max)?).cloned().collect()),
        ("offset", [Text(from), Links(links)]) => {
            // A negative offset counts from the end.
            let skipped = count(from.trim_start_matches('-'))?.min(links.len());
            Links(links[if from.starts_with('-') { links.len() - skipped } else { skipped }..].into())
        }
        ("unique", [Text(by), Links(links)]) => {
            // This only refuses an unknown attribute.
            links.first().map(|link| attribute(by, link)).transpose()?;
            let mut links = links.clone();
            links.dedup_by_key(|link| attribute(by, link));
            Links(links)
        }
        ("attr", [Text(wanted), Links(links)]) => {
            Text(links.first().map_or(Ok(String::new()), |link| attribute(wanted, link))?)
        }
        ("join", [Text(wanted), Text(between), Links(links)]) => {
            Text(links.iter().map(|link| attribute(wanted, link)).collect::<Result<Vec<_>, _>>()?.join(between))
        }
        _ => {
            return Err(format!(
                "{name:?} with these arguments is not a template that is known here: use GetPrivateIP, GetPublicIP, \
                 GetInterfaceIP \"eth0\", or GetAllInterfaces with include, exclude, sort, unique, offset, limit, attr and join"
            ));
        }
    })
}

fn names(links: &[Link]) -> String {
    let mut names = Vec::from_iter(links.iter().map(|link| &*link.name));
    names.dedup();
    names.join(", ")
}

fn is_link_local(addr: IpAddr) -> bool {
    match addr {
        IpAddr::V4(addr) => addr.is_link_local(),
        IpAddr::V6(addr) => addr.is_unicast_link_local(),
    }
}

fn is_forwardable(addr: IpAddr) -> bool {
    !(addr.is_loopback() || addr.is_unspecified() || addr.is_multicast() || is_link_local(addr))
}

fn is_in_rfc(number: &str, addr: IpAddr) -> Result<bool, String> {
    let known =
        || format!("RFC {number} is none of {}", Vec::from_iter(RFCS.iter().map(|(listed, _)| *listed)).join(", "));
    let (_, networks) = RFCS.iter().find(|(listed, _)| *listed == number).ok_or_else(known)?;
    Ok(networks.split_whitespace().filter_map(|text| text.parse::<IpNet>().ok()).any(|network| network.contains(&addr)))
}

/// The links whose property `by` matches `wanted`, or the others if `matching` is false.
fn select(by: &str, wanted: &str, links: &[Link], matching: bool) -> Result<Vec<Link>, String> {
    let by = by.to_ascii_lowercase();
    let is_pattern = matches!(&*by, "name" | "address");
    let pattern = is_pattern
        .then(|| quorate_api::pattern::compile(wanted))
        .transpose()
        .map_err(|_| format!("{wanted:?} is no pattern"))?;
    let one = |link: &Link, word: &str| {
        Ok(match (&*by, &*word.trim().to_ascii_lowercase()) {
            ("network", text) => {
                text.parse::<IpNet>().map_err(|_| format!("{text:?} is no network"))?.contains(&link.addr)
            }
            ("rfc" | "rfcs", number) => is_in_rfc(number, link.addr)?,
            ("size", bits) => bits == link.prefix.to_string(),
            ("type", kind @ ("ip" | "ipv4" | "ipv6")) => kind == "ip" || (kind == "ipv4") == link.addr.is_ipv4(),
            ("flag" | "flags", flag) => match flag {
                "up" | "down" => link.is_up == (flag == "up"),
                "loopback" => link.addr.is_loopback(),
                "point-to-point" => link.is_point_to_point,
                "broadcast" | "multicast" => !link.addr.is_loopback() && !link.is_point_to_point,
                "forwardable" | "global unicast" => is_forwardable(link.addr),
                "link-local unicast" => is_link_local(link.addr),
                _ => return Err(format!("there is no flag {flag:?}")),
            },
            _ => {
                return Err(format!(
                    "cannot select by {by} {word:?}: use address, flags, name, network, rfc, size or type"
                ));
            }
        })
    };
    let mut selected = Vec::new();
    for link in links {
        let matches = match &pattern {
            Some(pattern) => pattern.is_match(&attribute(&by, link)?),
            None => {
                // A link must have all flags of a list. Of any other list, one value is enough.
                let each = wanted.split('|').map(|word| one(link, word)).collect::<Result<Vec<bool>, String>>()?;
                if by.starts_with("flag") { !each.contains(&false) } else { each.contains(&true) }
            }
        };
        selected.extend((matches == matching).then(|| link.clone()));
    }
    Ok(selected)
}

fn sorted(keys: &str, links: &[Link]) -> Result<Vec<Link>, String> {
    let mut links = links.to_vec();
    // Stable sorts from the last key to the first, so that the first key counts most.
    for key in keys.rsplit(',').map(str::trim) {
        let order: fn(&Link, &Link) -> Ordering = match &*key.trim_start_matches(['+', '-']).to_ascii_lowercase() {
            "address" => |a, b| a.addr.cmp(&b.addr),
            "default" => |a, b| b.is_default.cmp(&a.is_default),
            "name" => |a, b| a.name.cmp(&b.name),
            "private" => |a, b| is_in_rfc("6890", b.addr).cmp(&is_in_rfc("6890", a.addr)),
            "size" => |a, b| a.prefix.cmp(&b.prefix),
            "type" => |a, b| a.addr.is_ipv6().cmp(&b.addr.is_ipv6()),
            _ => return Err(format!("cannot sort by {key:?}: use address, default, name, private, size or type")),
        };
        links.sort_by(|a, b| if key.starts_with('-') { order(b, a) } else { order(a, b) });
    }
    Ok(links)
}

fn attribute(name: &str, link: &Link) -> Result<String, String> {
    match &*name.to_ascii_lowercase() {
        "address" | "host" => Ok(link.addr.to_string()),
        "name" => Ok(link.name.clone()),
        "first_usable" => {
            let first = IpNet::new(link.addr, link.prefix).ok().and_then(|network| network.hosts().next());
            Ok(first.unwrap_or(link.addr).to_string())
        }
        _ => Err(format!("there is no attribute {name:?}: use address, name or first_usable")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn expanded(text: &str) -> Result<String, String> {
        let link = |(name, network): (&str, &str)| {
            let network: IpNet = network.parse().unwrap();
            let (addr, prefix) = (network.addr(), network.prefix_len());
            Link { name: name.into(), addr, prefix, is_up: true, is_point_to_point: false, is_default: name == "eth1" }
        };
        let links = [
            ("lo", "127.0.0.1/8"),
            ("docker0", "172.17.0.1/16"),
            ("eth0", "fe80::1/64"),
            ("eth0", "8.8.4.4/24"),
            ("eth1", "10.0.0.5/24"),
        ];
        expand(text, &links.map(link))
    }

    #[test]
    fn pipelines_give_what_go_gives() {
        for (text, expected) in [
            ("{{ GetPrivateIP }}:8301", "10.0.0.5:8301"),
            ("{{GetPrivateIPs}}", "10.0.0.5 172.17.0.1"),
            ("{{ GetPublicIP }}", "8.8.4.4"),
            ("::1 {{ GetInterfaceIP `eth0` }}", "::1 8.8.4.4"),
            ("a {{- GetInterfaceIP \"^doc\" -}} b", "a172.17.0.1b"),
            (r#"{{ GetAllInterfaces | include "network" "127.0.0.0/8" | attr "address" }}"#, "127.0.0.1"),
            (
                r#"{{ GetAllInterfaces | include "flags" "forwardable|up" | exclude "name" "^d" | join "name" "," }}"#,
                "eth0,eth1",
            ),
            (
                r#"{{ GetAllInterfaces | include "type" "IPv4" | sort "-size,name" | offset 1 | limit 2 | join "name" " " }}"#,
                "eth1 docker0",
            ),
            (r#"{{ attr "address" (GetDefaultInterfaces | include "rfc" "1918") }}"#, "10.0.0.5"),
        ] {
            assert_eq!(expanded(text).as_deref(), Ok(expected), "{text}");
        }
    }

    #[test]
    fn what_is_not_understood_is_refused() {
        let deep = format!("{{{{ {}", "(".repeat(10_000));
        for text in [
            "{{ GetPrivateIP",
            "{{ GetAllInterfaces }}",
            "{{ range GetAllInterfaces }}",
            "{{ }}",
            "{{ GetInterfaceIP `x` }}",
            &deep,
        ] {
            assert!(expanded(text).is_err(), "{text}");
        }
    }
}
