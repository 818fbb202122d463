//! The leader follows the source of a replica, and writes each of its batches to the log.

use std::convert::Infallible;

use futures_util::StreamExt;
use futures_util::stream::FuturesOrdered;

use super::Replica;
use super::messages::{Message, parts, receive, send};
use crate::error::{Error, Result};
use crate::limits;
use crate::rpc::StreamKind;
use crate::state::State;
use crate::state::replica::{Cursor, Position, ReplicaChange, Staged, Update};
use crate::store::ReadOptions;

impl Replica {
    /// Runs until it is dropped.
    pub(super) async fn follow(&self) -> Infallible {
        loop {
            let Err(error) = self.follow_stream().await;
            self.monitor.fail(self, &error);
            self.node.store.world().sleep(limits::REPLICA_RETRY).await;
        }
    }

    async fn follow_stream(&self) -> Result<Infallible> {
        let state = self.newest().await?;
        let row = state.replicas().get(&self.dataset).filter(|row| row.source == self.source);
        let mut cursor = row.ok_or_else(outdated)?.cursor;
        drop(state);
        let (outgoing, mut incoming) = self.link().await?.stream(StreamKind::Replica).await?;
        send(&outgoing, &self.subscription(cursor.position)).await?;
        // Batches do not wait for each other, so that a replica can take as many writes as its source.
        let mut proposed = FuturesOrdered::new();
        let (mut batch, mut bytes) = (Vec::new(), 0);
        loop {
            let message = tokio::select! {
                biased;
                Some(applied) = proposed.next() => match applied {
                    Ok(()) => continue,
                    Err(error) => return Err(error),
                },
                message = receive(&mut incoming), if proposed.len() < limits::REPLICA_PIPELINE => message?,
            };
            let (updates, end) = match message {
                Message::Part(updates) => (updates, None),
                Message::Batch { updates, position, complete } => (updates, Some((position, complete))),
                Message::Failed(why) => return Err(Error::Operator(why)),
            };
            bytes += updates.iter().map(Update::size).sum::<usize>();
            if bytes as u64 > limits::MAX_RESTORE {
                return Err(Error::TooLarge(format!("it has more than {} bytes: copy less", limits::MAX_RESTORE)));
            }
            batch.extend(updates);
            let Some((position, complete)) = end else { continue };
            self.check_cluster(cursor.position, position)?;
            let (updates, large) = (std::mem::take(&mut batch), std::mem::take(&mut bytes) > self.part_size);
            if complete || large {
                while proposed.next().await.transpose()?.is_some() {}
                let updates = if complete { self.differences(updates).await? } else { updates };
                self.apply(cursor, position, updates).await?;
            } else {
                proposed.push_back(self.apply(cursor, position, updates));
            }
            cursor.position = Some(position);
        }
    }

    async fn newest(&self) -> Result<Box<State>> {
        let state = self.node.store.glance(&ReadOptions::default(), |state| Box::new(state.clone())).await?.value;
        state.ok_or_else(|| Error::Bug("a state is always there".into()))
    }

    /// What a complete copy changes here. Usually that is little, and watchers of the rest do not wake up.
    async fn differences(&self, copy: Vec<Update>) -> Result<Vec<Update>> {
        let (state, dataset) = (self.newest().await?, self.dataset.clone());
        let compared = self.node.store.world().blocking(move || state.updates_to(&dataset, copy)).await;
        compared.map_err(|lost| Error::Retry(lost.to_string()))
    }

    async fn apply(&self, after: Cursor, position: Position, updates: Vec<Update>) -> Result<()> {
        let mut staged = None;
        for (updates, last) in parts(updates.into_iter(), self.part_size) {
            let change = if last {
                ReplicaChange::Apply { after, position, staged, updates }
            } else {
                let before =
                    staged.unwrap_or_else(|| Staged { batch: self.node.store.world().entropy.uuid(), parts: 0 });
                staged = Some(Staged { parts: before.parts + 1, ..before });
                ReplicaChange::Stage { staged: before, updates }
            };
            self.node.change(&self.dataset, change).await?.then_some(()).ok_or_else(outdated)?;
        }
        Ok(())
    }
}

fn outdated() -> Error {
    Error::Retry("a restore or another leader has changed the replica".into())
}
