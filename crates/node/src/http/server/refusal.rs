//! The status of a write that the state has refused.

use http::StatusCode;

use super::reply::Failure;
use crate::api::phrase;
use crate::state::refusal::{Entity, Refusal};
use crate::state::replica::Dataset;
use crate::store::WriteError;

impl Failure {
    /// Most refusals say that the request is invalid. Consul's status for that differs between endpoints, so `invalid`
    /// chooses it.
    pub(crate) fn refused(refusal: &Refusal, invalid: fn(String) -> Failure) -> Failure {
        let text = refusal.to_string();
        match refusal {
            Refusal::QuotaExceeded { .. } => Failure::internal(text),
            Refusal::PartlyApplied => Failure::new(StatusCode::GATEWAY_TIMEOUT, text),
            // These are final. After a 500, the clients of locks would try again.
            Refusal::ReviewRequired { .. }
            | Refusal::LockHasTwin { .. }
            | Refusal::LockWithoutValue { .. }
            | Refusal::ReadOnlyCopy { dataset: Dataset::Prefix(_), .. } => Failure::bad_request(text),
            Refusal::NotPublisher { .. } => Failure::new(StatusCode::FORBIDDEN, text),
            Refusal::TxnReadsTooMuch { .. } | Refusal::CopiesTooMuch { .. } => {
                Failure::new(StatusCode::PAYLOAD_TOO_LARGE, text)
            }
            Refusal::AclNameTaken { name, what: Entity::Policy, .. } => {
                Failure::internal(phrase::name_taken("Policy", name))
            }
            Refusal::AclNameTaken { name, what: Entity::Role, .. } => {
                Failure::internal(phrase::name_taken("Role", name))
            }
            // The endpoint for transactions shows the operations itself, so a client has used a request id twice.
            Refusal::RolledBack(_) => Failure::refused(&Refusal::RequestIdReused, invalid),
            Refusal::RequestIdReused => Failure::new(StatusCode::UNPROCESSABLE_ENTITY, text),
            Refusal::RequestIdOfAnotherToken => Failure::new(StatusCode::GATEWAY_TIMEOUT, text),
            _ if refusal.is_conflict() => Failure::new(StatusCode::CONFLICT, text),
            _ => invalid(text),
        }
    }

    /// [`Failure::refused`] for any error of a write.
    pub(crate) fn of_write(error: WriteError, invalid: fn(String) -> Failure) -> Failure {
        match error {
            WriteError::Refused(refusal) => Failure::refused(&refusal, invalid),
            WriteError::Modified => Failure::new(StatusCode::CONFLICT, crate::store::MODIFIED),
            error => error.untyped().into(),
        }
    }
}

/// For the endpoints that respond to an invalid request with 400.
impl From<WriteError> for Failure {
    fn from(error: WriteError) -> Failure {
        Failure::of_write(error, Failure::bad_request)
    }
}

#[cfg(test)]
mod tests {
    use uuid::Uuid;

    use super::*;
    use crate::state::{Key, Response};

    /// The failure at a follower. The endpoint responds to an invalid request with 418.
    fn forwarded(refusal: &Refusal) -> String {
        let response = Response { revision: 1, reply: Err(refusal.clone()) }.encode().decode();
        Failure::refused(&response.reply.unwrap_err(), |text| Failure::new(StatusCode::IM_A_TEAPOT, text)).to_string()
    }

    #[test]
    fn the_type_of_a_refusal_decides_its_status_and_the_words_of_a_client_do_not() {
        for (refusal, status) in [
            (Refusal::QuotaExceeded { bytes: 2, quota: 1 }, 500),
            (Refusal::ReviewRequired { prefix: "p".into(), key: "pk".into() }, 400),
            (Refusal::LockWithoutValue { key: "pk".into(), prefix: "p".into() }, 400),
            (Refusal::ReadOnlyCopy { dataset: Dataset::Prefix("p".into()), source: "dc2".into() }, 400),
            (Refusal::ReadOnlyCopy { dataset: Dataset::Acl, source: "dc2".into() }, 418),
            (Refusal::TxnReadsTooMuch { size: 1 }, 413),
            (Refusal::UploadLost, 409),
        ] {
            assert_eq!(forwarded(&refusal), format!("{status} {refusal}"));
            let quoting = Refusal::LockedTwice { key: Key::from(&*refusal.to_string()) };
            assert_eq!(forwarded(&quoting), format!("418 {quoting}"));
        }
        let taken = Refusal::AclNameTaken { name: "r".into(), what: Entity::Role, owner: Uuid::max() };
        assert_eq!(forwarded(&taken), "500 Invalid Role: A Role with Name \"r\" already exists");
    }
}
