//! What a node tells the others about itself.

use std::net::SocketAddr;

use serde::{Deserialize, Serialize};
use uuid::Uuid;

use crate::limits;

/// The data of a node. When a node changes its data, it announces a new generation of them.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(into = "PackedMemberInfo", try_from = "PackedMemberInfo")]
pub struct MemberInfo {
    /// Its id, which is as old as its data directory. Nodes keep one generation for each id.
    pub id: Uuid,
    /// Rises with each change. The highest generation counts.
    pub generation: u64,
    /// Its address for gossip.
    pub address: SocketAddr,
    /// The port of its connections with other agents, if it is a server.
    pub server_port: Option<u16>,
    /// Whether it has left.
    pub gone: LeaveStatus,
    pub name: String,
    pub datacenter: String,
    /// The version of quorate that it runs.
    pub version: String,
    /// A random number that the node draws at every start. Datagrams for the node are encrypted for this number, so an
    /// attacker cannot repeat old ones after a restart.
    pub run_id: u64,
}

/// Whether a node has left.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum LeaveStatus {
    /// No. If it does not respond, it has failed.
    No,
    Left,
    /// It has left, and no longer appears in lists.
    Forgotten,
}

impl foca::Identity for MemberInfo {
    type Addr = Uuid;

    /// Others think that this node has failed. With a new generation it is alive again.
    fn renew(&self) -> Option<MemberInfo> {
        (self.gone == LeaveStatus::No).then(|| MemberInfo { generation: self.generation + 1, ..self.clone() })
    }

    fn addr(&self) -> Uuid {
        self.id
    }

    /// Whether this info replaces `other`, which has the same id. foca calls the id an address.
    fn win_addr_conflict(&self, other: &MemberInfo) -> bool {
        (self.generation, self.gone, self.address) > (other.generation, other.gone, other.address)
    }
}

/// The bytes of a [`MemberInfo`]. Their length comes first, so that later versions can add fields at the end. An older
/// node passes the info on without them, so they must not count in comparisons.
#[derive(Clone, Serialize, Deserialize)]
struct PackedMemberInfo(Vec<u8>);

type MemberInfoFields = ((u128, u64, SocketAddr, Option<u16>, LeaveStatus, String, String, String), u64);

impl From<MemberInfo> for PackedMemberInfo {
    fn from(info: MemberInfo) -> PackedMemberInfo {
        let MemberInfo { id, generation, address, server_port, gone, name, datacenter, version, run_id } = info;
        let fields: MemberInfoFields =
            ((id.as_u128(), generation, address, server_port, gone, name, datacenter, version), run_id);
        PackedMemberInfo(postcard::to_vec(&fields).expect("numbers and texts can be written"))
    }
}

impl TryFrom<PackedMemberInfo> for MemberInfo {
    type Error = String;

    fn try_from(PackedMemberInfo(bytes): PackedMemberInfo) -> Result<MemberInfo, String> {
        let (fields, _more) =
            postcard::take_from_bytes::<MemberInfoFields>(&bytes).map_err(|error| error.to_string())?;
        let ((id, generation, address, server_port, gone, name, datacenter, version), run_id) = fields;
        let fits = |text: &str| !text.is_empty() && text.len() <= limits::CARD_TEXT && !text.contains(char::is_control);
        // With the highest possible number, a node could never announce another generation.
        match fits(&name) && fits(&datacenter) && fits(&version) && generation < u64::MAX / 2 {
            true => {
                let id = Uuid::from_u128(id);
                Ok(MemberInfo { id, generation, address, server_port, gone, name, datacenter, version, run_id })
            }
            false => Err("the name, datacenter or version of a node is invalid".into()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn member_info() -> MemberInfo {
        MemberInfo {
            id: Uuid::from_u128(7),
            generation: 3,
            address: "10.0.0.1:8301".parse().unwrap(),
            server_port: Some(8300),
            gone: LeaveStatus::No,
            name: "one".into(),
            datacenter: "dc1".into(),
            version: "1.0.0".into(),
            run_id: 5,
        }
    }

    #[test]
    fn a_card_is_read_by_older_versions_that_know_less() {
        let PackedMemberInfo(mut bytes) = member_info().into();
        assert!(bytes.len() < 64, "{} bytes: many go into one datagram", bytes.len());
        bytes.extend_from_slice(b"what a later version says");
        assert_eq!(MemberInfo::try_from(PackedMemberInfo(bytes)).unwrap(), member_info());
    }

    #[test]
    fn what_no_node_says_is_refused() {
        for bad in [
            MemberInfo { name: "".into(), ..member_info() },
            MemberInfo { name: "a\nb".into(), ..member_info() },
            MemberInfo { datacenter: "x".repeat(limits::CARD_TEXT + 1), ..member_info() },
            MemberInfo { generation: u64::MAX, ..member_info() },
        ] {
            assert!(MemberInfo::try_from(PackedMemberInfo::from(bad.clone())).is_err(), "{bad:?}");
        }
        assert!(MemberInfo::try_from(PackedMemberInfo(vec![1, 2, 3])).is_err());
    }
}
