//! Runs a short call of the disk for each of many files, in batches.
//!
//! A generation is a whole directory, so even a change of one file must compare, link and unlink all the others. Each of
//! these calls costs much less than its hand-over to another thread, so a batch shares one hand-over.

use std::sync::Arc;

use anyhow::Context as _;
use futures_util::future::{BoxFuture, FutureExt as _};
use tokio::sync::oneshot;

use crate::world::{Disk, World};

/// The calls of one batch. It bounds the contents of files that wait for their comparison.
const BATCH_CALLS: usize = 128;

pub(super) struct BatchedCalls<T> {
    disk: Arc<dyn Disk>,
    waiting: Vec<BoxFuture<'static, T>>,
    results: Vec<T>,
}

impl<T: Send + 'static> BatchedCalls<T> {
    pub fn new(world: &World) -> Self {
        BatchedCalls { disk: world.disk.clone(), waiting: Vec::new(), results: Vec::new() }
    }

    /// The call may run now, or only in [`BatchedCalls::finish`].
    pub async fn push(&mut self, call: impl Future<Output = T> + Send + 'static) -> anyhow::Result<()> {
        self.waiting.push(call.boxed());
        if self.waiting.len() == BATCH_CALLS {
            self.run_waiting().await?;
        }
        Ok(())
    }

    /// Returns the results in the order of the calls.
    pub async fn finish(mut self) -> anyhow::Result<Vec<T>> {
        if !self.waiting.is_empty() {
            self.run_waiting().await?;
        }
        Ok(self.results)
    }

    async fn run_waiting(&mut self) -> anyhow::Result<()> {
        let (calls, (sender, receiver)) = (std::mem::take(&mut self.waiting), oneshot::channel());
        let batch = async move {
            let mut results = Vec::with_capacity(calls.len());
            for call in calls {
                // The caller is gone, and with it maybe the lock of the directory.
                if sender.is_closed() {
                    return;
                }
                results.push(call.await);
            }
            let _ = sender.send(results);
        };
        self.disk.batch(batch.boxed()).await.context("cannot use the disk")?;
        self.results.extend(receiver.await.context("cannot use the disk")?);
        Ok(())
    }
}
