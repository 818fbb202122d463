//! Reads the files of `/proc` and of cgroups. Neither their length nor their encoding is known: `status` lists all groups of the
//! user, and the names of programs, mounts and network interfaces can have any bytes.

use std::io::{self, Read};
use std::path::Path;
use std::{fs, iter};

/// The whole file, with a replacement for each byte that is not UTF-8.
pub(super) fn read_text(path: impl AsRef<Path>) -> io::Result<String> {
    Ok(String::from_utf8_lossy(&fs::read(path)?).into_owned())
}

/// The bytes of a file, up to its end or an error. This allocates nothing.
pub(super) fn stream(mut file: impl Read) -> impl Iterator<Item = u8> {
    let chunk = move || {
        let mut buffer = [0; 1024];
        let length = file.read(&mut buffer).ok().filter(|length| *length > 0)?;
        Some(buffer.into_iter().take(length))
    };
    iter::from_fn(chunk).flatten()
}

/// The rest of the first line that begins with `name`. This allocates nothing.
pub(super) fn field(mut file: impl Iterator<Item = u8>, name: &str) -> Option<impl Iterator<Item = u8>> {
    let mut matched = 0;
    while let Some(expected) = name.as_bytes().get(matched) {
        matched = match file.next()? {
            byte if byte == *expected => matched + 1,
            b'\n' => 0,
            _ => file.find(|byte| *byte == b'\n').map(|_| 0)?,
        };
    }
    Some(file.take_while(|byte| *byte != b'\n'))
}

/// The number at the beginning of a [`field`]. With an empty name, that is the first line.
pub(super) fn number(file: impl Iterator<Item = u8>, name: &str) -> Option<u64> {
    let mut digits =
        field(file, name)?.skip_while(u8::is_ascii_whitespace).map_while(|byte| char::from(byte).to_digit(10));
    let first = u64::from(digits.next()?);
    digits.try_fold(first, |number, digit| number.checked_mul(10)?.checked_add(digit.into()))
}

/// A [`number`] of kilobytes, in bytes.
pub(super) fn size(file: impl Iterator<Item = u8>, name: &str) -> Option<u64> {
    number(file, name)?.checked_mul(1024)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_number_is_found_only_under_its_whole_name_at_the_beginning_of_a_line() {
        let cases: [(&[u8], &str, Option<u64>); 9] = [
            (b"VmPeak:\t    9 kB\nVmSize:\t    5792 kB\n", "VmSize:", Some(5792)),
            (b"Name:\tVmSize: 1\xff\xfe\nVm\n\nVmSize:\t7 kB", "VmSize:", Some(7)),
            (b"inactive_anon 1\nactive_anon 2\n", "active_anon ", Some(2)),
            (b"kernel_stack 1\nkernel 2\n", "kernel ", Some(2)),
            (b"VmSize:\n5\n", "VmSize:", None),
            (b"9223372036854771712\n", "", Some(9_223_372_036_854_771_712)),
            (b"18446744073709551616\n", "", None),
            (b"max\n", "", None),
            (b"", "VmSize:", None),
        ];
        for (file, name, expected) in cases {
            assert_eq!(number(stream(file), name), expected, "{}", file.escape_ascii());
        }
    }

    #[test]
    fn a_field_is_found_wherever_a_read_ends() {
        for length in (0..2100).chain([65_536 * 11]) {
            let status = format!("Groups:\t{}\nVmSize:\t  123456 kB\n", "1".repeat(length));
            assert_eq!(size(stream(status.as_bytes()), "VmSize:"), Some(123_456 << 10), "{length}");
        }
    }
}
