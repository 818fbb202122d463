//! Templates: queries that respond for every name that begins with their own, and use parts of this name.
//!
//! Every text under `Service` can contain `${name.full}` for the whole name, `${name.prefix}` for the name of the
//! query, `${name.suffix}` for the rest, and `${match(N)}` for a group of the regular expression. `$${` stands for
//! `${`.

use quorate_api::pattern::metered::metered_captures;
use quorate_api::steps;
use regex::Captures;
use serde_json::Value;

use crate::api::query::{NAME_PREFIX, Query, Template};
use crate::limits::MIB;

/// Bytes by which a prepared query template may grow when a name is filled in. A name of `MAX_NAME` always fits.
const MAX_FILLED_TEMPLATE: usize = MIB;
/// Steps for compiling a template's regular expression and applying it to a name, in the worst case. A DNS query cannot
/// wait for a background thread. `^(.{1,255})-(.{1,255})$` with a name of `MAX_NAME` takes an eighth of this.
const TEMPLATE_STEPS: u64 = 4_000_000;

/// Whether a query is a template.
///
/// # Errors
/// Its type is unknown.
pub fn is(template: &Template) -> Result<bool, String> {
    match template.kind.as_str() {
        "" => Ok(false),
        NAME_PREFIX => Ok(true),
        other => Err(format!("Template.Type must be {NAME_PREFIX} or empty, found {other:?}")),
    }
}

/// Fills a name into a template.
///
/// # Errors
/// The regular expression or one of the texts is invalid.
pub fn filled(template: &Query, name: &str) -> Result<Query, String> {
    let parts = TemplateVariables {
        full: name,
        prefix: &template.name,
        suffix: name.strip_prefix(&*template.name).unwrap_or(name),
        groups: groups(&template.template.regexp, name)?,
    };
    let mut service = serde_json::to_value(&template.service).map_err(|error| error.to_string())?;
    if service.to_string().matches("${").count().saturating_mul(name.len()) > MAX_FILLED_TEMPLATE {
        return Err(format!(
            "The name would add more than {MAX_FILLED_TEMPLATE} bytes to the template: use a shorter one"
        ));
    }
    parts.fill(&mut service, "Service")?;
    let mut query =
        Query { service: serde_json::from_value(service).map_err(|error| error.to_string())?, ..template.clone() };
    if template.template.remove_empty_tags {
        let tags = query.service.tags.unwrap_or_default();
        query.service.tags = Some(tags.into_iter().filter(|tag| !tag.is_empty()).collect());
    }
    Ok(query)
}

fn groups<'a>(text: &str, name: &'a str) -> Result<Option<Captures<'a>>, String> {
    if text.is_empty() {
        return Ok(None);
    }
    let search = || quorate_api::pattern::compile(text).map(|compiled| metered_captures(text, &compiled, name));
    steps::within(TEMPLATE_STEPS, search)
        .ok_or("Template.Regexp takes too many steps: use a simpler expression, or a shorter name")?
        .map_err(|error| format!("Template.Regexp cannot be used: {error}"))
}

/// The values for `${…}`.
struct TemplateVariables<'a> {
    full: &'a str,
    prefix: &'a str,
    suffix: &'a str,
    groups: Option<Captures<'a>>,
}

impl<'a> TemplateVariables<'a> {
    /// Fills in all texts in a value. `path` is its path, for errors.
    fn fill(&self, value: &mut Value, path: &str) -> Result<(), String> {
        match value {
            Value::String(text) => *text = self.text(text).map_err(|wrong| format!("{path}: {wrong}"))?,
            Value::Array(list) => list.iter_mut().try_for_each(|value| self.fill(value, path))?,
            Value::Object(fields) => {
                fields.iter_mut().try_for_each(|(name, value)| self.fill(value, &format!("{path}.{name}")))?;
            }
            _ => {}
        }
        Ok(())
    }

    fn text(&self, text: &str) -> Result<String, String> {
        let (mut filled, mut rest) = (String::new(), text);
        while let Some((before, after)) = rest.split_once("${") {
            filled.push_str(before);
            if before.ends_with('$') {
                filled.push('{');
                rest = after;
                continue;
            }
            let (part, after) = after.split_once('}').ok_or_else(|| format!("a }} is missing in {text:?}"))?;
            filled.push_str(self.part(part.trim()).ok_or_else(|| {
                format!(
                    "there is no ${{{part}}}: there are name.full, name.prefix, name.suffix, agent.segment and match(N)"
                )
            })?);
            rest = after;
        }
        Ok(filled + rest)
    }

    fn part(&self, name: &str) -> Option<&str> {
        Some(match name {
            "name.full" => self.full,
            "name.prefix" => self.prefix,
            "name.suffix" => self.suffix,
            // quorate has no network segments.
            "agent.segment" => "",
            _ => {
                let group: usize = name.strip_prefix("match(")?.strip_suffix(')')?.trim().parse().ok()?;
                self.groups.as_ref().and_then(|groups| groups.get(group)).map_or("", |group| group.as_str())
            }
        })
    }
}
