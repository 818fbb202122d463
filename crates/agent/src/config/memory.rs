//! `limits.memory`: a number of bytes, or a text with a unit.

use super::rules::SettingReader;
use crate::error::Result;
use crate::limits::{MIB, MIN_MEMORY};

const KEY: &str = "limits.memory";

pub(super) fn read(read: &SettingReader) -> Result<Option<u64>> {
    let Some(value) = read.value(KEY).filter(|value| value.as_str() != Some("")) else { return Ok(None) };
    match value.as_u64().or_else(|| parse_size(value.as_str()?)) {
        Some(bytes @ MIN_MEMORY..) => Ok(Some(bytes)),
        Some(bytes) => {
            Err(read.wrong(KEY, format!("{bytes} bytes are too few: give at least \"{}MiB\"", MIN_MEMORY / MIB as u64)))
        }
        None => {
            Err(read
                .wrong(KEY, format!("{value} is no size: give bytes, or a whole number and a unit, as in \"8GiB\"")))
        }
    }
}

/// Reads a size such as `8GiB`. The last letter of a unit is optional, as in Kubernetes.
pub fn parse_size(text: &str) -> Option<u64> {
    let unit = text.trim_start_matches(|c: char| c.is_ascii_digit());
    let number: u64 = text.strip_suffix(unit)?.parse().ok()?;
    number.checked_mul(match unit.strip_suffix('B').unwrap_or(unit).trim_start() {
        "" => 1,
        "k" | "K" => 1_000,
        "M" => 1_000_000,
        "G" => 1_000_000_000,
        "T" => 1_000_000_000_000,
        "Ki" => 1 << 10,
        "Mi" => 1 << 20,
        "Gi" => 1 << 30,
        "Ti" => 1 << 40,
        _ => return None,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_size_has_a_decimal_or_a_binary_unit() {
        let sizes = ["8GiB", "512Mi", "2 GB", "64KiB", "1024"].map(parse_size);
        assert_eq!(sizes, [8 << 30, 512 << 20, 2_000_000_000, 64 << 10, 1024].map(Some));
        assert_eq!(["GiB", "1.5GiB", "-1", "8 apples", "99999999999TiB"].map(parse_size), [None; 5]);
    }
}
