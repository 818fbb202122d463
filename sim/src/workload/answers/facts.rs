//! Facts: one value in each table of the state, which a writer replaces with rising versions.
//!
//! A version is a marker in the text of a row, such as `fact-Check-17-`. So one search finds it in the answer of any route.

use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;

/// The name of the node, the service, the prepared query, the policy and the role that carry facts.
pub const NAME: &str = "answers";
/// Every marker begins with it.
pub const MARKER: &str = "fact-";

/// Where a version is written.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Fact {
    Node,
    Service,
    Check,
    Key,
    Session,
    Query,
    Policy,
    Role,
}

impl Fact {
    /// All that a cluster with or without access control has. Each may need those before it.
    pub fn all(access: bool) -> &'static [Fact] {
        use Fact::{Check, Key, Node, Policy, Query, Role, Service, Session};
        let all = &[Node, Service, Check, Key, Session, Query, Policy, Role];
        if access { all } else { &all[..6] }
    }

    pub fn marker(self, version: usize) -> String {
        format!("{MARKER}{self:?}-{version}-")
    }

    /// The newest version in a [text](plain).
    pub fn newest_in(self, text: &str) -> Option<usize> {
        text.split(&format!("{MARKER}{self:?}-")).skip(1).filter_map(|rest| rest.split('-').next()?.parse().ok()).max()
    }
}

/// The body of an answer, with the values of keys decoded.
pub fn plain(body: &[u8]) -> String {
    let text = String::from_utf8_lossy(body);
    let values = text.split("\"Value\":").skip(1).filter_map(|rest| STANDARD.decode(rest.split('"').nth(1)?).ok());
    values.fold(text.to_string(), |text, value| text + &String::from_utf8_lossy(&value))
}

/// A change of the cluster: when it was sent, and when it was acknowledged, if it was.
#[derive(Debug, Clone, Copy)]
pub struct Change {
    pub sent: Duration,
    pub done: Option<Duration>,
}

impl Change {
    fn is_done_before(self, moment: Duration) -> bool {
        self.done.is_some_and(|done| done < moment)
    }
}

/// A token that may read all facts, until it is revoked.
#[derive(Debug, Clone)]
pub struct Token {
    pub secret: String,
    pub accessor: String,
    pub created: Change,
    pub revoked: Option<Change>,
}

/// What was written, and what a reader must therefore see or not see.
#[derive(Debug, Default)]
pub struct Ledger {
    /// By version.
    pub writes: Vec<(Fact, Change)>,
    /// The last time that all facts were written in their order.
    pub complete: Option<Change>,
    pub tokens: Vec<Token>,
}

/// What an answer says of itself.
#[derive(Debug, Clone, Copy)]
pub struct Claim {
    /// The place of the request's token, or `None` for all rights.
    pub token: Option<usize>,
    /// Everything that was acknowledged before this moment counts in it.
    pub as_of: Duration,
}

/// A broken guarantee, the time since when a restore would excuse that, and a sentence.
pub type Wrong = (&'static str, Duration, String);

impl Ledger {
    /// Whether a token has had its rights from a moment until now.
    pub fn has_rights(&self, token: Option<usize>, since: Duration) -> bool {
        token.map(|place| &self.tokens[place]).is_none_or(|it| it.created.is_done_before(since) && it.revoked.is_none())
    }

    /// When the first change of these facts was acknowledged that was sent after a moment.
    pub fn changed_after(&self, facts: &[Fact], moment: Duration) -> Option<Duration> {
        let later = self.writes.iter().filter(|(fact, change)| facts.contains(fact) && change.sent > moment);
        later.filter_map(|(_, change)| change.done).min()
    }

    /// Judges the version of a fact that an answer shows.
    pub fn judge(&self, Claim { token, as_of }: Claim, fact: Fact, shown: Option<usize>) -> Result<(), Wrong> {
        let write = shown.and_then(|version| self.writes.get(version)).map(|(_, write)| *write);
        if let Some((token, write)) = token.map(|place| &self.tokens[place]).zip(write)
            && let Some(revoked) = token.revoked.filter(|it| it.is_done_before(as_of.max(write.sent)))
        {
            let sentence = format!("{fact:?} {shown:?} is shown to a token that was revoked at {:?}", revoked.done);
            return Err(("A1", token.created.sent, sentence));
        }
        // A write without an answer can be applied at any later time, also after newer versions.
        let certain = write.is_none_or(|write| write.done.is_some()) && self.has_rights(token, as_of);
        let Some(complete) = self.complete.filter(|it| certain && it.is_done_before(as_of)) else { return Ok(()) };
        match self.writes.iter().rposition(|(of, write)| *of == fact && write.is_done_before(as_of)) {
            Some(due) if Some(due) > shown => {
                let since = token.map_or(complete.sent, |place| self.tokens[place].created.sent.min(complete.sent));
                let done = self.writes[due].1.done;
                Err(("R7", since, format!("{fact:?} is {shown:?} as of {as_of:?}, but {due} was written by {done:?}")))
            }
            _ => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(seconds: u64) -> Duration {
        Duration::from_secs(seconds)
    }

    fn change(sent: u64, done: Option<u64>) -> Change {
        Change { sent: at(sent), done: done.map(at) }
    }

    /// Versions 0 and 2 are acknowledged at 2 and 8, and the token is revoked at 6.
    fn verdict(token: Option<usize>, as_of: u64, shown: Option<usize>) -> Option<&'static str> {
        let writes = [change(1, Some(2)), change(3, None), change(7, Some(8))].map(|write| (Fact::Key, write)).into();
        let (created, revoked) = (change(2, Some(3)), Some(change(5, Some(6))));
        let tokens = vec![Token { secret: String::new(), accessor: String::new(), created, revoked }];
        let ledger = Ledger { writes, complete: Some(change(1, Some(2))), tokens };
        ledger.judge(Claim { token, as_of: at(as_of) }, Fact::Key, shown).err().map(|(guarantee, ..)| guarantee)
    }

    #[test]
    fn an_answer_is_as_new_as_it_claims() {
        assert_eq!(
            [Some(0), Some(1), Some(2), None].map(|shown| verdict(None, 9, shown)),
            [Some("R7"), None, None, Some("R7")]
        );
        assert_eq!(verdict(None, 7, Some(0)), None);
    }

    #[test]
    fn old_rights_come_only_with_old_data() {
        assert_eq!(verdict(Some(0), 4, Some(0)), None);
        assert_eq!([verdict(Some(0), 4, Some(2)), verdict(Some(0), 7, Some(0))], [Some("A1"); 2]);
        assert_eq!(verdict(Some(0), 9, None), None);
    }

    #[test]
    fn a_version_is_found_in_texts_and_in_values() {
        let body = format!(
            r#"[{{"Value": "{}", "Tags": ["fact-Node-9-", "fact-Node-12-"]}}]"#,
            STANDARD.encode(Fact::Key.marker(3))
        );
        let found = [Fact::Key, Fact::Node, Fact::Check].map(|fact| fact.newest_in(&plain(body.as_bytes())));
        assert_eq!(found, [Some(3), Some(12), None]);
    }
}
