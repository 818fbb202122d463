//! What the servers say about themselves (R6, L18, and Raft's election safety and state machine safety: Ongaro and
//! Ousterhout 2014, figure 3).
//!
//! It compares samples and sees only what is sampled: two leaders of one term must both be asked while they lead. It never
//! looks at what clients were told.

use std::collections::BTreeMap;

use super::verdict::{Verdict, Violation};
use crate::record::views::NodeView;

/// Checks what the servers of one run said, in the order of time.
pub fn check(views: &[NodeView]) -> Verdict {
    one_leader(views).or_else(|| no_fall(views)).or_else(|| one_truth(views)).unwrap_or(Verdict::Ok)
}

/// Election safety: a term has at most one leader.
fn one_leader(views: &[NodeView]) -> Option<Verdict> {
    let mut leaders: BTreeMap<u64, (&str, &NodeView)> = BTreeMap::new();
    views.iter().find_map(|view| {
        let itself = (view.state == "Leader").then_some(&view.node);
        itself.into_iter().chain(&view.leader).find_map(|leader| {
            let (first, said_by) = *leaders.entry(view.term).or_insert((leader, view));
            let sentence = || format!("term {} has two leaders, {first} and {leader}", view.term);
            (first != leader).then(|| broken("election safety", sentence(), said_by, view))
        })
    })
}

/// While one process of a server runs, its term, applied index, count of entries and revision never fall.
fn no_fall(views: &[NodeView]) -> Option<Verdict> {
    let mut newest: BTreeMap<(&str, u32), &NodeView> = BTreeMap::new();
    views.iter().find_map(|view| {
        let before = newest.insert((&view.node, view.incarnation), view)?;
        let counters = |view: &NodeView| {
            [("term", view.term), ("applied", view.applied), ("entries", view.entries), ("revision", view.revision)]
        };
        let mut pairs = counters(before).into_iter().zip(counters(view));
        let ((name, from), (_, to)) = pairs.find(|((_, from), (_, to))| to < from)?;
        Some(broken("state machine safety", format!("{name} fell from {from} to {to}"), before, view))
    })
}

/// State machine safety: after the same number of entries every server has the same state, and revisions rise with the
/// entries, whoever is asked.
fn one_truth(views: &[NodeView]) -> Option<Verdict> {
    let mut by_entries: BTreeMap<u64, &NodeView> = BTreeMap::new();
    let differ = views.iter().find_map(|view| {
        let first = *by_entries.entry(view.entries).or_insert(view);
        let same = (&first.digest, first.revision) == (&view.digest, view.revision);
        (!same).then(|| broken("R6", format!("different states after {} entries", view.entries), first, view))
    });
    let pairs = || by_entries.values().zip(by_entries.values().skip(1));
    differ.or_else(|| {
        let (few, many) = pairs().find(|(few, many)| many.revision < few.revision)?;
        Some(broken("R6", "more entries have led to a smaller revision".into(), few, many))
    })
}

fn broken(invariant: &'static str, sentence: String, first: &NodeView, second: &NodeView) -> Verdict {
    let sentence = format!("{sentence}\n  {first}\n  {second}");
    Verdict::Violation(Violation::new(invariant, sentence))
}
