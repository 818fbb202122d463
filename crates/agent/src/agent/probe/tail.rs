//! Keeps the last bytes of an output that can be long.

use std::io;

use tokio::io::{AsyncRead, AsyncReadExt};

/// The number of bytes to read at once.
const CHUNK: usize = 8 * 1024;

/// Keeps the last bytes, and counts all bytes.
pub struct OutputTail {
    /// Has up to twice as many bytes as needed, so that they are moved less often.
    retained: Vec<u8>,
    max_bytes: usize,
    total: u64,
}

impl OutputTail {
    /// Keeps this many bytes.
    pub fn new(max_bytes: usize) -> OutputTail {
        OutputTail { retained: Vec::new(), max_bytes, total: 0 }
    }

    pub fn push(&mut self, bytes: &[u8]) {
        self.total += bytes.len() as u64;
        let bytes = &bytes[bytes.len().saturating_sub(self.max_bytes)..];
        // When the buffer is full, drop as many old bytes as leaves `max_bytes` with the new ones.
        if self.retained.len() + bytes.len() > 2 * self.max_bytes {
            let old = (self.retained.len() + bytes.len() - self.max_bytes).min(self.retained.len());
            self.retained.drain(..old);
        }
        self.retained.extend_from_slice(bytes);
    }

    /// Reads a stream until it ends.
    ///
    /// # Errors
    /// The stream fails, or has more than `max_bytes` bytes.
    pub async fn read(&mut self, stream: &mut (impl AsyncRead + Unpin), max_bytes: u64) -> io::Result<()> {
        let mut chunk = vec![0; CHUNK];
        loop {
            match stream.read(&mut chunk).await? {
                0 => return Ok(()),
                read => self.push(&chunk[..read]),
            }
            if self.total > max_bytes {
                return Err(io::Error::other(format!("it printed more than {max_bytes} bytes, and was ended")));
            }
        }
    }

    /// The number of all bytes.
    pub fn total(&self) -> u64 {
        self.total
    }

    /// The last bytes as text, without a character that was cut in half.
    pub fn text(&self) -> String {
        let mut last = &self.retained[self.retained.len().saturating_sub(self.max_bytes)..];
        if self.total > self.max_bytes as u64 {
            // A character has at most three bytes of continuation in UTF-8.
            let cut = last.iter().take(3).take_while(|byte| **byte & 0xc0 == 0x80).count();
            last = &last[cut..];
        }
        String::from_utf8_lossy(last).into_owned()
    }

    /// The same text. If bytes are missing, the first line says so.
    pub fn report(&self) -> String {
        if self.total <= self.max_bytes as u64 {
            return self.text();
        }
        format!("Captured {} of {} bytes\n...\n{}", self.max_bytes, self.total, self.text())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    proptest::proptest! {
        #[test]
        fn it_keeps_the_end(chunks: Vec<Vec<u8>>, max_bytes in 0_usize..40) {
            let mut tail = OutputTail::new(max_bytes);
            for chunk in &chunks {
                tail.push(chunk);
                proptest::prop_assert!(tail.retained.len() <= 2 * max_bytes);
            }
            let all = chunks.concat();
            proptest::prop_assert_eq!(tail.total(), all.len() as u64);
            proptest::prop_assert!(tail.retained.ends_with(&all[all.len().saturating_sub(max_bytes)..]));
        }
    }

    #[test]
    fn no_character_is_cut_in_half() {
        let mut tail = OutputTail::new(5);
        tail.push("a\u{20ac}b\u{20ac}".as_bytes());
        assert_eq!(tail.text(), "b\u{20ac}");
        assert_eq!(tail.report(), "Captured 5 of 8 bytes\n...\nb\u{20ac}");
    }
}
