//! The identity that a verified credential proves.

use ring::digest::{SHA256, digest};
use serde_json::{Value, json};
use uuid::Uuid;

use crate::state::acl::TokenPrincipal;

/// Characters of a login's subject, and of the subject's name, that a token stores. OpenID Connect allows no longer
/// subject.
const SUBJECT_NAME: usize = 255;

/// Claims with a name for people, the best first.
const NAMES: [&str; 4] = ["preferred_username", "email", "username", "name"];
/// Claims that differ between two JWTs of one bearer.
const VOLATILE: [&str; 8] = ["iat", "nbf", "exp", "jti", "nonce", "auth_time", "sid", "aud"];

/// The identity in the claims of a JWT. Only the issuer and the subject decide who it is, so two auth methods of one
/// issuer agree. Users can often choose their other claims, so a name never appears without the subject.
pub fn of_claims(claims: &Value) -> TokenPrincipal {
    let text = |claim: &str| match &claims[claim] {
        Value::String(text) if !text.is_empty() => Some(text.clone()),
        Value::Number(number) => Some(number.to_string()),
        _ => None,
    };
    let name = NAMES.into_iter().find_map(text).map(|name| printable(&name));
    // Without a subject, the identity is a hash of all claims that stay the same between logins.
    let Some(subject) = text("sub") else {
        let all = claims.as_object().into_iter().flatten();
        let stable = all.filter(|(claim, _)| !VOLATILE.contains(&claim.as_str()));
        let mut stable = Value::from_iter(stable.map(|(claim, value)| (claim.clone(), value.clone())));
        stable.sort_all_objects();
        return TokenPrincipal::new(principal(&stable), name.unwrap_or_default());
    };
    let name = match name.filter(|name| *name != subject) {
        Some(name) => format!("{name} ({})", printable(&subject)),
        None => printable(&subject),
    };
    TokenPrincipal::new(principal(&json!([claims["iss"], subject])), name)
}

fn principal(value: &Value) -> Uuid {
    Uuid::from_slice(&digest(&SHA256, value.to_string().as_bytes()).as_ref()[..size_of::<Uuid>()]).unwrap_or_default()
}

fn printable(text: &str) -> String {
    text.chars().filter(|character| !character.is_control()).take(SUBJECT_NAME).collect()
}
