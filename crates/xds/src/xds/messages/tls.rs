//! The settings of TLS, and the secrets that they name.

use super::{Any, ConfigSource, StringMatcher};

messages! {
    TransportSocket {
        1 name: String = (string),
        3 typed_config: Option<Any> = (message, optional),
    }
    UpstreamTlsContext = "envoy.extensions.transport_sockets.tls.v3.UpstreamTlsContext" {
        1 common_tls_context: Option<CommonTlsContext> = (message, optional),
        4 max_session_keys: Option<u32> = (message, optional),
    }
    DownstreamTlsContext = "envoy.extensions.transport_sockets.tls.v3.DownstreamTlsContext" {
        1 common_tls_context: Option<CommonTlsContext> = (message, optional),
        2 require_client_certificate: Option<bool> = (message, optional),
        7 disable_stateless_session_resumption: bool = (bool),
        10 disable_stateful_session_resumption: bool = (bool),
    }
    CommonTlsContext {
        1 tls_params: Option<TlsParameters> = (message, optional),
        4 alpn_protocols: Vec<String> = (string, repeated),
        6 tls_certificate_sds_secret_configs: Vec<SdsSecretConfig> = (message, repeated),
        8 combined_validation_context: Option<CombinedValidationContext> = (message, optional),
    }
    TlsParameters {
        1 tls_minimum_protocol_version: i32 = (int32),
        2 tls_maximum_protocol_version: i32 = (int32),
        3 cipher_suites: Vec<String> = (string, repeated),
    }
    SdsSecretConfig {
        1 name: String = (string),
        2 sds_config: Option<ConfigSource> = (message, optional),
    }
    CombinedValidationContext {
        1 default_validation_context: Option<CertificateValidationContext> = (message, optional),
        2 validation_context_sds_secret_config: Option<SdsSecretConfig> = (message, optional),
    }
    CertificateValidationContext {
        1 trusted_ca: Option<DataSource> = (message, optional),
        /// One of them must match. An empty list accepts every name.
        15 match_typed_subject_alt_names: Vec<SubjectAltNameMatcher> = (message, repeated),
    }
    SubjectAltNameMatcher {
        1 san_type: i32 = (int32),
        2 matcher: Option<StringMatcher> = (message, optional),
    }

    Secret = "envoy.extensions.transport_sockets.tls.v3.Secret" {
        1 name: String = (string),
        2 tls_certificate: Option<TlsCertificate> = (message, optional),
        4 validation_context: Option<CertificateValidationContext> = (message, optional),
    }
    TlsCertificate {
        1 certificate_chain: Option<DataSource> = (message, optional),
        2 private_key: Option<DataSource> = (message, optional),
    }
    DataSource {
        3 inline_string: String = (string),
    }
}
