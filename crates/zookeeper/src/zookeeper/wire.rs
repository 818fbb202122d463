//! The values of ZooKeeper's protocol. Numbers are big-endian. A frame begins with its length, and a text, a buffer or a
//! list with its count, where -1 is null.

use std::io;

use bytes::{Buf, Bytes, BytesMut};
use tokio::io::{AsyncRead, AsyncReadExt};

use crate::limits;
use crate::state::zookeeper::{ZnodeAcl, ZnodeAclEntry, ZnodeStat, ZooKeeperIdentity};

/// The numbers of the requests.
pub mod opcode {
    pub const CREATE: i32 = 1;
    pub const DELETE: i32 = 2;
    pub const EXISTS: i32 = 3;
    pub const GET_DATA: i32 = 4;
    pub const SET_DATA: i32 = 5;
    pub const GET_ACL: i32 = 6;
    pub const SET_ACL: i32 = 7;
    pub const GET_CHILDREN: i32 = 8;
    pub const SYNC: i32 = 9;
    pub const PING: i32 = 11;
    pub const GET_CHILDREN_WITH_STAT: i32 = 12;
    pub const CHECK: i32 = 13;
    pub const MULTI: i32 = 14;
    pub const CREATE_WITH_STAT: i32 = 15;
    pub const RECONFIG: i32 = 16;
    pub const CHECK_WATCHES: i32 = 17;
    pub const REMOVE_WATCHES: i32 = 18;
    pub const CREATE_CONTAINER: i32 = 19;
    pub const CREATE_WITH_TTL: i32 = 21;
    pub const MULTI_READ: i32 = 22;
    pub const AUTH: i32 = 100;
    pub const SET_WATCHES: i32 = 101;
    pub const SASL: i32 = 102;
    pub const GET_EPHEMERALS: i32 = 103;
    pub const COUNT_DESCENDANTS: i32 = 104;
    pub const SET_ALL_WATCHES: i32 = 105;
    pub const ADD_WATCH: i32 = 106;
    pub const WHO_AM_I: i32 = 107;
    pub const CLOSE_SESSION: i32 = -11;
    /// The type of a failed operation in a multi.
    pub const ERROR: i32 = -1;
}

/// The xid of an event.
pub const EVENT: i32 = -1;

/// A frame ends before its fields do, or has an impossible length.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("that is no frame of ZooKeeper's protocol")]
pub struct MalformedFrame;

/// Reads the fields of one frame. It allocates only for what the frame really has.
pub struct JuteReader<'a>(pub &'a [u8]);

impl<'a> JuteReader<'a> {
    fn array<const N: usize>(&mut self) -> Result<[u8; N], MalformedFrame> {
        let (array, rest) = self.0.split_first_chunk().ok_or(MalformedFrame)?;
        self.0 = rest;
        Ok(*array)
    }

    pub fn int(&mut self) -> Result<i32, MalformedFrame> {
        self.array().map(i32::from_be_bytes)
    }

    pub fn long(&mut self) -> Result<i64, MalformedFrame> {
        self.array().map(i64::from_be_bytes)
    }

    /// A zxid or a time. A negative one counts as 0.
    pub fn unsigned(&mut self) -> Result<u64, MalformedFrame> {
        self.long().map(|number| number.max(0).unsigned_abs())
    }

    pub fn flag(&mut self) -> Result<bool, MalformedFrame> {
        self.array().map(|[byte]| byte != 0)
    }

    fn count(&mut self) -> Result<Option<usize>, MalformedFrame> {
        match self.int()? {
            -1 => Ok(None),
            count => usize::try_from(count).map(Some).map_err(|_| MalformedFrame),
        }
    }

    pub fn buffer(&mut self) -> Result<Option<&'a [u8]>, MalformedFrame> {
        let Some(length) = self.count()? else { return Ok(None) };
        let (buffer, rest) = self.0.split_at_checked(length).ok_or(MalformedFrame)?;
        self.0 = rest;
        Ok(Some(buffer))
    }

    /// A copy, so that the state does not keep the whole frame.
    pub fn data(&mut self) -> Result<Option<Bytes>, MalformedFrame> {
        Ok(self.buffer()?.map(Bytes::copy_from_slice))
    }

    /// Null is empty. A byte that is no UTF-8 becomes a zero, which no path may have.
    pub fn text(&mut self) -> Result<String, MalformedFrame> {
        let bytes = self.buffer()?.unwrap_or_default();
        let whole =
            bytes.utf8_chunks().flat_map(|chunk| [chunk.valid(), if chunk.invalid().is_empty() { "" } else { "\0" }]);
        Ok(whole.collect())
    }

    /// Null is empty.
    pub fn list<T>(&mut self, item: impl Fn(&mut Self) -> Result<T, MalformedFrame>) -> Result<Vec<T>, MalformedFrame> {
        (0..self.count()?.unwrap_or(0)).map(|_| item(self)).collect()
    }

    pub fn acl(&mut self) -> Result<ZnodeAcl, MalformedFrame> {
        let grant = |it: &mut Self| {
            Ok(ZnodeAclEntry {
                permissions: it.int()?,
                identity: ZooKeeperIdentity { scheme: it.text()?, id: it.text()? },
            })
        };
        self.list(grant).map(ZnodeAcl::from)
    }

    pub fn stat(&mut self) -> Result<ZnodeStat, MalformedFrame> {
        Ok(ZnodeStat {
            czxid: self.unsigned()?,
            mzxid: self.unsigned()?,
            ctime: self.unsigned()?,
            mtime: self.unsigned()?,
            version: self.int()?,
            cversion: self.int()?,
            aversion: self.int()?,
            ephemeral_owner: self.long()?,
            data_length: self.int()?.cast_unsigned(),
            children: self.int()?.cast_unsigned(),
            pzxid: self.unsigned()?,
        })
    }
}

/// Collects frames.
#[derive(Debug, Default)]
pub struct JuteWriter(pub Vec<u8>);

impl JuteWriter {
    /// Writes a frame with these fields.
    pub fn frame(&mut self, fields: impl FnOnce(&mut JuteWriter)) -> &mut Self {
        let start = self.0.len();
        // Leave four bytes for the length, which is known only after the fields.
        fields(self.int(0));
        let length = (self.0.len() - start - 4) as u32;
        self.0[start..start + 4].copy_from_slice(&length.to_be_bytes());
        self
    }

    fn raw(&mut self, bytes: &[u8]) -> &mut Self {
        self.0.extend_from_slice(bytes);
        self
    }

    pub fn int(&mut self, number: i32) -> &mut Self {
        self.raw(&number.to_be_bytes())
    }

    pub fn long(&mut self, number: i64) -> &mut Self {
        self.raw(&number.to_be_bytes())
    }

    pub fn unsigned(&mut self, number: u64) -> &mut Self {
        self.raw(&number.to_be_bytes())
    }

    pub fn count(&mut self, count: usize) -> &mut Self {
        self.int(i32::try_from(count).unwrap_or(i32::MAX))
    }

    pub fn flag(&mut self, flag: bool) -> &mut Self {
        self.raw(&[flag.into()])
    }

    /// A text or a buffer.
    pub fn bytes(&mut self, bytes: impl AsRef<[u8]>) -> &mut Self {
        self.count(bytes.as_ref().len()).raw(bytes.as_ref())
    }

    pub fn data(&mut self, data: Option<&[u8]>) -> &mut Self {
        match data {
            Some(data) => self.bytes(data),
            None => self.int(-1),
        }
    }

    pub fn texts<T: AsRef<[u8]>>(&mut self, texts: &[T]) -> &mut Self {
        texts.iter().fold(self.count(texts.len()), JuteWriter::bytes)
    }

    pub fn acl(&mut self, acl: &ZnodeAcl) -> &mut Self {
        acl.grants().iter().fold(self.count(acl.grants().len()), |out, ZnodeAclEntry { permissions, identity }| {
            out.int(*permissions).bytes(&identity.scheme).bytes(&identity.id)
        })
    }

    pub fn stat(&mut self, stat: &ZnodeStat) -> &mut Self {
        self.unsigned(stat.czxid).unsigned(stat.mzxid).unsigned(stat.ctime).unsigned(stat.mtime);
        self.int(stat.version).int(stat.cversion).int(stat.aversion).long(stat.ephemeral_owner);
        self.int(stat.data_length.cast_signed()).int(stat.children.cast_signed()).unsigned(stat.pzxid)
    }
}

/// The bytes that have arrived on a connection, and are no frame yet.
#[derive(Default)]
pub struct FrameBuffer(BytesMut);

impl FrameBuffer {
    /// The next four bytes: a length, or a four-letter word.
    pub fn head(&self) -> Option<[u8; 4]> {
        self.0.first_chunk().copied()
    }

    /// The length of the next frame, once it has arrived.
    pub fn length(&self, max_bytes: usize) -> Result<Option<usize>, MalformedFrame> {
        let length = self.head().map(|head| u32::from_be_bytes(head) as usize);
        if length > Some(max_bytes) { Err(MalformedFrame) } else { Ok(length) }
    }

    /// Takes the next frame, if it is complete.
    pub fn take(&mut self, max_bytes: usize) -> Result<Option<Bytes>, MalformedFrame> {
        let Some(length) = self.length(max_bytes)?.filter(|length| self.0.len() >= 4 + length) else { return Ok(None) };
        self.0.advance(4);
        let frame = self.0.split_to(length).freeze();
        if length > limits::ZOOKEEPER_READ {
            // Lets go of the large buffer.
            self.0 = BytesMut::from(&self.0[..]);
        }
        Ok(Some(frame))
    }

    pub fn buffered(&self) -> usize {
        self.0.len()
    }

    /// Reads more bytes. The buffer grows with what has come, and not with what a length has promised.
    pub async fn fill(&mut self, stream: &mut (impl AsyncRead + Unpin)) -> io::Result<()> {
        let missing = self.head().map_or(0, |head| (u32::from_be_bytes(head) as usize).saturating_sub(self.0.len()));
        // For a large frame, each read at most doubles the buffer.
        let wanted = self.0.len().min(missing).max(limits::ZOOKEEPER_READ);
        self.0.reserve(wanted);
        match stream.take(wanted as u64).read_buf(&mut self.0).await? {
            0 => Err(io::ErrorKind::UnexpectedEof.into()),
            _ => Ok(()),
        }
    }
}

/// The first frame in each direction.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ConnectHandshake {
    /// In milliseconds. A server responds with 0 for a session that has expired.
    pub timeout: i32,
    /// 0 requests a new session.
    pub session: i64,
    pub password: Vec<u8>,
    /// Whether it ends with the byte for read-only mode, which old clients do not know.
    pub has_read_only: bool,
}

impl ConnectHandshake {
    /// Reads what follows the version, and in a request the zxid.
    pub fn read(fields: &mut JuteReader<'_>) -> Result<ConnectHandshake, MalformedFrame> {
        let (timeout, session, password) = (fields.int()?, fields.long()?, fields.buffer()?.unwrap_or_default().into());
        Ok(ConnectHandshake { timeout, session, password, has_read_only: fields.flag().is_ok() })
    }

    pub fn write(&self, out: &mut JuteWriter) {
        out.int(self.timeout).long(self.session).bytes(&self.password);
        if self.has_read_only {
            out.flag(false);
        }
    }
}
