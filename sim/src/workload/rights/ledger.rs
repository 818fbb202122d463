//! What each token allowed at which moment, and so whether an answer fits its rights (A1, A2).

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::ROOT;
use crate::event;
use crate::rng::Rng;

/// The place in the ledger of whoever sends no token, and so has all rights: see `Setup::access`.
pub const MANAGER: usize = 0;
/// Guests choose among so many of the newest tokens: those of all keepers, and some that were deleted.
const NEWEST: u64 = 4;

/// What a token allows for the keys under its prefix.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Level {
    /// There is no such token.
    Unknown,
    Nothing,
    Read,
    Write,
}

/// A change of what a token allows.
#[derive(Debug, Clone, Copy)]
struct Change {
    level: Level,
    /// When it was acknowledged.
    done: Option<u64>,
}

#[derive(Debug)]
pub struct Token {
    pub secret: String,
    pub prefix: String,
    /// When its keeper began.
    pub born: Duration,
    /// One is sent only after the one before it was acknowledged.
    changes: Vec<Change>,
}

/// All tokens, and all values.
#[derive(Debug)]
pub struct Ledger {
    /// The number of the last moment.
    moment: u64,
    /// Nothing is known of tokens from before this time, because a backup was restored.
    pub horizon: Duration,
    pub tokens: Vec<Token>,
    /// With which token each value was sent.
    sent: BTreeMap<u64, usize>,
    shown: BTreeSet<u64>,
    /// Values whose write was refused.
    never: BTreeSet<u64>,
    pub changes: u64,
    pub allowed: u64,
    pub refused: u64,
}

impl Ledger {
    pub fn new() -> Ledger {
        let mut ledger = Ledger {
            moment: 0,
            horizon: Duration::ZERO,
            tokens: Vec::new(),
            sent: BTreeMap::new(),
            shown: BTreeSet::new(),
            never: BTreeSet::new(),
            changes: 0,
            allowed: 0,
            refused: 0,
        };
        let manager = ledger.issue(String::new(), ROOT, Duration::MAX);
        ledger.begin(manager, Level::Write);
        ledger.end(manager, true);
        Ledger { changes: 0, ..ledger }
    }

    pub fn now(&mut self) -> u64 {
        self.moment += 1;
        self.moment
    }

    /// A new token, which allows nothing yet.
    pub fn issue(&mut self, secret: String, prefix: &str, born: Duration) -> usize {
        let unknown = Change { level: Level::Unknown, done: Some(0) };
        self.tokens.push(Token { secret, prefix: prefix.into(), born, changes: vec![unknown] });
        self.tokens.len() - 1
    }

    pub fn begin(&mut self, token: usize, level: Level) {
        let sent = self.now();
        event!("right", "token {token} {level:?} from {sent}");
        self.tokens[token].changes.push(Change { level, done: None });
    }

    /// The last change is done, or certainly never will be.
    pub fn end(&mut self, token: usize, done: bool) {
        let now = self.now();
        event!("right", "token {token} {} at {now}", if done { "changed" } else { "unchanged" });
        let changes = &mut self.tokens[token].changes;
        if !done {
            changes.pop();
        } else if let Some(last) = changes.last_mut() {
            last.done = Some(now);
            self.changes += 1;
        }
    }

    /// The least and the most that a token may have allowed since a moment.
    fn since(&self, token: usize, key: &str, moment: u64) -> (Level, Level) {
        let Token { prefix, changes, born, .. } = &self.tokens[token];
        if *born < self.horizon {
            return (Level::Unknown, Level::Write);
        }
        if !key.starts_with(prefix) {
            return (Level::Unknown, Level::Unknown);
        }
        // What was before a change counts until the change is acknowledged.
        let over = |place: usize| changes.get(place + 1).and_then(|next| next.done).is_some_and(|done| done < moment);
        let levels = (0..changes.len()).filter(|place| !over(*place)).map(|place| changes[place].level);
        levels.fold((Level::Write, Level::Unknown), |(least, most), level| (least.min(level), most.max(level)))
    }

    /// A request did what needs this right.
    pub fn allows(&mut self, token: usize, key: &str, needs: Level, since: u64) -> Result<(), String> {
        self.allowed += 1;
        let (_, most) = self.since(token, key, since);
        if most >= needs {
            return Ok(());
        }
        let changes = &self.tokens[token].changes;
        Err(format!("token {token} allowed {most:?} for {key} since {since}, and was used to {needs:?}: {changes:?}"))
    }

    /// A request was refused, or something was left out, for want of this right.
    pub fn refuses(&mut self, token: usize, key: &str, needs: Level, since: u64) -> Result<(), String> {
        self.refused += 1;
        let (least, _) = self.since(token, key, since);
        if least < needs {
            return Ok(());
        }
        let changes = &self.tokens[token].changes;
        Err(format!("token {token} allowed {least:?} for {key} since {since}, and was refused {needs:?}: {changes:?}"))
    }

    /// A value is about to be written.
    pub fn send(&mut self, token: usize) -> u64 {
        let value = self.now();
        self.sent.insert(value, token);
        value
    }

    /// A write was refused, so nobody may ever see its value.
    pub fn refuses_write(&mut self, token: usize, key: &str, value: u64) -> Result<(), String> {
        self.never.insert(value);
        self.is_consistent(value)?;
        self.refuses(token, key, Level::Write, value)
    }

    /// A client was shown a value after a request that was sent at this moment.
    pub fn shows(&mut self, token: usize, key: &str, value: &[u8], since: u64) -> Result<(), String> {
        // The result of a write in a transaction has no value.
        let Some(value) = std::str::from_utf8(value).ok().and_then(|text| text.parse::<u64>().ok()) else {
            return Ok(());
        };
        self.allows(token, key, Level::Read, since.max(value))?;
        self.shown.insert(value);
        self.is_consistent(value)?;
        let Some(author) = self.sent.get(&value).copied() else { return Err(format!("nobody wrote {value} to {key}")) };
        self.allows(author, key, Level::Write, value)
    }

    fn is_consistent(&self, value: u64) -> Result<(), String> {
        let wrong = self.never.contains(&value) && self.shown.contains(&value);
        if wrong { Err(format!("the write of {value} was refused, and done")) } else { Ok(()) }
    }

    /// Chooses a token, and a prefix that it has or had a right for, with the time when its keeper began.
    pub fn choose(&self, rng: &mut Rng) -> Option<(usize, String, Duration)> {
        let made = self.tokens.len() - 1;
        let place = made - rng.below(NEWEST.min(made as u64)) as usize;
        let Token { prefix, born, .. } = self.tokens.get(place).filter(|_| made > 0)?;
        Some((if rng.chance(300) { MANAGER } else { place }, prefix.clone(), *born))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A token that could write, and lost its right.
    fn ledger() -> (Ledger, usize, [u64; 3]) {
        let mut ledger = Ledger::new();
        let token = ledger.issue("secret".into(), "rights/1/", Duration::ZERO);
        ledger.begin(token, Level::Write);
        ledger.end(token, true);
        let before = ledger.now();
        ledger.begin(token, Level::Nothing);
        let meanwhile = ledger.now();
        ledger.end(token, true);
        let after = ledger.now();
        (ledger, token, [before, meanwhile, after])
    }

    #[test]
    fn a_right_counts_until_its_end_is_acknowledged_and_no_longer() {
        let (mut ledger, token, [before, meanwhile, after]) = ledger();
        for (since, allowed, refused) in [(before, true, true), (meanwhile, true, true), (after, false, true)] {
            assert_eq!(ledger.allows(token, "rights/1/a", Level::Write, since).is_ok(), allowed, "{since}");
            assert_eq!(ledger.refuses(token, "rights/1/a", Level::Write, since).is_ok(), refused, "{since}");
        }
        assert!(ledger.refuses(token, "rights/1/a", Level::Nothing, after).is_err(), "the token is there");
        assert!(ledger.allows(token, "rights/2/a", Level::Read, before).is_err(), "another keeper's key");
        assert!(ledger.refuses(MANAGER, "rights/1/a", Level::Write, before).is_err());
    }

    #[test]
    fn who_waits_is_shown_only_what_was_sent_before_the_end_of_its_right() {
        let (mut ledger, token, [before, ..]) = ledger();
        let late = ledger.send(MANAGER);
        assert!(ledger.shows(token, "rights/1/a", late.to_string().as_bytes(), before).is_err());
        assert!(ledger.shows(MANAGER, "rights/1/a", late.to_string().as_bytes(), before).is_ok());
        let refused = ledger.send(token);
        assert!(ledger.refuses_write(token, "rights/1/a", refused).is_ok());
        assert!(ledger.shows(MANAGER, "rights/1/a", refused.to_string().as_bytes(), 0).is_err());
    }

    #[test]
    fn a_restore_excuses_what_older_tokens_do() {
        let (mut ledger, token, [.., after]) = ledger();
        ledger.horizon = Duration::from_secs(1);
        assert!(ledger.allows(token, "rights/1/a", Level::Write, after).is_ok());
        assert!(ledger.refuses(MANAGER, "rights/1/a", Level::Write, after).is_err());
    }

    #[test]
    fn a_change_that_was_not_made_leaves_the_right_as_it_was() {
        let mut ledger = Ledger::new();
        ledger.begin(MANAGER, Level::Nothing);
        ledger.end(MANAGER, false);
        let now = ledger.now();
        assert_eq!(ledger.since(MANAGER, "rights/1/a", now), (Level::Write, Level::Write));
    }
}
