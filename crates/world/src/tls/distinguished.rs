//! Writes the subject of a certificate as in RFC 2253, and so as Java does.

use quorate_base::codec::hex;

use super::der::{self, OBJECT, SEQUENCE, SET};
use super::subject::from_validity;

/// The attributes that have a keyword.
const KEYWORDS: [(&[u8], &str); 9] = [
    (&[0x55, 4, 3], "CN"),
    (&[0x55, 4, 6], "C"),
    (&[0x55, 4, 7], "L"),
    (&[0x55, 4, 8], "ST"),
    (&[0x55, 4, 9], "STREET"),
    (&[0x55, 4, 10], "O"),
    (&[0x55, 4, 11], "OU"),
    (&[9, 0x92, 0x26, 0x89, 0x93, 0xf2, 0x2c, 100, 1, 25], "DC"),
    (&[9, 0x92, 0x26, 0x89, 0x93, 0xf2, 0x2c, 100, 1, 1], "UID"),
];
/// The tags of UTF8String, PrintableString, TeletexString and IA5String.
const TEXTS: [u8; 4] = [0x0c, 0x13, 0x14, 0x16];

pub fn name(certificate: &[u8]) -> Option<String> {
    let mut fields = from_validity(certificate)?;
    der::next(&mut fields)?;
    write(der::expect(&mut fields, SEQUENCE)?)
}

fn write(mut name: &[u8]) -> Option<String> {
    let mut parts = Vec::new();
    while !name.is_empty() {
        let (mut set, mut attributes) = (der::expect(&mut name, SET)?, Vec::new());
        while !set.is_empty() {
            attributes.push(attribute(der::expect(&mut set, SEQUENCE)?)?);
        }
        parts.insert(0, attributes.join("+"));
    }
    Some(parts.join(","))
}

fn attribute(mut pair: &[u8]) -> Option<String> {
    let (id, whole) = (der::expect(&mut pair, OBJECT)?, pair);
    let (tag, value) = der::next(&mut pair)?;
    let keyword = KEYWORDS.iter().find(|(known, _)| *known == id).map(|(_, keyword)| *keyword);
    Some(match (keyword, str::from_utf8(value).ok().filter(|_| TEXTS.contains(&tag))) {
        (Some(keyword), Some(text)) => format!("{keyword}={}", escape(text)),
        _ => format!("{}=#{}", keyword.map(String::from).or_else(|| dotted(id))?, hex(whole)),
    })
}

fn escape(text: &str) -> String {
    let inner = text.len() - text.trim_start_matches(' ').len()..text.trim_end_matches(' ').len();
    let escaped = |(at, char): (usize, char)| {
        (",=+<>#;\"\\".contains(char) || !inner.contains(&at)).then_some('\\').into_iter().chain([char])
    };
    text.char_indices().flat_map(escaped).collect()
}

fn dotted(id: &[u8]) -> Option<String> {
    let number =
        |bytes: &[u8]| bytes.iter().try_fold(0_u128, |sum, byte| Some(sum.checked_mul(128)? + u128::from(byte & 0x7f)));
    let mut numbers = id.split_inclusive(|byte| byte & 0x80 == 0).map(number).collect::<Option<Vec<_>>>()?;
    // The first number holds two.
    let first = (numbers.first()? / 40).min(2);
    numbers[0] -= first * 40;
    Some(numbers.iter().fold(first.to_string(), |text, number| format!("{text}.{number}")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_is_written_last_part_first_and_no_value_can_pose_as_another_part() {
        let part = |id: &[u8], value: &str| {
            der::write(
                SET,
                &der::write(SEQUENCE, &[der::write(OBJECT, id), der::write(0x0c, value.as_bytes())].concat()),
            )
        };
        let email = [0x2a, 0x86, 0x48, 0x86, 0xf7, 0x0d, 1, 9, 1];
        let name = [part(&[0x55, 4, 10], "A, O=B "), part(&[0x55, 4, 3], "web"), part(&email, "a")].concat();
        assert_eq!(write(&name).unwrap(), r"1.2.840.113549.1.9.1=#0c0161,CN=web,O=A\, O\=B\ ");
    }
}
