//! Reads the path, the parameters and the headers of a request. Errors have Consul's texts.
//!
//! Two rules differ from Consul on purpose. First, a `%` that does not begin an escape is refused. Go drops such a
//! parameter, and without its `cas` a conditional write would become unconditional. Second, a key is taken from the raw
//! path, decoded exactly once and never cleaned, so every byte string can be a key.

use std::borrow::Cow;
use std::ops::Range;
use std::time::Duration;

use http::{HeaderMap, HeaderName, StatusCode, Uri};

use super::middleware::target;
use super::parameters::{COMMON, ParameterType, QueryParameterSpec};
use super::server::reply::HttpError;
use crate::api::duration::GoDuration;
use crate::limits;
use crate::state::{Key, RequestId};
use crate::store::{ReadConsistency, ReadOptions};

/// Identifies a write, so that the client can safely repeat it (R3): `<uuid>/<sequence>[/<acknowledged-below>]`.
pub const REQUEST_ID: HeaderName = HeaderName::from_static("x-quorate-request-id");

/// Everything under this path is a key.
pub const KV: &str = "/v1/kv/";

/// Decodes `%41`, and with `plus` also `+` as a space. Borrows the text if there is nothing to decode.
fn decode(text: &str, plus: bool) -> Result<Cow<'_, [u8]>, HttpError> {
    let bytes = text.as_bytes();
    if !bytes.iter().any(|byte| *byte == b'%' || (plus && *byte == b'+')) {
        return Ok(Cow::Borrowed(bytes));
    }
    let digit = |at: usize| bytes.get(at).and_then(|byte| char::from(*byte).to_digit(16));
    let mut decoded = Vec::with_capacity(bytes.len());
    let mut at = 0;
    while let Some(byte) = bytes.get(at) {
        match byte {
            b'%' => {
                let (Some(high), Some(low)) = (digit(at + 1), digit(at + 2)) else {
                    return Err(HttpError::bad_request(
                        "Invalid URL: \"%\" must be followed by two hexadecimal digits; write the sign itself as %25",
                    ));
                };
                decoded.push((high * 16 + low) as u8);
                at += 3;
            }
            b'+' if plus => {
                decoded.push(b' ');
                at += 1;
            }
            byte => {
                decoded.push(*byte);
                at += 1;
            }
        }
    }
    Ok(Cow::Owned(decoded))
}

/// The key: the part of the raw path after `/v1/kv/`, decoded once. Can be empty.
pub fn key(uri: &Uri) -> Result<Key, HttpError> {
    key_after(uri, KV)
}

/// The key after a route.
pub fn key_after(uri: &Uri, route: &str) -> Result<Key, HttpError> {
    bounded(&decode(uri.path().strip_prefix(route).unwrap_or_default(), false)?)
}

/// Checks the length of a key or a prefix.
pub fn bounded(key: &[u8]) -> Result<Key, HttpError> {
    if key.len() > limits::MAX_KEY {
        let text = format!("Key too long: {} bytes, the limit is {}", key.len(), limits::MAX_KEY);
        return Err(HttpError::new(StatusCode::URI_TOO_LONG, text));
    }
    Ok(Key::from(key))
}

/// The rest of the path after a route, as text, decoded once. Can be empty.
pub fn rest(uri: &Uri, route: &str) -> Result<String, HttpError> {
    let bytes = decode(uri.path().strip_prefix(route).unwrap_or_default(), false)?;
    String::from_utf8(bytes.into_owned()).map_err(|_| HttpError::bad_request("Invalid URL: the name is not UTF-8"))
}

/// Whether a part of a query string contains a token. The name may be percent-encoded.
pub fn is_token(part: &str) -> bool {
    gives(part, "token")
}

/// Whether a part of a query string contains a token or a campaign's candidate.
pub fn is_secret(part: &str) -> bool {
    is_token(part) || gives(part, "candidate")
}

/// Whether a part of a query string gives this parameter a value.
fn gives(part: &str, parameter: &str) -> bool {
    let given = part.split_once('=').filter(|(_, value)| !value.is_empty());
    given.is_some_and(|(name, _)| decode(name, true).is_ok_and(|name| *name == *parameter.as_bytes()))
}

/// The elements of a header with a list.
pub fn listed(headers: &HeaderMap, name: HeaderName) -> impl Iterator<Item = &str> {
    headers.get_all(name).iter().filter_map(|value| value.to_str().ok()).flat_map(|value| value.split(','))
}

/// The request id of the client, if it sent one. An id without `born` counts as new, and gets `newest`.
pub fn request_id(headers: &HeaderMap, newest: u64) -> Result<Option<RequestId>, HttpError> {
    let Some(value) = headers.get(REQUEST_ID) else { return Ok(None) };
    let parsed = value.to_str().ok().and_then(|text| parse_request_id(text, newest));
    parsed.map(Some).ok_or_else(|| {
        HttpError::bad_request(
            "Invalid X-Quorate-Request-Id: expected <uuid>/<sequence>[/<acknowledged-below>[/<born>]], the sequence \
             from 1 and the number after it not above it",
        )
    })
}

/// Why the client writes. Empty if it does not say.
pub fn message(headers: &HeaderMap) -> Result<String, HttpError> {
    const MESSAGE: HeaderName = HeaderName::from_static(crate::api::folder::MESSAGE_HEADER);
    let Some(value) = headers.get(MESSAGE) else { return Ok(String::new()) };
    let text = percent_encoding::percent_decode(value.as_bytes()).decode_utf8().ok();
    text.filter(|text| text.len() <= limits::MAX_MESSAGE).map(Cow::into_owned).ok_or_else(|| {
        let max = limits::MAX_MESSAGE;
        HttpError::bad_request(format!(
            "Invalid X-Quorate-Message: expected percent-encoded UTF-8 of at most {max} bytes"
        ))
    })
}

fn parse_request_id(text: &str, newest: u64) -> Option<RequestId> {
    let mut parts = text.split('/');
    let incarnation = uuid::Uuid::try_parse(parts.next()?).ok()?;
    let sequence = number(parts.next()?)?;
    let acknowledged_below = parts.next().map_or(Some(0), number)?;
    let born = parts.next().map_or(Some(newest), number)?;
    let sound = sequence >= 1 && acknowledged_below <= sequence && parts.next().is_none();
    sound.then_some(RequestId { incarnation, born, sequence, acknowledged_below })
}

/// Parses an unsigned decimal. Unlike Rust's parser, Go's does not accept a `+`.
fn number(text: &str) -> Option<u64> {
    if text.starts_with('+') { None } else { text.parse().ok() }
}

/// The query parameters. If a name is repeated, the first value counts.
pub struct QueryParams {
    /// All names and values, decoded, one after the other.
    decoded: Vec<u8>,
    /// The ranges of each name and its value in `decoded`.
    ranges: Vec<(Range<usize>, Range<usize>)>,
    /// The parameters that the route declares.
    declared: &'static [&'static [QueryParameterSpec]],
    /// See [`QueryParams::honour_false`].
    honours_false: bool,
}

impl QueryParams {
    /// Parses what follows the `?`.
    pub fn parse(raw: &str, declared: &'static [&'static [QueryParameterSpec]]) -> Result<Self, HttpError> {
        let mut query = QueryParams { decoded: Vec::new(), ranges: Vec::new(), declared, honours_false: false };
        for part in raw.split('&').filter(|part| !part.is_empty()) {
            if query.ranges.len() == limits::MAX_PARAMETERS {
                let text = format!("Too many query parameters: the limit is {}", limits::MAX_PARAMETERS);
                return Err(HttpError::bad_request(text));
            }
            let (name, value) = part.split_once('=').unwrap_or((part, ""));
            let ranges = (query.push(name)?, query.push(value)?);
            query.ranges.push(ranges);
        }
        Ok(query)
    }

    fn push(&mut self, text: &str) -> Result<Range<usize>, HttpError> {
        let start = self.decoded.len();
        self.decoded.extend_from_slice(&decode(text, true)?);
        Ok(start..self.decoded.len())
    }

    fn kind(&self, name: &str) -> Option<ParameterType> {
        let mut declared = [COMMON].iter().chain(self.declared).copied().flatten();
        declared.find(|parameter| parameter.name == name).map(|parameter| parameter.kind)
    }

    /// Makes a flag that is `false` count as missing. That is for writes: Consul's reads take any value for true.
    pub(super) fn honour_false(&mut self) {
        self.honours_false = true;
    }

    /// The names and values of all parameters.
    pub(super) fn pairs(&self) -> impl Iterator<Item = (&[u8], &[u8])> {
        self.ranges.iter().map(|(name, value)| (&self.decoded[name.clone()], &self.decoded[value.clone()]))
    }

    /// The values of a parameter, even if the route does not declare it.
    pub(super) fn sent(&self, name: &str) -> impl Iterator<Item = &[u8]> {
        let named =
            self.ranges.iter().filter(move |(name_range, _)| self.decoded[name_range.clone()] == *name.as_bytes());
        named.map(|(_, value)| &self.decoded[value.clone()])
    }

    /// The values of a parameter.
    fn values(&self, name: &str) -> impl Iterator<Item = &[u8]> {
        debug_assert!(self.kind(name).is_some(), "{name:?} is read, and the table of routes does not say so");
        self.sent(name)
    }

    /// Whether the parameter is there, also without a value.
    pub fn has(&self, name: &str) -> bool {
        let is_off = || self.kind(name) == Some(ParameterType::Flag) && matches!(self.switch(name), Ok(false));
        // `stale=false` is honoured in reads too, because the client has refused old data.
        self.bytes(name).is_some() && !((self.honours_false || name == "stale") && is_off())
    }

    /// The value. Empty if the parameter has none.
    pub fn bytes(&self, name: &str) -> Option<&[u8]> {
        self.values(name).next()
    }

    /// The value as text. Invalid UTF-8 becomes U+FFFD, which no parser of a value accepts.
    pub fn text(&self, name: &str) -> Option<Cow<'_, str>> {
        self.bytes(name).map(String::from_utf8_lossy)
    }

    /// All values of a parameter that can be repeated, as text.
    pub fn texts(&self, name: &str) -> impl Iterator<Item = String> {
        self.values(name).map(|value| String::from_utf8_lossy(value).into_owned())
    }

    /// A Boolean as Go reads it. A parameter without a value is true, a missing one is false.
    pub fn switch(&self, name: &str) -> Result<bool, HttpError> {
        match self.text(name).as_deref() {
            None | Some("false" | "0" | "f" | "F" | "FALSE" | "False") => Ok(false),
            Some("" | "true" | "1" | "t" | "T" | "TRUE" | "True") => Ok(true),
            Some(other) => {
                Err(HttpError::bad_request(format!("Invalid value for ?{name}: {other:?} is neither true nor false")))
            }
        }
    }

    /// The value as text, or `None` if it is empty. For parameters where `?name=` means the same as no parameter.
    fn filled(&self, name: &str) -> Option<Cow<'_, str>> {
        self.text(name).filter(|value| !value.is_empty())
    }

    /// A number of a write. Consul responds with 500 to an invalid or missing value.
    pub fn number(&self, name: &str) -> Result<Option<u64>, HttpError> {
        let Some(text) = self.text(name) else { return Ok(None) };
        let wrong = || HttpError::internal(format!("Invalid {name} {text:?}: expected an unsigned 64-bit number"));
        number(&text).map(Some).ok_or_else(wrong)
    }

    /// The index of a read.
    pub fn index(&self, name: &str) -> Result<Option<u64>, HttpError> {
        self.filled(name).map_or(Ok(None), |_| self.precondition(name))
    }

    /// An index that a write depends on. An empty one is refused, because it may be an unset variable of a script.
    pub(crate) fn precondition(&self, name: &str) -> Result<Option<u64>, HttpError> {
        let Some(text) = self.text(name) else { return Ok(None) };
        let wrong = || HttpError::bad_request(format!("Invalid {name} {text:?}: expected an index"));
        number(&text).map(Some).ok_or_else(wrong)
    }

    /// A duration above zero.
    pub fn life(&self, name: &str) -> Result<Option<Duration>, HttpError> {
        let Some(text) = self.text(name) else { return Ok(None) };
        let wrong =
            || HttpError::bad_request(format!("Invalid {name} {text:?}: expected a duration above zero, such as 30s"));
        positive(&text).ok().flatten().map(Some).ok_or_else(wrong)
    }

    /// Refuses parameters that cannot be used together.
    pub fn check_exclusive(&self, names: &[&str]) -> Result<(), HttpError> {
        let present: Vec<&str> = names.iter().copied().filter(|name| self.has(name)).collect();
        if present.len() < 2 {
            return Ok(());
        }
        Err(HttpError::bad_request(format!("Conflicting flags: {} exclude each other", present.join(" and "))))
    }

    /// Refuses namespaces and partitions. They belong to Consul Enterprise, and ignoring them would mix the data of
    /// tenants.
    pub fn check_tenancy(&self, headers: &HeaderMap) -> Result<(), HttpError> {
        const FEATURES: [(&str, &str, &str); 2] =
            [("ns", "X-Consul-Namespace", "Namespaces"), ("partition", "X-Consul-Partition", "Partitions")];
        for (parameter, header, feature) in FEATURES {
            // A request has few headers. Comparing their names costs less than parsing and hashing this one.
            if headers.iter().any(|(name, value)| name == header && !value.is_empty()) {
                let text = format!("Invalid header: \"{header}\" - {feature} are a Consul Enterprise feature");
                return Err(HttpError::bad_request(text));
            }
            if self.bytes(parameter).is_some_and(|value| !value.is_empty()) {
                let text =
                    format!("Invalid query parameter: \"{parameter}\" - {feature} are a Consul Enterprise feature");
                return Err(HttpError::bad_request(text));
            }
        }
        Ok(())
    }

    /// The datacenter that the request names. `datacenter` overrides `dc`.
    pub fn datacenter(&self) -> Option<Cow<'_, str>> {
        self.filled("datacenter").or_else(|| self.filled("dc"))
    }

    /// Refuses all datacenters but ours.
    pub fn check_datacenter(&self, ours: &str) -> Result<(), HttpError> {
        target::check_datacenter(&self.datacenter().unwrap_or_default(), ours)
    }

    /// How fresh the response must be, and how long it can wait for a change.
    pub fn read_options(&self) -> Result<ReadOptions, HttpError> {
        let wait = self.filled("wait").map(|text| positive(&text)).transpose();
        let wait = wait.map_err(|()| HttpError::bad_request("Invalid wait time"))?.flatten();
        let index = self.filled("index").map_or(Some(0), |text| number(&text));
        let index = index.ok_or_else(|| HttpError::bad_request("Invalid index"))?;
        Ok(ReadOptions { index, wait, ..self.freshness()? })
    }

    /// How fresh the response must be. `leader` and `cached` change nothing, because every response is at least as
    /// fresh.
    pub fn freshness(&self) -> Result<ReadOptions, HttpError> {
        let max_stale = self.filled("max_stale").map(|text| {
            positive(&text).map_err(|()| HttpError::bad_request(format!("Invalid max_stale value {text:?}")))
        });
        let max_stale = max_stale.transpose()?.flatten();
        let stale = self.has("stale") || max_stale.is_some();
        let consistency = match (self.has("consistent"), stale) {
            (true, true) => return Err(conflicting("stale")),
            (true, false) if self.sent("cached").next().is_some() => return Err(conflicting("cached")),
            (true, false) => ReadConsistency::Consistent,
            (false, true) => ReadConsistency::Stale,
            (false, false) => ReadConsistency::Default,
        };
        Ok(ReadOptions { consistency, max_stale, ..ReadOptions::default() })
    }
}

fn conflicting(weaker: &str) -> HttpError {
    HttpError::bad_request(format!("Cannot specify ?{weaker} with ?consistent, conflicting semantics."))
}

/// A duration, or `None` if it is zero or less, which Consul takes for "not given".
fn positive(text: &str) -> Result<Option<Duration>, ()> {
    let duration: GoDuration = text.parse().map_err(drop)?;
    Ok(duration.to_std().filter(|duration| !duration.is_zero()))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::super::parameters::{CACHED, FRESH, WAIT, flag};
    use super::*;

    const DECLARED: &[&[QueryParameterSpec]] = &[
        FRESH,
        WAIT,
        &[CACHED, flag("recurse", ""), flag("raw", ""), flag("keys", ""), flag("separator", "")],
        WRITES,
    ];
    const WRITES: &[QueryParameterSpec] = &[flag("cas", ""), flag("acquire", ""), flag("release", "")];

    fn parse(raw: &str) -> Result<QueryParams, HttpError> {
        QueryParams::parse(raw, DECLARED)
    }

    fn options(raw: &str) -> Result<ReadOptions, String> {
        parse(raw).and_then(|query| query.read_options()).map_err(|failure| failure.to_string())
    }

    #[test]
    fn bad_parameters_are_refused_with_consuls_texts() {
        let escape = "400 Invalid URL: \"%\" must be followed by two hexadecimal digits; write the sign itself as %25";
        let cases = [
            ("index=x", "400 Invalid index"),
            ("index=-1", "400 Invalid index"),
            ("index=+1", "400 Invalid index"),
            ("index=%2B1", "400 Invalid index"),
            ("index=1.5", "400 Invalid index"),
            ("index=18446744073709551616", "400 Invalid index"),
            ("index=%FF", "400 Invalid index"),
            ("index=1&wait=soon", "400 Invalid wait time"),
            ("wait=5", "400 Invalid wait time"),
            ("wait=--5s", "400 Invalid wait time"),
            ("wait=s&index=x", "400 Invalid wait time"),
            ("max_stale=old", "400 Invalid max_stale value \"old\""),
            ("stale&consistent", "400 Cannot specify ?stale with ?consistent, conflicting semantics."),
            ("max_stale=5s&consistent", "400 Cannot specify ?stale with ?consistent, conflicting semantics."),
            ("cached&consistent", "400 Cannot specify ?cached with ?consistent, conflicting semantics."),
            ("index=%", escape),
            ("index=%4", escape),
            ("index=%zz", escape),
            ("%g0=1", escape),
        ];
        for (raw, expected) in cases {
            assert_eq!(options(raw).unwrap_err(), expected, "{raw}");
        }
    }

    #[test]
    fn parameters_mean_what_consul_means_by_them() {
        let plain = ReadOptions::default();
        let stale = ReadOptions { consistency: ReadConsistency::Stale, ..plain.clone() };
        let five = Some(Duration::from_secs(5));
        let cases = [
            ("", plain.clone()),
            ("&&", plain.clone()),
            ("leader&cached&unknown=x&token=t", plain.clone()),
            ("index=&wait=&max_stale=", plain.clone()),
            ("index=0", plain.clone()),
            ("index=7&index=8", ReadOptions { index: 7, ..plain.clone() }),
            ("%69ndex=7", ReadOptions { index: 7, ..plain.clone() }),
            ("index=18446744073709551615", ReadOptions { index: u64::MAX, ..plain.clone() }),
            ("index=7&wait=5s", ReadOptions { index: 7, wait: five, ..plain.clone() }),
            ("wait=0s", plain.clone()),
            ("wait=-5s", plain.clone()),
            ("stale", stale.clone()),
            ("stale=false", plain.clone()),
            ("stale&leader", stale.clone()),
            ("max_stale=5s", ReadOptions { max_stale: five, ..stale }),
            ("max_stale=0s", plain.clone()),
            ("consistent", ReadOptions { consistency: ReadConsistency::Consistent, ..plain }),
        ];
        for (raw, expected) in cases {
            assert_eq!(format!("{:?}", options(raw).unwrap()), format!("{expected:?}"), "{raw}");
        }
    }

    #[test]
    fn plus_is_a_space_in_a_parameter_and_itself_in_a_key() {
        let query = parse("separator=a+b%2Bc").unwrap();
        assert_eq!(query.bytes("separator"), Some(&b"a b+c"[..]));
        assert_eq!(key(&Uri::from_static("/v1/kv/a+b")).unwrap().as_bytes(), b"a+b");
    }

    #[test]
    fn a_bare_parameter_is_present_and_empty() {
        let query = parse("recurse&raw=").unwrap();
        assert_eq!((query.bytes("recurse"), query.bytes("raw")), (Some(&b""[..]), Some(&b""[..])));
        assert!(!query.has("keys"));
    }

    #[test]
    #[should_panic(expected = "the table of routes does not say so")]
    fn a_parameter_that_no_route_declares_cannot_be_read() {
        parse("colour=red").unwrap().has("colour");
    }

    #[test]
    fn a_token_is_known_however_its_name_is_written() {
        assert!(["token=x", "%74oken=x", "%74%6f%6B%65n=%78"].into_iter().all(is_token));
        assert!(!["token", "token=", "tokens=x", "flags=token=x", "%7=x", ""].into_iter().any(is_token));
    }

    #[test]
    fn too_many_parameters_are_refused_before_they_are_stored() {
        let max = "a&".repeat(limits::MAX_PARAMETERS);
        assert!(parse(&max).is_ok());
        let failure = parse(&(max + "a")).err().unwrap();
        assert_eq!(failure.to_string(), "400 Too many query parameters: the limit is 256");
    }

    #[test]
    fn numbers_of_writes_are_refused_with_500() {
        for (raw, shown) in
            [("cas", ""), ("cas=x", "x"), ("cas=-1", "-1"), ("cas=99999999999999999999", "99999999999999999999")]
        {
            let failure = parse(raw).unwrap().number("cas").unwrap_err();
            assert_eq!(failure.to_string(), format!("500 Invalid cas {shown:?}: expected an unsigned 64-bit number"));
        }
        assert_eq!(parse("cas=0").unwrap().number("cas").unwrap(), Some(0));
        assert_eq!(parse("flags=0").unwrap().number("cas").unwrap(), None);
    }

    #[test]
    fn exclusive_parameters_conflict_only_when_two_are_there() {
        let check = |raw| parse(raw).unwrap().check_exclusive(&["cas", "acquire", "release"]);
        assert!(check("cas=1&flags=2").is_ok());
        assert_eq!(
            check("acquire=s&cas=1").unwrap_err().to_string(),
            "400 Conflicting flags: cas and acquire exclude each other"
        );
    }

    #[test]
    fn enterprise_tenancy_is_refused_wherever_it_is_named() {
        let headers = |name: Option<&'static str>| -> HeaderMap {
            name.into_iter().map(|name| (name.parse().unwrap(), "default".parse().unwrap())).collect()
        };
        let cases = [
            ("ns=a", None, "Invalid query parameter: \"ns\" - Namespaces are a Consul Enterprise feature"),
            (
                "partition=a",
                None,
                "Invalid query parameter: \"partition\" - Partitions are a Consul Enterprise feature",
            ),
            (
                "",
                Some("X-Consul-Namespace"),
                "Invalid header: \"X-Consul-Namespace\" - Namespaces are a Consul Enterprise feature",
            ),
            (
                "",
                Some("x-consul-partition"),
                "Invalid header: \"X-Consul-Partition\" - Partitions are a Consul Enterprise feature",
            ),
        ];
        for (raw, header, expected) in cases {
            let failure = parse(raw).unwrap().check_tenancy(&headers(header)).unwrap_err();
            assert_eq!(failure.to_string(), format!("400 {expected}"));
        }
        assert!(parse("ns=&partition").unwrap().check_tenancy(&headers(None)).is_ok());
    }

    #[test]
    fn only_our_datacenter_can_be_reached() {
        let check = |raw| parse(raw).unwrap().check_datacenter("dc1").map_err(|failure| failure.to_string());
        for ours in ["", "dc=", "dc=dc1", "dc=dc2&datacenter=dc1"] {
            assert_eq!(check(ours), Ok(()), "{ours}");
        }
        for other in ["dc=dc2", "dc=dc1&datacenter=dc2"] {
            assert_eq!(check(other), Err("500 No path to datacenter".into()), "{other}");
        }
    }

    #[test]
    fn a_key_is_the_raw_path_decoded_exactly_once() {
        let cases: [(&str, &[u8]); 11] = [
            ("/v1/kv/", b""),
            ("/v1/kv/a/b", b"a/b"),
            ("/v1/kv//a", b"/a"),
            ("/v1/kv/a//b/", b"a//b/"),
            ("/v1/kv/a/../b/./c", b"a/../b/./c"),
            ("/v1/kv/a%2Fb", b"a/b"),
            ("/v1/kv/a%252Fb", b"a%2Fb"),
            ("/v1/kv/%20a%20", b" a "),
            ("/v1/kv/%00%ff", b"\0\xff"),
            ("/v1/kv/%3fa%23", b"?a#"),
            ("/v1/kv//v1/kv/a", b"/v1/kv/a"),
        ];
        for (path, expected) in cases {
            assert_eq!(key(&path.parse().unwrap()).unwrap().as_bytes(), expected, "{path}");
        }
    }

    #[test]
    fn a_key_over_the_limit_or_badly_escaped_is_refused() {
        let path = |len: usize| format!("/v1/kv/{}", "%61".repeat(len)).parse::<Uri>().unwrap();
        assert_eq!(key(&path(limits::MAX_KEY)).unwrap().as_bytes().len(), limits::MAX_KEY);
        let failure = key(&path(limits::MAX_KEY + 1)).unwrap_err();
        assert_eq!(failure.to_string(), "414 Key too long: 8193 bytes, the limit is 8192");
        for bad in ["/v1/kv/%", "/v1/kv/%a", "/v1/kv/a%zzb"] {
            assert!(key(&bad.parse().unwrap()).unwrap_err().to_string().starts_with("400 Invalid URL"), "{bad}");
        }
    }

    #[test]
    fn a_request_id_is_read_or_refused_as_a_whole() {
        let uuid = "6ba7b810-9dad-11d1-80b4-00c04fd430c8";
        let parse = |text: &str| parse_request_id(text, 70).map(|id| (id.sequence, id.acknowledged_below, id.born));
        assert_eq!(parse(&format!("{uuid}/1")), Some((1, 0, 70)));
        assert_eq!(parse(&format!("{uuid}/7/7")), Some((7, 7, 70)));
        assert_eq!(parse(&format!("{uuid}/7/7/30")), Some((7, 7, 30)));
        for bad in ["", "/", "x/1", uuid] {
            assert_eq!(parse(bad), None, "{bad}");
        }
        for bad in ["", "0", "-1", "+1", "1/", "1/2", "1/x", "1/1/x", "1/1/1/1", "18446744073709551616"] {
            assert_eq!(parse(&format!("{uuid}/{bad}")), None, "{bad}");
        }
    }

    proptest! {
        #[test]
        fn any_bytes_survive_percent_encoding(bytes: Vec<u8>) {
            let encoded = percent_encoding::percent_encode(&bytes, percent_encoding::NON_ALPHANUMERIC).to_string();
            prop_assert_eq!(&decode(&encoded, false).unwrap()[..], &bytes[..]);
            prop_assert_eq!(&decode(&encoded, true).unwrap()[..], &bytes[..]);
        }

        #[test]
        fn no_query_panics(raw: String) {
            if let Ok(query) = parse(&raw) {
                let _ = query.read_options();
                let _ = query.number("cas");
            }
        }
    }
}
