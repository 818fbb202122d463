//! Puts values that serde writes into the document of a [`Writer`].

use serde::Serialize;

use super::{Style, Writer, string_length};

const INFALLIBLE: &str = "a struct with string keys serializes";

#[doc(hidden)]
impl Writer {
    /// Writes a small value.
    pub fn value(&mut self, value: &impl Serialize) {
        if self.style == Style::Compact {
            serde_json::to_writer(&mut self.out, value).expect(INFALLIBLE);
        } else {
            // serde's own formatter would compile the serializer of each type a second time.
            self.encoded(&serde_json::to_vec(value).expect(INFALLIBLE));
        }
    }

    /// Writes a value that is compact JSON already.
    pub fn encoded(&mut self, compact: &[u8]) {
        if self.style == Style::Compact {
            return self.out.extend_from_slice(compact);
        }
        let mut rest = compact;
        while let [first, after @ ..] = rest {
            let length = if *first == b'"' { string_length(rest) } else { 1 };
            match first {
                b'{' | b'[' => {
                    self.begin(*first);
                    if !matches!(after, [b'}' | b']', ..]) {
                        self.element();
                    }
                }
                b'}' | b']' => self.end(*first),
                b',' => self.element(),
                b':' => self.out.extend_from_slice(b": "),
                _ => self.out.extend_from_slice(&rest[..length]),
            }
            rest = &rest[length..];
        }
        if self.depth == 0 && self.style == Style::Pretty && !self.out.ends_with(b"\n") {
            self.out.push(b'\n');
        }
    }

    /// [`Writer::field`] for any name.
    pub fn name(&mut self, name: &str) {
        self.element();
        serde_json::to_writer(&mut self.out, name).expect(INFALLIBLE);
        self.out.extend_from_slice(if self.style == Style::Compact { b":" } else { b": " });
    }
}
