//! Regular expressions with the syntax and the meaning that they have in Go, which Consul's users write.

use regex::{Regex, RegexBuilder};

use crate::limits;

/// Compiles a pattern.
///
/// # Errors
/// It is invalid, or takes more than [`limits::FILTER_PATTERN`].
pub fn compile(text: &str) -> Result<Regex, regex::Error> {
    let size = limits::FILTER_PATTERN;
    RegexBuilder::new(&translate(text)).octal(true).size_limit(size).dfa_size_limit(size).build()
}

/// The same pattern for the `regex` crate, which reports what is invalid.
fn translate(mut rest: &str) -> String {
    let (mut translated, mut in_class) = (String::new(), false);
    // Whether the last member of a class can begin a range, and whether a range lacks its end.
    let (mut is_single, mut in_range) = (false, false);
    while let Some(first) = rest.chars().next() {
        let through = |end: &str| rest.find(end).map(|at| at + end.len());
        let mut length = first.len_utf8();
        let replacement: Option<String> = match (first, rest[length..].chars().next()) {
            ('\\', Some('Q')) => {
                length = through(r"\E").unwrap_or(rest.len());
                Some(regex::escape(rest[2..length].trim_end_matches(r"\E")))
            }
            ('\\', Some('p' | 'P' | 'x')) if rest[2..].starts_with('{') => {
                length = through("}").unwrap_or(rest.len());
                let negated = |(prefix, opposite)| Some(format!("{opposite}{}", rest[..length].strip_prefix(prefix)?));
                [(r"\p{^", r"\P{"), (r"\P{^", r"\p{")].into_iter().find_map(negated)
            }
            ('\\', Some('p' | 'P')) => {
                length = 2 + rest[2..].chars().next().map_or(0, char::len_utf8);
                None
            }
            ('\\', Some(letter)) => {
                length += letter.len_utf8();
                escape(letter).map(String::from)
            }
            ('[', next) if !in_class => {
                (in_class, length) = (true, 1 + usize::from(next == Some('^')));
                // A bracket at the beginning is a member.
                length += usize::from(rest[length..].starts_with(']'));
                None
            }
            ('[', Some(':')) if let Some(end) = through(":]") => {
                length = end;
                None
            }
            (']', _) => {
                in_class = false;
                None
            }
            // These would be operations on sets, or a range that begins with a set.
            ('[' | '&' | '~', _) if in_class => Some(format!(r"\{first}")),
            ('-', next) if in_class && (!is_single || next == Some(']')) => Some(r"\-".into()),
            ('{', _) if !in_class && !is_repetition(rest) => Some(r"\{".into()),
            _ => None,
        };
        let taken = &rest[..length];
        let is_dash = in_class && taken == "-" && replacement.is_none();
        is_single = in_class && !is_dash && !in_range && !is_set(taken, replacement.is_some());
        in_range = is_dash;
        translated += replacement.as_deref().unwrap_or(taken);
        rest = &rest[length..];
    }
    translated
}

/// What a backslash and this letter mean in Go, if the crate reads them otherwise. Go's classes are ASCII.
fn escape(letter: char) -> Option<&'static str> {
    Some(match letter {
        'w' => "[[:word:]]",
        'W' => "[[:^word:]]",
        'd' => "[[:digit:]]",
        'D' => "[[:^digit:]]",
        's' => r"[\t\n\f\r[:blank:]]",
        'S' => r"[^\t\n\f\r[:blank:]]",
        'b' => r"(?-u:\b)",
        'B' => r"(?-u:\B)",
        '<' => "<",
        '>' => ">",
        _ => return None,
    })
}

/// Whether a part of a class is no single character: a set, or the class's own beginning.
fn is_set(part: &str, is_replaced: bool) -> bool {
    match part.strip_prefix('\\') {
        Some(escape) => escape.starts_with(['w', 'W', 'd', 'D', 's', 'S', 'p', 'P']),
        None => part.starts_with("[:") || (matches!(part, "[" | "[^") && !is_replaced),
    }
}

/// Whether the text begins with `{3}`, `{3,}` or `{3,5}`.
fn is_repetition(text: &str) -> bool {
    let Some((bounds, _)) = text[1..].split_once('}') else { return false };
    let (least, most) = bounds.split_once(',').unwrap_or((bounds, ""));
    !least.is_empty() && least.bytes().chain(most.bytes()).all(|byte| byte.is_ascii_digit())
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn patterns_mean_what_they_mean_in_go() {
        for (pattern, matching, other) in [
            (r"^\w{6}$", "web_01", "wéb_01"),
            (r"^.{1,255}$", "é", ""),
            (r"^[\w-.]+$", "a-b.c", "a,b"),
            (r"^[^\d\s]\D\S$", "٣٣\u{a0}", "1aa"),
            (r"^\Qa.b[\E+\Q*", "a.b[[*", "axb[*"),
            (r"^\pL+\p{Greek}$", "éλ", "1λ"),
            (r"^a{$|^{x}b{,2}$", "{x}b{,2}", "xb"),
            (r"^[[a&&b~~]+$", "[&~", "c"),
            (r"^[]a][^]a]$", "]b", "a]"),
            (r"^[[:alpha:]-]+[+--]$", "a-,", "a."),
            (r"^[\pL-.]+[\p{L}-_]\p{^L}$", "é-.-1", "é,-1"),
            (r"^[--a][a-c-e]$", "A-", "Ad"),
            (r"\bweb\b", "éweb", "aweb"),
            (r"^\<\101\x{42}\>$", "<AB>", "AB"),
        ] {
            let compiled = compile(pattern).unwrap_or_else(|error| panic!("{pattern}: {error}"));
            assert!(compiled.is_match(matching) && !compiled.is_match(other), "{pattern}");
        }
        for invalid in ["(", "[a", r"\", r"\p{L", r"(a)\8", "(.{1000}){1000}"] {
            assert!(compile(invalid).is_err(), "{invalid}");
        }
    }

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: proptest::test_runner::RngSeed::Fixed(40), ..Default::default() })]

        #[test]
        fn quoted_text_matches_itself(text in r"[\\\[\]{}():^&~é.pQw,1-]{0,12}") {
            let _ = translate(&text);
            let quoted = compile(&format!(r"^\Q{text}\E$")).unwrap();
            prop_assert!(quoted.is_match(&text));
        }
    }
}
