//! SASL's mechanism DIGEST-MD5 (RFC 2831), for authentication only, as ZooKeeper uses it.

use std::collections::BTreeMap;

use md5::{Digest, Md5};
use subtle::ConstantTimeEq;
use uuid::Uuid;
use winnow::Parser;
use winnow::ascii::multispace0;
use winnow::combinator::{alt, delimited, preceded, repeat, separated, separated_pair};
use winnow::error::EmptyError;
use winnow::token::{any, none_of, take_till};

use crate::codec::hex;
use crate::limits::KIB;

/// Largest SASL DIGEST-MD5 response, as in RFC 2831.
const ZOOKEEPER_SASL_RESPONSE: usize = 4 * KIB;

const REALM: &str = "zk-sasl-md5";

/// A challenge that waits for its response. It can be answered once.
pub(super) struct SaslChallenge {
    nonce: String,
}

/// A response that fits its challenge. Its password is not checked yet.
pub(super) struct SaslResponse(BTreeMap<String, String>);

impl SaslChallenge {
    pub fn new(random: Uuid) -> SaslChallenge {
        SaslChallenge { nonce: random.simple().to_string() }
    }

    pub fn encode(&self) -> String {
        format!(r#"realm="{REALM}",nonce="{}",qop="auth",charset=utf-8,algorithm=md5-sess"#, self.nonce)
    }

    /// `None` if it is malformed, belongs to another challenge, or requests encryption or for another user's identity.
    pub fn decode_response(self, bytes: &[u8]) -> Option<SaslResponse> {
        let text = str::from_utf8(bytes).ok().filter(|text| text.len() <= ZOOKEEPER_SASL_RESPONSE)?;
        let list: Vec<_> = separated(1.., directive, ',').parse(text).ok()?;
        let count = list.len();
        let response = SaslResponse(BTreeMap::from_iter(list));
        // No directive may be repeated. `nc` counts the uses of the nonce, and this must be the first.
        let fits = response.0.len() == count
            && response.get("nonce") == self.nonce
            && response.get("nc") == "00000001"
            && ["", "auth"].contains(&response.get("qop"))
            && ["", response.user()].contains(&response.get("authzid"));
        fits.then_some(response)
    }
}

/// The client's side: its response to a challenge, and the proof that the server must send then. `None` if the challenge is
/// malformed.
pub fn sasl_response(challenge: &[u8], user: &str, password: &str, random: Uuid) -> Option<(String, String)> {
    let text = str::from_utf8(challenge).ok().filter(|text| text.len() <= ZOOKEEPER_SASL_RESPONSE)?;
    let offered: BTreeMap<_, _> = separated(1.., directive, ',').parse(text).ok()?;
    let realm = offered.get("realm")?.as_str();
    let cnonce = random.simple().to_string();
    let uri = format!("zookeeper/{REALM}");
    let nonce = offered.get("nonce")?.as_str();
    let quoted = [("username", user), ("realm", realm), ("nonce", nonce), ("cnonce", &cnonce), ("digest-uri", &uri)];
    let directives = quoted.into_iter().chain([("nc", "00000001")]);
    let response = SaslResponse(directives.map(|(name, value)| (name.into(), value.into())).collect());
    let secret = [user, realm, password].map(latin1_if_possible).join(&b':');
    let quoted =
        quoted.map(|(name, value)| format!(r#"{name}="{}""#, value.replace('\\', r"\\").replace('"', r#"\""#)));
    let proof = response.proof(&secret, "AUTHENTICATE");
    let text = format!("charset=utf-8,{},nc=00000001,qop=auth,response={proof}", quoted.join(","));
    Some((text, format!("rspauth={}", response.proof(&secret, ""))))
}

/// `name=value` or `name="value"`
fn directive(input: &mut &str) -> Result<(String, String), EmptyError> {
    let word = || take_till(1.., |letter: char| "=,\"".contains(letter) || letter.is_ascii_whitespace());
    let quoted = delimited('"', repeat(0.., alt((preceded('\\', any), none_of('"')))), '"');
    let name = delimited(multispace0, word().map(str::to_ascii_lowercase), multispace0);
    let value = delimited(multispace0, alt((quoted, word().map(String::from))), multispace0);
    separated_pair(name, '=', value).parse_next(input)
}

impl SaslResponse {
    pub fn user(&self) -> &str {
        self.get("username")
    }

    /// If the client knows the password: the last message, which proves that the server knows it too.
    pub fn verify(&self, password: &str) -> Option<String> {
        let parts = [self.user(), self.get("realm"), password];
        // The RFC and Java hash the first form, and Python's clients the second.
        let forms = [parts.map(latin1_if_possible).join(&b':'), parts.join(":").into_bytes()];
        let sent = self.get("response").as_bytes();
        let secret = forms.iter().find(|secret| self.proof(secret, "AUTHENTICATE").as_bytes().ct_eq(sent).into())?;
        Some(format!("rspauth={}", self.proof(secret, "")))
    }

    fn get(&self, name: &str) -> &str {
        self.0.get(name).map_or("", String::as_str)
    }

    /// Section 2.1.2.1 of the RFC.
    fn proof(&self, secret: &[u8], method: &str) -> String {
        let [nonce, count, cnonce, uri] = ["nonce", "nc", "cnonce", "digest-uri"].map(|name| self.get(name));
        let authzid = self.0.get("authzid").map(|id| format!(":{id}")).unwrap_or_default();
        let a1 = Md5::new().chain_update(Md5::digest(secret)).chain_update(format!(":{nonce}:{cnonce}{authzid}"));
        let a2 = Md5::digest(format!("{method}:{uri}"));
        hex(&Md5::digest(format!("{}:{nonce}:{count}:{cnonce}:auth:{}", hex(&a1.finalize()), hex(&a2))))
    }
}

fn latin1_if_possible(text: &str) -> Vec<u8> {
    text.chars().map(u8::try_from).collect::<Result<_, _>>().unwrap_or_else(|_| text.into())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The values of the example in section 4 of the RFC.
    const EXAMPLE: &str = r#"charset=utf-8,username="chris",realm="elwood.innosoft.com",nonce="OA6MG9tEQGm2hh",
        nc=00000001,cnonce="OA6MHXh6VqTrRk",digest-uri="imap/elwood.innosoft.com",
        response=d388dad90d4bbd760a152321f2143af7,qop=auth"#;

    fn decode(text: &str) -> Option<SaslResponse> {
        SaslChallenge { nonce: "OA6MG9tEQGm2hh".into() }.decode_response(text.as_bytes())
    }

    #[test]
    fn only_the_right_password_gets_the_proof_of_the_server() {
        let response = decode(EXAMPLE).unwrap();
        assert_eq!(response.verify("secret").unwrap(), "rspauth=ea40f60335c427b5527b84dbabcdfffd");
        assert_eq!(response.verify("Secret"), None);
        assert_eq!(decode(&EXAMPLE.replace("chris", r#"a,\"b\\"#)).unwrap().user(), r#"a,"b\"#);
    }

    #[test]
    fn a_response_must_fit_its_challenge() {
        for (old, new) in [
            ("m2hh", "m2hi"),
            ("nc=00000001", "nc=00000002"),
            ("qop=auth", "qop=auth-conf"),
            ("qop=auth", "authzid=other"),
            ("qop=auth", "username=other"),
            ("qop=auth", "qop=\"auth"),
        ] {
            assert!(decode(&EXAMPLE.replace(old, new)).is_none(), "{new}");
        }
    }
}
