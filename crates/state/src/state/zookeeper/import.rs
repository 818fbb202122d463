//! Adds the nodes of a ZooKeeper, with their Stats.

use serde::{Deserialize, Serialize};

use super::write::{ZnodeWriter, check_size};
use super::{Znode, ZnodeKind, ZnodeTreeHeader, ZooKeeperOutcome, path};
use crate::limits::{MAX_IMPORTED_ZXID, MAX_VALUE_CEILING};
use crate::state::refusal::{InvalidZnode, Refusal, Result};
use crate::state::{CommandExecution, CommandReply, State};

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ZnodeImport {
    /// That of the source. Ours rises above it.
    pub zxid: u64,
    /// Each after its parent. They become persistent, and count only the children that follow.
    pub nodes: Vec<(String, Znode)>,
}

impl ZnodeImport {
    pub(super) fn apply(&self, state: &mut State, step: &mut CommandExecution<'_>) -> Result<CommandReply> {
        if self.zxid >= MAX_IMPORTED_ZXID {
            return Err(Refusal::ZxidTooHigh);
        }
        let longest = state.semantics().max_znode_path();
        let namespace = state.zookeeper_mut();
        namespace.nodes.initialize();
        namespace.set_head(ZnodeTreeHeader { zxid: namespace.zxid().max(self.zxid), ..namespace.head() });
        step.touch(crate::state::WatchSubject::Znode, "".into());
        namespace.write(step, |writer| {
            for (path, node) in &self.nodes {
                let refuse = |reason| Refusal::ZnodeImport { path: path.clone(), reason };
                self.add(writer, path, node, longest).map_err(refuse)?;
            }
            writer.commit();
            Ok(CommandReply::ZooKeeper(ZooKeeperOutcome::Done { zxid: writer.zxid(), has_more: false }))
        })
    }

    fn add(&self, writer: &mut ZnodeWriter<'_>, path: &str, node: &Znode, longest: usize) -> Result<(), InvalidZnode> {
        let parent = path::parent(path).filter(|_| path::is_valid_up_to(path, longest)).ok_or(InvalidZnode::Path)?;
        let parent = Znode::clone(writer.get(parent).ok_or(InvalidZnode::NoParent)?);
        check_size(node, MAX_VALUE_CEILING).map_err(|_| InvalidZnode::TooLarge)?;
        if node.czxid.max(node.mzxid).max(node.pzxid) > self.zxid || node.created >= MAX_IMPORTED_ZXID {
            return Err(InvalidZnode::NewerThanZxid);
        }
        let node = Znode { kind: ZnodeKind::Persistent, children: 0, ..node.clone() };
        match () {
            // Its sequential names must not repeat.
            () if path == path::ROOT => writer.overwrite(
                path,
                Znode { children: parent.children, created: node.created.max(parent.created), ..node },
            ),
            () if writer.get(path).is_some() => return Err(InvalidZnode::Exists),
            () if parent.owner().is_some() => return Err(InvalidZnode::EphemeralParent),
            () => writer.insert(path, node, Znode { children: parent.children + 1, ..parent }),
        }
        Ok(())
    }
}
