//! The values of texts without quotes. Each function returns `None` for what is only a text.

use serde_json::Value;

/// How a program can read a text as another type.
#[derive(Clone, Copy)]
pub enum ScalarConversion {
    /// A field of properties or CSV.
    Field,
    /// A field of CSV with semicolons. Spreadsheets write those in countries where `1.500` is 1500.
    SemicolonField,
    /// A scalar that is a text in YAML 1.2, such as `yes`.
    Yaml11,
}

impl ScalarConversion {
    pub fn apply(self, text: &str) -> Option<Value> {
        match self {
            ScalarConversion::SemicolonField if may_group_thousands(text.trim()) => None,
            ScalarConversion::Field | ScalarConversion::SemicolonField => field(text.trim()),
            ScalarConversion::Yaml11 => yaml_1_1(text),
        }
    }
}

fn may_group_thousands(text: &str) -> bool {
    let parts = text.trim_start_matches(['-', '+']).split_once('.');
    parts.is_some_and(|(whole, rest)| (1..=3).contains(&whole.len()) && !whole.starts_with('0') && rest.len() == 3)
}

fn decimal(text: &str) -> Option<Value> {
    let float = || text.parse().ok().filter(|number: &f64| number.is_finite()).map(Value::from);
    text.parse::<i64>().ok().map(Value::from).or_else(float)
}

fn prefixed(text: &str, prefix: &str, radix: u32) -> Option<i64> {
    i64::from_str_radix(text.strip_prefix(prefix)?, radix).ok()
}

/// Spreadsheets write `TRUE`.
fn field(text: &str) -> Option<Value> {
    match text {
        "" => Some(Value::Null),
        _ if text.eq_ignore_ascii_case("true") => Some(true.into()),
        _ if text.eq_ignore_ascii_case("false") => Some(false.into()),
        _ => decimal(text),
    }
}

fn yaml_word(text: &str) -> Option<Value> {
    match text {
        "" | "~" | "null" | "Null" | "NULL" => Some(Value::Null),
        "true" | "True" | "TRUE" => Some(true.into()),
        "false" | "False" | "FALSE" => Some(false.into()),
        _ => None,
    }
}

/// The core schema.
pub fn yaml_1_2(text: &str) -> Option<Value> {
    let integer = || prefixed(text, "0x", 16).or_else(|| prefixed(text, "0o", 8)).map(Value::from);
    yaml_word(text).or_else(integer).or_else(|| decimal(text))
}

/// As in SnakeYAML, `y` and `n` are texts. Dates stay texts too, because JSON Schema has no type for them.
pub fn yaml_1_1(text: &str) -> Option<Value> {
    match text {
        "yes" | "Yes" | "YES" | "on" | "On" | "ON" => return Some(true.into()),
        "no" | "No" | "NO" | "off" | "Off" | "OFF" => return Some(false.into()),
        _ => {}
    }
    let unsigned = text.strip_prefix(['-', '+']).unwrap_or(text);
    if !unsigned.starts_with(|first: char| first.is_ascii_digit() || first == '.') {
        return yaml_word(text);
    }
    let digits = unsigned.replace('_', "");
    let magnitude = match digits.as_bytes() {
        [b'0', b'x', ..] => prefixed(&digits, "0x", 16),
        [b'0', b'b', ..] => prefixed(&digits, "0b", 2),
        [b'0', b'0'..=b'9', ..] if !digits.contains('.') => prefixed(&digits, "0", 8),
        [b'1'..=b'9', ..] if digits.contains(':') => sexagesimal(&digits),
        _ => return decimal(&text.replace('_', "")),
    };
    magnitude?.checked_mul(if text.starts_with('-') { -1 } else { 1 }).map(Value::from)
}

/// `22:22` is 1342.
fn sexagesimal(text: &str) -> Option<i64> {
    let (first, rest) = text.split_once(':')?;
    rest.split(':').try_fold(first.parse().ok()?, |sum: i64, part| {
        sum.checked_mul(60)?.checked_add(part.parse().ok().filter(|digit| (0..60).contains(digit))?)
    })
}
