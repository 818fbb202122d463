//! A user's own code under faults: several processes run one [`Program`] again and again, and compete with each other.
//!
//! The program states its own rule, and [`Process::fail`] reports a breach. Only `cargo sim --example` has such clients
//! (docs/guides/simulation.md).

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use async_trait::async_trait;
use futures_util::future::BoxFuture;
use quorate::client::http::Http;

use super::{CalmCluster, SharedRunState, Workload, WorkloadClient, WorkloadInfo};
use crate::check::CheckReport;
use crate::event;
use crate::record::evidence::RunEvidence;
use crate::record::player::RecordedClient;
use crate::record::timeline::{MarkStyle, TimelineMark, TimelineRow};
use crate::trace;
use crate::world::hold;

/// The name of the workload.
pub const NAME: &str = "processes";
/// A violation shows so many notes from the start of the failing round, and so many before its end.
const SHOWN_NOTES: (usize, usize) = (5, 2);

const NOTE: MarkStyle = MarkStyle { name: "since a note", color: "#6f42c1" };
const ERROR: MarkStyle = MarkStyle { name: "a round returned an error", color: "#59636e" };

/// The result of one round. An error fails no run, because faults cause errors.
pub type Outcome = Result<(), Box<dyn std::error::Error + Send + Sync>>;

/// The code of a user. Each run has one value, which all its processes share.
pub trait Program: Default + Send + Sync + 'static {
    /// How many processes run it.
    const PROCESSES: u32 = 3;

    /// One round of one process.
    fn run(&self, process: &Process) -> impl Future<Output = Outcome> + Send;
}

/// A [`Program`] without its type.
trait AnyProgram: Send + Sync {
    fn run<'a>(&'a self, process: &'a Process) -> BoxFuture<'a, Outcome>;
}

impl<P: Program> AnyProgram for P {
    fn run<'a>(&'a self, process: &'a Process) -> BoxFuture<'a, Outcome> {
        Box::pin(Program::run(self, process))
    }
}

/// What a program gets for one round.
pub struct Process {
    /// A client of a random server. Its world has the clock, the tasks and the random numbers of this process.
    pub client: Http,
    player: RecordedClient,
    shared: Arc<SharedRunState>,
    notes: Arc<Mutex<Vec<Note>>>,
    /// The notes of this round are at this position or later.
    first_note: usize,
}

/// Something that a process has said. It lasts until the next note of that process, or the end of the round.
struct Note {
    player: RecordedClient,
    text: String,
    ink: MarkStyle,
    from: Duration,
    until: Option<Duration>,
    is_proof: bool,
}

impl Process {
    /// Says what the process does now, for the report and for a violation.
    pub fn note(&self, text: impl Into<String>) {
        self.add(text.into(), NOTE);
    }

    /// Fails the run, and shows what all processes have noted during this round.
    pub fn fail(&self, sentence: impl Into<String>) {
        let (mut notes, mut text) = (hold(&self.notes), sentence.into());
        let first = notes[self.first_note..].iter().find(|note| note.player == self.player);
        let since = first.map_or(trace::now(), |note| note.from);
        let is_recent = |note: &&mut Note| note.ink == NOTE && note.until.is_none_or(|until| until > since);
        let mut recent = Vec::from_iter(notes.iter_mut().filter(is_recent));
        // Show the first and the last few notes, with an ellipsis for those between them.
        let hidden = SHOWN_NOTES.0..recent.len().saturating_sub(SHOWN_NOTES.1);
        for (position, note) in recent.iter_mut().enumerate() {
            note.is_proof = !hidden.contains(&position);
            if note.is_proof {
                text += &format!("\n  {:>7.3} s  {} {}", note.from.as_secs_f64(), note.player, note.text);
            } else if position == hidden.start {
                text += "\n  …";
            }
        }
        self.shared.contradict("program", text);
    }

    fn add(&self, text: String, ink: MarkStyle) {
        event!("note", "{text}");
        self.end_note();
        hold(&self.notes).push(Note {
            player: self.player,
            text,
            ink,
            from: trace::now(),
            until: None,
            is_proof: false,
        });
    }

    fn end_note(&self) {
        if let Some(last) = hold(&self.notes).iter_mut().rfind(|note| note.player == self.player) {
            last.until.get_or_insert(trace::now());
        }
    }
}

/// The program, and what came of it.
#[derive(Default)]
pub struct ProcessesWorkload {
    program: Option<Box<dyn AnyProgram>>,
    count: u32,
    notes: Arc<Mutex<Vec<Note>>>,
    /// Rounds that have succeeded, and that have returned an error.
    rounds: Mutex<(u64, u64)>,
}

impl ProcessesWorkload {
    /// Lets processes run this program.
    pub fn set<P: Program>(&mut self) {
        self.program = Some(Box::new(P::default()));
        self.count = P::PROCESSES;
    }
}

#[async_trait]
impl Workload for ProcessesWorkload {
    fn draw(_: u64) -> Self {
        ProcessesWorkload::default()
    }

    fn about(&self) -> WorkloadInfo {
        let what = "run your own code, only with --example";
        WorkloadInfo { name: NAME, letter: "app", what, verdict: "the program kept its own rule", checkers: &[] }
    }

    fn clients(&self) -> u32 {
        self.count
    }

    fn drawn(&self) -> String {
        "which run the program of the example".into()
    }

    async fn play(&self, mut client: WorkloadClient) {
        let Some(program) = &self.program else { return };
        while client.goes_on() {
            client.switch_server();
            let (player, shared, notes) = (client.player, client.shared.clone(), self.notes.clone());
            let first_note = hold(&notes).len();
            let process = Process { client: client.library(), player, shared, notes, first_note };
            match program.run(&process).await {
                Ok(()) => hold(&self.rounds).0 += 1,
                Err(error) => {
                    hold(&self.rounds).1 += 1;
                    process.add(error.to_string(), ERROR);
                }
            }
            process.end_note();
            client.pause(20, 200).await;
        }
    }

    fn has_clocks(&self) -> bool {
        true
    }

    /// A program that never gets to its end has shown nothing.
    async fn audit(&self, _: &CalmCluster) -> Result<(), String> {
        if hold(&self.rounds).0 > 0 {
            return Ok(());
        }
        let last = hold(&self.notes).last().map(|note| format!(": {}", note.text));
        Err(format!("no round of the program has succeeded{}", last.unwrap_or_default()))
    }

    fn counts(&self) -> Vec<(&'static str, u64)> {
        let (succeeded, failed) = *hold(&self.rounds);
        vec![("successful rounds", succeeded), ("rounds with an error", failed)]
    }

    fn rows(&self, _: &RunEvidence, _: &CheckReport) -> Vec<TimelineRow> {
        let notes = hold(&self.notes);
        let end = notes.iter().map(|note| note.until.unwrap_or(note.from)).max().unwrap_or_default();
        let mut rows: BTreeMap<RecordedClient, Vec<TimelineMark>> = BTreeMap::new();
        for Note { player, text, ink, from, until, is_proof } in notes.iter() {
            let mark = TimelineMark {
                from: *from,
                until: until.unwrap_or(end),
                ink: *ink,
                title: text.clone(),
                is_proof: *is_proof,
            };
            rows.entry(*player).or_default().push(mark);
        }
        rows.into_iter().map(|(player, marks)| TimelineRow { name: player.to_string(), marks }).collect()
    }
}
