//! Writes nodes back to a ZooKeeper. That gives them Stats of its own.

use quorate_node::zookeeper::wire::opcode;
use quorate_state::state::migration::Record;

use super::session::Session;
use super::{WINDOW, created};
use crate::cli::migration::diff::Difference;
use crate::state::zookeeper::{Acl, path};

const ANY_VERSION: i32 = -1;
const PERSISTENT: i32 = 0;
const EPHEMERAL: i32 = 1;

pub async fn node(session: &mut Session, difference: &Difference<'_>) -> anyhow::Result<()> {
    let path = &difference.name.to_string();
    let Some(Record::Node(new)) = difference.copy else {
        session.queue(opcode::DELETE, |out| out.bytes(path).int(ANY_VERSION));
        return session.receive(path).await.map(drop);
    };
    let Some(Record::Node(old)) = difference.source else {
        session.queue(opcode::CREATE, |out| out.bytes(path).data(new.data.as_deref()).acl(&new.acl).int(PERSISTENT));
        return session.expect(path).await.map(drop);
    };
    if old.data != new.data {
        session.queue(opcode::SET_DATA, |out| out.bytes(path).data(new.data.as_deref()).int(ANY_VERSION));
        session.expect(path).await?;
    }
    if old.acl != new.acl {
        session.queue(opcode::SET_ACL, |out| out.bytes(path).acl(&new.acl).int(ANY_VERSION));
        session.expect(path).await?;
    }
    Ok(())
}

/// Raises the next sequence number of a node. Only the creation of a child can do that.
pub async fn sequence_number(session: &mut Session, parent: &str, next: u64) -> anyhow::Result<()> {
    let child = &path::join(parent, "quorate-copy-back");
    session.queue(opcode::EXISTS, |out| out.bytes(parent).flag(false));
    let mut missing = next.saturating_sub(created(&session.expect(parent).await?.fields().stat()?));
    while let count @ 1.. = missing.min(WINDOW as u64) {
        for _ in 0..count {
            session.queue(opcode::CREATE, |out| out.bytes(child).data(None).acl(&Acl::default()).int(EPHEMERAL));
            session.queue(opcode::DELETE, |out| out.bytes(child).int(ANY_VERSION));
        }
        for _ in 0..2 * count {
            session.expect(child).await?;
        }
        missing -= count;
    }
    Ok(())
}
