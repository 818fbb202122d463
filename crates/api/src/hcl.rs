//! The first version of HashiCorp's configuration language, which is the one that Consul reads.
//!
//! Libraries read the second version. It refuses keys in quotes, and commas or nothing between the keys of a block, and
//! many configurations for Consul have them. A block becomes an object; blocks of the same name become a list of
//! objects.
//!
//! Start with [`parse`].

mod node;

use std::str::CharIndices;

use serde_json::Value;

pub use node::{HclEntry, HclNode, group};

/// What is nested deeper is no configuration.
const MAX_DEPTH: usize = 32;

type Result<T> = std::result::Result<T, String>;

/// Reads a whole text.
///
/// # Errors
/// The line, and what is wrong in it.
pub fn parse(text: &str) -> Result<Value> {
    document(text).map(|document| document.to_value())
}

/// A file of this language may also hold JSON.
pub fn is_json(text: &str) -> bool {
    text.trim_start().starts_with('{')
}

/// Reads a whole text, with every value of a repeated key.
pub fn document(text: &str) -> Result<HclNode> {
    check_encoding(text)?;
    HclParser::new(text, false).document()
}

/// Names a byte order mark, which no editor shows.
fn check_encoding(text: &str) -> Result<()> {
    if text.starts_with('\u{feff}') {
        return Err("the text begins with a byte order mark: save it as UTF-8 without one".into());
    }
    Ok(())
}

/// Whether [`lenient`] would find a comment without a proper end. It reads such a comment again from each word, which takes
/// memory in the square of its length, so only stored texts may have one.
///
/// # Errors
/// Those of [`lenient`].
pub fn has_unclosed_comment(text: &str) -> Result<bool> {
    let mut reader = HclParser::new(text, true);
    reader.document().map(|_| !reader.unclosed.is_empty())
}

/// Reads the text of a stored policy, in which comments may lack their end. Also returns an object with
/// all that looks like an entry in these comments.
pub fn lenient(text: &str) -> Result<(HclNode, HclNode)> {
    let mut reader = HclParser::new(text, true);
    let document = reader.document()?;
    let mut entries = Vec::new();
    for comment in reader.unclosed {
        let comment = comment.replace('\r', "\n");
        let mut rest = comment.trim_start();
        // Prose and entries are mixed, so an entry can begin at any word.
        while !rest.is_empty() {
            let mut reader = HclParser::new(rest, false);
            if reader.skip().is_ok() {
                rest = reader.rest;
                entries.extend(reader.entry(0));
            }
            rest = rest.trim_start_matches(|c: char| !c.is_whitespace()).trim_start();
        }
    }
    Ok((document, HclNode::Object(entries)))
}

struct HclParser<'a> {
    /// What is not read yet.
    rest: &'a str,
    /// See [`lenient`].
    lenient: bool,
    /// What comments without a proper end have swallowed.
    unclosed: Vec<&'a str>,
}

impl<'a> HclParser<'a> {
    fn new(text: &'a str, lenient: bool) -> Self {
        HclParser { rest: text, lenient, unclosed: Vec::new() }
    }

    fn document(&mut self) -> Result<HclNode> {
        let text = self.rest;
        if is_json(text) {
            return serde_json::from_str(text).map_err(|error| error.to_string());
        }
        self.body(false, 0).map_err(|reason| {
            let read = &text[..text.len() - self.rest.len()];
            format!("line {}: {reason}", read.matches('\n').count() + 1)
        })
    }

    /// Skips blanks and comments.
    fn skip(&mut self) -> Result<()> {
        loop {
            let rest = self.rest.trim_start();
            self.rest = rest;
            if rest.starts_with('#') || rest.starts_with("//") {
                let line = self.take(|c| c != '\n');
                if let Some((_, swallowed)) = line.trim_end().split_once('\r') {
                    self.swallow(swallowed, "a carriage return does not end a comment: end lines with LF or CRLF")?;
                }
            } else if let Some(inside) = rest.strip_prefix("/*") {
                // In a stored policy, `/*/` is a whole comment.
                let end = if self.lenient { rest } else { inside }.split_once("*/");
                if end.is_none() {
                    self.swallow(inside, "the end of a comment, */, is missing")?;
                }
                self.rest = end.map_or("", |(_, after)| after);
            } else {
                return Ok(());
            }
        }
    }

    fn swallow(&mut self, text: &'a str, reason: &str) -> Result<()> {
        self.unclosed.push(text);
        if self.lenient { Ok(()) } else { Err(reason.into()) }
    }

    /// Whether this comes next; if so it is read.
    fn eat(&mut self, token: char) -> Result<bool> {
        self.skip()?;
        let after = self.rest.strip_prefix(token);
        self.rest = after.unwrap_or(self.rest);
        Ok(after.is_some())
    }

    /// The characters that fit, from here on.
    fn take(&mut self, fits: impl Fn(char) -> bool) -> &'a str {
        let (taken, rest) = self.rest.split_at(self.rest.find(|c| !fits(c)).unwrap_or(self.rest.len()));
        self.rest = rest;
        taken
    }

    /// Keys and their values, of a block up to its end, or else of the whole text.
    fn body(&mut self, block: bool, depth: usize) -> Result<HclNode> {
        let mut entries = Vec::new();
        loop {
            if block && self.eat('}')? {
                return Ok(HclNode::Object(entries));
            }
            self.skip()?;
            if self.rest.is_empty() {
                return if block {
                    Err("the end of a block, }, is missing".into())
                } else {
                    Ok(HclNode::Object(entries))
                };
            }
            entries.push(self.entry(depth)?);
            self.eat(',')?;
        }
    }

    fn entry(&mut self, depth: usize) -> Result<HclEntry> {
        Ok((self.key()?, self.assigned(depth)?))
    }

    fn key(&mut self) -> Result<String> {
        self.skip()?;
        if self.rest.starts_with('"') {
            return self.text();
        }
        match self.take(|c| c.is_alphanumeric() || matches!(c, '_' | '-' | '.')) {
            "" => Err(format!("a key, = or {{ is missing before {:?}", self.rest.chars().next().unwrap_or('\n'))),
            key => Ok(key.into()),
        }
    }

    /// What follows a key: a value, a block, or one more key of the block.
    fn assigned(&mut self, depth: usize) -> Result<HclNode> {
        if depth == MAX_DEPTH {
            return Err(format!("more than {MAX_DEPTH} blocks or lists are inside each other"));
        }
        if self.eat('=')? {
            return self.value(depth + 1);
        }
        if self.eat('{')? {
            return self.body(true, depth + 1);
        }
        Ok(HclNode::Object(vec![self.entry(depth + 1)?]))
    }

    fn value(&mut self, depth: usize) -> Result<HclNode> {
        if depth >= MAX_DEPTH {
            return Err(format!("more than {MAX_DEPTH} blocks or lists are inside each other"));
        }
        if self.eat('{')? {
            return self.body(true, depth + 1);
        }
        if self.eat('[')? {
            return self.list(depth + 1).map(HclNode::List);
        }
        self.scalar().map(HclNode::Scalar)
    }

    fn scalar(&mut self) -> Result<Value> {
        if self.rest.starts_with('"') {
            return self.text().map(Value::String);
        }
        if self.rest.starts_with("<<") {
            return self.lines().map(Value::String);
        }
        let word = self.take(|c| c.is_alphanumeric() || matches!(c, '_' | '-' | '+' | '.'));
        match word {
            "true" => Ok(true.into()),
            "false" => Ok(false.into()),
            word => match number(word) {
                Some(Value::Null) if !self.lenient => Err(format!("{word} is too large for a number")),
                number => number.ok_or_else(|| format!("{word:?} is not a value: write strings in quotes")),
            },
        }
    }

    fn list(&mut self, depth: usize) -> Result<Vec<HclNode>> {
        let mut list = Vec::new();
        while !self.eat(']')? {
            list.push(self.value(depth)?);
            if !self.eat(',')? && !self.rest.starts_with(']') {
                return Err("a comma or ] is missing in a list".into());
            }
        }
        Ok(list)
    }

    /// A text in quotes.
    fn text(&mut self) -> Result<String> {
        let mut text = String::new();
        let mut chars = self.rest.char_indices();
        chars.next();
        // Inside of ${…} nothing has a meaning, quotes neither.
        let mut braces = 0;
        while let Some((at, c)) = chars.next() {
            match c {
                '"' if braces == 0 => {
                    self.rest = &self.rest[at + 1..];
                    return Ok(text);
                }
                '\n' if braces == 0 => break,
                '\\' if braces == 0 => {
                    text.push(escaped(&mut chars)?);
                    continue;
                }
                '{' if braces > 0 || text.ends_with('$') => braces += 1,
                '}' if braces > 0 => braces -= 1,
                _ => {}
            }
            text.push(c);
        }
        Err("the end of a string, \", is missing".into())
    }

    /// Lines between `<<WORD` and `WORD`. With `<<-WORD` the blanks that all of them begin with do not count.
    fn lines(&mut self) -> Result<String> {
        let (head, mut rest) = self.rest.split_once('\n').unwrap_or((self.rest, ""));
        let word = head[2..].trim();
        let (word, indented) = word.strip_prefix('-').map_or((word, false), |word| (word, true));
        let mut lines = Vec::new();
        loop {
            let (line, after) = rest.split_once('\n').unwrap_or((rest, ""));
            if line.trim() == word && !word.is_empty() {
                self.rest = &rest[line.len()..];
                break;
            }
            if after.is_empty() {
                return Err(format!("the end of the lines behind {head:?} is missing"));
            }
            lines.push(line);
            rest = after;
        }
        let blanks = |line: &&str| line.len() - line.trim_start().len();
        let min = lines.iter().filter(|line| !line.trim().is_empty()).map(blanks).min();
        let cut = if indented { min.unwrap_or(0) } else { 0 };
        Ok(lines.iter().map(|line| format!("{}\n", line.get(cut..).unwrap_or_default())).collect())
    }
}

/// What follows a backslash.
fn escaped(chars: &mut CharIndices<'_>) -> Result<char> {
    match chars.next() {
        Some((_, 'n')) => Ok('\n'),
        Some((_, 'r')) => Ok('\r'),
        Some((_, 't')) => Ok('\t'),
        Some((_, c @ ('"' | '\\'))) => Ok(c),
        Some((_, 'u')) => {
            let digits: String = chars.take(4).map(|(_, digit)| digit).collect();
            let code = u32::from_str_radix(&digits, 16).ok().and_then(char::from_u32);
            code.ok_or_else(|| format!("\\u{digits} is not a character"))
        }
        other => Err(format!("\\{} has no meaning in a string", other.map_or(' ', |(_, c)| c))),
    }
}

fn number(word: &str) -> Option<Value> {
    if let Some(digits) = word.strip_prefix("0x") {
        return i64::from_str_radix(digits, 16).ok().map(Value::from);
    }
    // Rust would take "inf" and "nan" for numbers.
    if !word.ends_with(|c: char| c.is_ascii_digit()) {
        return None;
    }
    word.parse::<i64>().map(Value::from).ok().or_else(|| Some(Value::from(word.parse::<f64>().ok()?)))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn configurations_are_read_as_consul_reads_them() {
        for (text, expected) in [
            ("a = 1\nb = true", json!({ "a": 1, "b": true })),
            ("\"a\" = \"x\"\n\"p\" { \"q-r\" = -2 }", json!({ "a": "x", "p": { "q-r": -2 } })),
            ("a { b = 1 c = 2 }", json!({ "a": { "b": 1, "c": 2 } })),
            ("a = { b = 1, c = 2, },\nd = 0x10", json!({ "a": { "b": 1, "c": 2 }, "d": 16 })),
            ("a = [1, \"b\", { c = 1.5 },]", json!({ "a": [1, "b", { "c": 1.5 }] })),
            ("a { b = 1 }\na { b = 2 }\na { b = 3 }", json!({ "a": [{ "b": 1 }, { "b": 2 }, { "b": 3 }] })),
            ("a = [1]\na = [2]\nb = 1\nb = 2", json!({ "a": [1, 2], "b": 2 })),
            ("s \"web\" { port = 80 }", json!({ "s": { "web": { "port": 80 } } })),
            ("# one\n// two\n/* three\n */ a = 1 # four", json!({ "a": 1 })),
            (r#"a = "\"\\\n\u00e9 ${f("x")} $5""#, json!({ "a": "\"\\\n\u{e9} ${f(\"x\")} $5" })),
            ("a = <<EOF\n  x\n\n y\nEOF\nb = 1", json!({ "a": "  x\n\n y\n", "b": 1 })),
            ("a = <<-EOF\n    x\n\n      y\n  EOF\n", json!({ "a": "x\n\n  y\n" })),
            (" { \"a\": 1 }", json!({ "a": 1 })),
            ("a { b = 1 }\na = [{ b = 2 }]", json!({ "a": [{ "b": 1 }, { "b": 2 }] })),
            (r#"{"a": {"b": 1}, "a": {"b": 2}}"#, json!({ "a": [{ "b": 1 }, { "b": 2 }] })),
            ("/*/ a = 1 /* */ # one\r\nb = 2", json!({ "b": 2 })),
            ("", json!({})),
        ] {
            assert_eq!(parse(text), Ok(expected), "{text}");
        }
    }

    #[test]
    fn what_is_wrong_is_told_with_its_line() {
        for (text, reason) in [
            ("a = 1\nb = c", "line 2: \"c\" is not a value: write strings in quotes"),
            ("a = ", "line 1: \"\" is not a value: write strings in quotes"),
            ("a", "line 1: a key, = or { is missing before '\\n'"),
            ("a = 1\n\n}", "line 3: a key, = or { is missing before '}'"),
            ("a {\n b = 1\n", "line 3: the end of a block, }, is missing"),
            ("a = \"b\nc\"", "line 1: the end of a string, \", is missing"),
            ("a = \"\\q\"", "line 1: \\q has no meaning in a string"),
            ("a = [1 2]", "line 1: a comma or ] is missing in a list"),
            ("a = <<EOF\nx\n", "line 1: the end of the lines behind \"<<EOF\" is missing"),
            ("a = 1\n/* b\nc = 2", "line 2: the end of a comment, */, is missing"),
            ("# a\rb = 1", "line 1: a carriage return does not end a comment: end lines with LF or CRLF"),
            ("a = 1e999", "line 1: 1e999 is too large for a number"),
            ("a = inf", "line 1: \"inf\" is not a value: write strings in quotes"),
        ] {
            assert_eq!(parse(text), Err(reason.into()), "{text}");
        }
        for deep in ["a {", "a = [", "a = {a = ", "a "] {
            assert!(parse(&format!("a = {}", &deep.repeat(100_000)[4..])).is_err());
            assert!(parse(&deep.repeat(100_000)).is_err());
        }
    }

    proptest::proptest! {
        /// Any text is a response or an error, never a panic.
        #[test]
        fn no_text_panics(text in "([a-z]|=|\\{|\\}|\\[|\\]|,|\"|\\\\|u|\\$|<<|-|\n| |é|[0-9]|#|/\\*|\\*/){0,40}") {
            let _ = (parse(&text), lenient(&text));
        }
    }
}
