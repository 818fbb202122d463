//! Turns the `Match` of a route into the condition that a client tests.

use serde_json::Value;

use super::reader::{items, text};
use crate::xds::messages::{HeaderMatcher, QueryParameterMatcher, RegexMatcher, RouteMatch, StringMatcher};

pub(super) fn everything() -> RouteMatch {
    RouteMatch { prefix: Some(String::new()), ..RouteMatch::default() }
}

/// `http` is the `Match.HTTP` of a valid route.
pub(super) fn for_envoy(http: &Value) -> RouteMatch {
    let mut matched = path_and_headers(http);
    let methods = Vec::from_iter(items(&http["Methods"]).iter().map(|method| text(method).to_ascii_uppercase()));
    if !methods.is_empty() {
        let string_match = Some(StringMatcher::regex(methods.join("|")));
        matched.headers.push(HeaderMatcher { name: ":method".into(), string_match, ..HeaderMatcher::default() });
    }
    for parameter in items(&http["QueryParam"]) {
        matched.query_parameters.push(QueryParameterMatcher {
            name: text(&parameter["Name"]).into(),
            string_match: string_matcher(parameter),
            present_match: parameter["Present"].as_bool(),
        });
    }
    matched
}

/// `None` if no call can match. Each is a POST without a query. A condition that gRPC cannot test is left out, so the
/// route must then fail its calls: see [`hidden_from_grpc`].
pub(super) fn for_grpc(http: &Value) -> Option<RouteMatch> {
    let methods = items(&http["Methods"]);
    let takes_post = methods.is_empty() || methods.iter().any(|method| text(method).eq_ignore_ascii_case("POST"));
    let mut matched = path_and_headers(http);
    matched.headers.retain(|header| !is_hidden(&header.name));
    (takes_post && items(&http["QueryParam"]).is_empty()).then_some(matched)
}

/// The first header of the conditions that gRPC's routing takes for absent, although a call can have it.
pub(super) fn hidden_from_grpc(http: &Value) -> Option<&str> {
    items(&http["Header"]).iter().map(|header| text(&header["Name"])).find(|name| is_hidden(name))
}

/// The transport adds most of these after the routing.
fn is_hidden(header: &str) -> bool {
    let name = header.to_ascii_lowercase();
    name.starts_with(':')
        || name.starts_with("grpc-")
        || name.ends_with("-bin")
        || ["host", "te", "user-agent"].contains(&&*name)
}

fn path_and_headers(http: &Value) -> RouteMatch {
    let ignores_case = http["CaseInsensitive"] == true;
    let mut matched = RouteMatch { case_sensitive: ignores_case.then_some(false), ..RouteMatch::default() };
    match (http["PathExact"].as_str(), http["PathRegex"].as_str()) {
        (Some(path), _) => matched.path = Some(path.into()),
        (_, Some(regex)) => matched.safe_regex = Some(RegexMatcher { regex: with_case(regex, ignores_case) }),
        _ => matched.prefix = Some(text(&http["PathPrefix"]).into()),
    }
    for header in items(&http["Header"]) {
        matched.headers.push(HeaderMatcher {
            // gRPC looks the name up as it is, among keys in lower case.
            name: text(&header["Name"]).to_ascii_lowercase(),
            present_match: header["Present"].as_bool(),
            invert_match: header["Invert"] == true,
            string_match: string_matcher(header),
        });
    }
    matched
}

/// `None` if the condition is `Present`.
fn string_matcher(condition: &Value) -> Option<StringMatcher> {
    let ignore_case = condition["IgnoreCase"] == true;
    if let Some(regex) = condition["Regex"].as_str() {
        return Some(StringMatcher::regex(with_case(regex, ignore_case)));
    }
    let [exact, prefix, suffix, contains] =
        ["Exact", "Prefix", "Suffix", "Contains"].map(|field| condition[field].as_str().map(String::from));
    condition["Present"].is_null().then_some(StringMatcher {
        exact,
        prefix,
        suffix,
        contains,
        ignore_case,
        safe_regex: None,
    })
}

/// The clients' own flags for case have no effect on a regular expression.
fn with_case(regex: &str, ignores_case: bool) -> String {
    if ignores_case { format!("(?i){regex}") } else { regex.into() }
}
