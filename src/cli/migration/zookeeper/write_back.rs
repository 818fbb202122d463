//! Writes nodes back to a ZooKeeper. That gives them Stats of its own.
//!
//! An access list can forbid the very writes that led to its node's content, because it was set after them. Such a
//! node has a wider list until the end. If the command dies, that list is a difference, which the next run repairs.

use std::collections::BTreeMap;

use quorate_node::zookeeper::wire::{Writer, opcode};
use quorate_state::state::migration::Record;

use super::session::{Session, check_code};
use super::{WINDOW, created};
use crate::cli::migration::diff::Difference;
use crate::state::zookeeper::{Acl, Code, Credentials, Grant, Identity, Permission, Znode, path};

const ANY_VERSION: i32 = -1;
const PERSISTENT: i32 = 0;
const EPHEMERAL: i32 = 1;
const ALL_PERMISSIONS: i32 = 31;

#[derive(Default)]
pub struct WriteBack {
    /// The final access lists of the nodes that have a wider one for now.
    pending: BTreeMap<String, Acl>,
}

impl WriteBack {
    pub async fn node(&mut self, session: &mut Session, difference: &Difference<'_>) -> anyhow::Result<()> {
        let path = &difference.name.to_string();
        let parent = path::parent(path).unwrap_or(path::ROOT);
        let Some(Record::Node(new)) = difference.copy else {
            let code = self.write(session, parent, opcode::DELETE, |out| out.bytes(path).int(ANY_VERSION)).await?;
            check_code(path, if code == Code::NoNode as i32 { 0 } else { code })?;
            self.pending.remove(path);
            return Ok(());
        };
        let data = new.data.as_deref();
        if let Some(Record::Node(old)) = difference.source {
            if old.data != new.data {
                let set =
                    self.write(session, path, opcode::SET_DATA, |out| out.bytes(path).data(data).int(ANY_VERSION));
                check_code(path, set.await?)?;
            }
            if old.acl == new.acl {
                return Ok(());
            }
        }
        for acl in interim_lists(new).iter().chain([&new.acl]) {
            let code = if difference.source.is_some() {
                set_acl(session, path, acl).await?
            } else {
                self.write(session, parent, opcode::CREATE, |out| out.bytes(path).data(data).acl(acl).int(PERSISTENT))
                    .await?
            };
            if *acl == new.acl {
                check_code(path, code)?;
                self.pending.remove(path);
            } else if code != Code::InvalidAcl as i32 {
                check_code(path, code)?;
                self.pending.insert(path.clone(), new.acl.clone());
                break;
            }
        }
        Ok(())
    }

    /// Raises the next sequence number of a node. Only the creation of a child can do that.
    pub async fn sequence_number(&mut self, session: &mut Session, parent: &str, next: u64) -> anyhow::Result<()> {
        let child = &path::join(parent, "quorate-copy-back");
        session.queue(opcode::EXISTS, |out| out.bytes(parent).flag(false));
        let stat = session.expect(parent).await?.fields().stat()?;
        let Some(mut missing) = next.checked_sub(created(&stat) + 1) else { return Ok(()) };
        // The first pair goes alone, because it may have to unlock the parent.
        check_code(child, self.write(session, parent, opcode::CREATE, |out| create_ephemeral(out, child)).await?)?;
        check_code(child, self.write(session, parent, opcode::DELETE, |out| out.bytes(child).int(ANY_VERSION)).await?)?;
        while let count @ 1.. = missing.min(WINDOW as u64) {
            for _ in 0..count {
                session.queue(opcode::CREATE, |out| create_ephemeral(out, child));
                session.queue(opcode::DELETE, |out| out.bytes(child).int(ANY_VERSION));
            }
            for _ in 0..2 * count {
                session.expect(child).await?;
            }
            missing -= count;
        }
        Ok(())
    }

    /// Gives all nodes their final access lists.
    pub async fn finish(&mut self, session: &mut Session) -> anyhow::Result<()> {
        while let Some((path, acl)) = self.pending.first_key_value() {
            check_code(path, set_acl(session, path, acl).await?)?;
            self.pending.pop_first();
        }
        Ok(())
    }

    /// Adds to an error what it leaves behind.
    pub fn explain(&self, error: anyhow::Error) -> anyhow::Error {
        let Some(first) = self.pending.keys().next() else { return error };
        let count = self.pending.len();
        error.context(format!("{count} nodes such as {first:?} keep a wider access list until the command succeeds"))
    }

    /// Sends a write about which the access list of `guard` decides, and returns its error code.
    async fn write(
        &mut self,
        session: &mut Session,
        guard: &str,
        opcode: i32,
        fields: impl Fn(&mut Writer) -> &mut Writer,
    ) -> anyhow::Result<i32> {
        let code = session.call(opcode, &fields).await?;
        if code != Code::NoAuth as i32 {
            return Ok(code);
        }
        self.unlock(session, guard).await?;
        session.call(opcode, &fields).await
    }

    /// Gives all permissions to those who may change the access list, and so could take them anyway.
    async fn unlock(&mut self, session: &mut Session, path: &str) -> anyhow::Result<()> {
        session.queue(opcode::GET_ACL, |out| out.bytes(path));
        let acl = session.expect(path).await?.fields().acl()?;
        let mut grants = acl.grants().to_vec();
        grants.iter_mut().filter(|grant| is_admin(grant)).for_each(|grant| grant.permissions = ALL_PERMISSIONS);
        check_code(path, set_acl(session, path, &grants.into()).await?)?;
        self.pending.entry(path.into()).or_insert(acl);
        Ok(())
    }
}

/// The lists to try first for a node below which the importer must write. None lets another client read the node.
fn interim_lists(node: &Znode) -> Vec<Acl> {
    let everybody_may = |permission| node.acl.allows(&Credentials::default(), permission);
    let is_leaf = node.children == 0 && node.created == 0;
    if is_leaf || (everybody_may(Permission::Create) && everybody_may(Permission::Delete)) {
        return Vec::new();
    }
    let with = |grant: Grant| Acl::from([node.acl.grants(), &[grant]].concat());
    // It stands for the importer's logins, and is invalid without any.
    let identity = Identity { scheme: "auth".into(), id: String::new() };
    let mut lists = vec![with(Grant { permissions: ALL_PERMISSIONS, identity })];
    let may_unlock = everybody_may(Permission::Admin)
        || node.acl.grants().iter().any(|grant| is_admin(grant) && grant.identity.scheme == Identity::IP);
    if !may_unlock && everybody_may(Permission::Read) {
        lists.push(with(Grant::everybody(ALL_PERMISSIONS)));
    }
    lists
}

fn is_admin(grant: &Grant) -> bool {
    grant.permissions & Permission::Admin as i32 != 0
}

async fn set_acl(session: &mut Session, path: &str, acl: &Acl) -> anyhow::Result<i32> {
    session.call(opcode::SET_ACL, |out| out.bytes(path).acl(acl).int(ANY_VERSION)).await
}

fn create_ephemeral<'a>(out: &'a mut Writer, path: &str) -> &'a mut Writer {
    out.bytes(path).data(None).acl(&Acl::default()).int(EPHEMERAL)
}
