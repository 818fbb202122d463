//! The first messages of a connection: who the nodes are, whom the client expects, and the protocol version.
//!
//! The layout of these two messages never changes, so that even nodes of very different versions understand a refusal.
//! Later versions add data in frames after them.

use std::net::SocketAddr;
use std::ops::RangeInclusive;

use bytes::{Buf, BufMut};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use uuid::Uuid;

use super::error::{ConnectionRefusal, DisconnectReason, RpcError};
use super::{PeerAdmission, RpcIdentity};
use crate::world::BoxStream;

/// The protocol versions of this program.
pub(super) const VERSIONS: RangeInclusive<u16> = 1..=1;

const MAGIC: &[u8; 8] = b"quorate\0";
/// The length of a `Hello` on the wire, in bytes.
pub(super) const HELLO: usize = 66;
/// The length of a `HelloResponse` on the wire, in bytes.
pub(super) const REPLY: usize = 51;
/// The length of the checksum at the end of both messages.
const SUM: usize = 4;

/// The purpose of a connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum ConnectionPurpose {
    /// Many calls at once.
    Calls,
    /// One stream of this kind.
    Stream(u8),
}

/// The first message of the client.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Hello {
    /// The first and the last protocol version of the client.
    pub(super) versions: (u16, u16),
    /// The `ConnectionPurpose` as on the wire: `(0, is_server)` for calls, and `(1, kind)` for a stream. It is not
    /// checked yet, because the valid lanes depend on the version.
    pub(super) lane: (u8, u8),
    pub(super) cluster: Option<Uuid>,
    pub(super) node: Uuid,
    /// The node that the client expects. `None` for any.
    pub(super) target: Option<Uuid>,
}

/// The response of the server: who it is, and whether it accepts.
#[derive(Debug, Clone, PartialEq, Eq)]
struct HelloResponse {
    /// 0 if the server accepts. `HelloResponse::new` has the numbers of the refusals.
    verdict: u8,
    version: u16,
    versions: (u16, u16),
    cluster: Option<Uuid>,
    node: Uuid,
}

/// On the wire, the nil id stands for none.
fn id(uuid: Uuid) -> Option<Uuid> {
    (!uuid.is_nil()).then_some(uuid)
}

fn put_id(bytes: &mut impl BufMut, id: Option<Uuid>) {
    bytes.put_slice(id.unwrap_or_default().as_bytes());
}

fn get_id(bytes: &mut impl Buf) -> Uuid {
    let mut id = [0; 16];
    bytes.copy_to_slice(&mut id);
    Uuid::from_bytes(id)
}

fn versions() -> (u16, u16) {
    (*VERSIONS.start(), *VERSIONS.end())
}

/// Checks the magic and the checksum, and returns the bytes between them.
fn body(message: &[u8]) -> Result<&[u8], DisconnectReason> {
    let (body, sum) = message.split_at(message.len() - SUM);
    match body.strip_prefix(MAGIC) {
        Some(fields) if crc32c::crc32c(body).to_le_bytes() == sum => Ok(fields),
        Some(_) => Err(DisconnectReason::Protocol("its greeting is corrupt")),
        // A TLS handshake begins with the record type 22 and the major version 3.
        None if body.starts_with(&[22, 3]) => {
            Err(DisconnectReason::Protocol("it encrypts, and this node has no key (encrypt)"))
        }
        None => Err(DisconnectReason::Protocol("it does not speak quorate's protocol")),
    }
}

fn with_checksum(mut message: Vec<u8>) -> Vec<u8> {
    message.put_u32_le(crc32c::crc32c(&message));
    message
}

impl Hello {
    pub(super) fn new(identity: &RpcIdentity, target: Option<Uuid>, lane: ConnectionPurpose) -> Self {
        let lane = match lane {
            ConnectionPurpose::Calls => (0, identity.authenticator.is_of_server().into()),
            ConnectionPurpose::Stream(kind) => (1, kind),
        };
        Hello { versions: versions(), lane, cluster: identity.cluster(), node: identity.node, target }
    }

    pub(super) fn encode(&self) -> Vec<u8> {
        let mut bytes = Vec::with_capacity(HELLO);
        bytes.put_slice(MAGIC);
        bytes.put_u16_le(self.versions.0);
        bytes.put_u16_le(self.versions.1);
        bytes.put_u8(self.lane.0);
        bytes.put_u8(self.lane.1);
        put_id(&mut bytes, self.cluster);
        put_id(&mut bytes, Some(self.node));
        put_id(&mut bytes, self.target);
        with_checksum(bytes)
    }

    pub(super) fn decode(message: &[u8; HELLO]) -> Result<Self, DisconnectReason> {
        let mut rest = body(message)?;
        Ok(Hello {
            versions: (rest.get_u16_le(), rest.get_u16_le()),
            lane: (rest.get_u8(), rest.get_u8()),
            cluster: id(get_id(&mut rest)),
            node: get_id(&mut rest),
            target: id(get_id(&mut rest)),
        })
    }

    /// Whether the client says that it is a server. The hello must tell, because a refused client sends no call.
    pub(super) fn claims_server(&self) -> bool {
        self.lane == (0, 1)
    }

    pub(super) fn lane(&self) -> Result<ConnectionPurpose, DisconnectReason> {
        match self.lane {
            (0, _) => Ok(ConnectionPurpose::Calls),
            (1, kind) => Ok(ConnectionPurpose::Stream(kind)),
            _ => Err(DisconnectReason::Protocol("it asked for a lane that this version does not have")),
        }
    }

    /// Whether this node accepts the client. The version is checked first, because other fields can mean something else
    /// in another version.
    pub(super) fn check(&self, identity: &RpcIdentity) -> Result<(), ConnectionRefusal> {
        let (server, client) = (versions(), self.versions);
        // Each pair is the first and the last version of one side, and the two ranges must overlap.
        if client.1 < server.0 || server.1 < client.0 {
            return Err(ConnectionRefusal::Version { server, client });
        }
        if let (Some(server), Some(client)) = (identity.cluster(), self.cluster)
            && !identity.admission().admits_cluster(Some(server), Some(client))
        {
            return Err(ConnectionRefusal::WrongCluster { server, client });
        }
        match self.target {
            Some(wanted) if wanted != identity.node => Err(ConnectionRefusal::WrongNode { wanted, is: identity.node }),
            _ => Ok(()),
        }
    }
}

impl HelloResponse {
    fn new(hello: &Hello, identity: &RpcIdentity, verdict: &Result<(), ConnectionRefusal>) -> Self {
        let verdict = match verdict {
            Ok(()) => 0,
            Err(ConnectionRefusal::Version { .. }) => 1,
            Err(ConnectionRefusal::WrongCluster { .. }) => 2,
            Err(ConnectionRefusal::WrongNode { .. }) => 3,
            Err(ConnectionRefusal::TooManyConnections) => 4,
            Err(ConnectionRefusal::Open) => 5,
        };
        // The newest common version. Without one, the refusal says so and this number has no meaning.
        let version = versions().1.min(hello.versions.1);
        HelloResponse { verdict, version, versions: versions(), cluster: identity.cluster(), node: identity.node }
    }

    fn encode(&self) -> Vec<u8> {
        let mut bytes = Vec::with_capacity(REPLY);
        bytes.put_slice(MAGIC);
        bytes.put_u8(self.verdict);
        bytes.put_u16_le(self.version);
        bytes.put_u16_le(self.versions.0);
        bytes.put_u16_le(self.versions.1);
        put_id(&mut bytes, self.cluster);
        put_id(&mut bytes, Some(self.node));
        with_checksum(bytes)
    }

    fn decode(message: &[u8; REPLY]) -> Result<Self, DisconnectReason> {
        let mut rest = body(message)?;
        Ok(HelloResponse {
            verdict: rest.get_u8(),
            version: rest.get_u16_le(),
            versions: (rest.get_u16_le(), rest.get_u16_le()),
            cluster: id(get_id(&mut rest)),
            node: get_id(&mut rest),
        })
    }

    /// The server's decision. The client checks an acceptance again, because a wrong server could accept by mistake.
    /// The inner error is a refusal, and the outer one a breach of the protocol.
    fn verdict(
        &self,
        hello: &Hello,
        admission: PeerAdmission,
    ) -> Result<Result<(), ConnectionRefusal>, DisconnectReason> {
        let wrong_cluster = || ConnectionRefusal::WrongCluster {
            server: self.cluster.unwrap_or_default(),
            client: hello.cluster.unwrap_or_default(),
        };
        let wrong_node = || ConnectionRefusal::WrongNode { wanted: hello.target.unwrap_or_default(), is: self.node };
        Ok(Err(match self.verdict {
            1 => ConnectionRefusal::Version { server: self.versions, client: hello.versions },
            2 => wrong_cluster(),
            3 => wrong_node(),
            4 => ConnectionRefusal::TooManyConnections,
            5 => ConnectionRefusal::Open,
            // 0 means that the server has accepted.
            0 if !admission.admits_cluster(hello.cluster, self.cluster) => wrong_cluster(),
            0 if hello.target.is_some_and(|target| target != self.node) => wrong_node(),
            0 if !(hello.versions.0..=hello.versions.1).contains(&self.version) => {
                return Err(DisconnectReason::Protocol("it chose a version that was not offered"));
            }
            0 => return Ok(Ok(())),
            _ => return Err(DisconnectReason::Protocol("it refused for a reason that this version does not know")),
        }))
    }
}

/// The client's side of the handshake. The caller limits the time. Errors other than refusals are
/// [`RpcError::NotSent`]. `admit` gets the stream and the server's node id before anything else in its response counts.
pub(super) async fn handshake(
    mut stream: BoxStream,
    hello: &Hello,
    (peer, admission): (SocketAddr, PeerAdmission),
    admit: impl FnOnce(BoxStream, Uuid) -> Result<BoxStream, DisconnectReason>,
) -> Result<BoxStream, RpcError> {
    let said = async {
        stream.write_all(&hello.encode()).await?;
        stream.flush().await?;
        let mut reply = [0; REPLY];
        stream.read_exact(&mut reply).await?;
        let reply = HelloResponse::decode(&reply)?;
        let stream = admit(stream, reply.node)?;
        Ok::<_, DisconnectReason>(reply.verdict(hello, admission)?.map(|()| stream))
    };
    match said.await {
        Ok(verdict) => verdict.map_err(|reason| RpcError::Refused { peer, reason }),
        Err(lost) => Err(RpcError::NotSent { peer, reason: lost.to_string() }),
    }
}

/// Reads the client's message. The caller limits the time, here and in [`respond_to_hello`].
pub(super) async fn hear(stream: &mut BoxStream) -> Result<Hello, DisconnectReason> {
    let mut hello = [0; HELLO];
    stream.read_exact(&mut hello).await.map_err(DisconnectReason::in_handshake)?;
    if hello[0] == super::authenticator::HANDSHAKE {
        // The peer begins TLS, which this node does not speak. Any reply that is not TLS lets the peer tell a node
        // without a key from one that is stopping.
        stream.write_all(b"this node has no key\n").await?;
        stream.shutdown().await?;
        // Closing with unread data resets the connection, which can discard those bytes.
        let _ = tokio::io::copy(&mut *stream, &mut tokio::io::sink()).await;
    }
    Hello::decode(&hello)
}

/// Sends the server's response.
pub(super) async fn respond_to_hello(
    stream: &mut BoxStream,
    hello: &Hello,
    identity: &RpcIdentity,
    verdict: &Result<(), ConnectionRefusal>,
) -> Result<(), DisconnectReason> {
    stream.write_all(&HelloResponse::new(hello, identity, verdict).encode()).await?;
    Ok(stream.flush().await?)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn in_cluster(cluster: u128) -> RpcIdentity {
        let identity = RpcIdentity::new(Uuid::from_u128(1));
        identity.cluster.set(Uuid::from_u128(cluster)).unwrap();
        identity
    }

    /// The server's decision, and what the client reads from the response.
    fn meet(
        hello: &Hello,
        server: &RpcIdentity,
    ) -> (Result<(), ConnectionRefusal>, Result<Result<(), ConnectionRefusal>, DisconnectReason>) {
        let heard = Hello::decode(hello.encode().as_array().unwrap()).unwrap();
        assert_eq!(&heard, hello);
        let verdict = heard.check(server);
        let reply = HelloResponse::new(&heard, server, &verdict).encode();
        (verdict, HelloResponse::decode(reply.as_array().unwrap()).unwrap().verdict(hello, server.admission()))
    }

    #[test]
    fn both_sides_come_to_the_same_verdict() {
        let none = RpcIdentity::new(Uuid::from_u128(2));
        let (mine, other) = (Some(Uuid::from_u128(1)), Uuid::from_u128(9));
        let hello = |identity: &RpcIdentity, target| Hello::new(identity, target, ConnectionPurpose::Stream(4));
        let wrong_node = ConnectionRefusal::WrongNode { wanted: other, is: Uuid::from_u128(1) };
        let wrong_cluster = ConnectionRefusal::WrongCluster { server: Uuid::from_u128(7), client: Uuid::from_u128(8) };
        let newer = Hello { versions: (5, 6), ..hello(&in_cluster(8), None) };
        let cases = [
            (hello(&none, mine), Ok(())),
            (hello(&in_cluster(7), None), Ok(())),
            (hello(&in_cluster(0), None), Ok(())),
            (hello(&none, Some(other)), Err(wrong_node)),
            (hello(&in_cluster(8), mine), Err(wrong_cluster)),
            (newer, Err(ConnectionRefusal::Version { server: versions(), client: (5, 6) })),
        ];
        for (hello, verdict) in cases {
            assert_eq!(meet(&hello, &in_cluster(7)), (verdict.clone(), Ok(verdict)));
        }
        assert_eq!(meet(&hello(&in_cluster(8), mine), &RpcIdentity::new(Uuid::from_u128(1))).0, Ok(()));
    }

    #[test]
    fn a_pool_can_admit_other_clusters_if_both_sides_do() {
        let admission = PeerAdmission { other_clusters: true, ..PeerAdmission::default() };
        let (server, hello) =
            (in_cluster(7).with_admission(admission), Hello::new(&in_cluster(8), None, ConnectionPurpose::Calls));
        assert_eq!(meet(&hello, &server), (Ok(()), Ok(Ok(()))));
        let by_default = HelloResponse::new(&hello, &server, &Ok(())).verdict(&hello, PeerAdmission::default());
        assert!(matches!(by_default, Ok(Err(ConnectionRefusal::WrongCluster { .. }))));
    }

    #[test]
    fn a_server_that_accepts_what_it_should_refuse_is_refused_by_the_client() {
        let server = in_cluster(7);
        for hello in [
            Hello::new(&in_cluster(8), None, ConnectionPurpose::Calls),
            Hello::new(&in_cluster(7), Some(Uuid::from_u128(9)), ConnectionPurpose::Calls),
        ] {
            assert!(matches!(
                HelloResponse::new(&hello, &server, &Ok(())).verdict(&hello, PeerAdmission::default()),
                Ok(Err(_))
            ));
        }
        let hello = Hello::new(&server, None, ConnectionPurpose::Calls);
        let reply = HelloResponse { version: 3, ..HelloResponse::new(&hello, &server, &Ok(())) };
        assert!(matches!(reply.verdict(&hello, PeerAdmission::default()), Err(DisconnectReason::Protocol(_))));
    }

    #[test]
    fn every_flipped_bit_of_a_greeting_is_noticed() {
        let bytes = Hello::new(&in_cluster(7), None, ConnectionPurpose::Calls).encode();
        for bit in 0..bytes.len() * 8 {
            let mut bad = bytes.clone();
            bad[bit / 8] ^= 1 << (bit % 8);
            assert!(Hello::decode(bad.as_array().unwrap()).is_err(), "bit {bit}");
        }
    }
}
