//! Request ids (R3): a repeated write returns the first result, or "forgotten" if nobody knows it any more. It is never
//! applied twice.
//!
//! A writer numbers its writes from 1. With each write it also says below which number it will repeat nothing: the
//! watermark. The state remembers the results from the watermark on, at most [`OPEN_REQUESTS`] for each writer. They
//! are rows, so they survive elections, restarts and snapshots. A write without an id costs nothing here.
//!
//! # Whose id is it?
//! A result belongs to one request and one token ([`EntryCaller`]). Another request with the same id is refused. So is
//! the same request with another token, which is either a retry after the token was replaced, or a second client. The
//! first must not be applied again, and the second must not be told of a success.
//!
//! # New or forgotten?
//! The memory is bounded. An incarnation of a writer is forgotten when it was idle for [`REQUEST_MEMORY`], or when
//! there are too many and it was used least recently. A late repeat of a forgotten incarnation looks like the first
//! write of a new one: both can have number 1.
//!
//! So an id also says when its incarnation was *born*: the number of applied entries in the newest state that the
//! writer knew then. The state keeps `forgotten_before`, the number of the newest entry that used an incarnation which
//! is now forgotten.
//!
//! - A forgotten incarnation was used after its birth, so `born < forgotten_before`. All its repeats are refused.
//! - An incarnation with `born >= forgotten_before` was never forgotten. If the state does not know it, it is new.
//!
//! A new incarnation can have an old `born`, if its writer had not heard from the cluster for long. It is refused
//! without need. But this writer has sent only one copy, so it knows that nothing was applied, and can start again with
//! a newer `born`. The state counts entries and not time, because two entries can have the same log time.
//!
//! # Who is evicted?
//! The token that has the most (`shares.rs`), so that a flood of ids evicts only its own. An id that
//! came without `born` always looks new, so the state keeps a hash of each evicted id (`evicted.rs`).

mod evicted;
mod responses;
mod shares;

use quorate_base::probe;
use quorate_base::probe::expensive_check;
use serde::{Deserialize, Serialize};

use self::evicted::Evicted;
use self::responses::Responses;
use self::shares::{IncarnationUsage, RequestIdUsage};
use super::digest::RowHash;
use super::formats::Semantics;
use super::index::OrdMap;
use super::refusal::Refusal;
use super::table::{self, Table, TableRow};
use super::{CommandReply, CommandResponse, EncodedResponse, EntryCaller, Key, LogTime, RequestId, State};
use crate::codec::{self, stored};
use crate::limits::{MAX_INCARNATIONS, MAX_RESPONSES, OPEN_REQUESTS, REQUEST_MEMORY};

pub(super) use self::evicted::EVICTED_IDS;
#[cfg(test)]
pub(super) use self::evicted::Hashes;

/// A state that is short of memory still keeps this many incarnations and responses, which take about 4 MiB. With fewer, it
/// would evict ids that are in use.
const UNSHED_INCARNATIONS: usize = 1_024;
const UNSHED_RESPONSES: usize = 4 * OPEN_REQUESTS;

/// One life of a writer, from its start to its end.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct IncarnationRow {
    /// The results below this number are forgotten.
    pub watermark: u64,
    /// The number of the last entry that used it.
    pub used: u64,
    /// The log time of this entry.
    pub time: LogTime,
}

stored!(IncarnationRow, "incarnation", version 1);

impl TableRow for IncarnationRow {
    const TABLE: u8 = table::id::INCARNATIONS;

    fn fields(&self, hash: &mut RowHash) -> bool {
        hash.number(self.watermark);
        hash.number(self.used);
        hash.number(self.time.0);
        true
    }
}

impl TableRow for EncodedResponse {
    const TABLE: u8 = table::id::RESPONSES;
}

#[derive(Debug, PartialEq, Eq)]
pub(super) enum DeduplicationResult {
    /// The first copy: execute the write and [remember](RequestIdTable::remember) the result.
    First,
    /// A repeat of a write with this result.
    Repeat(CommandResponse),
    /// This may be the first copy or a repeat. Nobody knows.
    Forgotten,
    Refused(Refusal),
}

/// The entry that is being applied.
#[derive(Debug, Clone, Copy)]
pub(super) struct EntryPosition {
    pub entry: u64,
    pub time: LogTime,
}

#[derive(Debug, Clone, PartialEq, Default)]
pub(super) struct RequestIdTable {
    pub(super) incarnations: Table<IncarnationRow>,
    pub(super) responses: Responses,
    /// The incarnations by the last entry that used them. Derived from the rows, not stored.
    by_use: OrdMap<u64, Key>,
    shares: RequestIdUsage,
    pub(super) evicted: Evicted,
    forgotten_before: u64,
}

impl State {
    /// Whether the state has the response to an earlier request with this id.
    pub fn remembers(&self, id: &RequestId) -> bool {
        self.requests.responses.get(id).is_some()
    }
}

impl RequestIdTable {
    /// Decides about a request, and changes nothing.
    pub fn deduplicate(&self, id: &RequestId, caller: EntryCaller, position: EntryPosition) -> DeduplicationResult {
        if id.sequence == 0 {
            return DeduplicationResult::Refused(Refusal::SequenceZero);
        }
        if id.born >= position.entry {
            return DeduplicationResult::Refused(Refusal::IncarnationFromFuture);
        }
        let known = self.incarnations.get(id.incarnation.as_bytes());
        let incarnation = id.incarnation.as_bytes();
        // Servers always know when their own incarnations were born.
        let is_client = caller.fingerprint.is_some();
        // The token has lost ids without leaving their hashes, so this unknown incarnation may be one of them.
        if known.is_none() && is_client && self.evicted.has_overflowed(incarnation, caller.token, position.time) {
            return DeduplicationResult::Forgotten;
        }
        // An unknown incarnation that is this old may have been used and forgotten.
        if known.is_none() && id.born < self.forgotten_before {
            return DeduplicationResult::Forgotten;
        }
        // The results below the watermark are dropped. Sequences start at 1.
        let watermark = id.acknowledged_below.max(known.map_or(1, |known| known.watermark));
        if id.sequence < watermark {
            return DeduplicationResult::Forgotten;
        }
        if id.sequence - watermark >= OPEN_REQUESTS as u64 {
            return DeduplicationResult::Refused(Refusal::TooManyOpenRequests);
        }
        match self.responses.get(id) {
            // The response was evicted early, and only the hash of its id is left.
            None if is_client && self.evicted.has_id(incarnation, id.sequence, position.time) => {
                DeduplicationResult::Forgotten
            }
            None => DeduplicationResult::First,
            Some((first, _)) if differ(first.fingerprint, caller.fingerprint) => {
                DeduplicationResult::Refused(Refusal::RequestIdReused)
            }
            Some((first, _)) if differ(first.token, caller.token) => {
                DeduplicationResult::Refused(Refusal::RequestIdOfAnotherToken)
            }
            Some((_, response)) => DeduplicationResult::Repeat(response.clone().decode()),
        }
    }

    /// Notes a request after [`RequestIdTable::deduplicate`]. Only [`DeduplicationResult::First`] and
    /// [`DeduplicationResult::Repeat`] change anything: the incarnation counts as used, and the results that its writer
    /// has acknowledged are dropped, at most [`OPEN_REQUESTS`].
    pub fn admit(&mut self, id: &RequestId, position: EntryPosition, admission: &DeduplicationResult) {
        if matches!(admission, DeduplicationResult::First | DeduplicationResult::Repeat(_)) {
            let known = self.incarnations.get(id.incarnation.as_bytes());
            let watermark = id.acknowledged_below.max(known.map_or(1, |known| known.watermark));
            self.use_incarnation(id, watermark, position);
            self.update_share(id.incarnation.as_bytes());
        }
    }

    /// Stores the response to a first copy, and evicts an incarnation if there are too many of them or of responses.
    pub fn remember(&mut self, id: &RequestId, caller: EntryCaller, response: &CommandResponse, semantics: Semantics) {
        expensive_check(|| {
            debug_assert!(self.responses.get(id).is_none(), "R3: a request was executed twice");
        });
        // A response can be too large for a row, which must fit into a part of a snapshot. "Forgotten" is stored in its
        // place, so that a repeat is still not applied.
        let row = response.clone().encode_under(semantics);
        let fits = codec::encode(&row).is_ok_and(|row| row.len() <= semantics.max_response());
        let forgotten = CommandResponse { revision: response.revision, reply: Ok(CommandReply::Forgotten) };
        self.responses.insert(responses::key(id, caller), if fits { row } else { forgotten.encode_under(semantics) });
        self.update_share(id.incarnation.as_bytes());
        if semantics.bounds_response_bytes() {
            self.responses.shrink(response.revision, semantics);
        }
        // An entry adds at most one incarnation and one response. Every incarnation has a response, so forgetting one
        // incarnation makes room for both.
        if semantics.evicts_requests_by_token() {
            if let Some(used) = self.next_to_evict(MAX_INCARNATIONS, MAX_RESPONSES) {
                self.evict(used);
            }
        } else if self.incarnations.len() > MAX_INCARNATIONS || self.responses.rows.len() > MAX_RESPONSES {
            self.forget_oldest();
        }
    }

    /// Frees memory: evicts a large response, or else an incarnation, of the token that has the most. Returns `false`
    /// if too little is left to be worth evicting.
    pub(super) fn shed(&mut self) -> bool {
        if self.responses.shed() {
            return true;
        }
        // The write that is being executed may not have stored its response yet.
        let newest = self.by_use.get_max().map(|(used, _)| *used);
        let used = self.next_to_evict(UNSHED_INCARNATIONS, UNSHED_RESPONSES).filter(|used| Some(*used) != newest);
        let Some(used) = used else { return false };
        self.evict(used);
        true
    }

    /// Chooses an incarnation to evict if there are more incarnations or responses than these limits. Returns its key
    /// in `by_use`, the number of the last entry that used it.
    fn next_to_evict(&self, incarnations: usize, responses: usize) -> Option<u64> {
        let used = if self.incarnations.len() > incarnations {
            self.shares.idlest_of_most_incarnations()
        } else if self.responses.rows.len() > responses {
            self.shares.idlest_of_most_responses()
        } else {
            return None;
        };
        // If no token owns any, only servers' incarnations are left, and the idlest of them goes.
        used.or(self.by_use.get_min().map(|(used, _)| *used))
    }

    /// Forgets an incarnation before its time, and keeps the hashes of its ids, so that no repeat is applied again.
    fn evict(&mut self, used: u64) {
        if let Some(key) = self.by_use.get(&used).map(Key::as_bytes)
            && let Some(row) = self.incarnations.get(key)
        {
            self.evicted.add(key, row.time, self.responses.of_client(key));
        }
        self.forget(used);
    }

    pub(super) fn footprint(&self) -> u64 {
        self.incarnations.footprint() + self.responses.rows.footprint() + self.evicted.rows.footprint()
    }

    pub(super) fn rounding(&self) -> u64 {
        self.incarnations.rounding() + self.responses.rows.rounding() + self.evicted.rows.rounding()
    }

    /// Forgets an incarnation that was idle for too long. An entry adds at most one incarnation, so forgetting one for
    /// each entry is enough.
    pub fn forget_due(&mut self, now: LogTime) {
        self.evicted.remove_due(now);
        let oldest = self.by_use.get_min().and_then(|(_, key)| self.incarnations.get(key.as_bytes()));
        if oldest.is_some_and(|oldest| oldest.time + REQUEST_MEMORY <= now) {
            probe!("the request ids of an idle writer are forgotten");
            self.forget_oldest();
        }
    }

    /// The number of the newest entry that used an incarnation which is now forgotten.
    pub fn forgotten_before(&self) -> u64 {
        self.forgotten_before
    }

    /// Marks an incarnation as used by this entry, and drops its responses below the new watermark.
    fn use_incarnation(&mut self, id: &RequestId, watermark: u64, position: EntryPosition) {
        let key = Key::from(&id.incarnation.as_bytes()[..]);
        let row = IncarnationRow { watermark, used: position.entry, time: position.time };
        self.by_use.insert(position.entry, key.clone());
        let Some(old) = self.incarnations.insert(key, row) else { return };
        self.by_use.remove(&old.used);
        if old.watermark < watermark {
            let acknowledged = RequestId { sequence: watermark, ..*id };
            self.responses.remove(id.incarnation.as_bytes(), Some(&acknowledged));
        }
    }

    fn forget_oldest(&mut self) {
        if let Some(&(used, _)) = self.by_use.get_min() {
            self.forget(used);
        }
    }

    /// Forgets the incarnation whose last use was the entry with the number `used`, with all its responses.
    fn forget(&mut self, used: u64) {
        let Some(incarnation) = self.by_use.remove(&used) else { return };
        self.shares.set(incarnation.as_bytes(), None);
        self.incarnations.remove(incarnation.as_bytes());
        self.responses.remove(incarnation.as_bytes(), None);
        self.forgotten_before = self.forgotten_before.max(used);
    }

    /// Recounts an incarnation's responses for its token, which decides who is evicted first.
    fn update_share(&mut self, incarnation: &[u8]) {
        let share = self.responses.of_client(incarnation).next().and_then(|(_, owner)| {
            let used = self.incarnations.get(incarnation)?.used;
            Some(IncarnationUsage { owner, used, responses: self.responses.rows.count(incarnation) })
        });
        self.shares.set(incarnation, share);
    }

    /// Loads a stored response. Its incarnation, the first 16 bytes of the key, must be loaded already.
    pub fn load_response(&mut self, key: Key, row: EncodedResponse) {
        self.responses.insert(key.clone(), row);
        if let Some(incarnation) = key.as_bytes().first_chunk::<16>() {
            self.update_share(incarnation);
        }
    }

    pub fn load_incarnation(&mut self, key: Key, row: IncarnationRow) {
        self.by_use.insert(row.used, key.clone());
        self.incarnations.insert(key, row);
    }

    pub fn load_forgotten_before(&mut self, entry: u64) {
        self.forgotten_before = entry;
    }
}

/// Whether both values are known, and not equal. An unknown one matches any, because access control may have been
/// turned on between a write and its retry.
fn differ<T: PartialEq>(first: Option<T>, second: Option<T>) -> bool {
    first.is_some() && second.is_some() && first != second
}

impl RequestIdTable {
    pub(super) fn assert_consistent(&self, entries: u64) {
        self.by_use.assert_entries(self.incarnations.prefix(b"", None).map(|(key, row)| (row.used, key.clone())));
        debug_assert!(self.forgotten_before <= entries, "R3: requests of the future count as forgotten");
        for (key, _) in self.responses.rows.prefix(b"", None) {
            let (incarnation, sequence) = key.as_bytes().split_at(16);
            let watermark = self.incarnations.get(incarnation).map(|row| row.watermark.to_be_bytes());
            debug_assert!(
                watermark.is_some_and(|it| sequence >= &it[..]),
                "a response outlives its writer or its watermark"
            );
        }
        self.shares.assert_consistent(self.incarnations.prefix(b"", None).filter_map(|(key, row)| {
            let (_, owner) = self.responses.of_client(key.as_bytes()).next()?;
            Some((
                key.clone(),
                IncarnationUsage { owner, used: row.used, responses: self.responses.rows.count(key.as_bytes()) },
            ))
        }));
        self.responses.assert_consistent();
    }
}

#[cfg(test)]
mod tests {
    use uuid::Uuid;

    use super::*;
    use crate::limits::{KIB, MAX_PORTABLE_ENCODING};

    const DONE: CommandResponse = CommandResponse { revision: 1, reply: Ok(CommandReply::Done(true)) };

    fn id(incarnation: u64, born: u64, sequence: u64) -> RequestId {
        RequestId { incarnation: Uuid::from_u128(incarnation.into()), born, sequence, acknowledged_below: 1 }
    }

    /// Deduplicates a request and takes note of it.
    fn admit(requests: &mut RequestIdTable, id: RequestId, entry: u64) -> DeduplicationResult {
        let position = EntryPosition { entry, time: LogTime(0) };
        let admission = requests.deduplicate(&id, EntryCaller::default(), position);
        requests.admit(&id, position, &admission);
        admission
    }

    fn first(requests: &mut RequestIdTable, id: RequestId, entry: u64) {
        assert_eq!(admit(requests, id, entry), DeduplicationResult::First);
        requests.remember(&id, EntryCaller::default(), &DONE, Semantics::of(9));
    }

    /// Writes as clients do whose ids have no `born`.
    #[derive(Default)]
    struct Clients {
        requests: RequestIdTable,
        entries: u64,
        time: LogTime,
        version: u8,
    }

    impl Clients {
        fn at(version: u8) -> Clients {
            Clients { version, ..Clients::default() }
        }

        fn write(
            &mut self,
            token: u128,
            (incarnation, sequence): (u64, u64),
            response: &CommandResponse,
        ) -> DeduplicationResult {
            let id = id(incarnation, self.entries, sequence);
            let caller = EntryCaller { token: Some(Uuid::from_u128(token)), fingerprint: Some(1) };
            self.entries += 1;
            let position = EntryPosition { entry: self.entries, time: self.time };
            self.requests.forget_due(self.time);
            let admission = self.requests.deduplicate(&id, caller, position);
            self.requests.admit(&id, position, &admission);
            if admission == DeduplicationResult::First {
                self.requests.remember(&id, caller, response, Semantics::of(self.version));
            }
            admission
        }

        fn assert_loads(&self) {
            let (current, mut loaded) = (&self.requests, RequestIdTable::default());
            for (key, row) in current.incarnations.prefix(b"", None) {
                loaded.load_incarnation(key.clone(), IncarnationRow::clone(row));
            }
            for (key, row) in current.responses.rows.prefix(b"", None) {
                loaded.load_response(key.clone(), EncodedResponse::clone(row));
            }
            loaded.load_forgotten_before(current.forgotten_before);
            loaded.evicted = current.evicted.clone();
            assert!(loaded == *current, "the indexes differ after a restart");
        }
    }

    fn sized(bytes: usize) -> CommandResponse {
        CommandResponse { revision: 1, reply: Err(Refusal::Legacy("x".repeat(bytes))) }
    }

    #[test]
    fn a_flood_of_incarnations_evicts_only_its_own_and_none_of_them_is_applied_again() {
        for (version, bystander, evicted) in [
            (10, DeduplicationResult::First, DeduplicationResult::First),
            (11, DeduplicationResult::Repeat(DONE), DeduplicationResult::Forgotten),
        ] {
            let mut clients = Clients::at(version);
            clients.write(1, (0, 1), &DONE);
            for n in 1..MAX_INCARNATIONS as u64 + 10 {
                assert_eq!(clients.write(2, (n, 1), &DONE), DeduplicationResult::First);
            }
            assert_eq!(clients.requests.incarnations.len(), MAX_INCARNATIONS);
            assert_eq!(clients.write(1, (0, 1), &DONE), bystander);
            assert_eq!(clients.write(2, (1, 2), &DONE), DeduplicationResult::First, "an evicted writer goes on");
            assert_eq!(clients.write(2, (1, 1), &DONE), evicted);
            clients.assert_loads();
        }
    }

    #[test]
    fn large_responses_evict_only_those_of_their_own_token() {
        let mut clients = Clients::at(11);
        clients.write(1, (0, 1), &sized(6_000_000));
        (1..=16).for_each(|n| drop(clients.write(2, (n, 1), &sized(4_000_000))));
        assert!(clients.requests.responses.rows.bytes() <= crate::limits::MAX_RESPONSE_BYTES);
        assert!(clients.write(1, (0, 1), &DONE) == DeduplicationResult::Repeat(sized(6_000_000)));
        clients.assert_loads();
    }

    #[test]
    fn shedding_takes_large_responses_and_then_from_the_token_with_most_responses() {
        let mut clients = Clients::at(11);
        clients.write(1, (0, 1), &sized(1_000));
        (1..10).for_each(|n| drop(clients.write(1, (n, 1), &DONE)));
        for n in 0..UNSHED_RESPONSES as u64 {
            clients.write(2, (100 + n / 4_000, 1 + n % 4_000), &DONE);
        }
        assert_eq!([(); 3].map(|()| clients.requests.shed()), [true, true, false]);
        let forgotten = CommandResponse { revision: 1, reply: Ok(CommandReply::Forgotten) };
        assert_eq!(clients.write(1, (0, 1), &DONE), DeduplicationResult::Repeat(forgotten));
        assert_eq!(clients.write(1, (1, 1), &DONE), DeduplicationResult::Repeat(DONE));
        clients.time = clients.time + REQUEST_MEMORY;
        assert_eq!(clients.write(2, (100, 4_000), &DONE), DeduplicationResult::Forgotten);
        clients.assert_loads();
        clients.time = clients.time + REQUEST_MEMORY;
        assert_eq!(clients.write(2, (100, 4_000), &DONE), DeduplicationResult::First);
        assert_eq!(clients.requests.evicted.rows.len(), 0);
    }

    #[test]
    fn a_token_whose_evicted_ids_have_no_room_fails_only_its_own_writes() {
        let mut clients = Clients::at(11);
        let last = crate::limits::EVICTED_ID_ROW_BYTES as u64 / 4 + 1;
        let ids = (1..=last).map(|sequence| (sequence, Some(Uuid::from_u128(2))));
        clients.requests.evicted.add(Uuid::from_u128(7).as_bytes(), LogTime(0), ids);
        assert_eq!(clients.write(2, (7, last), &DONE), DeduplicationResult::Forgotten);
        assert_eq!(clients.write(1, (7, 1), &DONE), DeduplicationResult::Forgotten);
        assert!((8..1_000).all(|n| clients.write(1, (n, 1), &DONE) == DeduplicationResult::First));
    }

    #[test]
    fn an_answer_that_nearly_fills_a_row_is_remembered_only_in_format_8() {
        let large =
            CommandResponse { revision: 1, reply: Err(Refusal::Legacy("x".repeat(MAX_PORTABLE_ENCODING - KIB / 2))) };
        for (version, remembered) in [(8, true), (9, false)] {
            let mut requests = RequestIdTable::default();
            admit(&mut requests, id(1, 0, 1), 1);
            requests.remember(&id(1, 0, 1), EntryCaller::default(), &large, Semantics::of(version));
            assert_eq!(admit(&mut requests, id(1, 0, 1), 2) == DeduplicationResult::Repeat(large.clone()), remembered);
        }
    }

    #[test]
    fn beyond_the_bound_in_bytes_the_largest_answers_are_forgotten_and_never_executed_again() {
        let mut requests = RequestIdTable::default();
        for (n, bytes) in (1..).zip([10, 1_000].into_iter().chain([6_000_000; 12])) {
            assert_eq!(admit(&mut requests, id(n, 0, 1), n), DeduplicationResult::First);
            requests.remember(&id(n, 0, 1), EntryCaller::default(), &sized(bytes), Semantics::of(10));
        }
        assert!(requests.responses.rows.bytes() <= crate::limits::MAX_RESPONSE_BYTES);
        let forgotten = CommandResponse { revision: 1, reply: Ok(CommandReply::Forgotten) };
        for (n, response) in [(1, sized(10)), (2, sized(1_000)), (14, forgotten)] {
            assert!(admit(&mut requests, id(n, 0, 1), 20 + n) == DeduplicationResult::Repeat(response), "{n}");
        }
    }

    #[test]
    fn one_incarnation_too_many_forgets_the_least_recently_used() {
        let mut requests = RequestIdTable::default();
        let full = MAX_INCARNATIONS as u64;
        for n in 1..=full {
            first(&mut requests, id(n, 0, 1), n);
        }
        // Incarnation 1 is used again, so 2 is the least recently used one.
        assert_eq!(admit(&mut requests, id(1, 0, 1), full + 1), DeduplicationResult::Repeat(DONE));
        first(&mut requests, id(full + 1, full, 1), full + 2);

        assert_eq!(admit(&mut requests, id(1, 0, 1), full + 3), DeduplicationResult::Repeat(DONE));
        assert_eq!(admit(&mut requests, id(2, 0, 1), full + 4), DeduplicationResult::Forgotten);
        assert_eq!(requests.incarnations.len(), MAX_INCARNATIONS);
        assert_eq!(requests.by_use.len(), MAX_INCARNATIONS);
    }

    #[test]
    #[ignore = "slow: .ci/run runs it"]
    fn one_answer_too_many_forgets_the_least_recently_used() {
        let mut requests = RequestIdTable::default();
        let mut entry = 0;
        for n in 0..=MAX_RESPONSES as u64 {
            entry += 1;
            let (incarnation, sequence) = (n / OPEN_REQUESTS as u64 + 1, n % OPEN_REQUESTS as u64 + 1);
            first(&mut requests, id(incarnation, 0, sequence), entry);
        }
        assert_eq!(requests.responses.rows.len(), MAX_RESPONSES + 1 - OPEN_REQUESTS);
        assert_eq!(admit(&mut requests, id(1, 0, 1), entry + 1), DeduplicationResult::Forgotten);
    }
}
