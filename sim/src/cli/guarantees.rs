//! Quotes the guarantee that a violation names. The words come from the manual, so the two cannot differ.

const GUARANTEES: &str = include_str!("../../../docs/reference/guarantees.md");
const REFERENCE: &str = include_str!("../../reference.md");

/// The first guarantee that the first line of a violation names, as in `G6: …`, with its page.
pub fn named_in(violation: &str) -> Option<String> {
    let names = violation.lines().next()?.split(' ').filter_map(|word| word.strip_suffix(':'));
    names.filter(|name| name.ends_with(|last: char| last.is_ascii_digit())).find_map(quote)
}

fn quote(name: &str) -> Option<String> {
    // A numbered rule, such as G1.8, is part of its guarantee.
    let name = name.split('.').next()?;
    let guarantee = between(GUARANTEES, &format!("\n### {name}: "), "\n")
        .or_else(|| between(GUARANTEES, &format!("\n- **{name}: "), "**"))
        .or_else(|| between(GUARANTEES, &format!("\n**{name}.** "), "\n\n"));
    let (words, page) = match guarantee {
        Some(words) => (words, "docs/reference/guarantees.md"),
        None => (between(REFERENCE.split_once("\n| rule |")?.1, &format!("\n| {name} | "), " |")?, "sim/reference.md"),
    };
    Some(format!("{name}: {} ({page})", words.trim_end_matches(['.', ',']).replace('\n', " ")))
}

fn between<'a>(page: &'a str, start: &str, end: &str) -> Option<&'a str> {
    Some(page.split_once(start)?.1.split_once(end)?.0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_violation_gets_the_words_of_its_guarantee() {
        assert_eq!(named_in("G6: overtaken").unwrap(), "G6: First come, first served (docs/reference/guarantees.md)");
        assert_eq!(
            named_in("after 30s N5: failed").unwrap(),
            "N5: Hearsay fails nobody (docs/reference/guarantees.md)"
        );
        assert_eq!(named_in("L15: x").unwrap(), "L15: A jump of a wall clock changes nothing (sim/reference.md)");
        assert_eq!(named_in("G1.8: x"), named_in("G1: x"));
        assert_eq!(named_in("panic at n1: oops\nR1: in a later line"), None);
    }

    #[test]
    fn every_group_of_guarantees_can_be_quoted() {
        for (letter, count) in "RGSNADMEZCL".chars().zip([11, 6, 6, 7, 9, 5, 3, 5, 4, 5, 22]) {
            (1..=count).for_each(|number| assert!(quote(&format!("{letter}{number}")).is_some(), "{letter}{number}"));
        }
    }
}
