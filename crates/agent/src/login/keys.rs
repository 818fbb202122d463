//! The public keys of a JWT method, and which of them may verify a signature.

use std::sync::atomic::{AtomicBool, Ordering};

use jsonwebtoken::{Algorithm, AlgorithmFamily, DecodingKey, Header, Validation};
use serde_json::Value;

use crate::limits;

/// The most keys that are tried for one JWT. `JWTValidationPubKeys` has no room for more.
const JWKS_KEYS: usize = 1200;
/// The RSA key size that RFC 7518 requires. Consul accepts shorter keys, so they cause only a warning.
const RSA_BITS_ADVISED: usize = 2048;

/// Consul's words.
const NO_KEY: &str = "no known key successfully validated the token signature";

struct JwtPublicKey {
    id: Option<String>,
    /// The only algorithm that its issuer allows for it (RFC 8725, 3.1).
    algorithm: Option<Algorithm>,
    public: DecodingKey,
}

#[derive(Default)]
pub struct JwtKeySet {
    keys: Vec<JwtPublicKey>,
    has_warned: AtomicBool,
}

impl JwtKeySet {
    pub fn of_pem(texts: &[String]) -> Result<JwtKeySet, String> {
        /// How the base64 of each public key on that curve begins.
        const P521: &str = "MIGbMBAGByqGSM49AgEGBSuBBAAj";
        if texts.iter().all(|text| text.contains(P521)) {
            return Err("JWTValidationPubKeys has only keys on P-521, and ES512 is refused: use another kind".into());
        }
        let readers = [DecodingKey::from_rsa_pem, DecodingKey::from_ec_pem, DecodingKey::from_ed_pem];
        let key = |(position, text): (usize, &String)| {
            let key = readers
                .iter()
                .filter(|_| !text.contains("PRIVATE KEY"))
                .find_map(|read| read(text.as_bytes()).ok().filter(is_whole));
            let wrong = || format!("JWTValidationPubKeys[{position}] is no public key of RSA, ECDSA or Ed25519 in PEM");
            Ok(JwtPublicKey { id: None, algorithm: None, public: key.ok_or_else(wrong)? })
        };
        Ok(JwtKeySet {
            keys: texts.iter().enumerate().map(key).collect::<Result<_, String>>()?,
            ..JwtKeySet::default()
        })
    }

    /// Leaves out the keys that cannot verify a signature (RFC 7517, 5).
    pub fn of_jwks(document: &Value) -> Result<JwtKeySet, String> {
        let keys = document["keys"].as_array().ok_or("the key set has no list of keys")?;
        Ok(JwtKeySet { keys: keys.iter().filter_map(JwtPublicKey::of_jwk).collect(), ..JwtKeySet::default() })
    }

    /// The claims of a JWT that one of the keys has signed. Only the signature is checked.
    pub fn verify(&self, jwt: &str, header: &Header) -> Result<Value, String> {
        let (id, algorithm) = (header.kid.as_ref().filter(|id| !id.is_empty()), header.alg);
        // A signature of RSA is as long as its key. Each character of base64 has six bits, and only whole bytes count.
        let signature_bits = jwt.rsplit('.').next().unwrap_or_default().len() * 6 / 8 * 8;
        let rsa_bits = (algorithm.family() == AlgorithmFamily::Rsa).then_some(signature_bits);
        let advised = RSA_BITS_ADVISED;
        if let Some(bits) = rsa_bits.filter(|bits| *bits < limits::RSA_BITS_MIN) {
            return Err(format!("{NO_KEY}: it is of a key of {bits} bits, and its issuer needs one of {advised}"));
        }
        // A key is ruled out by its id only if the JWT names another one. `others` are declared for another algorithm,
        // and serve only for the error.
        let named = self.keys.iter().filter(|key| key.id.is_none() || id.is_none() || key.id.as_ref() == id);
        let (fitting, others): (Vec<&JwtPublicKey>, Vec<&JwtPublicKey>) = named
            .filter(|key| key.public.family() == algorithm.family())
            .partition(|key| key.algorithm.is_none_or(|declared| declared == algorithm));
        let mut validation = Validation::new(algorithm);
        (validation.validate_exp, validation.validate_nbf, validation.validate_aud) = (false, false, false);
        validation.required_spec_claims.clear();
        let mut tried = fitting.iter().take(JWKS_KEYS);
        let Some(token) = tried.find_map(|key| jsonwebtoken::decode::<Value>(jwt, &key.public, &validation).ok())
        else {
            return Err(match (fitting.len(), others.first().and_then(|key| key.algorithm)) {
                (0, Some(declared)) => {
                    format!("{NO_KEY}: it is {algorithm:?}, and the issuer's key is only for {declared:?}")
                }
                (..=JWKS_KEYS, _) => NO_KEY.into(),
                (count, _) => {
                    format!("{NO_KEY}: {count} keys are too many to try, so the JWT must name one as its kid")
                }
            });
        };
        if let Some(bits) = rsa_bits.filter(|bits| *bits < advised)
            && !self.has_warned.swap(true, Ordering::Relaxed)
        {
            tracing::warn!(bits, "an auth method trusts a weak RSA key: its issuer needs one of {advised} bits");
        }
        Ok(token.claims)
    }
}

/// jsonwebtoken takes any bytes as a key of Ed25519, and panics in a verification if they are too few.
fn is_whole(key: &DecodingKey) -> bool {
    const ED25519_BYTES: usize = 32;
    key.family() != AlgorithmFamily::Ed || key.try_get_as_bytes().is_ok_and(|bytes| bytes.len() == ED25519_BYTES)
}

impl JwtPublicKey {
    /// Reads only what a verification needs, so that no other field costs the key. A shared secret is not public, so it
    /// is no key.
    fn of_jwk(jwk: &Value) -> Option<JwtPublicKey> {
        let text = |name: &str| jwk[name].as_str().unwrap_or_default();
        // Some issuers pad their numbers, or use the other alphabet of base64.
        let number = |name: &str| text(name).trim_end_matches('=').replace('+', "-").replace('/', "_");
        let public = match (text("kty"), text("crv")) {
            ("RSA", _) => DecodingKey::from_rsa_components(&number("n"), &number("e")),
            ("EC", "P-256" | "P-384") => DecodingKey::from_ec_components(&number("x"), &number("y")),
            ("OKP", "Ed25519") => DecodingKey::from_ed_components(&number("x")),
            _ => return None,
        };
        let operations = jwk["key_ops"].as_array().filter(|operations| !operations.is_empty());
        let is_for_encryption = text("use") == "enc"
            || ["RSA1_5", "RSA-OAEP", "ECDH-"].iter().any(|name| text("alg").starts_with(name))
            || operations.is_some_and(|all| !all.iter().any(|one| one == "verify" || one == "sign"));
        Some(JwtPublicKey {
            id: Some(text("kid").to_owned()).filter(|id| !id.is_empty()),
            // A name that is no algorithm, such as `RSA`, restricts nothing.
            algorithm: text("alg").parse().ok(),
            public: public.ok().filter(|key| is_whole(key) && !is_for_encryption)?,
        })
    }
}
