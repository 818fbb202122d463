//! The messages that several types of resources use.

use super::Any;

/// `ApiVersion.V3`
const API_V3: i32 = 2;

messages! {
    Empty {}
    Duration {
        1 seconds: i64 = (int64),
        2 nanos: i32 = (int32),
    }
    /// Where a client gets a resource that another one names.
    ConfigSource {
        3 ads: Option<Empty> = (message, optional),
        4 initial_fetch_timeout: Option<Duration> = (message, optional),
        6 resource_api_version: i32 = (int32),
    }
    Address {
        1 socket_address: Option<SocketAddress> = (message, optional),
        2 pipe: Option<Pipe> = (message, optional),
    }
    SocketAddress {
        2 address: String = (string),
        3 port_value: Option<u32> = (uint32, optional),
        6 ipv4_compat: bool = (bool),
    }
    /// A Unix socket.
    Pipe {
        1 path: String = (string),
        2 mode: u32 = (uint32),
    }
    /// A `TypedExtensionConfig`.
    Extension {
        1 name: String = (string),
        2 typed_config: Option<Any> = (message, optional),
    }
    StringMatcher {
        1 exact: Option<String> = (string, optional),
        2 prefix: Option<String> = (string, optional),
        3 suffix: Option<String> = (string, optional),
        5 safe_regex: Option<RegexMatcher> = (message, optional),
        6 ignore_case: bool = (bool),
        7 contains: Option<String> = (string, optional),
    }
    /// It must match the whole text.
    RegexMatcher {
        2 regex: String = (string),
    }
}

impl From<std::time::Duration> for Duration {
    fn from(time: std::time::Duration) -> Self {
        // Envoy rejects a time whose nanoseconds do not fit into 64 bits.
        Duration { seconds: time.as_secs().min(u32::MAX.into()) as i64, nanos: time.subsec_nanos() as i32 }
    }
}

impl ConfigSource {
    /// The same stream. It has no timeout, after which Envoy would take an unknown resource for an empty one.
    pub fn aggregated() -> ConfigSource {
        ConfigSource {
            ads: Some(Empty {}),
            initial_fetch_timeout: Some(Duration::default()),
            resource_api_version: API_V3,
        }
    }
}

impl Address {
    pub fn tcp(host: String, port: u16) -> Address {
        let socket_address = SocketAddress { address: host, port_value: Some(port.into()), ipv4_compat: false };
        Address { socket_address: Some(socket_address), pipe: None }
    }

    pub fn unix(path: &str, mode: u32) -> Address {
        Address { socket_address: None, pipe: Some(Pipe { path: path.into(), mode }) }
    }
}

impl StringMatcher {
    pub fn equal_to(text: String) -> StringMatcher {
        StringMatcher { exact: Some(text), ..StringMatcher::default() }
    }

    pub fn regex(regex: String) -> StringMatcher {
        StringMatcher { safe_regex: Some(RegexMatcher { regex }), ..StringMatcher::default() }
    }
}
