//! JSON, TOML, properties and CSV, each by its library. Each charges its worst case for the text before it allocates.

use std::collections::BTreeMap;
use std::sync::Arc;

use java_properties::{LineContent, PropertiesIter};
use serde::de::IgnoredAny;
use serde_json::Value;
use toml::de::{DeTable, DeValue};
use toml_parser::parser::{Event, EventKind, RecursionGuard};

use super::cost::{ValidationBudget, count};
use super::scalar::ScalarConversion;
use super::schema::JsonSchema;
use super::tree::{DocumentNode, FIELD_BYTES, ITEM_BYTES, check_bounds};
use super::{InvalidValue, yaml};

/// What the library of TOML takes for a token, for a table even with one key, and for a key or a value.
const TOML_TOKEN_BYTES: usize = 48;
const TOML_TABLE_BYTES: usize = 1280;
const TOML_VALUE_BYTES: usize = 128;
/// Where that library stops nesting.
const TOML_DEPTH: u32 = 80;
/// The library of properties splits a line with a pattern. Up to this length, that takes a stack with these bytes for each.
const BACKTRACKED_LINE: usize = 128 * 1024;
const BACKTRACK_BYTES: usize = 128;
/// What a field of CSV takes in the library's records, and as a name of the header.
const CSV_COLUMN_BYTES: usize = 96;

/// An upper bound on the memory of parsed JSON, beside its texts.
pub fn json_memory(text: &str) -> usize {
    count(text, b"[{,") * ITEM_BYTES + count(text, b":") * (FIELD_BYTES - ITEM_BYTES)
}

pub fn json(text: &str, schema: Option<&JsonSchema>, budget: &mut ValidationBudget) -> Result<(), InvalidValue> {
    let invalid = |error: serde_json::Error| {
        let cause = error.to_string();
        let cause = cause.rsplit_once(" at line ").map_or(&cause[..], |(cause, _)| cause);
        InvalidValue::new(error.line(), format!("{cause} in column {}", error.column()))
    };
    // Only a schema needs the value, but the full parser names a mistake more exactly.
    if schema.is_none() && serde_json::from_str::<IgnoredAny>(text).is_ok() {
        return Ok(());
    }
    budget.allocate(json_memory(text))?;
    let value = serde_json::from_str(text).map_err(invalid)?;
    // JSON is YAML, whose parser knows the lines. It refuses the escapes of surrogates, and some tabs.
    let line_of = |path: &[Arc<str>], budget: &mut ValidationBudget| {
        let text = text.replace("\\ud", "\\u0").replace("\\uD", "\\u0").replace('\t', " ");
        Some(yaml::documents(&text, budget).ok()?.first()?.line_of(path))
    };
    schema.map_or(Ok(()), |schema| schema.check(&value, budget, |path, budget| line_of(path, budget).unwrap_or(1)))
}

/// JSON with `//`, `/* */` and trailing commas.
pub fn jsonc(text: &str, schema: Option<&JsonSchema>, budget: &mut ValidationBudget) -> Result<(), InvalidValue> {
    // The library would also blank what follows a `#`, which no program of these files does.
    let masked = text.replace('#', "?");
    let mut stripped = quorate_api::text::strip_json_comments(&format!("{masked}\n0"));
    // It also blanks a comment that lacks its end, and with it the added digit. The parser must see that comment.
    if !stripped.ends_with('0')
        && let Some(comment) = text.rfind("/*")
    {
        stripped.replace_range(comment.., &masked[comment..]);
    }
    // Blanking keeps all offsets. Put back each `#` and line break, and cut off the added line.
    let restore = |(new, old): (u8, u8)| if new == b'?' || old == b'\n' { old } else { new };
    let restored = Vec::from_iter(stripped.bytes().zip(text.bytes()).map(restore));
    json(&String::from_utf8_lossy(&restored), schema, budget)
}

/// Charges the memory that parsing this TOML will take. Each dot in a key makes a table, so two bytes can take more
/// than a kilobyte. The parser's events tell these dots from others.
fn charge_toml(text: &str, budget: &mut ValidationBudget) -> Result<(), InvalidValue> {
    let source = toml_parser::Source::new(text);
    budget.allocate(source.lex().count() * TOML_TOKEN_BYTES + count(text, b"\n") * 2 * size_of::<usize>())?;
    let mut memory = 0;
    let mut add = |event: Event| {
        memory += 2 * size_of::<Event>();
        memory += match event.kind() {
            EventKind::KeySep | EventKind::StdTableOpen | EventKind::InlineTableOpen => TOML_TABLE_BYTES,
            EventKind::ArrayTableOpen => TOML_TABLE_BYTES + 2 * TOML_VALUE_BYTES,
            EventKind::ArrayOpen => 2 * TOML_VALUE_BYTES + ITEM_BYTES,
            EventKind::SimpleKey | EventKind::Scalar => TOML_VALUE_BYTES + ITEM_BYTES,
            _ => 0,
        };
    };
    let mut receiver = RecursionGuard::new(&mut add, TOML_DEPTH);
    toml_parser::parser::parse_document(&source.lex().into_vec(), &mut receiver, &mut ());
    budget.allocate(memory)
}

pub fn toml(text: &str, budget: &mut ValidationBudget) -> Result<DocumentNode, InvalidValue> {
    charge_toml(text, budget)?;
    let ends = Vec::from_iter(text.match_indices('\n').map(|(at, _)| at));
    let line = |offset: usize| ends.partition_point(|end| *end < offset) + 1;
    let table = DeTable::parse(text);
    let table =
        table.map_err(|error| InvalidValue::new(error.span().map_or(1, |span| line(span.start)), error.message()))?;
    toml_node(&DeValue::Table(table.into_inner()), (0, 0), &line)
}

fn toml_node(
    value: &DeValue<'_>,
    (offset, depth): (usize, usize),
    line_at: &dyn Fn(usize) -> usize,
) -> Result<DocumentNode, InvalidValue> {
    let line = line_at(offset);
    check_bounds(line, depth, 0)?;
    let child = |value, offset| toml_node(value, (offset, depth + 1), line_at);
    Ok(match value {
        DeValue::String(text) => DocumentNode::scalar(line, &**text),
        DeValue::Integer(number) => {
            let number = i64::from_str_radix(number.as_str(), number.radix());
            DocumentNode::scalar(
                line,
                number.map_err(|_| InvalidValue::new(line, "the number does not fit into 64 bits"))?,
            )
        }
        DeValue::Float(number) => DocumentNode::scalar(line, number.as_str().parse::<f64>().ok()),
        DeValue::Boolean(holds) => DocumentNode::scalar(line, *holds),
        DeValue::Datetime(time) => DocumentNode::scalar(line, time.to_string()),
        DeValue::Array(items) => {
            let items = items.iter().map(|item| child(item.get_ref(), item.span().start));
            DocumentNode::list(line, items.collect::<Result<_, _>>()?)?
        }
        DeValue::Table(fields) => {
            let mut map = BTreeMap::new();
            for (name, field) in fields.iter() {
                map.insert(Arc::from(&**name.get_ref()), child(field.get_ref(), name.span().start)?);
            }
            DocumentNode::map(line, map)?
        }
    })
}

fn with_line_feeds(text: &str) -> String {
    text.replace("\r\n", "\n").replace('\r', "\n")
}

/// A map of texts.
pub fn properties(text: &str, budget: &mut ValidationBudget) -> Result<DocumentNode, InvalidValue> {
    budget.allocate(text.len().min(BACKTRACKED_LINE) * BACKTRACK_BYTES)?;
    // The library drops a last line that ends with a backslash.
    let (text, mut fields) = (without_surrogates(&with_line_feeds(text)) + "\n", BTreeMap::new());
    for line in PropertiesIter::new_with_encoding(text.as_bytes(), encoding_rs::UTF_8) {
        let cause = "\\u needs four hexadecimal digits; write a backslash as \\\\";
        let line = line.map_err(|error| InvalidValue::new(error.line_number().unwrap_or(1), cause))?;
        if let LineContent::KVPair(name, value) = line.content() {
            budget.allocate(FIELD_BYTES)?;
            fields.insert(
                name.as_str().into(),
                DocumentNode::convertible(line.line_number(), value, ScalarConversion::Field),
            );
        }
    }
    DocumentNode::map(1, fields)
}

/// Rewrites properties for the library. Java writes a character beyond U+FFFF as two `\u` escapes, which the library
/// refuses, so each such pair becomes its character. Comments are emptied, because the library reads escapes in them.
fn without_surrogates(text: &str) -> String {
    let unit = |text: &str| u16::from_str_radix(text.strip_prefix("\\u")?.get(..4)?, 16).ok();
    let pair = |text: &str| char::decode_utf16([unit(text)?, unit(text.get(6..)?)?]).next()?.ok();
    let (mut plain, mut continues) = (String::with_capacity(text.len()), false);
    for mut rest in text.split_inclusive('\n') {
        if !continues && rest.trim_start().starts_with(['#', '!']) {
            rest = "\n";
        }
        // An odd number of backslashes at its end continues a line.
        continues = rest.trim_end_matches('\n').bytes().rev().take_while(|byte| *byte == b'\\').count() % 2 == 1;
        while let Some(first) = rest.chars().next() {
            let wide = pair(rest).filter(|wide| wide.len_utf16() == 2);
            let (taken, more) = rest.split_at(if rest.starts_with("\\\\") { 2 } else { first.len_utf8() });
            match wide {
                Some(wide) => plain.push(wide),
                None => plain.push_str(taken),
            }
            // Two escapes take 12 bytes.
            rest = if wide.is_some() { &rest[12..] } else { more };
        }
    }
    plain
}

/// A row after the text. If a quote is not closed, it becomes a part of that field.
const END: &str = "\u{1}";

/// With `rows`, a list with a map of texts for each row after the header.
pub fn csv(text: &str, rows: bool, budget: &mut ValidationBudget) -> Result<DocumentNode, InvalidValue> {
    let text = with_line_feeds(text);
    // Excel reads the delimiter from such a line.
    let (text, delimiters) = match text.as_bytes() {
        [b's', b'e', b'p', b'=', named, b'\n', ..] => (&text[5..], vec![*named]),
        _ => (&text[..], b",;\t|".to_vec()),
    };
    let text = format!("{text}\n{END}");
    let fields = delimiters.iter().map(|delimiter| count(&text, &[*delimiter])).max().unwrap_or(0);
    budget.allocate(fields * CSV_COLUMN_BYTES)?;
    if rows {
        // Only one row at a time is a map that grows, and its fields are at most half of all.
        budget.allocate(fields * FIELD_BYTES / 2 + count(&text, b"\n") * (ITEM_BYTES + FIELD_BYTES / 2))?;
    }
    let columns = |delimiter: &u8| reader(&text, *delimiter).records().flatten().next().map_or(0, |row| row.len());
    // Any delimiter of the header may be the right one. The likeliest comes first, and its error counts.
    let mut candidates = Vec::from_iter(delimiters.into_iter().filter(|delimiter| columns(delimiter) > 1));
    candidates.sort_by_key(|delimiter| std::cmp::Reverse(columns(delimiter)));
    let Some((first, others)) = candidates.split_first() else { return table(&text, None, rows) };
    table(&text, Some(*first), rows)
        .or_else(|invalid| others.iter().find_map(|other| table(&text, Some(*other), rows).ok()).ok_or(invalid))
}

fn reader(text: &str, delimiter: u8) -> csv::Reader<&[u8]> {
    csv::ReaderBuilder::new().has_headers(false).flexible(true).delimiter(delimiter).from_reader(text.as_bytes())
}

/// Without a delimiter, the header has one field, and the number of fields is not checked: it may be a title.
fn table(text: &str, delimiter: Option<u8>, wants_rows: bool) -> Result<DocumentNode, InvalidValue> {
    let (mut header, mut rows) = (None::<Vec<Arc<str>>>, Vec::new());
    let conversion = if delimiter == Some(b';') { ScalarConversion::SemicolonField } else { ScalarConversion::Field };
    let mut reader = reader(text, delimiter.unwrap_or(0));
    let mut records = reader.records().flatten().peekable();
    while let Some(record) = records.next() {
        // The position is before the empty lines that the reader skips.
        let skipped = |at: u64| text.bytes().skip(at as usize).take_while(|byte| *byte == b'\n').count();
        let line = record.position().map_or(1, |at| at.line() as usize + skipped(at.byte()));
        if records.peek().is_none() {
            if record.iter().eq([END]) {
                break;
            }
            return Err(InvalidValue::new(line, "a quote is not closed"));
        }
        if record.iter().all(|field| field.trim().is_empty()) {
            continue;
        }
        let Some(names) = &header else {
            header = Some(record.iter().map(Arc::from).collect());
            continue;
        };
        // Spreadsheets write empty fields for columns that once had content.
        if record.len() < names.len() || record.iter().skip(names.len()).any(|field| !field.is_empty()) {
            return Err(InvalidValue::new(
                line,
                format!("the row has {} fields, and the first has {}", record.len(), names.len()),
            ));
        }
        if wants_rows {
            let filled = names.iter().zip(&record).filter(|(name, field)| !name.is_empty() || !field.is_empty());
            let fields = filled.map(|(name, field)| (name.clone(), DocumentNode::convertible(line, field, conversion)));
            rows.push(DocumentNode::map(line, fields.collect())?);
        }
    }
    if wants_rows { DocumentNode::list(1, rows) } else { Ok(DocumentNode::scalar(1, Value::Null)) }
}
