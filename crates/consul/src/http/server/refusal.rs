//! The status of a write that the state has refused.

use http::StatusCode;

use super::reply::HttpError;
use crate::api::phrase;
use crate::state::refusal::{Entity, Refusal};
use crate::state::replica::ReplicatedDataset;
use crate::store::WriteError;

impl HttpError {
    /// Most refusals say that the request is invalid. Consul's status for that differs between endpoints, so `invalid`
    /// chooses it.
    pub(crate) fn refused(refusal: &Refusal, invalid: fn(String) -> HttpError) -> HttpError {
        let text = refusal.to_string();
        match refusal {
            Refusal::QuotaExceeded { .. }
            | Refusal::PrefixQuotaExceeded { .. }
            | Refusal::TokenShareExceeded { .. } => HttpError::internal(text),
            Refusal::PartlyApplied => HttpError::new(StatusCode::GATEWAY_TIMEOUT, text),
            // These are final. After a 500, the clients of locks would try again.
            Refusal::ReviewRequired { .. }
            | Refusal::LockHasTwin { .. }
            | Refusal::CampaignChanged
            | Refusal::CampaignNeedsExactSession
            | Refusal::ServiceHasOtherLock { .. }
            | Refusal::LeaderTagConflict { .. }
            | Refusal::LockWithoutValue { .. }
            | Refusal::ReadOnlyCopy { dataset: ReplicatedDataset::Prefix(_), .. } => HttpError::bad_request(text),
            Refusal::InstanceCannotLead { .. } => HttpError::new(StatusCode::CONFLICT, text),
            Refusal::NotPublisher { .. } => HttpError::new(StatusCode::FORBIDDEN, text),
            Refusal::CampaignValueTooLarge { .. } | Refusal::TxnReadsTooMuch { .. } | Refusal::CopiesTooMuch { .. } => {
                HttpError::new(StatusCode::PAYLOAD_TOO_LARGE, text)
            }
            Refusal::AclNameTaken { name, what: Entity::Policy, .. } => {
                HttpError::internal(phrase::name_taken("Policy", name))
            }
            Refusal::AclNameTaken { name, what: Entity::Role, .. } => {
                HttpError::internal(phrase::name_taken("Role", name))
            }
            // The handler of transactions deals with a rollback itself. Any other handler gets one only as the
            // remembered response to a request id that a transaction has used.
            Refusal::RolledBack(_) => HttpError::refused(&Refusal::RequestIdReused, invalid),
            Refusal::RequestIdReused => HttpError::new(StatusCode::UNPROCESSABLE_ENTITY, text),
            Refusal::RequestIdOfAnotherToken => HttpError::new(StatusCode::GATEWAY_TIMEOUT, text),
            _ if refusal.is_conflict() => HttpError::new(StatusCode::CONFLICT, text),
            _ => invalid(text),
        }
    }

    /// [`HttpError::refused`] for any error of a write.
    pub(crate) fn of_write(error: WriteError, invalid: fn(String) -> HttpError) -> HttpError {
        match error {
            WriteError::Refused(refusal) => HttpError::refused(&refusal, invalid),
            WriteError::Modified => HttpError::new(StatusCode::CONFLICT, crate::store::MODIFIED),
            error => error.untyped().into(),
        }
    }
}

/// For the endpoints that respond to an invalid request with 400.
impl From<WriteError> for HttpError {
    fn from(error: WriteError) -> HttpError {
        HttpError::of_write(error, HttpError::bad_request)
    }
}

#[cfg(test)]
mod tests {
    use uuid::Uuid;

    use super::*;
    use crate::state::{CommandResponse, Key};

    /// The failure at a follower. The endpoint responds to an invalid request with 418.
    fn forwarded(refusal: &Refusal) -> String {
        let response = CommandResponse { revision: 1, reply: Err(refusal.clone()) }.encode().decode();
        HttpError::refused(&response.reply.unwrap_err(), |text| HttpError::new(StatusCode::IM_A_TEAPOT, text))
            .to_string()
    }

    #[test]
    fn the_type_of_a_refusal_decides_its_status_and_the_words_of_a_client_do_not() {
        for (refusal, status) in [
            (Refusal::QuotaExceeded { bytes: 2, quota: 1 }, 500),
            (Refusal::PrefixQuotaExceeded { space: Default::default(), prefix: "p/".into(), bytes: 2, quota: 1 }, 500),
            (Refusal::TokenShareExceeded { bytes: 2, share: 1 }, 500),
            (Refusal::ReviewRequired { prefix: "p".into(), key: "pk".into() }, 400),
            (Refusal::LockWithoutValue { key: "pk".into(), prefix: "p".into() }, 400),
            (Refusal::ReadOnlyCopy { dataset: ReplicatedDataset::Prefix("p".into()), source: "dc2".into() }, 400),
            (Refusal::ReadOnlyCopy { dataset: ReplicatedDataset::Acl, source: "dc2".into() }, 418),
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
