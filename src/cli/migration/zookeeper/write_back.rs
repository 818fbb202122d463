//! Writes nodes back to a ZooKeeper. That gives them Stats of its own.
//!
//! An access list can forbid the very writes that led to its node's content, because it was set after them. A `multi`
//! cannot set a list, so such a node has a *widened* one until the end. That gives more to the session's logins, and
//! never to anybody else. If the command dies, the next run must find the list as a difference, and be able to set it.
//! So an existing node keeps its old grants meanwhile, and a new one is widened only for a login that the operator has.

use std::collections::BTreeMap;

use quorate_node::zookeeper::wire::{JuteWriter, opcode};
use quorate_state::state::migration::MigratedKeyOrZnode;
use quorate_state::state::zookeeper::{
    Znode, ZnodeAcl, ZnodeAclEntry, ZnodePermission, ZooKeeperCredentials, ZooKeeperErrorCode, ZooKeeperIdentity, path,
};

use super::session::{ZooKeeperSourceSession, check_code};
use super::{WINDOW, created};
use crate::cli::migration::diff::RecordDiff;
use crate::cli::migration::{SourceEndpoint, fatal};

const ANY_VERSION: i32 = -1;
const PERSISTENT: i32 = 0;
const ALL_PERMISSIONS: i32 = 31;
/// The name of the temporary child, and of the user of a run without a login.
const OWN_NAME: &str = "quorate-copy-back";

pub struct WriteBack {
    /// Whether the operator has given a login, which the next run can have too.
    has_login: bool,
    has_random_login: bool,
    /// The final access lists of the nodes whose lists are widened.
    widened: BTreeMap<String, ZnodeAcl>,
    /// The nodes whose new lists may forbid the writes below them, and whether their data have changed too. The data wait
    /// for the list that protects them.
    postponed: Vec<(String, Znode, bool)>,
}

impl WriteBack {
    pub fn new(endpoint: &SourceEndpoint) -> WriteBack {
        let has_login = !endpoint.logins.is_empty() || endpoint.has_certificate;
        WriteBack { has_login, has_random_login: false, widened: BTreeMap::new(), postponed: Vec::new() }
    }

    pub async fn node(
        &mut self,
        session: &mut ZooKeeperSourceSession,
        difference: &RecordDiff<'_>,
    ) -> anyhow::Result<()> {
        let path = &difference.name.to_string();
        let parent = path::parent(path).unwrap_or(path::ROOT);
        let Some(MigratedKeyOrZnode::Node(new)) = difference.copy else {
            let code = self.write(session, parent, opcode::DELETE, |out| out.bytes(path).int(ANY_VERSION)).await?;
            check_code(path, if code == ZooKeeperErrorCode::NoNode as i32 { 0 } else { code })?;
            self.widened.remove(path);
            return Ok(());
        };
        let Some(MigratedKeyOrZnode::Node(old)) = difference.source else {
            return self.create(session, parent, path, new).await;
        };
        let (has_new_data, has_new_list) = (old.data != new.data, old.acl != new.acl);
        if has_new_list && may_forbid_children(new) {
            self.postponed.push((path.clone(), new.clone(), has_new_data));
            return Ok(());
        }
        if has_new_data {
            self.set_data(session, path, new, has_new_list).await?;
        }
        if has_new_list {
            self.set_final_list(session, path, &new.acl).await?;
        }
        Ok(())
    }

    /// Raises the next sequence number of a node. Only the creation of a child can do that.
    pub async fn sequence_number(
        &mut self,
        session: &mut ZooKeeperSourceSession,
        parent: &str,
        next: u64,
    ) -> anyhow::Result<()> {
        let child = &path::join(parent, OWN_NAME);
        session.queue(opcode::EXISTS, |out| out.bytes(parent).flag(false));
        let stat = session.expect(parent).await?.fields().stat()?;
        // `missing` counts the creations that are needed after the first. If none at all is needed, return.
        let Some(mut missing) = next.checked_sub(created(&stat) + 1) else { return Ok(()) };
        // The first one goes alone, because it may have to unlock the parent.
        check_code(child, self.write(session, parent, opcode::MULTI, |out| create_and_delete(out, child)).await?)?;
        while let count @ 1.. = missing.min(WINDOW as u64) {
            for _ in 0..count {
                session.queue(opcode::MULTI, |out| create_and_delete(out, child));
            }
            for _ in 0..count {
                check_code(child, session.next_code(opcode::MULTI).await?)?;
            }
            missing -= count;
        }
        Ok(())
    }

    /// Gives all nodes their final access lists.
    pub async fn finish(&mut self, session: &mut ZooKeeperSourceSession) -> anyhow::Result<()> {
        while let Some((path, new, has_new_data)) = self.postponed.pop() {
            if has_new_data {
                self.set_data(session, &path, &new, true).await?;
            }
            self.set_final_list(session, &path, &new.acl).await?;
        }
        while let Some((path, acl)) = self.widened.first_key_value() {
            check_code(path, set_acl(session, path, acl).await?)?;
            self.widened.pop_first();
        }
        Ok(())
    }

    /// Adds to an error what it leaves behind.
    pub fn explain(&self, error: anyhow::Error) -> anyhow::Error {
        let Some(first) = self.widened.keys().next() else { return error };
        let count = self.widened.len();
        error
            .context(format!("{count} nodes such as {first:?} keep a grant for this command's login until it succeeds"))
    }

    async fn create(
        &mut self,
        session: &mut ZooKeeperSourceSession,
        parent: &str,
        path: &str,
        new: &Znode,
    ) -> anyhow::Result<()> {
        let needs_login = || {
            fatal(format!(
                "the access list of {path:?} forbids creating its children. Set ZOOKEEPER_DIGEST to a user:password \
                 of your choice, and keep it until the command has succeeded"
            ))
        };
        // A run without a login can count only on these grants to change the list later.
        let may_unlock = new.acl.grants().iter().any(|ZnodeAclEntry { permissions, identity }| {
            (*permissions & ZnodePermission::Admin as i32) != 0
                && ["world", ZooKeeperIdentity::IP].contains(&identity.scheme.as_str())
        });
        let is_widened = may_forbid_children(new) && (self.has_login || !may_unlock);
        if is_widened && !self.has_login {
            return Err(needs_login());
        }
        let (data, acl) = (new.data.as_deref(), if is_widened { widen(&new.acl) } else { new.acl.clone() });
        let create =
            self.write(session, parent, opcode::CREATE, |out| out.bytes(path).data(data).acl(&acl).int(PERSISTENT));
        match create.await? {
            // The source does not take the certificate as a login.
            code if is_widened && code == ZooKeeperErrorCode::InvalidAcl as i32 => return Err(needs_login()),
            code => check_code(path, code)?,
        }
        if is_widened {
            self.widened.insert(path.into(), new.acl.clone());
        }
        Ok(())
    }

    /// Sets a node's data. If its access list changes too, whoever loses a grant first loses the permission to read,
    /// and so never sees the new data.
    async fn set_data(
        &mut self,
        session: &mut ZooKeeperSourceSession,
        path: &str,
        new: &Znode,
        has_new_list: bool,
    ) -> anyhow::Result<()> {
        if has_new_list {
            self.unlock(session, path, Some(&new.acl)).await?;
        }
        let data = new.data.as_deref();
        let code =
            self.write(session, path, opcode::SET_DATA, |out| out.bytes(path).data(data).int(ANY_VERSION)).await?;
        check_code(path, code)
    }

    async fn set_final_list(
        &mut self,
        session: &mut ZooKeeperSourceSession,
        path: &str,
        acl: &ZnodeAcl,
    ) -> anyhow::Result<()> {
        check_code(path, set_acl(session, path, acl).await?)?;
        self.widened.remove(path);
        Ok(())
    }

    /// Sends a write about which the access list of `guard` decides, and returns its error code.
    async fn write(
        &mut self,
        session: &mut ZooKeeperSourceSession,
        guard: &str,
        opcode: i32,
        fields: impl Fn(&mut JuteWriter) -> &mut JuteWriter,
    ) -> anyhow::Result<i32> {
        let code = session.call(opcode, &fields).await?;
        if code != ZooKeeperErrorCode::NoAuth as i32 {
            return Ok(code);
        }
        self.unlock(session, guard, None).await?;
        session.call(opcode, &fields).await
    }

    /// Widens the list of an existing node. What lets this run do so lets the next one too, so a random login will do.
    /// With `next`, only the grants of that list keep the permission to read.
    async fn unlock(
        &mut self,
        session: &mut ZooKeeperSourceSession,
        path: &str,
        next: Option<&ZnodeAcl>,
    ) -> anyhow::Result<()> {
        session.queue(opcode::GET_ACL, |out| out.bytes(path));
        let acl = session.expect(path).await?.fields().acl()?;
        if !self.has_login && !self.has_random_login {
            session.add_random_digest(OWN_NAME).await?;
            self.has_random_login = true;
        }
        let mut grants = acl.grants().to_vec();
        for grant in grants.iter_mut().filter(|grant| next.is_some_and(|next| !next.grants().contains(grant))) {
            grant.permissions &= !(ZnodePermission::Read as i32);
        }
        check_code(path, set_acl(session, path, &widen(&grants.into())).await?)?;
        self.widened.entry(path.into()).or_insert(acl);
        Ok(())
    }
}

/// A warning for a node whose list an unfinished run has widened.
pub fn leftover(path: &str, acl: &ZnodeAcl) -> Option<String> {
    let warning = || format!("an unfinished -copy-back has left a grant in the access list of {path:?}. Repeat it");
    acl.grants().contains(&marker()).then(warning)
}

/// Shows that a list is widened. It permits nothing.
fn marker() -> ZnodeAclEntry {
    ZnodeAclEntry {
        permissions: 0,
        identity: ZooKeeperIdentity { scheme: ZooKeeperIdentity::IP.into(), id: "0.0.0.0".into() },
    }
}

fn widen(acl: &ZnodeAcl) -> ZnodeAcl {
    // The scheme `auth` stands for the logins of the session.
    let logins = ZnodeAclEntry {
        permissions: ALL_PERMISSIONS,
        identity: ZooKeeperIdentity { scheme: "auth".into(), id: String::new() },
    };
    ZnodeAcl::from(Vec::from_iter(acl.grants().iter().cloned().chain([logins, marker()])))
}

/// Whether the importer must write below a node, and its list may forbid that.
fn may_forbid_children(node: &Znode) -> bool {
    let everybody_may = |permission| node.acl.allows(&ZooKeeperCredentials::default(), permission);
    let is_leaf = node.children == 0 && node.created == 0;
    let is_open = everybody_may(ZnodePermission::Create) && everybody_may(ZnodePermission::Delete);
    !is_leaf && !is_open
}

async fn set_acl(session: &mut ZooKeeperSourceSession, path: &str, acl: &ZnodeAcl) -> anyhow::Result<i32> {
    session.call(opcode::SET_ACL, |out| out.bytes(path).acl(acl).int(ANY_VERSION)).await
}

/// The operations of a `multi`, so nobody ever sees the node.
fn create_and_delete<'a>(out: &'a mut JuteWriter, path: &str) -> &'a mut JuteWriter {
    out.int(opcode::CREATE).flag(false).int(-1).bytes(path).data(None).acl(&ZnodeAcl::default()).int(PERSISTENT);
    out.int(opcode::DELETE).flag(false).int(-1).bytes(path).int(ANY_VERSION);
    out.int(-1).flag(true).int(-1)
}
