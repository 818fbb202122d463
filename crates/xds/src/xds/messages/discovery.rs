//! The requests and responses of the aggregated discovery service, in its state-of-the-world form.

use std::collections::BTreeMap;

use bytes::Bytes;

messages! {
    DiscoveryRequest {
        /// The last version that the client has accepted.
        1 version_info: String = (string),
        /// Only the first request of a stream must have it.
        2 node: Option<Node> = (message, optional),
        3 resource_names: Vec<String> = (string, repeated),
        4 type_url: String = (string),
        5 response_nonce: String = (string),
        /// Why the client has rejected the response with that nonce.
        6 error_detail: Option<Status> = (message, optional),
    }
    DiscoveryResponse {
        1 version_info: String = (string),
        2 resources: Vec<Any> = (message, repeated),
        4 type_url: String = (string),
        5 nonce: String = (string),
    }
    Any {
        1 type_url: String = (string),
        2 value: Bytes = (bytes = "bytes"),
    }
    Status {
        1 code: i32 = (int32),
        2 message: String = (string),
    }

    /// A client, as it describes itself.
    Node {
        1 id: String = (string),
        2 cluster: String = (string),
        3 metadata: Option<Struct> = (message, optional),
        6 user_agent_name: String = (string),
        /// gRPC sends this field, and Envoy the next.
        7 user_agent_version: String = (string),
        8 user_agent_build_version: Option<BuildVersion> = (message, optional),
        10 client_features: Vec<String> = (string, repeated),
    }
    BuildVersion {
        1 version: Option<SemanticVersion> = (message, optional),
    }
    SemanticVersion {
        1 major_number: u32 = (uint32),
        2 minor_number: u32 = (uint32),
        3 patch: u32 = (uint32),
    }
    Struct {
        1 fields: BTreeMap<String, Value> = (btree_map = "string, message"),
    }
    /// Structs and lists are skipped unread, so no input makes the parser recurse.
    Value {
        3 string_value: Option<String> = (string, optional),
        4 bool_value: Option<bool> = (bool, optional),
    }
}

impl Node {
    /// A string in the metadata.
    pub fn text(&self, key: &str) -> Option<&str> {
        self.metadata.as_ref()?.fields.get(key)?.string_value.as_deref()
    }

    /// Whether the metadata has `true` under this key.
    pub fn has_flag(&self, key: &str) -> bool {
        self.metadata.as_ref().and_then(|metadata| metadata.fields.get(key)?.bool_value) == Some(true)
    }

    /// The library or program with its version, such as `envoy 1.36.2`.
    pub fn user_agent(&self) -> String {
        let name = &self.user_agent_name;
        match self.user_agent_build_version.as_ref().and_then(|build| build.version.as_ref()) {
            Some(version) => format!("{name} {}.{}.{}", version.major_number, version.minor_number, version.patch),
            None => format!("{name} {}", self.user_agent_version).trim().into(),
        }
    }
}
