//! Draws expressions for the parameter `filter`, with every operator. `model/filter.rs` evaluates them.

use self::Kind::{List, Map, Scalar, Text};
use super::draw::RandomDraw;
use crate::choose::Choose;

#[derive(Clone, Copy)]
pub enum Kind {
    Text,
    /// A number or a boolean.
    Scalar,
    List,
    Map,
}

/// Fields of a row, each with a value, an element or a key that some rows have.
pub type Fields = &'static [(&'static str, Kind, &'static str)];

pub const NODE: Fields =
    &[("Node", Text, "gen-a"), ("Address", Text, "10.8.0.1"), ("Meta", Map, "zone"), ("Meta.rack", Text, "1")];
pub const SERVICE: Fields = &[
    ("Service", Text, "gen-web"),
    ("Tags", List, "blue"),
    ("Meta", Map, "rack"),
    ("Meta.zone", Text, "1"),
    ("Port", Scalar, "80"),
    ("Connect.Native", Scalar, "true"),
];
pub const CHECK: Fields = &[
    ("CheckID", Text, "gen-c1"),
    ("Status", Text, "passing"),
    ("Output", Text, "slow"),
    ("ServiceTags", List, "blue"),
];
pub const INSTANCE: Fields = &[
    ("NodeMeta.rack", Text, "1"),
    ("ServiceID", Text, "gen-i1"),
    ("ServiceTags", List, "Green"),
    ("ServiceMeta", Map, "zone"),
    ("ServicePort", Scalar, "80"),
];
pub const HEALTH: Fields = &[
    ("Node.Meta", Map, "rack"),
    ("Service.ID", Text, "gen-i1"),
    ("Service.Tags", List, "blue"),
    ("Checks.Status", Text, "passing"),
    ("Checks.ServiceTags", List, "Green"),
];
pub const CONFIG_ENTRY: Fields = &[("Name", Text, "gen-web"), ("Meta", Map, "rack"), ("Meta.zone", Text, "1")];
pub const INTENTION: Fields =
    &[("SourceName", Text, "gen-web"), ("Action", Text, "allow"), ("Precedence", Scalar, "9")];
pub const AGENT_SERVICE: Fields =
    &[("Service", Text, "own-web"), ("Tags", List, "blue"), ("Meta", Map, "version"), ("Port", Scalar, "65535")];
pub const AGENT_CHECK: Fields = &[("Status", Text, "critical"), ("Notes", Text, "a"), ("ServiceTags", List, "blue")];

impl RandomDraw<'_> {
    /// Adds a filter on these fields, or none.
    pub fn filtered(&mut self, fields: Fields) -> &mut Self {
        let join = |operator: &str, part: &dyn Fn() -> String| {
            Vec::from_iter((0..self.pick(&[1, 1, 2])).map(|_| part())).join(operator)
        };
        let negation = || format!("{}{}", self.pick(&["", "", "not "]), self.comparison(fields));
        let any = join(" or ", &|| join(" and ", &negation));
        let filter = if self.chance(15) { format!("not ({any})") } else { any };
        self.maybe(30, "filter", &[&filter])
    }

    fn comparison(&self, fields: Fields) -> String {
        let (field, kind, value) = self.pick(fields);
        let (equal, not) = self.pick(&[("==", ""), ("!=", "not ")]);
        let end = &value[value.len() / 2..];
        match (kind, self.below(4)) {
            (Scalar, _) => format!("{field} {equal} {value}"),
            (Text, 0) => format!("{field} {not}contains \"{end}\""),
            (Text, 1) => format!("{field} {not}matches `{end}$`"),
            (Text, _) => format!("{field} {equal} \"{value}\""),
            (List, 0) => format!("{field} is {not}empty"),
            (List | Map, 1) => format!("{field} {not}contains {value}"),
            (List | Map, _) => format!("{value} {not}in {field}"),
        }
    }
}
