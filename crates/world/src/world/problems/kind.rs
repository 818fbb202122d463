//! The kinds of problems. Each has a section in `docs/troubleshooting.md`, under its summary.

use std::time::Duration;

use crate::limits::{PROBLEM_DELAY, PROBLEM_TTL};

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Severity {
    /// Requests fail, or data is at risk.
    Error,
    /// Single clients fail, or an error is near.
    Warning,
}

impl Severity {
    pub fn name(self) -> &'static str {
        match self {
            Severity::Error => "error",
            Severity::Warning => "warning",
        }
    }
}

/// When a problem begins and ends.
#[derive(Clone, Copy)]
pub(super) struct Timing {
    /// It begins with the first report that comes this long after the first of all.
    pub delay: Duration,
    /// It ends this long after its last report, unless it is resolved earlier.
    pub ttl: Option<Duration>,
}

/// Lasts from its first report until it is resolved.
const CONDITION: Timing = Timing { delay: Duration::ZERO, ttl: None };
/// Lasts while it recurs.
const EVENT: Timing = Timing { delay: Duration::ZERO, ttl: Some(PROBLEM_TTL) };
/// The same for what a healthy cluster has briefly too, as during a restart.
const SUSTAINED: Timing = Timing { delay: PROBLEM_DELAY, ttl: Some(PROBLEM_TTL) };

macro_rules! kinds {
    ($($variant:ident, $name:literal, $severity:ident, $timing:ident, $summary:literal, $cure:literal;)*) => {
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
        #[non_exhaustive]
        pub enum ProblemKind {
            $(#[doc = $summary] $variant,)*
        }

        impl ProblemKind {
            pub const ALL: &[ProblemKind] = &[$(Self::$variant,)*];

            /// The stable name in the API, the metric and the log.
            pub fn name(self) -> &'static str {
                match self { $(Self::$variant => $name,)* }
            }

            pub fn severity(self) -> Severity {
                match self { $(Self::$variant => Severity::$severity,)* }
            }

            pub fn summary(self) -> &'static str {
                match self { $(Self::$variant => $summary,)* }
            }

            pub fn cure(self) -> &'static str {
                match self { $(Self::$variant => $cure,)* }
            }

            pub(super) fn timing(self) -> Timing {
                match self { $(Self::$variant => $timing,)* }
            }
        }
    };
}

kinds! {
    // Between nodes
    ServerUnreachable, "server_unreachable", Error, SUSTAINED,
        "cannot connect to a server",
        "start that server, or open its TCP port (ports.server) in the firewall";

    // Clients
    AwaitingRestore, "awaiting_restore", Error, CONDITION,
        "the cluster waits for its data",
        "run quorate snapshot restore FILE, or begin empty with quorate operator cluster set -await-restore=false";
    UnknownToken, "unknown_token", Warning, EVENT,
        "a client sends an unknown token",
        "give the client a token that exists and has not expired";
    WrongPassword, "wrong_password", Warning, EVENT,
        "a client sends a wrong user name or password",
        "correct the credentials of the client, or set the user's password again";

    // Certificates
    RenewalFailed, "renewal_failed", Error, CONDITION,
        "cannot obtain or renew a certificate",
        "check that this node reaches a server, and that its agent token exists and may write its node";

    // Background work
    RolloutFailed, "rollout_failed", Warning, CONDITION,
        "a rollout has failed",
        "push a corrected version of the folder, or run quorate kv rollback";
}
