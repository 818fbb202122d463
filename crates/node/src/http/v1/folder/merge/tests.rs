//! Tests the merge with examples, and with random lists against their parsed values and `git merge-file`.

use std::collections::BTreeSet;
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
        // Different names that begin with the same word.
        ["a = 1\n", "max users = 9\na = 1\n", "a = 1\nmax log size = 5\n", "max users = 9\na = 1\nmax log size = 5\n"],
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
        // Any field can be the name, also together with another one.
        ["- n: a\n  x: 1\n  y: 1\n", "- n: a\n  x: 2\n  y: 1\n", "- n: a\n  x: 1\n  y: 2\n"],
        // New lines give the old ones to another entry.
        ["- n: a\n  x: 1\n  y: 1\n", "- n: a\n  x: 5\n- n: b\n  x: 1\n  y: 1\n", "- n: a\n  x: 1\n  y: 2\n"],
        // A move would undo a deletion.
        ["a\nb\nc\n", "b\nc\na\n", "b\nc\n"],
        // A setting would have two values.
        ["a=1\n", "b=1\na=1\n", "a=1\nb=2\n"],
        ["export A=1\nexport B=1\n", "export C=1\nexport A=1\nexport B=1\n", "export A=1\nexport B=1\nexport C=2\n"],
        ["A=1\n", "export C=1\nA=1\n", "A=1\nC=2\n"],
        ["Env A 1\nEnv B 1\n", "Env C 1\nEnv A 1\nEnv B 1\n", "Env A 1\nEnv B 1\nEnv C 2\n"],
        ["- A=1\n- B=1\n", "- C=1\n- A=1\n- B=1\n", "- A=1\n- B=1\n- C=2\n"],
        // The moved line has changed too.
        ["[\n e,\n a,\n b,\n c\n]\n", "[\n a,\n b,\n c,\n e\n]\n", "[\n a,\n b,\n c\n]\n"],
        ["e: 1\na: 1\nb: 1\n", "a: 1\nb: 1\ne: 2\n", "a: 1\nb: 1\n"],
        // Adjacent lines that are not separate settings.
        ["s: |\n  a=1\n  b=1\n", "s: |\n  a=2\n  b=1\n", "s: |\n  a=1\n  b=2\n"],
        ["s=\"\na=1\nb=1\n\"\n", "s=\"\na=2\nb=1\n\"\n", "s=\"\na=1\nb=2\n\"\n"],
        ["a=1 \\\nb=1\n", "a=2 \\\nb=1\n", "a=1 \\\nb=2\n"],
        ["let all in\nbut not eve\n", "let none in\nbut not eve\n", "let all in\nbut not ann\n"],
        // Two blocks exchange the values that name them.
        ["[a]\ng=s\nx=1\n[b]\ng=t\nx=1\n", "[a]\ng=t\nx=1\n[b]\ng=s\nx=1\n", "[a]\ng=s\nx=1\n[b]\ng=t\nx=0\n"],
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
fn a_change_never_lands_under_another_name() {
    for base in [
        "- match:\n    group: staff\n  port: 1\n  allow: 1\n- match:\n    group: guests\n  port: 2\n  allow: 1\n",
        "- zone: 1\n  group: staff\n  port: 1\n  allow: 1\n",
        "group: staff\nport: 1\nallow: 1\n---\nport: 2\n",
        "group: staff\nport: 1\nallow: 1\n\ngroup: guests\nport: 2\nallow: 1\n",
        "[[rule]]\nallow: 1\n[rule.match]\ngroup: staff\n",
        "/staff:\n  zone: 1\n  allow: 1\n",
        "  [staff]\n  zone: 1\n  allow: 1\n",
        "staff\n{\n  zone: 1\n  allow: 1\n}\n",
        "group staff\nallow: 1\ngroup guests\nport: 2\n",
        "metadata:\n  name: staff\nspec:\n  allow: 1\n",
        "rule {\n  allow: 1\n  zone: 1\n  id: staff\n}\n",
        "rules.0.name: staff\nrules.0.allow: 1\n",
        "rules.0.group: staff\nrules.0.allow: 1\n",
        "rules[0].group: staff\nport: 1\nrules[0].allow: 1\n",
        "rule1.group: staff\nrule1.allow: 1\nrule2.group: guests\nrule2.allow: 1\n",
    ] {
        let (renamed, denied) = (base.replace("staff", "admins"), base.replacen("allow: 1", "allow: 0", 1));
        for texts in [[base, renamed.as_str(), denied.as_str()], [base, denied.as_str(), renamed.as_str()]] {
            assert!(matches!(merged(texts), Err(Conflict::Lines(_))), "{texts:?}");
        }
    }
}

#[test]
fn different_settings_and_different_entries_merge() {
    for template in [
        "---\nname: a\nx: X\ny: Y\n",
        "name: a\nx: X\n---\nname: b\nx: Y\n",
        "{\n  \"db\": {\n    \"x\": X,\n    \"y\": Y\n  }\n}\n",
        "[[a]]\nx=X\n[b]\ny=Y\n",
        "key \"a\" {\n  x=X\n}\nnode \"a\" {\n  x=Y\n}\nkey \"b\" {\n  x=0\n}\nnode \"b\" {\n  x=0\n}\n",
        "export A=X\nexport B=Y\n",
        "max users = X\nmax log size = Y\n",
        "s3.bucket=X\ns3.region=Y\n",
        "rules.0.allow=X\nrules.1.allow=Y\n",
        "include a\nx X\ny Y\ninclude b\n",
    ] {
        let write = |x: &str, y: &str| template.replace('X', x).replace('Y', y);
        let texts = [write("1", "1"), write("2", "1"), write("1", "2")];
        assert_eq!(merged(texts.each_ref().map(String::as_str)), Ok(write("2", "2").into()));
    }
}

#[test]
fn no_misplaced_change_stands_outside_the_markers_of_another_conflict() {
    let texts = ["a=0\n[staff]\nx=1\ny=1\n", "a=1\n[admins]\nx=1\ny=1\n", "a=2\n[staff]\nx=1\ny=0\n"];
    let marked = format!("<<<<<<< published\n{}=======\n{}>>>>>>> draft\n", texts[1], texts[2]);
    assert_eq!(merged(texts), Err(Conflict::Lines(marked.into())));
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

/// The fields of an entry of a list. Any of them can be its name.
type Entry = [u32; 4];

/// What precedes the entries, an entry with `@` for each field, what separates the entries, and what follows them.
type Format = [&'static str; 4];

/// Nothing shows where its entries end, so it never merges.
const FLAT: Format = ["", "a @\nb @\nc @\nd @\n", "\n", ""];

const FORMATS: [Format; 11] = [
    ["", "- a: @\n  b: @\n  c: @\n  d: @\n", "", ""],
    ["rules:\n", "- metadata:\n    a: @\n    b: @\n  spec:\n    c: @\n    d: @\n", "", "end: true\n"],
    ["", "metadata:\n  a: @\n  b: @\nspec:\n  c: @\n  d: @\n", "---\n", ""],
    ["[\n", "  {\n    \"a\": @,\n    \"b\": @,\n    \"c\": @,\n    \"d\": @\n  }", ",\n", "\n]\n"],
    [
        "{\n  \"rules\": [{\n",
        "    \"metadata\": {\n      \"a\": @,\n      \"b\": @\n    },\n    \"c\": @,\n    \"d\": @\n",
        "  }, {\n",
        "  }]\n}\n",
    ],
    ["", "[[rule]]\na = @\nb = @\n[rule.match]\nc = @\nd = @\n", "\n", ""],
    ["", "rule {\n  a = @\n  match {\n    b = @\n    c = @\n  }\n  d = @\n}\n", "", ""],
    ["<rules>\n", "  <rule>\n    <a>@</a>\n    <b>@</b>\n    <c>@</c>\n    <d>@</d>\n  </rule>\n", "", "</rules>\n"],
    ["", "[rule@]\nb = @\nc = @\nd = @\n", "", ""],
    ["", "rule@\n{\n  b @\n  c @\n  d @\n}\n", "", ""],
    FLAT,
];

fn write([before, template, between, after]: Format, entries: &[Entry]) -> String {
    let fill = |text: String, field: &u32| text.replacen('@', &field.to_string(), 1);
    let entries = Vec::from_iter(entries.iter().map(|entry| entry.iter().fold(template.to_owned(), fill)));
    format!("{before}{}{after}", entries.join(between))
}

/// The sorted entries. `None` if the text is invalid.
fn parse(format: Format, text: &[u8]) -> Option<Vec<Entry>> {
    let text = str::from_utf8(text).ok()?;
    let fields = Vec::from_iter(text.split(|c: char| !c.is_ascii_digit()).filter_map(|it| it.parse::<u32>().ok()));
    let mut entries = fields.chunks(4).map(|entry| Entry::try_from(entry).ok()).collect::<Option<Vec<Entry>>>()?;
    let is_valid = write(format, &entries) == text;
    entries.sort_unstable();
    is_valid.then_some(entries)
}

/// Few different values, so that lines repeat.
fn entry(name_at: usize, name: u32, luck: &mut StdRng) -> Entry {
    std::array::from_fn(|field| if field == name_at { name } else { luck.random_range(0..2) })
}

/// Changes a field, or moves, swaps, adds, removes, replaces or renames an entry.
fn edit(entries: &mut Vec<Entry>, name_at: usize, new_name: u32, luck: &mut StdRng) {
    let (at, to) = (luck.random_range(0..entries.len()), luck.random_range(0..entries.len()));
    match luck.random_range(0..10) {
        0 => {
            let moved = entries.remove(at);
            entries.insert(to, moved);
        }
        1 => entries.swap(at, to),
        2 => entries.insert(at + to % 2, entry(name_at, new_name, luck)),
        3 => _ = entries.remove(at),
        4 => entries[at] = entry(name_at, new_name, luck),
        5 => entries[at][name_at] = new_name,
        _ => entries[at][(name_at + luck.random_range(1..4_usize)) % 4] = luck.random_range(0..4),
    }
}

/// Merges the values, so that each change stays with its entry, and sorts them. `None` for a conflict.
fn merge_values(lists: &Three<Vec<Entry>>, name_at: usize) -> Option<Vec<Entry>> {
    let mut result = Vec::<Entry>::new();
    for name in BTreeSet::from_iter(lists.iter().flatten().map(|entry| entry[name_at])) {
        let [base, ours, theirs] = lists.each_ref().map(|list| list.iter().find(|entry| entry[name_at] == name));
        if let Some(entry) = changed_side(base, ours, theirs) {
            result.extend(entry.copied());
            continue;
        }
        let (base, ours, theirs) = (base?, ours?, theirs?);
        let [a, b, c, d] = [0_usize, 1, 2, 3].map(|field| changed_side(base[field], ours[field], theirs[field]));
        result.push([a?, b?, c?, d?]);
    }
    result.sort_unstable();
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
fn each_change_stays_with_its_entry_and_most_of_what_git_merges_correctly_merges() {
    const SEEDS: u64 = 2_000;
    /// git runs for these.
    const COMPARED: u64 = 600;
    let (mut by_git, mut by_both, mut by_us_alone) = (0, 0, 0);
    for seed in 0..SEEDS {
        let luck = &mut StdRng::seed_from_u64(seed);
        let format = FORMATS[luck.random_range(0..FORMATS.len())];
        let name_at = if format[1].contains("rule@") { 0 } else { luck.random_range(0..4_usize) };
        let base = Vec::from_iter((0..luck.random_range(3..7_u32)).map(|name| entry(name_at, name, luck)));
        let mut lists = [base.clone(), base.clone(), base];
        for (list, first_name) in lists[1..].iter_mut().zip([10, 20]) {
            for name in first_name..first_name + luck.random_range(1..3_u32) {
                edit(list, name_at, name, luck);
            }
        }
        let texts = lists.each_ref().map(|list| write(format, list));
        let [base, ours, theirs] = texts.each_ref().map(String::as_str);
        if changed_side(base, ours, theirs).is_some() {
            continue;
        }
        let result = merged([base, ours, theirs]).ok();
        assert_eq!(result, merged([base, theirs, ours]).ok(), "seed {seed}: the sides are not equal");
        let expected = merge_values(&lists, name_at);
        let is_right = |text: &[u8]| expected.is_some() && parse(format, text) == expected;
        // It is no excuse that git makes the same mistake.
        if let Some(text) = result.as_deref() {
            assert!(is_right(text), "seed {seed}: {texts:#?} merge into\n{}", String::from_utf8_lossy(text));
        }
        if seed < COMPARED && format != FLAT {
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
