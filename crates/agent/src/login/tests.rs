//! Which keys of an issuer verify a JWT, and what an import says about methods and rules.

use std::sync::Arc;

use jsonwebtoken::{Algorithm, Header};
use serde_json::{Value, json};
use uuid::Uuid;

use super::keys::JwtKeySet;
use crate::import::ImportReport;
use crate::state::acl::{AclChange, AuthMethod, BindingRule, IndexedRow};
use crate::state::{ClusterChange, Command, CommandEntry, LogTime, State};

/// The modulus of an RSA key, and a JWT that it has signed with RS256.
const RSA_1024: (&str, &str) = (
    "1CHzpd7DxLusfFujctutgKFOlw22HOPHCj2xL_s5n0J-07HmLmgikGXBLv2kDgWvdsNFEewYWELWx9LwjM2r4UUjOQ-bovlxfiwKdzPl\
        905g41yesNrozWKO0r5WHLelAz7TAB1cKAZN-Nowfz8hC_3VJyy4MTJoBcDoKaIc-DM",
    "eyJhbGciOiJSUzI1NiJ9.eyJzdWIiOiJ3ZWIifQ.hN-gaxLHTFT0wOJ7e5cKib9rMtjCwr8mft_q3mdi-MVQf9dgyRHWnLduXczUhLO4\
        o099cChzsjF_oNvis2c4qFhahEh_-Xtk6N_7_DUUDePoo3vboGXBhnS6ljtgjut0wtidjrZndygdJoBaEd6hTmS5AN8HbYHpsvbMowVq\
        UzM",
);
const RSA_512: (&str, &str) = (
    "rXaL3WBrX2KInUz7P8GrQbRE9HVB6GxDI06WNEyFPLmK9fUmG71vvhvh2gksjJl7POPg6TYnBvA6619hqzSkSQ",
    "eyJhbGciOiJSUzI1NiJ9.eyJzdWIiOiJ3ZWIifQ.hKJRrDLHA7r0QEAx00wcfqclNoygKvpUSGJja7ZR4XNxjPwGBIX7hMN0pDlpk5lA\
        kRqLzJcMQPMA08S08WTerw",
);

fn jwk(modulus: &str, changes: Value) -> Value {
    let mut key = json!({"kty": "RSA", "kid": "one", "n": modulus, "e": "AQAB"});
    key.as_object_mut().unwrap().extend(changes.as_object().unwrap().clone());
    key
}

fn verify(keys: &[Value], jwt: &str, id: Option<&str>) -> Result<Value, String> {
    let mut header = Header::new(Algorithm::RS256);
    header.kid = id.map(String::from);
    JwtKeySet::of_jwks(&json!({"keys": keys}))?.verify(jwt, &header)
}

#[test]
fn a_key_verifies_only_what_its_issuer_has_made_it_for() {
    let (modulus, jwt) = RSA_1024;
    let padded = format!("{}=", modulus.replace('-', "+").replace('_', "/"));
    for (changes, id, works) in [
        (json!({"alg": "RS256", "use": "sig", "key_ops": ["verify"]}), Some("one"), true),
        (json!({"alg": "RSA", "x5c": "no list", "n": padded}), Some("one"), true),
        (json!({"kid": ""}), Some("one"), true),
        (json!({}), Some(""), true),
        (json!({}), None, true),
        (json!({}), Some("two"), false),
        (json!({"alg": "PS256"}), Some("one"), false),
        (json!({"alg": "RSA-OAEP-256"}), Some("one"), false),
        (json!({"use": "enc"}), Some("one"), false),
        (json!({"key_ops": ["encrypt"]}), Some("one"), false),
    ] {
        let claims = verify(&[jwk(modulus, changes.clone())], jwt, id).ok();
        assert_eq!(claims, works.then(|| json!({"sub": "web"})), "{changes} {id:?}");
    }
    assert!(verify(&[jwk(modulus, json!({"alg": "PS256"}))], jwt, None).unwrap_err().ends_with("only for PS256"));
    assert!(verify(&[jwk(RSA_512.0, json!({}))], RSA_512.1, None).unwrap_err().contains("key of 512 bits"));
}

#[test]
fn a_key_of_ed25519_has_32_bytes() {
    const X: &str = "wk5QR0Gt9EzF1Rnzp125JWolSGykGd-A-4-1bp2WLJU";
    const JWT: &str = "eyJhbGciOiJFZERTQSJ9.eyJzdWIiOiJ3ZWIifQ.V14r6YA1oEq2-F3x_elWdOjfa1By9JbrOtRf4xgF\
        5Hg5-V9TB5LU27_xk14HPegoNky0mnxneGQ6oI9o4KC5AA";
    let verify = |keys: JwtKeySet| keys.verify(JWT, &Header::new(Algorithm::EdDSA)).ok();
    let keys = [json!("AAAA"), Value::Null, json!(format!("{X}AAAA")), json!(X)];
    let keys = keys.map(|x| json!({"kty": "OKP", "crv": "Ed25519", "x": x}));
    assert_eq!(verify(JwtKeySet::of_jwks(&json!({"keys": keys[..3]})).unwrap()), None);
    assert_eq!(verify(JwtKeySet::of_jwks(&json!({"keys": keys})).unwrap()), Some(json!({"sub": "web"})));
    let pem =
        |text: &str| JwtKeySet::of_pem(&[format!("-----BEGIN PUBLIC KEY-----\n{text}\n-----END PUBLIC KEY-----\n")]);
    assert!(verify(pem("MCowBQYDK2VwAyEAwk5QR0Gt9EzF1Rnzp125JWolSGykGd+A+4+1bp2WLJU=").unwrap()).is_some());
    assert!(pem("MA0wBQYDK2VwAwQAwk5Q").is_err_and(|reason| reason.contains("is no public key")));
}

#[test]
fn a_jwt_finds_its_key_among_many_by_its_id() {
    let others = (0..2000).map(|number| jwk("AQ", json!({"kid": number.to_string()})));
    let keys = Vec::from_iter(others.chain([jwk(RSA_1024.0, json!({}))]));
    assert_eq!(verify(&keys, RSA_1024.1, Some("one")), Ok(json!({"sub": "web"})));
    assert!(verify(&keys, RSA_1024.1, None).unwrap_err().contains("2001 keys are too many"));
}

#[test]
fn an_authority_that_nothing_is_checked_with_is_refused() {
    for config in [
        json!({"JWKSURL": "https://127.0.0.1:1", "OIDCDiscoveryCACert": "any"}),
        json!({"OIDCDiscoveryURL": "https://127.0.0.1:1", "JWKSCACert": "any"}),
    ] {
        let method = AuthMethod { kind: "jwt".into(), config: config.to_string(), ..AuthMethod::default() };
        assert!(super::check(&method).unwrap_err().contains("CACert counts only for"), "{config}");
    }
}

#[test]
fn a_method_keeps_its_keys_until_its_configuration_changes() {
    let verifiers = super::VerifierCache::default();
    let [first, again, changed] = [(1, 1), (2, 1), (3, 2)].map(|(modify_index, port)| {
        let config = json!({"JWKSURL": format!("http://127.0.0.1:{port}")}).to_string();
        let value = AuthMethod { kind: "jwt".into(), config, ..AuthMethod::default() };
        verifiers.of(&IndexedRow { value, create_index: 1, modify_index }).unwrap()
    });
    assert!(Arc::ptr_eq(&first, &again) && !Arc::ptr_eq(&first, &changed));
}

#[test]
fn an_import_names_the_methods_and_rules_that_do_not_work() {
    let method = |name: &str, config: Value| {
        let (name, kind, config) = (name.into(), "jwt".into(), config.to_string());
        AclChange::SetAuthMethod(AuthMethod { name, kind, config, ..AuthMethod::default() })
    };
    let rule = |id, selector: &str| {
        let (auth_method, selector, bind_type, bind_name) =
            ("Fine".into(), selector.into(), "service".into(), "web".into());
        let rule = BindingRule { auth_method, selector, bind_type, bind_name, ..BindingRule::default() };
        AclChange::SetBindingRule { id: Uuid::from_u128(id), new: true, rule }
    };
    let changes = [
        method("fine", json!({"JWKSURL": "http://127.0.0.1:1", "ClaimMappings": {"job": "job"}})),
        method("curve", json!({"JWKSURL": "http://127.0.0.1:1", "JWTSupportedAlgs": ["ES512"]})),
        method("later", json!({"JWKSURL": "http://127.0.0.1:1", "Later": true})),
        rule(1, "value.job == web"),
        rule(2, "value.team == web"),
    ];
    let (mut state, mut report) = (State::default(), ImportReport::default());
    let upgrade = Command::Cluster(ClusterChange::Upgrade { version: 8, new: true });
    for command in [upgrade].into_iter().chain(changes.map(|change| Command::Acl(change.into()))) {
        let response = state.apply(1, &CommandEntry::new(LogTime(0), command), &mut Vec::new());
        assert!(response.reply.is_ok(), "{:?}", response.reply);
    }
    super::check_imported(state.acl(), &mut report);
    let notes =
        report.notes.iter().map(|(sentence, note)| (sentence.split(':').next().unwrap(), note.examples.concat()));
    assert_eq!(
        Vec::from_iter(notes),
        [
            ("auth methods have a setting without effect", "later".into()),
            ("auth methods refuse new logins", "curve".into()),
            ("binding rules give no rights, or fail logins", Uuid::from_u128(2).to_string()),
        ]
    );
}
