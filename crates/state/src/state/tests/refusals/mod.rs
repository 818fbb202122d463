//! Pins how refusals are stored. Servers that store a refusal differently get different digests, and the minority stops
//! (R6). So a line of the pinned files never changes, and `UPDATE_GOLDENFILES` does not write them.

mod cases;

use super::*;
use cases::{CASES, Case};

fn assert_pinned(pinned: &str, found: &[String]) {
    for (number, (pinned, found)) in pinned.lines().zip(found).enumerate() {
        assert_eq!(found, pinned, "line {}", number + 1);
    }
    assert_eq!(found.len(), pinned.lines().count(), "not pinned: {:#?}", found.get(pinned.lines().count()..));
}

/// Release 1e0523f gives these lines. Each begins with a part of the digest, which covers the remembered row.
#[test]
fn up_to_format_9_sentences_and_digests_are_those_of_the_release() {
    let line = |Case { state, entry }: &Case| {
        let mut state = state.clone();
        let text = match state.apply(1, entry, &mut Vec::new()).reply {
            Reply::Refused(why) => format!("refused: {why}"),
            Reply::RolledBack(failures) => {
                Vec::from_iter(failures.iter().map(|it| format!("operation {}: {}", it.operation, it.why))).join(" | ")
            }
            Reply::Folder(crate::state::folder::Outcome::Conflict(why)) => format!("conflict: {why}"),
            other => format!("accepted: {other:?}"),
        };
        format!("{:08x} {text}", state.digest().0 as u32)
    };
    assert_pinned(include_str!("sentences.txt"), &Vec::from_iter(CASES.iter().map(line)));
}
