//! The buffer between `age`, which reads and writes synchronously, and a file of the [`World`](crate::world::World).

use std::collections::VecDeque;
use std::io::{self, Read, Write};
use std::sync::Arc;

use crate::sync::{Mutex, MutexExt};

/// `age` owns one clone. Whoever has the other one bounds the content, by filling or emptying it in turns with `age`.
#[derive(Clone, Default)]
pub(super) struct CipherBuffer(Arc<Mutex<BufferState>>);

#[derive(Default)]
struct BufferState {
    bytes: VecDeque<u8>,
    has_ended: bool,
}

impl CipherBuffer {
    pub fn push(&self, bytes: &[u8]) {
        self.0.locked().bytes.extend(bytes);
    }

    /// Marks the end of the input. Until then, reading an empty buffer gives [`io::ErrorKind::WouldBlock`].
    pub fn end(&self) {
        self.0.locked().has_ended = true;
    }

    pub fn take_all(&self) -> Vec<u8> {
        std::mem::take(&mut self.0.locked().bytes).into()
    }
}

impl Read for CipherBuffer {
    fn read(&mut self, into: &mut [u8]) -> io::Result<usize> {
        let mut content = self.0.locked();
        if content.bytes.is_empty() && !content.has_ended {
            return Err(io::ErrorKind::WouldBlock.into());
        }
        content.bytes.read(into)
    }
}

impl Write for CipherBuffer {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.push(bytes);
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
