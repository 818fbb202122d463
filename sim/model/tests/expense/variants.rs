//! Derives large requests from a small one: by each declared parameter, and by each text, list and map of its body.

use quorate_node::http::parameters::{COMMON, FRESH, ParameterType};
use quorate_node::http::routes::HttpRoute;
use serde_json::{Value, json};

use crate::script::{self, Step};

/// A little less than the largest body of Consul's API.
pub const BODY_BYTES: usize = 480 << 10;
/// A little less than the objects that a body may have.
const MAX_ITEMS: usize = 16_000;
/// Deep enough for each type, but not for a type that contains itself.
const DEPTH: usize = 7;

/// The step with each value of each parameter, and with a long name in its path. Each has the name of its parameter.
pub fn parameters(route: &HttpRoute, step: &Step) -> Vec<(&'static str, Step)> {
    let (given, mut variants) = (script::section("seeds.txt", "parameters"), Vec::new());
    let declared = route.parameters.iter().copied().flatten().chain(COMMON.iter().filter(|it| it.name == "pretty"));
    // These only choose the server and the moment.
    let declared = declared.filter(|it| !FRESH.contains(it) && it.name != "wait");
    let query = step.target.split_once('?').map_or("", |(_, query)| query);
    for parameter in declared.filter(|it| !query.split(['&', '=']).any(|name| name == it.name)) {
        let name = parameter.name;
        let mut pairs = Vec::from_iter(given.iter().filter(|pair| pair.split('=').next() == Some(name)).cloned());
        if pairs.is_empty() {
            pairs.push(match parameter.kind {
                ParameterType::Flag => name.into(),
                ParameterType::Number => format!("{name}=10000"),
                ParameterType::Text => format!("{name}=<x:4000>"),
                ParameterType::Texts => format!("<repeat:500:{name}=k#:v&>"),
                ParameterType::Duration => format!("{name}=1s"),
            });
        }
        let with = |pair| Step { target: format!("{}?{pair}&{query}", step.path()), ..step.clone() };
        variants.extend(pairs.into_iter().map(|pair| (name, with(pair))));
    }
    if route.path.ends_with('}') {
        variants.push(("", Step { target: format!("{}<x:4000>?{query}", step.path()), ..step.clone() }));
    }
    variants
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum Segment {
    Field(String),
    Item(usize),
}

/// A place in a body that can grow.
#[derive(Debug, Clone)]
pub struct Site {
    pub path: Vec<Segment>,
    shape: Shape,
    /// Otherwise only the schema has it.
    pub is_in_seed: bool,
}

#[derive(Debug, Clone)]
enum Shape {
    Text(String),
    /// With the JSON of an item.
    List(String),
    Map(String),
}

impl Site {
    pub fn is_collection(&self) -> bool {
        !matches!(self.shape, Shape::Text(_))
    }

    /// The largest size at which it has at most so many bytes.
    pub fn largest(&self, bytes: usize) -> usize {
        match &self.shape {
            Shape::Text(_) => bytes / 4 * 3,
            Shape::List(item) | Shape::Map(item) => (bytes / (item.len() + 16)).min(MAX_ITEMS),
        }
    }

    /// Rising sizes, each at or just below a usual limit.
    pub fn sizes(&self) -> [usize; 4] {
        let largest = self.largest(BODY_BYTES);
        if self.is_collection() { [60, 120, largest.min(4_000), largest] } else { [100, 4_000, 60_000, largest] }
    }

    /// Sizes multiply only if neither contains the other. Otherwise the body grows as much as their product.
    pub fn is_beside(&self, other: &Site) -> bool {
        !self.path.starts_with(&other.path) && !other.path.starts_with(&self.path)
    }

    fn inflated(&self, size: usize) -> String {
        match &self.shape {
            Shape::Text(text) => match text.strip_prefix("<base64:") {
                Some(rest) => json!(format!("<base64:{}<x:{size}>>", &rest[..rest.len() - 1])).to_string(),
                None => json!(format!("{text}<x:{size}>")).to_string(),
            },
            Shape::List(item) => format!("[<list:{size}:{item}>]"),
            Shape::Map(value) => format!("{{<list:{size}:\"k#\":{value}>}}"),
        }
    }
}

/// The step with these sites at these sizes.
pub fn inflate(step: &Step, sizes: &[(&Site, usize)]) -> Step {
    let Ok(mut body) = serde_json::from_str::<Value>(&step.body) else {
        return Step { body: format!("{}<x:{}>", step.body, sizes[0].1), ..step.clone() };
    };
    for (number, (site, _)) in sizes.iter().enumerate() {
        *site.path.iter().fold(&mut body, descend) = json!(format!("@{number}@"));
    }
    let fill = |body: String, (number, (site, size)): (usize, &(&Site, usize))| {
        body.replace(&format!("\"@{number}@\""), &site.inflated(*size))
    };
    Step { body: sizes.iter().enumerate().fold(body.to_string(), fill), ..step.clone() }
}

fn descend<'a>(value: &'a mut Value, segment: &Segment) -> &'a mut Value {
    match segment {
        Segment::Field(name) => &mut value[name],
        Segment::Item(index) => {
            if value[index].is_null() {
                *value = json!([null]);
            }
            &mut value[index]
        }
    }
}

/// The sites of a step's body, and those that the OpenAPI document adds for its route.
pub fn sites(step: &Step, route: Option<&HttpRoute>, document: &Value) -> Vec<Site> {
    let Ok(seed) = serde_json::from_str::<Value>(&step.body) else {
        let whole = Site { path: Vec::new(), shape: Shape::Text(String::new()), is_in_seed: true };
        return Vec::from_iter((!step.body.is_empty()).then_some(whole));
    };
    let schema = route.map_or(&Value::Null, |route| {
        let operation = &document["paths"][route.path.replace("{*", "{")][route.method.as_str().to_lowercase()];
        &operation["requestBody"]["content"]["application/json"]["schema"]
    });
    let mut walk = Walk { document, sites: Vec::new() };
    walk.visit(Vec::new(), &seed, schema);
    walk.sites
}

struct Walk<'a> {
    document: &'a Value,
    sites: Vec<Site>,
}

impl<'a> Walk<'a> {
    /// Follows references. Of several alternatives, it takes the one of the seed's kind.
    fn resolve(&self, schema: &'a Value, seed: &Value) -> &'a Value {
        if let Some(reference) = schema["$ref"].as_str() {
            return self.resolve(self.document.pointer(&reference[1..]).unwrap(), seed);
        }
        let Some(alternatives) = schema["allOf"].as_array().or(schema["anyOf"].as_array()) else { return schema };
        let mut alternatives = alternatives.iter().map(|alternative| self.resolve(alternative, seed));
        let of_kind = alternatives.clone().find(|it| it["properties"]["Kind"]["enum"][0] == seed["Kind"]);
        of_kind.or(alternatives.next()).unwrap()
    }

    /// An item for a collection that the seed lacks. An object gets its first text.
    fn item(&self, schema: &'a Value) -> Value {
        let schema = self.resolve(schema, &Value::Null);
        match schema["type"].as_str() {
            Some("object") => {
                let fields = schema["properties"].as_object().into_iter().flatten();
                fields.filter(|(_, it)| it["type"] == "string").take(1).map(|(name, _)| (name.clone(), "v#")).collect()
            }
            Some("array") => json!([self.item(&schema["items"])]),
            Some("integer" | "number") => json!(1),
            _ => json!("v#"),
        }
    }

    fn visit(&mut self, path: Vec<Segment>, seed: &Value, schema: &'a Value) {
        if path.len() > DEPTH {
            return;
        }
        let schema = self.resolve(schema, seed);
        let below = |segment| [&path[..], &[segment]].concat();
        let is = |kind: &str| seed.is_null() && schema["type"] == kind;
        let shape = if seed.is_string() || is("string") {
            Shape::Text(seed.as_str().unwrap_or_default().into())
        } else if seed.is_array() || is("array") {
            for index in 0..seed.as_array().map_or(1, Vec::len) {
                self.visit(below(Segment::Item(index)), &seed[index], &schema["items"]);
            }
            Shape::List(seed.get(0).cloned().unwrap_or_else(|| self.item(&schema["items"])).to_string())
        } else if schema["type"] == "object" && schema["properties"].is_null() {
            let value = seed.as_object().and_then(|pairs| pairs.values().next()).cloned();
            let value = value.unwrap_or_else(|| self.item(&schema["additionalProperties"]));
            self.visit(below(Segment::Field("k".into())), &value, &Value::Null);
            if let Some(site) = self.sites.last_mut().filter(|site| site.path.starts_with(&path)) {
                site.is_in_seed = false;
            }
            Shape::Map(value.to_string())
        } else {
            let given = seed.as_object().into_iter().flat_map(|fields| fields.keys());
            let declared = schema["properties"].as_object().into_iter().flat_map(|fields| fields.keys());
            for name in given.chain(declared.filter(|name| seed.get(name).is_none())) {
                self.visit(below(Segment::Field(name.clone())), &seed[name], &schema["properties"][name]);
            }
            return;
        };
        self.sites.push(Site { path, shape, is_in_seed: !seed.is_null() });
    }
}
