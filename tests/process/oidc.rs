//! Login with OIDC at a provider of the test's own. `tests/system/page/login.js` has a real one.

use std::collections::BTreeMap;
use std::io::{BufRead, BufReader, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::process::{Command, Stdio};

use base64::Engine as _;
use base64::engine::general_purpose::{STANDARD, URL_SAFE_NO_PAD};
use serde_json::{Value, json};
use sha2::{Digest, Sha256};

use super::login::{PUBLIC, jwt};
use crate::support::{Agent, Connection, Response, program, wait_until};

const REDIRECT: &str = "http://localhost:8550/oidc/callback";
const NONCE: &str = "the nonce of the caller";

type Parameters = BTreeMap<String, String>;

fn parameters(url: &str) -> Parameters {
    url::form_urlencoded::parse(url.trim().rsplit('?').next().unwrap().as_bytes()).into_owned().collect()
}

/// The provider stores nothing: a code contains the request of the browser, and changes to the claims.
fn code(request: &Parameters, changes: Value) -> String {
    URL_SAFE_NO_PAD.encode(json!([request, changes]).to_string())
}

fn redeem(issuer: &str, head: &str, form: &Parameters) -> Option<Value> {
    let code = URL_SAFE_NO_PAD.decode(&form["code"]).ok()?;
    let (request, changes): (Parameters, Value) = serde_json::from_slice(&code).ok()?;
    let is_client = head.contains(&STANDARD.encode("store:s%3Acret"))
        || form.get("client_id")? == "public"
        || form.get("client_secret")? == "only in the form";
    let challenge = URL_SAFE_NO_PAD.encode(Sha256::digest(&form["code_verifier"]));
    let mut claims = json!({"iss": issuer, "aud": request["client_id"], "sub": "user-1", "nonce": request["nonce"]});
    claims.as_object_mut()?.extend(changes.as_object()?.clone());
    let access_token = changes.get("access_token").cloned().unwrap_or(json!("access"));
    (is_client && challenge == request["code_challenge"] && form["redirect_uri"] == request["redirect_uri"])
        .then(|| json!({"id_token": jwt(0, claims), "access_token": access_token}))
}

/// The access token `signed:CHANGES` requests a JWT. With the change `key`, the provider does not know its key.
fn signed_user_info(issuer: &str, head: &str) -> Option<String> {
    let changes: Value = serde_json::from_str(head.split_once("Bearer signed:")?.1.lines().next()?).ok()?;
    let mut claims = json!({"iss": issuer, "sub": "user-1", "groups": ["developers"], "iat": null, "exp": null});
    claims.as_object_mut()?.extend(changes.as_object()?.clone());
    Some(jwt(u8::from(changes["key"] == true), claims))
}

/// The code `STATUS:ERROR:NAME` is refused with these, and with words that quote the request's credentials.
fn refusal(head: &str, form: &Parameters) -> Option<String> {
    let [status, error, _] = Vec::from_iter(form.get("code")?.split(':'))[..] else { return None };
    let way = if head.contains("Authorization: Basic") { "header" } else { "form" };
    let words = format!("{status} in the {way}, not with {} and s:cret", form["code"]);
    Some(format!("HTTP/1.1 {status} No\r\n\r\n{}", json!({"error": error, "error_description": words})))
}

fn respond(issuer: &str, mut stream: &TcpStream) {
    let mut reader = BufReader::new(stream);
    let head = Vec::from_iter(reader.by_ref().lines().map_while(Result::ok).take_while(|line| !line.is_empty()));
    let length = head.iter().find_map(|line| line.strip_prefix("Content-Length: ")?.parse().ok());
    let body = std::io::read_to_string(reader.take(length.unwrap_or(0))).unwrap();
    let head = head.join("\n");
    let signed = signed_user_info(issuer, &head).map(|jwt| format!("HTTP/1.1 200 OK\r\n\r\n{jwt}"));
    if let Some(response) = signed.or_else(|| refusal(&head, &parameters(&body))) {
        let _ = stream.write_all(response.as_bytes());
        return;
    }
    let document = match head.split(' ').nth(1).unwrap() {
        "/keys" => Some(json!({"keys": [{"kty": "OKP", "crv": "Ed25519", "x": PUBLIC[0]}]})),
        "/token" => redeem(issuer, &head, &parameters(&body)),
        "/user" => head.contains("Bearer access").then(|| json!({"sub": "user-1", "groups": ["developers"]})),
        _ => Some(json!({
            "issuer": issuer,
            "jwks_uri": format!("{issuer}/keys"),
            "authorization_endpoint": format!("{issuer}/authorize?tenant=1"),
            "token_endpoint": format!("{issuer}/token"),
            "userinfo_endpoint": format!("{issuer}/user"),
        })),
    };
    let status = if document.is_some() { "200 OK" } else { "400 Bad Request" };
    let _ = stream.write_all(format!("HTTP/1.1 {status}\r\n\r\n{}", document.unwrap_or_default()).as_bytes());
}

/// Starts a provider, and returns the configuration of a method for it.
fn provider(client_id: &str, client_secret: &str) -> Value {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let issuer = format!("http://{}", listener.local_addr().unwrap());
    let config = json!({
        "OIDCDiscoveryURL": issuer,
        "OIDCClientID": client_id,
        "OIDCClientSecret": client_secret,
        "OIDCScopes": ["groups"],
        "AllowedRedirectURIs": [REDIRECT],
        "ListClaimMappings": {"groups": "groups"},
    });
    std::thread::spawn(move || listener.incoming().flatten().for_each(|stream| respond(&issuer, &stream)));
    config
}

fn set_method(agent: &Agent, config: &Value) -> Response {
    agent.put("/v1/acl/auth-method?token=root", json!({"Name": "staff", "Type": "oidc", "Config": config}).to_string())
}

/// Its method `staff` admits the group `developers`.
fn agent_with(config: &Value) -> Agent {
    let acl = r#"-hcl=acl { enabled = true, default_policy = "deny", tokens { initial_management = "root" } }"#;
    let agent = Agent::start(&["-dev", acl]);
    assert_eq!(set_method(&agent, config).status, 200);
    let rule =
        r#"{"AuthMethod": "staff", "Selector": "developers in list.groups", "BindType": "service", "BindName": "web"}"#;
    assert_eq!(agent.put("/v1/acl/binding-rule?token=root", rule).status, 200);
    agent
}

fn auth_url(agent: &Agent, redirect: &str, nonce: &str) -> Response {
    let body = json!({"AuthMethod": "staff", "RedirectURI": redirect, "ClientNonce": nonce, "Meta": {"a": "b"}});
    agent.request("POST", "/v1/acl/oidc/auth-url", body.to_string().as_bytes())
}

fn begin(agent: &Agent) -> Parameters {
    parameters(auth_url(agent, REDIRECT, NONCE).json()["AuthURL"].as_str().unwrap())
}

fn callback(agent: &Agent, state: &str, code: &str, nonce: &str) -> Response {
    let body = json!({"AuthMethod": "staff", "State": state, "Code": code, "ClientNonce": nonce});
    agent.request("POST", "/v1/acl/oidc/callback", body.to_string().as_bytes())
}

#[test]
fn a_server_finishes_a_login_that_it_has_not_begun() {
    let config = provider("store", "s:cret");
    let request = begin(&agent_with(&config));
    assert_eq!(
        ["tenant", "scope", "code_challenge_method"].map(|name| &*request[name]),
        ["1", "openid groups", "S256"]
    );
    let token = callback(&agent_with(&config), &request["state"], &code(&request, json!({})), NONCE).json();
    assert_eq!(token["ServiceIdentities"][0]["ServiceName"], "web");
    assert_eq!(token["Description"], r#"token created via login: {"a":"b"}"#);
    let hour = |field: &str| token[field].as_str().unwrap()[11..13].parse::<u32>().unwrap();
    assert_eq!(hour("ExpirationTime"), (hour("CreateTime") + 8) % 24);
}

#[test]
fn a_wrong_login_gets_its_cause_and_no_token() {
    let agent = agent_with(&provider("store", "s:cret"));
    let request = begin(&agent);
    let other = begin(&agent);
    let valid = code(&request, json!({}));
    let with_claims = |changes| callback(&agent, &request["state"], &code(&request, changes), NONCE);
    let with_signed = |changes: Value| with_claims(json!({"access_token": format!("signed:{changes}")}));
    let logins = [
        (auth_url(&agent, "http://localhost:8550/other", NONCE), "AllowedRedirectURIs"),
        (auth_url(&agent, "http://localhost:1@127.0.0.2/oidc/callback", NONCE), "AllowedRedirectURIs"),
        (callback(&agent, &request["state"], &valid, "another nonce"), "ClientNonce"),
        (callback(&agent, &format!("ICAg{}", request["state"]), &valid, NONCE), "the State"),
        (callback(&agent, &other["state"], &valid, NONCE), "not accepted the Code"),
        (with_claims(json!({"nonce": other["nonce"]})), "(nonce)"),
        (with_claims(json!({"aud": "bank"})), "another client"),
        (with_claims(json!({"aud": ["bank", "store"], "azp": "bank"})), "another client"),
        (with_claims(json!({"iss": "other"})), "(iss)"),
        (with_claims(json!({"iat": 1, "exp": 2})), "expired"),
        (with_claims(json!({"sub": null})), "(sub)"),
        (with_claims(json!({"groups": ["guests"]})), "Permission denied"),
        (with_claims(json!({"sub": "user-2"})), "another subject"),
        (with_claims(json!({"access_token": "revoked"})), "has not sent the user info"),
        (with_claims(json!({"access_token": null})), "has not sent the user info"),
        (with_claims(json!({"exp": null})), "lacks the claim exp"),
        (with_claims(json!({"iat": null})), "lacks the claim iat"),
        (with_signed(json!({"key": true})), "has not sent the user info"),
        (with_signed(json!({"exp": 2})), "has not sent the user info"),
        (with_signed(json!({"iss": "other"})), "another issuer"),
        (with_signed(json!({"aud": "bank"})), "another client"),
        (with_signed(json!({"sub": "user-2"})), "another subject"),
        (with_signed(json!({"groups": null, "_claim_names": {"groups": "a"}})), "withheld the claim groups"),
        (callback(&agent, &request["state"], "", NONCE), "no Code"),
        (agent.request("POST", "/v1/acl/login", br#"{"AuthMethod": "staff"}"#), "no bearer token"),
        (agent.request("POST", "/v1/acl/login", br#"{"AuthMethod": "typo"}"#), "not found"),
    ];
    wait_until("a line for each login", || agent.log().matches("a login has failed").count() == logins.len());
    for (response, cause) in logins.into_iter().chain([
        (set_method(&agent, &json!({"OIDCClientID": "a"})), "set OIDCDiscoveryURL"),
        (set_method(&agent, &json!({"JWKSURL": "a"})), "JWKSURL"),
    ]) {
        assert!(response.status >= 400 && response.text().contains(cause), "{cause}: {}", response.text());
    }
    assert_eq!(agent.get("/v1/acl/tokens?token=root&authmethod=staff").json(), json!([]));
    for cause in ["/user: 400 Bad Request", "no binding rule matches its claims", "issued no access token"] {
        assert!(agent.log().contains(cause), "{cause}: {}", agent.log());
    }
    assert_eq!(
        agent.log().matches("sender=\"127.0.0.1 at agent ").count(),
        agent.log().matches("a login has failed").count()
    );
    assert!(!agent.log().contains(&valid) && !agent.log().contains("s:cret"));
}

#[test]
fn groups_come_from_user_info_in_either_form() {
    let mut config = provider("store", "s:cret");
    config["BoundAudiences"] = "store".into();
    let agent = agent_with(&config);
    let request = begin(&agent);
    for changes in
        [json!({"groups": null}), json!({"_claim_names": {"groups": "a"}}), json!({"access_token": "signed:{}"})]
    {
        let response = callback(&agent, &request["state"], &code(&request, changes), NONCE);
        assert_eq!(response.status, 200, "{}", response.text());
    }
}

#[test]
fn a_code_is_used_once_and_only_the_operator_reads_why_it_was_refused() {
    let agent = agent_with(&provider("store", "s:cret"));
    let request = begin(&agent);
    let is_problem = || agent.get("/v1/operator/problems?token=root").text().contains("logins_fail");
    for (status, error, is_repeated, is_outage) in
        [(400, "invalid_grant", false, false), (500, "server_error", false, true), (401, "invalid_client", true, true)]
    {
        let response = callback(&agent, &request["state"], &format!("{status}:{error}:private"), NONCE);
        assert!(response.status >= 400 && !response.text().contains(error), "{}", response.text());
        let words = |way: &str| format!("{error}: {status} in the {way}, not with *** and ***");
        wait_until("the provider's words", || agent.log().contains(&words("header")));
        assert_eq!((agent.log().contains(&words("form")), is_problem()), (is_repeated, is_outage), "{error}");
    }
    assert!(!agent.log().contains(":private") && !agent.log().contains("s:cret"));
    assert_eq!(callback(&agent, &request["state"], &code(&request, json!({})), NONCE).status, 200);
    assert!(!is_problem());
}

#[test]
fn the_command_takes_only_the_redirect_of_its_own_login() {
    let agent = agent_with(&provider("public", ""));
    assert!(auth_url(&agent, REDIRECT, "").text().contains("send a random ClientNonce"));
    let directory = tempfile::tempdir().unwrap();
    let mut command = Command::new(program());
    command.args(["login", "-method=staff", "-oidc-callback-listen-addr=localhost:0", "-token-sink-file=token"]);
    command.arg(format!("-http-addr={}", agent.http)).env("BROWSER", "true").current_dir(&directory);
    let mut child = command.stderr(Stdio::piped()).spawn().unwrap();
    let mut lines = BufReader::new(child.stderr.take().unwrap()).lines().map_while(Result::ok);
    let request = parameters(&lines.find(|line| line.contains("/authorize")).unwrap());
    let address = request["redirect_uri"].split('/').nth(2).unwrap().replace("localhost", "127.0.0.1");
    let connect = || Connection::open(address.parse().unwrap()).unwrap();
    let _idle = connect();
    let redirect = |state: &str| {
        let path = format!("/oidc/callback?state={state}&code={}", code(&request, json!({})));
        connect().request("GET", &path, b"").unwrap().status
    };
    assert_eq!([redirect("other"), redirect(&request["state"])], [404, 200]);
    assert!(child.wait().unwrap().success());
    let secret = std::fs::read_to_string(directory.path().join("token")).unwrap();
    assert_eq!(agent.get(&format!("/v1/acl/token/self?subject&token={secret}")).json()["Subject"], "user-1");
}

#[test]
fn a_provider_can_demand_the_secret_in_the_form() {
    let agent = agent_with(&provider("store", "only in the form"));
    let request = begin(&agent);
    assert_eq!(callback(&agent, &request["state"], &code(&request, json!({})), NONCE).status, 200);
}

#[test]
fn the_go_client_can_send_the_empty_settings_of_the_other_type() {
    let own = provider("store", "s:cret");
    let mut config = json!({
        "OIDCDiscoveryURL": own["OIDCDiscoveryURL"], "ClaimMappings": null, "BoundAudiences": ["store"], "ClockSkewLeeway": 0,
        "OIDCClientID": "", "OIDCClientSecret": "", "OIDCScopes": null, "OIDCACRValues": [], "AllowedRedirectURIs": null,
        "VerboseOIDCLogging": false, "JWKSURL": "", "JWKSCACert": "", "JWTValidationPubKeys": null, "BoundIssuer": "",
        "ExpirationLeeway": 0, "NotBeforeLeeway": 0,
    });
    let jwt_method = json!({"Name": "ci", "Type": "jwt", "Config": config});
    config.as_object_mut().unwrap().extend(own.as_object().unwrap().clone());
    config["OIDCClientUsePKCE"] = false.into();
    let agent = agent_with(&config);
    assert!(!begin(&agent).contains_key("code_challenge"));
    assert_eq!(agent.put("/v1/acl/auth-method?token=root", jwt_method.to_string()).status, 200);
}
