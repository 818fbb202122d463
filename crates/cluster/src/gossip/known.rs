//! Stores the addresses of known members in a file, so that a node can join them again after a restart.

use std::sync::Arc;

use super::{Inner, Life, Member};
use crate::limits;
use crate::storage::small;

/// The addresses of the members from before the restart.
pub(super) async fn load(inner: &Inner) -> Vec<String> {
    let Some(file) = &inner.settings.known else { return Vec::new() };
    match small::read(&inner.world, file).await {
        Ok(text) => String::from_utf8(text.unwrap_or_default()).unwrap_or_default().lines().map(String::from).collect(),
        Err(error) => {
            tracing::warn!(%error, file = %file.display(), "cannot read the addresses of known members");
            Vec::new()
        }
    }
}

/// Stores the addresses whenever members change. Servers come first, because they are replaced less often.
pub(super) async fn keep(inner: Arc<Inner>) {
    let Some(file) = &inner.settings.known else { return };
    let (mut members, mut kept) = (inner.members.subscribe(), String::new());
    while members.changed().await.is_ok() {
        inner.world.sleep(limits::KNOWN_PAUSE).await;
        let (own, known) = (inner.id(), members.borrow_and_update().clone());
        let mut others: Vec<&Member> =
            known.iter().filter(|member| member.id != own && member.life == Life::Alive).collect();
        if !others.is_empty() && others.iter().all(|member| member.server_port.is_none()) {
            // The servers may come back after this node has restarted.
            let failed = known.iter().filter(|member| member.server_port.is_some() && member.life == Life::Failed);
            others.extend(failed.take(limits::JOINED_AT_ONCE / 2));
        }
        others.sort_by_key(|member| (member.server_port.is_none(), member.id));
        let lines: Vec<String> =
            others.iter().take(limits::JOINED_AT_ONCE).map(|member| member.address.to_string() + "\n").collect();
        let text = lines.concat();
        // Without any live member, the old addresses are more useful than none.
        if text.is_empty() || text == kept {
            continue;
        }
        match small::replace(&inner.world, file, |_| text.clone().into_bytes()).await {
            Ok(()) => kept = text,
            Err(error) => tracing::warn!(%error, file = %file.display(), "cannot store the addresses of known members"),
        }
    }
}

/// Removes the file. A node that has left joins only where its configuration says so.
pub(super) async fn forget(inner: &Inner) {
    if let Some(file) = &inner.settings.known {
        let _ = inner.world.disk.remove(file).await;
    }
}
