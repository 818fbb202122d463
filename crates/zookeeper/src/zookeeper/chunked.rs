//! Encodes a long reply in chunks from its view, so that a slow reader holds one chunk and not a copy of its reply.
//!
//! A frame begins with its length. So a reply is a sequence of [`ReplyPiece`]s, which is read twice: to measure it, and
//! as its client takes the chunks.

use std::iter::once;
use std::sync::Arc;

use bytes::{Buf, Bytes};
use futures_util::StreamExt;
use futures_util::stream::{self, BoxStream};

use super::replies::{ReplyTo, end, failed, part, write_result};
use super::wire::JuteWriter;
use super::wire::opcode::{GET_CHILDREN, MULTI_READ};
use crate::limits;
use crate::serve::yield_now;
use crate::state::Key;
use crate::state::cursor::TableCursor;
use crate::state::zookeeper::{ZnodeChildren, ZooKeeperErrorCode};
use crate::store::zookeeper::ZnodeReadResult;

#[derive(Clone)]
enum ReplyPiece {
    /// Encoded fields, or the data of a node, which it shares with the state.
    Raw(Bytes),
    /// An element of a list of texts.
    Text(Key),
    /// A row that is left out, so that a task can pause between any two rows.
    Skipped,
    /// All elements of a list of children.
    Names(Box<ChildNames>),
}

impl ReplyPiece {
    fn of(fields: impl FnOnce(&mut JuteWriter) -> &mut JuteWriter) -> ReplyPiece {
        let mut out = JuteWriter::default();
        fields(&mut out);
        ReplyPiece::Raw(out.0.into())
    }
}

/// The names of children, which are read in place: a piece for each would cost several times its bytes.
#[derive(Clone)]
struct ChildNames {
    children: ZnodeChildren,
    /// The last name that was visited.
    last: Vec<u8>,
}

impl ChildNames {
    /// Visits the next names, until `visit` returns `false` or the `rows` are used up, of which there must be one.
    /// Returns whether more may follow.
    fn advance(&mut self, rows: &mut usize, mut visit: impl FnMut(&[u8]) -> bool) -> bool {
        for (name, _) in self.children.after(std::mem::take(&mut self.last)) {
            *rows -= 1;
            if !visit(name) || *rows == 0 {
                self.last = name.into();
                return true;
            }
        }
        false
    }
}

type ReplyPieces = Box<dyn Iterator<Item = ReplyPiece> + Send>;

/// The rest of a frame.
pub(super) struct LongReply {
    current: Bytes,
    /// The list that is under way.
    names: Option<Box<ChildNames>>,
    pieces: ReplyPieces,
}

impl LongReply {
    /// The reply to reads. `None` if it is too long.
    pub async fn to_reads(
        to: &ReplyTo,
        zxid: u64,
        results: Vec<Result<ZnodeReadResult, ZooKeeperErrorCode>>,
    ) -> Option<LongReply> {
        let is_multi = to.opcode == MULTI_READ;
        let opcodes = if is_multi { &to.parts[..] } else { std::slice::from_ref(&to.opcode) };
        let results = Arc::new(Vec::from_iter(opcodes.iter().copied().zip(results)));
        // Called twice: to measure the reply, and to send it.
        let body = || -> ReplyPieces {
            let results = results.clone();
            let parts = (0..results.len()).flat_map(move |position| pieces(&results[position], is_multi));
            Box::new(parts.chain(is_multi.then(|| ReplyPiece::of(end))))
        };
        let max = if is_multi { limits::ZOOKEEPER_REPLY } else { usize::MAX };
        LongReply::new(to, zxid, measure(body(), max).await?.0, body())
    }

    /// The reply with those paths that begin with a text. `None` if it is too long.
    pub async fn to_paths(to: &ReplyTo, zxid: u64, paths: impl TableCursor<String>, prefix: &str) -> Option<LongReply> {
        let prefix = Arc::<str>::from(prefix);
        let paths = paths.map(move |path| {
            if path.starts_with(&*prefix) { ReplyPiece::Text(path.as_str().into()) } else { ReplyPiece::Skipped }
        });
        let (length, count) = measure(Box::new(paths.clone()), usize::MAX).await?;
        // The list begins with its count, which takes four bytes.
        LongReply::new(to, zxid, 4 + length, Box::new(once(ReplyPiece::of(|out| out.count(count))).chain(paths)))
    }

    fn new(to: &ReplyTo, zxid: u64, body_length: usize, pieces: ReplyPieces) -> Option<LongReply> {
        let mut head = JuteWriter::default();
        to.status(&mut head, zxid, Ok(()));
        // `head` is a frame without a body. Correct its first four bytes, the length, which does not count itself.
        let length = i32::try_from(head.0.len() - 4 + body_length).ok()?;
        head.0[..4].copy_from_slice(&length.to_be_bytes());
        Some(LongReply { current: head.0.into(), names: None, pieces })
    }

    /// A chunk has about `size` bytes, or fewer if rows are left out.
    pub fn into_chunks(self, size: usize) -> BoxStream<'static, JuteWriter> {
        let chunks = stream::unfold(Some(self), move |reply| async move {
            let (mut reply, mut chunk) = (reply?, JuteWriter::default());
            yield_now().await;
            let has_more = reply.fill(&mut chunk, size);
            Some((chunk, has_more.then_some(reply)))
        });
        chunks.boxed()
    }

    /// Adds a bounded number of rows to `chunk`, until it has `size` bytes. Returns whether more may follow.
    fn fill(&mut self, chunk: &mut JuteWriter, size: usize) -> bool {
        let mut rows = limits::ZOOKEEPER_LONG_LIST;
        while rows > 0 {
            let taken = self.current.len().min(size.saturating_sub(chunk.0.len()));
            chunk.0.extend_from_slice(&self.current[..taken]);
            self.current.advance(taken);
            if chunk.0.len() >= size {
                break;
            }
            if let Some(names) = &mut self.names {
                if !names.advance(&mut rows, |name| chunk.bytes(name).0.len() < size) {
                    self.names = None;
                }
                continue;
            }
            rows -= 1;
            match self.pieces.next() {
                Some(ReplyPiece::Raw(bytes)) => self.current = bytes,
                Some(ReplyPiece::Text(text)) => _ = chunk.bytes(text.as_bytes()),
                Some(ReplyPiece::Skipped) => {}
                Some(ReplyPiece::Names(names)) => self.names = Some(names),
                None => return false,
            }
        }
        true
    }
}

/// The bytes, and the number of [`ReplyPiece::Text`]s. `None` above `max_bytes`.
async fn measure(pieces: ReplyPieces, max_bytes: usize) -> Option<(usize, usize)> {
    // `rows` counts down to the next pause.
    let (mut length, mut texts, mut rows) = (0, 0, limits::ZOOKEEPER_LONG_LIST);
    for piece in pieces {
        match piece {
            ReplyPiece::Raw(bytes) => length += bytes.len(),
            ReplyPiece::Text(text) => (length, texts) = (length + 4 + text.as_bytes().len(), texts + 1),
            ReplyPiece::Skipped => {}
            ReplyPiece::Names(mut names) => {
                while names.advance(&mut rows, |name| {
                    length += 4 + name.len();
                    true
                }) {
                    yield_now().await;
                    rows = limits::ZOOKEEPER_LONG_LIST;
                }
            }
        }
        if length > max_bytes {
            return None;
        }
        rows -= 1;
        if rows == 0 {
            yield_now().await;
            rows = limits::ZOOKEEPER_LONG_LIST;
        }
    }
    Some((length, texts))
}

/// The same bytes as in [`ReplyTo::read`].
fn pieces((opcode, result): &(i32, Result<ZnodeReadResult, ZooKeeperErrorCode>), is_multi: bool) -> ReplyPieces {
    let result = match result {
        Ok(result) => result,
        Err(code) => return Box::new(once(ReplyPiece::of(|out| failed(out, *code as i32)))),
    };
    let header = is_multi.then(|| ReplyPiece::of(|out| part(out, *opcode, 0))).into_iter();
    match result {
        ZnodeReadResult::Data(node) if node.data.is_some() => {
            let data = node.data.clone().map(Bytes::from).unwrap_or_default();
            let length = ReplyPiece::of(|out| out.count(data.len()));
            Box::new(header.chain([length, ReplyPiece::Raw(data), ReplyPiece::of(|out| out.stat(&node.stat()))]))
        }
        ZnodeReadResult::Children(children, stat) => {
            let count = ReplyPiece::of(|out| out.count(stat.children as usize));
            let stat = (*opcode != GET_CHILDREN).then(|| ReplyPiece::of(|out| out.stat(stat)));
            let names = ReplyPiece::Names(Box::new(ChildNames { children: children.clone(), last: Vec::new() }));
            Box::new(header.chain([count, names]).chain(stat))
        }
        short => Box::new(header.chain([ReplyPiece::of(|out| write_result(out, *opcode, short))])),
    }
}
