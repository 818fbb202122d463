//! Login with JWTs, at an agent that denies by default.

use std::sync::{Arc, Mutex};
use std::time::{SystemTime, UNIX_EPOCH};

use jsonwebtoken::{Algorithm, EncodingKey, Header};
use serde_json::{Value, json};

use super::contexts::run_at;
use crate::support::{Agent, Response, stdout, wait_until, web_server};

/// The public keys of the Ed25519 seeds that consist of ones and of twos.
pub const PUBLIC: [&str; 2] =
    ["iojj3XQJ8ZX9UtstPLpdcspnCb8dlBIb83SIAbQPb1w", "gTl3Dqh9F19Wo1Rmw0x-zMuNipG07jeiXfYPW4_Js5Q"];
const FIRST_PEM: &str = "-----BEGIN PUBLIC KEY-----\nMCowBQYDK2VwAyEAiojj3XQJ8ZX9UtstPLpdcspnCb8dlBIb83SIAbQPb1w=\n-----END PUBLIC KEY-----";

fn now() -> u64 {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap().as_secs()
}

/// A valid JWT of the job `web`, with these changes.
pub fn jwt(key: u8, changes: Value) -> String {
    let pkcs8 = [&b"\x30\x2e\x02\x01\x00\x30\x05\x06\x03\x2b\x65\x70\x04\x22\x04\x20"[..], &[key + 1; 32]].concat();
    let mut claims = json!({"aud": "store", "iat": now(), "exp": now() + 600, "job": "web"});
    claims.as_object_mut().unwrap().extend(changes.as_object().unwrap().clone());
    jsonwebtoken::encode(&Header::new(Algorithm::EdDSA), &claims, &EncodingKey::from_ed_der(&pkcs8)).unwrap()
}

/// An agent with the method `ci`, which makes a job the service of its name.
fn agent_with(mut config: Value) -> Agent {
    let acl = r#"-hcl=acl { enabled = true, default_policy = "deny", tokens { initial_management = "root" } }"#;
    let agent = Agent::start(&["-dev", acl]);
    (config["BoundAudiences"], config["ClaimMappings"]) = (json!(["store"]), json!({"job": "job"}));
    let rule = json!({"AuthMethod": "ci", "Selector": "value.job != other and value.job != \"\"", "BindType": "service", "BindName": "${value.job}"});
    for (kind, body) in
        [("auth-method", json!({"Name": "ci", "Type": "jwt", "Config": config})), ("binding-rule", rule)]
    {
        let response = agent.put(&format!("/v1/acl/{kind}?token=root"), body.to_string());
        assert_eq!(response.status, 200, "{}", response.text());
    }
    agent
}

fn login(agent: &Agent, jwt: &str) -> Response {
    agent.request("POST", "/v1/acl/login", json!({"AuthMethod": "ci", "BearerToken": jwt}).to_string().as_bytes())
}

#[test]
fn a_token_has_the_bound_rights_until_logout_or_the_end_of_its_method() {
    let agent = agent_with(json!({"JWTValidationPubKeys": [FIRST_PEM]}));
    let secret = || login(&agent, &jwt(0, json!({}))).json()["SecretID"].as_str().unwrap().to_owned();
    let (first, second) = (secret(), secret());
    let register = |secret: &str, name: &str| {
        agent.put(&format!("/v1/agent/service/register?token={secret}"), json!({"Name": name}).to_string()).status
    };
    assert_eq!([register(&first, "web"), register(&first, "db")], [200, 403]);
    assert_eq!(agent.request("POST", &format!("/v1/acl/logout?token={first}"), b"").status, 200);
    assert_eq!([register(&first, "web"), register(&second, "web")], [403, 200]);

    let backup = agent.get("/v1/snapshot?token=root").body;
    assert_eq!(agent.request("DELETE", "/v1/acl/auth-method/ci?token=root", b"").status, 200);
    assert_eq!(register(&second, "web"), 403);
    assert_eq!(agent.put("/v1/snapshot?token=root&undo-revocations", backup).status, 200);
    assert_eq!([register(&second, "web"), register(&secret(), "web")], [200, 200]);
    assert_eq!(agent.request("POST", "/v1/acl/logout?token=root", b"").status, 403);
}

#[test]
fn a_login_fills_a_context_and_a_logout_clears_it() {
    let (agent, home) = (agent_with(json!({"JWTValidationPubKeys": [FIRST_PEM]})), tempfile::tempdir().unwrap());
    let run = |args: &[&str]| run_at(home.path(), &[], args);
    let file = home.path().join("jwt").display().to_string();
    std::fs::write(&file, jwt(0, json!({}))).unwrap();
    assert!(run(&["context", "add", "-http-addr", &agent.http.to_string(), "-token=expired", "ci"]).status.success());
    let logged_in = run(&["login", "-context=ci", "-method=ci", "-bearer-token-file", &file]);
    assert_eq!(stdout(&logged_in), "Saved the token in the context ci\n", "{logged_in:?}");
    assert_eq!(stdout(&run(&["services", "register", "-context=ci", "-name=web"])), "Registered service: web\n");
    assert_eq!(stdout(&run(&["logout", "-context=ci"])), "Removed the token from the context ci\n");
    assert_eq!(agent.get("/v1/acl/tokens?token=root&authmethod=ci").json(), json!([]));
    assert!(!stdout(&run(&["context", "list"])).contains("token"));
}

#[test]
fn a_wrong_jwt_gets_no_token_and_is_never_repeated() {
    let agent = agent_with(json!({"JWTValidationPubKeys": [FIRST_PEM]}));
    let valid = jwt(0, json!({}));
    let claims = valid.split('.').nth(1).unwrap();
    let keyed = EncodingKey::from_secret(b"anybody can choose this one").unwrap();
    for (jwt, cause) in [
        (jwt(1, json!({})), "signature"),
        (jwt(0, json!({"iat": 1, "exp": now() - 600})), "expired"),
        (jwt(0, json!({"nbf": now() + 500})), "not valid yet"),
        (jwt(0, json!({"iat": null, "exp": now() + 600})), "without iat or nbf"),
        (jwt(0, json!({"iat": null, "exp": null})), "never end"),
        (jwt(0, json!({"aud": ["bank"]})), "audience"),
        (jwt(0, json!({"job": "other"})), "Permission denied"),
        (jwt(0, json!({"job": null})), "Permission denied"),
        (jwt(0, json!({"job": null, "_claim_names": {"job": "a"}})), "withheld the claim job"),
        (jwt(0, json!({"job": "a\" { policy = \"write\" }"})), "cannot be the name"),
        (format!("eyJhbGciOiJub25lIn0.{claims}."), "no signed JWT"),
        (jsonwebtoken::encode(&Header::new(Algorithm::HS256), &json!({"job": "web"}), &keyed).unwrap(), "HS256"),
    ] {
        let response = login(&agent, &jwt);
        assert!(response.status >= 400 && response.text().contains(cause), "{cause}: {}", response.text());
        assert!(!response.text().contains(&jwt) && !agent.log().contains(&jwt));
    }
    assert_eq!(agent.get("/v1/acl/tokens?token=root&authmethod=ci").json(), json!([]));
    wait_until("the cause", || agent.log().contains("of which these are empty: value.job"));
    let dangling = json!({"AuthMethod": "ci", "BindType": "role", "BindName": "gone"});
    assert_eq!(agent.put("/v1/acl/binding-rule?token=root", dangling.to_string()).status, 200);
    assert_eq!(login(&agent, &jwt(0, json!({"job": "other"}))).status, 403);
    wait_until("the cause", || agent.log().contains("matches, but its role gone does not exist"));
    let mistyped = json!({"AuthMethod": "ci", "Selector": "value.jop != a", "BindType": "service", "BindName": "web"});
    assert!(agent.put("/v1/acl/binding-rule?token=root", mistyped.to_string()).text().contains("no claim value.jop"));
}

/// The rules of `nomad setup consul` do.
#[test]
fn a_selector_asks_whether_a_login_has_a_claim() {
    let agent = agent_with(json!({"JWTValidationPubKeys": [FIRST_PEM]}));
    for (selector, name) in [("\"job\" in value", "with"), ("\"job\" not in value", "without")] {
        let rule = json!({"AuthMethod": "ci", "Selector": selector, "BindType": "node", "BindName": name});
        let response = agent.put("/v1/acl/binding-rule?token=root", rule.to_string());
        assert_eq!(response.status, 200, "{}", response.text());
    }
    for (changes, name) in [(json!({}), "with"), (json!({"job": null}), "without")] {
        let token = login(&agent, &jwt(0, changes)).json();
        assert_eq!(token["ServiceIdentities"].is_array(), name == "with", "a missing claim is empty");
        assert_eq!(token["NodeIdentities"], json!([{"NodeName": name, "Datacenter": "dc1"}]));
    }
}

#[test]
fn keys_follow_their_issuer() {
    let published = Arc::new(Mutex::new(PUBLIC[0]));
    let key = published.clone();
    let issuer = web_server(move |head| {
        let host = head.lines().find_map(|line| line.strip_prefix("Host: ")).unwrap();
        let document = match head.starts_with("GET /.well-known/openid-configuration ") {
            true => json!({"issuer": format!("http://{host}"), "jwks_uri": format!("http://{host}/keys")}),
            false => json!({"keys": [{"kty": "later"}, {"kty": "OKP", "crv": "Ed25519", "x": *key.lock().unwrap()}]}),
        };
        format!("HTTP/1.1 200 OK\r\n\r\n{document}").into()
    });
    let url = format!("http://{issuer}");
    let agent = agent_with(json!({"OIDCDiscoveryURL": url}));
    let works = |key, issuer: &str| login(&agent, &jwt(key, json!({"iss": issuer}))).status == 200;
    assert_eq!([works(0, &url), works(1, &url), works(0, "other")], [true, false, false]);
    *published.lock().unwrap() = PUBLIC[1];
    assert_eq!([works(1, &url), works(0, &url)], [true, false]);

    let unbound = json!({"Name": "any", "Type": "jwt", "Config": {"OIDCDiscoveryURL": url}});
    let refusal = agent.put("/v1/acl/auth-method?token=root", unbound.to_string());
    assert!(refusal.status == 500 && refusal.text().contains("set BoundAudiences"), "{}", refusal.text());
}

#[test]
fn keys_come_in_the_type_of_kubernetes_and_through_redirects_on_their_host() {
    let issuer = web_server(|head| {
        let port = head.lines().find_map(|line| line.strip_prefix("Host: ")?.split_once(':')).unwrap().1;
        let keys = json!({"keys": [{"kty": "OKP", "crv": "Ed25519", "x": PUBLIC[0]}]});
        match head.split(' ').nth(1).unwrap() {
            "/moved" => "HTTP/1.1 301 Moved\r\nLocation: /keys\r\n\r\n".into(),
            "/away" => format!("HTTP/1.1 302 Found\r\nLocation: http://localhost:{port}/keys\r\n\r\n").into(),
            _ if !head.contains("*/*") => "HTTP/1.1 406 Not Acceptable\r\n\r\n".into(),
            _ => format!("HTTP/1.1 200 OK\r\nContent-Type: application/jwk-set+json\r\n\r\n{keys}").into(),
        }
    });
    let agent = agent_with(json!({"JWKSURL": format!("http://{issuer}/moved")}));
    let token = login(&agent, &jwt(0, json!({"job": 12.0})));
    assert_eq!(token.status, 200, "{}", token.text());
    assert_eq!(token.json()["ServiceIdentities"], json!([{"ServiceName": "12"}]));

    let away = json!({"Config": {"JWKSURL": format!("http://{issuer}/away"), "BoundAudiences": ["store"]}});
    assert_eq!(agent.put("/v1/acl/auth-method/ci?token=root", away.to_string()).status, 200);
    assert_eq!(
        login(&agent, &jwt(0, json!({}))).text().trim(),
        "cannot fetch the keys of the issuer: the server's log says why"
    );
    wait_until("the cause", || agent.log().contains("which leaves its host or HTTPS"));
}

#[test]
fn a_client_without_a_token_does_not_learn_where_kubernetes_is() {
    let agent = agent_with(json!({"JWTValidationPubKeys": [FIRST_PEM]}));
    let server = web_server(|_| "HTTP/1.1 403 Forbidden\r\n\r\n".into());
    let authority = include_str!("certificates/policies.crt");
    let marked = format!("{authority}\u{feff}{authority}");
    let config = json!({"Host": format!("http://{server}"), "CACert": marked, "ServiceAccountJWT": "reviewer"});
    let method = json!({"Name": "pods", "Type": "kubernetes", "Config": config});
    let refusal = agent.put("/v1/acl/auth-method?token=root", method.to_string());
    assert!(refusal.text().contains("CACert: a certificate does not begin its line"), "{}", refusal.text());
    let config = json!({"Host": format!("http://{server}"), "CACert": authority, "ServiceAccountJWT": "reviewer"});
    let method = json!({"Name": "pods", "Type": "kubernetes", "Config": config});
    assert_eq!(agent.put("/v1/acl/auth-method?token=root", method.to_string()).status, 200);
    let response = agent.request("POST", "/v1/acl/login", br#"{"AuthMethod": "pods", "BearerToken": "a"}"#);
    assert_eq!(response.text().trim(), "cannot ask Kubernetes about the token: the server's log says why");
    wait_until("the cause", || agent.log().contains("tokenreviews: 403 Forbidden"));
}

#[test]
fn a_login_needs_no_token_file_and_leaves_no_token_that_nobody_has() {
    let (agent, dir) = (agent_with(json!({"JWTValidationPubKeys": [FIRST_PEM]})), tempfile::tempdir().unwrap());
    std::fs::write(dir.path().join("jwt"), jwt(0, json!({}))).unwrap();
    let tokens = || agent.get("/v1/acl/tokens?authmethod=ci&token=root").json().as_array().unwrap().len();
    for (sink, succeeds) in [("missing/token", false), ("token", true)] {
        let mut login = std::process::Command::new(crate::support::program());
        login.args(["login", "-method=ci", "-bearer-token-file=jwt", &format!("-token-sink-file={sink}")]);
        login.env("CONSUL_HTTP_ADDR", agent.http.to_string()).env("CONSUL_HTTP_TOKEN_FILE", sink).current_dir(&dir);
        assert_eq!((login.output().unwrap().status.success(), tokens()), (succeeds, usize::from(succeeds)));
    }
}

#[test]
fn neither_a_second_login_nor_a_clone_passes_its_own_review() {
    let agent = agent_with(json!({"JWTValidationPubKeys": [FIRST_PEM]}));
    let put = |path: &str, body: Value| agent.put(&format!("/v1/{path}?token=root"), body.to_string()).json();
    put("acl/binding-rule", json!({"AuthMethod": "ci", "BindType": "policy", "BindName": "global-management"}));
    put("folder/rule/app/", json!({"Review": true, "Versions": 5}));
    let log_in = |claims: Value| login(&agent, &jwt(0, claims)).json();
    let create = || put("acl/token", json!({"Description": "ci", "Policies": [{"Name": "global-management"}]}));
    let clone = |of: &Value| put(&format!("acl/token/{}/clone", of["AccessorID"].as_str().unwrap()), json!({}));
    let original = create();
    let second = create();
    let cases = [
        (
            [json!({"sub": "1", "email": "a@b"}), json!({"sub": "1"}), json!({"sub": "2", "email": "a@b"})].map(log_in),
            "a@b (1)",
        ),
        (
            [json!({"sub": "1", "iss": "a"}), json!({"sub": "1", "iss": "a"}), json!({"sub": "1", "iss": "b"})]
                .map(log_in),
            "1",
        ),
        ([json!({"jti": 1}), json!({"jti": 2}), json!({"job": "db"})].map(log_in), "token created via login"),
        ([original.clone(), clone(&clone(&original)), create()], "ci"),
        ([clone(&second), second, create()], "ci"),
    ];
    for (number, (tokens, name)) in cases.iter().enumerate() {
        let [author, same, other] = tokens.each_ref().map(|token| token["SecretID"].as_str().unwrap());
        let draft = json!({"Draft": "d", "Set": [{"Key": format!("app/{number}"), "Value": "dg=="}]});
        let revision =
            &agent.put(&format!("/v1/folder/content/app/?token={author}"), draft.to_string()).json()["Revision"];
        let accessor = tokens[0]["AccessorID"].as_str().unwrap();
        assert_eq!(agent.request("DELETE", &format!("/v1/acl/token/{accessor}?token=root"), b"").status, 200);
        let publish =
            |secret| agent.put(&format!("/v1/folder/draft/app/?name=d&revision={revision}&token={secret}"), "").status;
        assert_eq!([same, other].map(publish), [403, 200], "case {number}");
        assert_eq!(agent.get("/v1/folder/log/app/?token=root").json()[0]["Author"], *name);
    }
}
