//! Reads the sentences that clusters below version 10 send and remember. No other code of a server looks into them.

use super::{Entity, FailedOperation, Refusal};
use crate::state::replica::Dataset;
use crate::state::txn::Failure;
use crate::state::{Reply, folder};

pub(super) fn read_reply(reply: Reply) -> Result<Reply, Refusal> {
    let failed = |Failure { operation, why }| FailedOperation { operation, refusal: read_sentence(why) };
    match reply {
        Reply::Refused(sentence) => Err(read_sentence(sentence)),
        Reply::RolledBack(failures) => Err(Refusal::RolledBack(failures.into_iter().map(failed).collect())),
        Reply::Folder(folder::Outcome::Conflict(sentence)) => Err(Refusal::LegacyConflict(sentence)),
        reply => Ok(reply),
    }
}

/// Whether only the sentence is known, because the refusal was remembered before the upgrade.
pub(super) fn lacks_code(refusal: &Refusal) -> bool {
    match refusal {
        Refusal::RolledBack(failed) => failed.iter().any(|failed| lacks_code(&failed.refusal)),
        _ => matches!(refusal, Refusal::Legacy(_) | Refusal::LegacyConflict(_)),
    }
}

/// Recognizes the refusals on which a protocol decides. A candidate counts only if it gives the whole sentence again, so
/// a key or a name that contains the words of another refusal misleads nobody.
fn read_sentence(sentence: String) -> Refusal {
    let candidates: [fn(&str) -> Option<Refusal>; 7] = [
        |text| {
            let (bytes, quota) = between(text, " stores ", ". Delete")?.split_once(" bytes, and its quota is ")?;
            Some(Refusal::QuotaExceeded { bytes: bytes.parse().ok()?, quota: quota.parse().ok()? })
        },
        |text| {
            let (prefix, key) = between(text, "\"", "\"")?.split_once("\" allows no direct change of \"")?;
            Some(Refusal::ReviewRequired { prefix: prefix.into(), key: key.into() })
        },
        |text| {
            let (key, prefix) = between(text, "\"", "\"")?.split_once("\" without a value, against the rule of \"")?;
            Some(Refusal::LockWithoutValue { key: key.into(), prefix: prefix.into() })
        },
        |text| {
            let (prefix, source) =
                between(text, "\"", ": write them in ")?.rsplit_once("\" are a read-only copy from datacenter ")?;
            Some(Refusal::ReadOnlyCopy { dataset: Dataset::Prefix(prefix.into()), source: source.into() })
        },
        |text| Some(Refusal::TxnReadsTooMuch { size: between(text, "this one read ", ":")?.parse().ok()? }),
        |text| {
            let (key, session) = between(text, "\"", "\"")?.rsplit_once("\", invalid session \"")?;
            Some(Refusal::LockSessionNotFound { key: key.into(), session: session.parse().ok()? })
        },
        // The API accepts no name that would be escaped here.
        |text| {
            let (rest, owner) = text.rsplit_once(' ')?;
            let what = if rest.ends_with("role") { Entity::Role } else { Entity::Policy };
            Some(Refusal::AclNameTaken { name: between(rest, "\"", "\"")?.into(), what, owner: owner.parse().ok()? })
        },
    ];
    let found = candidates.iter().filter_map(|read| read(&sentence)).find(|refusal| refusal.to_string() == sentence);
    found.unwrap_or(Refusal::Legacy(sentence))
}

/// The part from the first `start` to the last `end`, without them.
fn between<'a>(text: &'a str, start: &str, end: &str) -> Option<&'a str> {
    Some(text.split_once(start)?.1.rsplit_once(end)?.0)
}
