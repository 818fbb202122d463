//! Hides the names in problems that a reader may not read: those of keys, znodes, services and auth methods.
//!
//! A problem is a text, and can come from a node of another release. So its kind decides where it can have a name, and
//! which permission shows it. If that place is a sentence, the reader must be able to read all names of the resource.

use crate::acl::{AccessLevel, AclResource, Permissions};
use crate::api::problem::Problem;
use crate::world::ProblemKind;

const HIDDEN: &str = "(hidden from this token)";

/// The resources of which a refused request can name one.
const NAMED_RESOURCES: [AclResource; 10] = [
    AclResource::Agent,
    AclResource::EtcdKey,
    AclResource::Event,
    AclResource::Intention,
    AclResource::Key,
    AclResource::Node,
    AclResource::Query,
    AclResource::Service,
    AclResource::Session,
    AclResource::Znode,
];

/// Replaces the texts of a problem that can have a name which the reader may not read.
pub(super) fn hide_unreadable(problem: &mut Problem, reader: &Permissions) {
    use AclResource::{Acl, EtcdKey, Key, Operator, Query, Service, Znode};
    use ProblemKind::*;

    let kind = ProblemKind::ALL.iter().find(|kind| kind.name() == problem.kind);
    let (shows_subject, shows_cause) = match kind {
        Some(PermissionDenied | AnonymousDenied) => return hide_in_refusals(&mut problem.cause, reader),
        Some(RolloutFailed) => (reader.allows_some(Key, &problem.subject, AccessLevel::Read), true),
        // An operator can list all rules and replicas.
        Some(RuleGap) => both(reads_all(reader, &[Operator]) || reads_all(reader, &[Key])),
        // The cause can quote a key of the replica.
        Some(ReplicationFailed) => {
            (reads_all(reader, &[Operator]) || reads_all(reader, &[Key]), reads_all(reader, &[Key]))
        }
        Some(ImportStalled) => (reads_all(reader, &[EtcdKey, Znode]), true),
        Some(ImportUnfinished) => (true, reads_all(reader, &[EtcdKey, Znode])),
        Some(DnsDenied) => (true, reads_all(reader, &[Service, AclResource::Node, Query])),
        // These two are about the agent's node, whose name every problem has.
        Some(SyncRefused) if ["node", "coordinate"].contains(&problem.subject.as_str()) => both(true),
        Some(SyncRefused | ConfigNotApplied | ResourceIncomplete | UpdateRejected) => {
            both(reads_all(reader, &[Service]))
        }
        Some(LoginsFail) => both(reads_all(reader, &[Acl])),
        Some(_) => both(true),
        // A kind of a later release can name anything.
        None => both(reads_all(reader, &[Key, EtcdKey, Znode, Service])),
    };
    if !shows_subject {
        problem.subject = HIDDEN.into();
    }
    if !shows_cause {
        problem.cause = HIDDEN.into();
    }
}

fn both(is_shown: bool) -> (bool, bool) {
    (is_shown, is_shown)
}

fn reads_all(reader: &Permissions, resources: &[AclResource]) -> bool {
    resources.iter().all(|&resource| {
        if resource.has_names() {
            reader.allows_all(resource, "", AccessLevel::Read)
        } else {
            reader.allows(resource, "", AccessLevel::Read)
        }
    })
}

/// The refusals of a client quote each name after its resource, as in `key:read on "a"` or `the znode "/a"`. A long one
/// is cut anywhere, so only the text before the first quote is sure to be no part of a name.
fn hide_in_refusals(refusals: &mut String, reader: &Permissions) {
    let Some(first_quote) = refusals.find('"') else { return };
    for resource in NAMED_RESOURCES {
        let word = resource.name();
        let is_named = refusals.contains(&format!(" {word}:")) || refusals.contains(&format!(" {word} \""));
        if is_named && !reads_all(reader, &[resource]) {
            return refusals.replace_range(first_quote.., HIDDEN);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_reader_without_permissions_sees_no_name_and_one_with_all_sees_each() {
        let cases = [
            (
                "permission_denied",
                "token",
                r#"it lacks the right operator:read; it lacks the right key:read on "NAME""#,
            ),
            ("permission_denied", "token", r#"it lacks the right etcd_key:read on "cut; the right key:read on "NAME""#),
            ("anonymous_denied", "agent", r#"the ACL of the znode "/NAME" does not give it the permission Read"#),
            ("rollout_failed", "NAME/", "hosts"),
            ("rule_gap", "NAME/a/", "NAME/"),
            ("replication_failed", "NAME/", "NAME/a"),
            ("import_stalled", "NAME", "the importer"),
            ("import_unfinished", "writes", "NAME"),
            ("dns_denied", "agent", "NAME.service.consul"),
            ("sync_refused", "service NAME", "NAME"),
            ("config_not_applied", "service-router/NAME", "NAME"),
            ("resource_incomplete", "NAME", "NAME"),
            ("update_rejected", "NAME", "NAME"),
            ("logins_fail", "NAME", "NAME"),
            ("of_a_later_release", "NAME", "NAME"),
        ];
        for (kind, subject, cause) in cases {
            let mut problem = Problem::default();
            (problem.kind, problem.subject, problem.cause) = (kind.into(), subject.into(), cause.into());
            let whole = problem.clone();
            hide_unreadable(&mut problem, &Permissions::everything());
            assert_eq!(problem, whole);
            hide_unreadable(&mut problem, &Permissions::recovery("agent"));
            assert!(!format!("{problem:?}").contains("NAME"), "{problem:?}");
        }
    }
}
