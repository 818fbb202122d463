//! What a reader of the event stream was told: what `check::stream` checks.

use std::fmt;

use quorate::client::kv::Pair;

use super::player::RecordedClient;

/// What a reader was told without a hole.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StreamRecording {
    /// Who.
    pub client: RecordedClient,
    /// What the keys begin with.
    pub prefix: String,
    /// Every change after this index is here…
    pub begin: u64,
    /// …up to this one.
    pub end: u64,
    /// The changes of each revision, in the order in which they came.
    pub records: Vec<(u64, Vec<StreamedChange>)>,
}

/// A change of a key, as the stream told it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StreamedChange {
    /// The key.
    pub key: String,
    /// What was there before.
    pub before: Option<StreamedRow>,
    /// What is there since.
    pub after: Option<StreamedRow>,
}

impl fmt::Display for StreamedChange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "{} from {} to {}",
            self.key,
            StreamedRow::describe(self.before.as_ref()),
            StreamedRow::describe(self.after.as_ref())
        )
    }
}

/// A row of the store, as the stream told it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StreamedRow {
    /// Without the padding.
    pub value: String,
    /// The revision that created it.
    pub create_index: u64,
    /// The revision that changed it last.
    pub modify_index: u64,
    /// Acquisitions, and who holds it.
    pub lock: (u64, Option<String>),
}

impl StreamedRow {
    /// A row or its absence, in words.
    pub fn describe(row: Option<&StreamedRow>) -> String {
        let Some(StreamedRow { value, create_index, modify_index, lock: (locks, holder) }) = row else {
            return "nothing".into();
        };
        let holder = holder.as_ref().map(|session| format!(", held by {session}")).unwrap_or_default();
        format!("{value:?} (created {create_index}, modified {modify_index}, lock index {locks}{holder})")
    }
}

impl From<Pair> for StreamedRow {
    fn from(pair: Pair) -> Self {
        StreamedRow {
            value: String::from_utf8_lossy(&pair.value).trim_end().to_owned(),
            create_index: pair.create_index,
            modify_index: pair.modify_index,
            lock: (pair.lock_index, pair.session),
        }
    }
}
