//! Tests the merge with examples, and with random lists against their parsed values and `git merge-file`.

use std::collections::BTreeMap;
use std::process::Command;

use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};

use super::*;

fn merged(texts: Three<&str>) -> Result<Bytes, Conflict> {
    Merger::new(10_000).merge_texts(texts.map(str::as_bytes))
}

#[test]
fn changes_of_different_lines_merge() {
    for [base, ours, theirs, expected] in [
        ["a\nb\nc", "A\nb\nc", "a\nb\nC", "A\nb\nC"],
        ["a=1\r\nb=1\r\n", "a=2\r\nb=1\r\n", "a=1\r\nb=2\r\n", "a=2\r\nb=2\r\n"],
        ["a\nb\nc\n", "b\nc\n", "a\nb\nc\nd\n", "b\nc\nd\n"],
        ["a\n=======\nc\n", "A\n=======\nc\n", "A\n=======\nC\n", "A\n=======\nC\n"],
        // Adjacent settings, whose names another section has too.
        [
            "[a]\nx=1\ny=1\n[b]\nx=1\ny=1",
            "[a]\nx=2\ny=1\n[b]\nx=1\ny=1",
            "[a]\nx=1\ny=2\n[b]\nx=1\ny=1",
            "[a]\nx=2\ny=2\n[b]\nx=1\ny=1",
        ],
        // A new entry repeats the lines of the one that changes.
        [
            "- n: a\n  x: 1\n  y: 1\n",
            "- n: a\n  x: 1\n  y: 1\n- n: b\n  x: 1\n  y: 1\n",
            "- n: a\n  x: 2\n  y: 1\n",
            "- n: a\n  x: 2\n  y: 1\n- n: b\n  x: 1\n  y: 1\n",
        ],
        ["a=1\nb=1\nc=1\nd=1\n", "b=1\na=1\nc=1\nd=1\n", "a=1\nb=1\nc=1\nd=2\n", "b=1\na=1\nc=1\nd=2\n"],
    ] {
        assert_eq!(merged([base, ours, theirs]), Ok(expected.into()));
        assert_eq!(merged([base, theirs, ours]), Ok(expected.into()));
    }
}

#[test]
fn a_change_whose_place_is_in_doubt_is_a_conflict() {
    let rules = |rules: [&str; 2]| {
        String::from_iter(rules.map(|rule| format!("- name: {}\n  weight: 1\n", rule.replace(' ', "\n  allow: "))))
    };
    let (base, denied) = (rules(["staff true", "guests true"]), rules(["staff true", "guests false"]));
    let (reordered, replaced) = (rules(["guests true", "staff true"]), rules(["staff true", "admins true"]));
    for [base, ours, theirs] in [
        [base.as_str(), reordered.as_str(), denied.as_str()],
        [base.as_str(), replaced.as_str(), denied.as_str()],
        ["[staff]\nallow=1\n", "[admins]\nallow=1\n", "[staff]\nallow=0\n"],
        // The replaced entry has a line in common with the new one.
        ["[staff]\nzone=1\nallow=1\n", "[admins]\nzone=1\nallow=1\n", "[staff]\nzone=1\nallow=0\n"],
        // A move would undo a deletion.
        ["a\nb\nc\n", "b\nc\na\n", "b\nc\n"],
        // A setting would have two values.
        ["a=1\n", "b=1\na=1\n", "a=1\nb=2\n"],
        ["", "a\n", "b\n"],
        ["a\nb\n", "a\n", "a\nB\n"],
    ] {
        for texts in [[base, ours, theirs], [base, theirs, ours]] {
            assert!(matches!(merged(texts), Err(Conflict::Lines(_))), "{texts:?}");
        }
    }
}

#[test]
fn the_name_of_an_entry_can_be_in_another_block_than_the_change() {
    for entry in [
        "{\n  match {\n    group = NAME\n  }\n  then {\n    action = ACTION\n  }\n}\n",
        "---\nmetadata:\n  name: NAME\nspec:\n  action: ACTION\n",
    ] {
        let write = |name: &str, action: &str| entry.replace("NAME", name).replace("ACTION", action);
        let rules = |first: &str, second: &str, action: &str| [write(first, "allow"), write(second, action)].concat();
        let (base, denied) = (rules("staff", "guests", "allow"), rules("staff", "guests", "deny"));
        for ours in [rules("guests", "staff", "allow"), rules("staff", "admins", "allow")] {
            assert!(
                matches!(merged([base.as_str(), ours.as_str(), denied.as_str()]), Err(Conflict::Lines(_))),
                "{ours}"
            );
        }
    }
}

#[test]
fn a_conflict_marks_only_its_own_lines() {
    let marked = "A\nb\n<<<<<<< published\n1\n=======\n2\n>>>>>>> draft\n";
    assert_eq!(merged(["a\nb\nc", "A\nb\n1", "a\nb\n2"]), Err(Conflict::Lines(marked.into())));
    let marked = "x\n<<<<<<< published\n1\n=======\n2\n>>>>>>> draft\nx\n";
    assert_eq!(merged(["x\n0\nx\n", "x\n1\nx\n", "x\n2\nx\n"]), Err(Conflict::Lines(marked.into())));
}

#[test]
fn the_encoding_stays_and_is_never_mixed() {
    let merged = |texts: Three<&[u8]>| Merger::new(40).merge_texts(texts);
    // The unit of 上 has the byte of a line feed.
    let wide = |text: &str| Vec::from_iter(format!("\u{feff}{text}").encode_utf16().flat_map(u16::to_le_bytes));
    assert_eq!(merged([&wide("a=上\nb=1"), &wide("a=下\nb=1"), &wide("a=上\nb=2")]), Ok(wide("a=下\nb=2").into()));
    assert_eq!(merged([b"a=\xbc\xdb\nb=1", b"a=\xb8\xf1\nb=1", b"a=\xbc\xdb\nb=2"]).unwrap(), &b"a=\xb8\xf1\nb=2"[..]);
    assert_eq!(merged([b"a\nb", b"\xb8\xf1\nb", "a\n格".as_bytes()]), Err(Conflict::NotText));
    assert_eq!(merged([b"\0\na\nb", b"\0\nA\nb", b"\0\na\nB"]), Err(Conflict::NotText));
}

#[test]
fn the_lines_of_a_request_and_the_result_have_bounds() {
    let texts = ["a\nb\nc\n", "A\nb\nc\n", "a\nb\nC\n"].map(str::as_bytes);
    let mut merger = Merger { lines: 17, max_value: 6 };
    assert_eq!(merger.merge_texts(texts), Ok("A\nb\nC\n".into()));
    assert_eq!(merger.merge_texts(texts), Err(Conflict::TooLarge));
    assert_eq!(Merger::new(5).merge_texts(texts), Err(Conflict::TooLarge));
}

/// An entry of a list, by the names of its fields.
type Entry = BTreeMap<String, u32>;

const FIELDS: [&str; 3] = ["allow", "weight", "zone"];

#[derive(Debug, Clone, Copy)]
enum Format {
    Yaml,
    Json,
    Toml,
    Ini,
}

impl Format {
    /// `name_at` is the position of the name among the fields.
    fn write(self, entries: &[Entry], name_at: usize) -> String {
        let mut named = FIELDS.to_vec();
        named.insert(name_at, "name");
        let write = |entry: &Entry| {
            let lines = |fields: &[&str], line: fn(&str, u32) -> String| {
                Vec::from_iter(fields.iter().map(|field| line(field, entry[*field])))
            };
            let assign: fn(&str, u32) -> String = |field, value| format!("{field} = {value}\n");
            match self {
                Format::Yaml => format!("- {}", lines(&named, |field, value| format!("{field}: {value}\n")).join("  ")),
                Format::Json => {
                    let fields = lines(&named, |field, value| format!("    {field:?}: {value}"));
                    format!("  {{\n{}\n  }}", fields.join(",\n"))
                }
                Format::Toml => format!("[[rule]]\n{}", lines(&named, assign).concat()),
                Format::Ini => format!("[rule{}]\n{}", entry["name"], lines(&FIELDS, assign).concat()),
            }
        };
        let entries = Vec::from_iter(entries.iter().map(write));
        if matches!(self, Format::Json) { format!("[\n{}\n]\n", entries.join(",\n")) } else { entries.concat() }
    }

    /// The entries in the order of their names. `None` if the text is invalid.
    fn parse(self, text: &[u8]) -> Option<Vec<Entry>> {
        let mut entries = Vec::<Entry>::new();
        if matches!(self, Format::Json) {
            entries = serde_json::from_slice(text).ok()?;
        } else {
            for line in str::from_utf8(text).ok()?.lines() {
                entries.extend(line.starts_with(['-', '[']).then(Entry::new));
                let section = line.strip_prefix("[rule").map(|name| ("name", name.trim_end_matches(']')));
                let Some((field, value)) = section.or(line.split_once([':', '='])) else { continue };
                let field = field.trim_matches([' ', '-']).to_owned();
                if entries.last_mut()?.insert(field, value.trim().parse().ok()?).is_some() {
                    return None;
                }
            }
        }
        entries.sort_by_key(|entry| entry.get("name").copied());
        Some(entries)
    }
}

/// Few different values, so that lines repeat.
fn entry(name: u32, luck: &mut StdRng) -> Entry {
    let fields = FIELDS.map(|field| (field.to_owned(), luck.random_range(0..2)));
    fields.into_iter().chain([("name".to_owned(), name)]).collect()
}

/// Changes a field, or moves, adds, removes or replaces an entry.
fn edit(entries: &mut Vec<Entry>, new_name: u32, luck: &mut StdRng) {
    let (at, to) = (luck.random_range(0..entries.len()), luck.random_range(0..entries.len()));
    match luck.random_range(0..8) {
        0 => {
            let moved = entries.remove(at);
            entries.insert(to, moved);
        }
        1 => entries.insert(at + to % 2, entry(new_name, luck)),
        2 => drop(entries.remove(at)),
        3 => entries[at] = entry(new_name, luck),
        _ => drop(entries[at].insert(FIELDS[to % FIELDS.len()].to_owned(), luck.random_range(0..4))),
    }
}

/// Merges the values, so that each change stays with its entry. `None` for a conflict.
fn merge_values(lists: &Three<Vec<Entry>>) -> Option<Vec<Entry>> {
    let mut result = Vec::new();
    for name in BTreeSet::from_iter(lists.iter().flatten().map(|entry| entry["name"])) {
        let [base, ours, theirs] = lists.each_ref().map(|list| list.iter().find(|entry| entry["name"] == name));
        if let Some(entry) = changed_side(base, ours, theirs) {
            result.extend(entry.cloned());
            continue;
        }
        let (base, ours, theirs) = (base?, ours?, theirs?);
        let merge = |field: &String| Some((field.clone(), changed_side(base[field], ours[field], theirs[field])?));
        result.push(base.keys().map(merge).collect::<Option<Entry>>()?);
    }
    Some(result)
}

#[expect(clippy::disallowed_methods, reason = "git reads real files")]
fn merge_with_git(texts: &Three<String>) -> Option<Vec<u8>> {
    let dir = tempfile::tempdir().unwrap();
    for (name, text) in ["base", "ours", "theirs"].into_iter().zip(texts) {
        std::fs::write(dir.path().join(name), text).unwrap();
    }
    let arguments = ["merge-file", "--stdout", "ours", "base", "theirs"];
    let output = Command::new("git").args(arguments).current_dir(dir.path()).output().expect("this test needs git");
    // The exit code is the number of conflicts, or above 127 for an error.
    assert!(output.status.code().is_some_and(|code| code < 128), "{output:?}");
    output.status.success().then_some(output.stdout)
}

#[test]
fn where_git_does_not_merge_the_same_each_change_stays_with_its_entry() {
    const SEEDS: u64 = 2_000;
    /// git runs for these, and otherwise only to judge a surprising result.
    const COMPARED: u64 = 200;
    let (mut by_git, mut by_both, mut by_us_alone) = (0, 0, 0);
    for seed in 0..SEEDS {
        let luck = &mut StdRng::seed_from_u64(seed);
        let format = [Format::Yaml, Format::Json, Format::Toml, Format::Ini][luck.random_range(0..4_usize)];
        let name_at = luck.random_range(0..=FIELDS.len());
        let base = Vec::from_iter((0..luck.random_range(3..7)).map(|name| entry(name, luck)));
        let mut lists = [base.clone(), base.clone(), base];
        for (list, first_name) in lists[1..].iter_mut().zip([10, 20]) {
            for name in first_name..first_name + luck.random_range(1..3_u32) {
                edit(list, name, luck);
            }
        }
        let texts = lists.each_ref().map(|list| format.write(list, name_at));
        let [base, ours, theirs] = texts.each_ref().map(String::as_str);
        if changed_side(base, ours, theirs).is_some() {
            continue;
        }
        let result = merged([base, ours, theirs]).ok();
        assert_eq!(result, merged([base, theirs, ours]).ok(), "seed {seed}: the sides are not equal");
        let expected = merge_values(&lists);
        let is_right = |text: &[u8]| expected.is_some() && format.parse(text) == expected;
        // Some pairs of changes give the same text as another change, such as the renaming of an entry.
        if let Some(text) = result.as_deref().filter(|text| !is_right(text)) {
            let shown = String::from_utf8_lossy(text);
            assert!(merge_with_git(&texts).as_deref() == Some(text), "seed {seed}: {texts:#?} merge into\n{shown}");
        }
        if seed < COMPARED {
            let git = merge_with_git(&texts);
            let is_git_right = git.as_deref().is_some_and(is_right);
            by_git += u32::from(is_git_right);
            by_both += u32::from(is_git_right && result.is_some());
            by_us_alone += u32::from(git.is_none() && result.is_some());
        }
    }
    // A merge that always reports a conflict would pass so far.
    println!("git merges {by_git} correctly, we merge {by_both} of those, and {by_us_alone} that git does not");
    assert!(3 * by_both > 2 * by_git, "{by_both} of {by_git}");
}
