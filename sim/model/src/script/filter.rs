//! Removes from a command's output what differs between runs, or is beside the point.

use std::sync::LazyLock;

use regex::Regex;
use serde_json::Value;

use super::Result;
use super::notation::Variables;
use super::player::NamedArguments;

/// A shorter value of a variable could occur by chance.
const DISTINCT: usize = 12;

static VOLATILE: LazyLock<[(Regex, &str); 7]> = LazyLock::new(|| {
    [
        (r"20[0-9]{2}-[0-9]{2}-[0-9]{2}T[0-9:.]+Z", "(time)"),
        (r"-----BEGIN ([A-Z ]+)-----[^-]*-----END [A-Z ]+-----", "($1)"),
        (r"[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}", "(id)"),
        (r"[0-9a-f]{2}(:[0-9a-f]{2}){7,}", "(hex)"),
        (r#""cluster_id":"[0-9]+","member_id":"[^"]+",|,"raft_term":"[0-9]+""#, ""),
        (r"\+quorate\.[0-9.]+", "+(version)"),
        (r"x{40,}", "x…"),
    ]
    .map(|(pattern, mask)| (Regex::new(pattern).expect("it is valid"), mask))
});

#[derive(Clone, Default)]
pub struct Filter {
    /// Fields that are left out, at any depth. `index` is also the index of the response.
    pub hidden: Vec<String>,
    /// If there are any, only these fields are shown.
    only: Vec<String>,
    /// Only the lines that match are shown.
    lines: Option<Regex>,
    /// Each match is shown as `…`.
    mask: Option<Regex>,
    is_sorted: bool,
}

impl Filter {
    pub fn with(&self, named: &mut NamedArguments) -> Result<Filter> {
        let [hidden, only] = ["hide", "only"]
            .map(|key| Vec::from_iter(named.take(key).iter().flat_map(|it| it.split(',')).map(String::from)));
        let [lines, mask] = ["lines", "mask"].map(|key| named.take(key).map(|it| Regex::new(&it)).transpose());
        let (hidden, is_sorted) = ([hidden, self.hidden.clone()].concat(), named.take("sorted").is_some());
        Ok(Filter { hidden, only, lines: lines?, mask: mask?, is_sorted })
    }

    pub fn apply(&self, output: &str, variables: &Variables) -> String {
        let mut lines = Vec::from_iter(output.lines().map(|line| self.line(line)));
        lines.retain(|line| self.lines.as_ref().is_none_or(|wanted| wanted.is_match(line)));
        if self.is_sorted {
            lines.sort_unstable();
        }
        let mut text = String::from_iter(lines.into_iter().map(|line| line + "\n"));
        for (name, value) in variables.iter().filter(|(_, value)| value.len() >= DISTINCT) {
            text = text.replace(value, &format!("<{name}>"));
        }
        let masks = VOLATILE.iter().map(|(pattern, mask)| (pattern, *mask)).chain(self.mask.iter().map(|it| (it, "…")));
        masks.fold(text, |text, (pattern, mask)| pattern.replace_all(&text, mask).into())
    }

    fn line(&self, line: &str) -> String {
        if let Ok(mut json @ (Value::Object(_) | Value::Array(_))) = serde_json::from_str(line) {
            self.prune(&mut json, self.only.is_empty());
            return json.to_string();
        }
        match line.split_once(" index=") {
            Some((status, _)) if self.hidden.iter().any(|name| name == "index") => status.into(),
            _ => line.into(),
        }
    }

    /// Returns whether anything of the value is wanted.
    fn prune(&self, json: &mut Value, is_wanted: bool) -> bool {
        match json {
            Value::Object(fields) => {
                fields.retain(|name, value| {
                    !self.hidden.contains(name) && self.prune(value, is_wanted || self.only.contains(name))
                });
                is_wanted || !fields.is_empty()
            }
            Value::Array(items) => {
                items.retain_mut(|item| self.prune(item, is_wanted));
                if self.is_sorted {
                    items.sort_by_cached_key(Value::to_string);
                }
                is_wanted || !items.is_empty()
            }
            _ => is_wanted,
        }
    }
}
