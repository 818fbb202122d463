//! The result of a command: as the product uses it, and as servers remember and send it.

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::{FailedOperation, Refusal, legacy};
use crate::codec::{self, Grown, Stored, stored};
use crate::state::cluster::CODES_VERSION;
use crate::state::{GROWN, Reply, Response};

/// The result of a command.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TypedResponse {
    /// The state's revision after the command.
    pub revision: u64,
    /// `Ok` never has [`Reply::Refused`], [`Reply::RolledBack`], or the conflict of a folder.
    pub reply: Result<Reply, Refusal>,
}

/// A response in a remembered row, or on its way from the leader. Without a code it has the bytes of a [`Response`], which
/// older servers read.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct EncodedResponse {
    revision: u64,
    /// [`Reply::Forgotten`] if there is a code.
    reply: Reply,
    /// An encoded [`Code`], or empty. As bytes, it lets the crates above do without the codec of all refusals.
    #[serde(default)]
    code: Bytes,
}

impl Stored for EncodedResponse {
    const NAME: &'static str = Response::NAME;
    const VERSION: u8 = CODES_VERSION;
    const OLDEST: u8 = Response::VERSION;
    const GROWN: &'static [Grown] = GROWN;
}

#[derive(Serialize, Deserialize)]
enum Code {
    Refused(Refusal),
    RolledBack(Vec<FailedOperation>),
}

stored!(Code, "code of a refusal", version 1);

impl TypedResponse {
    /// The form that all servers of a cluster with this version read.
    pub fn encode(self, cluster_version: u8) -> EncodedResponse {
        let revision = self.revision;
        let without_code = |reply| EncodedResponse { revision, reply, code: Bytes::new() };
        let code = match self.reply {
            Ok(reply) => return without_code(reply),
            Err(refusal) if cluster_version < CODES_VERSION || legacy::lacks_code(&refusal) => {
                return without_code(Reply::from(&refusal));
            }
            Err(Refusal::RolledBack(failed)) => Code::RolledBack(failed),
            Err(refusal) => Code::Refused(refusal),
        };
        // A code that is too large is forgotten, like every response of that size.
        EncodedResponse { revision, reply: Reply::Forgotten, code: codec::seal(&code).unwrap_or_default().into() }
    }

    /// Shows this response to a function that takes a [`Response`], without a copy of a large reply.
    pub fn inspect_untyped(self, inspect: impl FnOnce(&Response)) -> TypedResponse {
        let refusal = self.reply.as_ref().err().cloned();
        let response = Response::from(self);
        inspect(&response);
        TypedResponse { revision: response.revision, reply: refusal.map_or(Ok(response.reply), Err) }
    }
}

impl EncodedResponse {
    /// A code that this program does not know gives [`Reply::Forgotten`].
    pub fn decode(self) -> TypedResponse {
        let reply = match (!self.code.is_empty()).then(|| codec::open(&self.code)) {
            None => legacy::read_reply(self.reply),
            Some(Ok(Code::Refused(refusal))) => Err(refusal),
            Some(Ok(Code::RolledBack(failed))) => Err(Refusal::RolledBack(failed)),
            Some(Err(_)) => Ok(Reply::Forgotten),
        };
        TypedResponse { revision: self.revision, reply }
    }
}

impl From<TypedResponse> for Response {
    fn from(TypedResponse { revision, reply }: TypedResponse) -> Response {
        Response { revision, reply: reply.unwrap_or_else(|refusal| Reply::from(&refusal)) }
    }
}
