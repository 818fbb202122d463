//! The task that owns the connection to the source. It pings and reads events, whatever the importer is waiting for.
//!
//! Only requests and pings renew a session. And ZooKeeper holds each event in its heap until the client has read it.

use std::collections::BTreeSet;
use std::io;
use std::time::Duration;

use quorate_node::zookeeper::client::{ReplyFrame, ZooKeeperFrameClient};
use quorate_node::zookeeper::wire::{ConnectHandshake, EVENT, opcode};
use quorate_state::state::zookeeper::{ZnodeEventKind, path};
use tokio::sync::mpsc;

use crate::limits;
use crate::world::{BoxStream, World};

/// The session timeout that an importer asks ZooKeeper for. It pings three times within the timeout that it gets.
const ZOOKEEPER_IMPORT_SESSION: Duration = Duration::from_secs(30);

/// The xid of a ping.
const PING: i32 = -2;

pub struct RequestFrame {
    pub xid: i32,
    pub opcode: i32,
    pub fields: Vec<u8>,
}

/// A reply, and the nodes whose Stats have changed, by the events since the previous one.
type ReceivedReply = io::Result<(ReplyFrame, BTreeSet<String>)>;

/// Dropping it ends the task.
pub struct ZooKeeperSourceConnection {
    requests: mpsc::Sender<Vec<RequestFrame>>,
    replies: mpsc::Receiver<ReceivedReply>,
}

impl ZooKeeperSourceConnection {
    /// Begins a session.
    pub async fn open(world: &World, stream: BoxStream) -> io::Result<ZooKeeperSourceConnection> {
        let timeout = ZOOKEEPER_IMPORT_SESSION.as_millis() as i32;
        let hello =
            ConnectHandshake { timeout, password: vec![0; 16], has_read_only: true, ..ConnectHandshake::default() };
        let (client, granted) = ZooKeeperFrameClient::connect(stream, 0, &hello).await?;
        let interval = (Duration::from_millis(granted.timeout.unsigned_abs().into()) / 3).max(limits::IMPORT_POLL);
        let (requests, queued) = mpsc::channel(1);
        // No more requests are ever outstanding, so the task does not wait for the importer.
        let (received, replies) = mpsc::channel(2 * limits::ZOOKEEPER_IMPORT_WINDOW);
        let task_world = world.clone();
        world.spawn(async move {
            let result = tokio::select! {
                biased;
                result = run(&task_world, client, interval, queued, &received) => result,
                () = received.closed() => Ok(()),
            };
            if let Err(error) = result {
                let _ = received.send(Err(error)).await;
            }
        });
        Ok(ZooKeeperSourceConnection { requests, replies })
    }

    /// Sends requests, and waits for the oldest outstanding reply. The caller bounds the wait.
    pub async fn exchange(&mut self, requests: Vec<RequestFrame>) -> ReceivedReply {
        if !requests.is_empty() {
            // If the task has ended, its last message says why.
            let _ = self.requests.send(requests).await;
        }
        self.replies.recv().await.unwrap_or_else(|| Err(io::ErrorKind::NotConnected.into()))
    }
}

async fn run(
    world: &World,
    mut client: ZooKeeperFrameClient,
    interval: Duration,
    mut requests: mpsc::Receiver<Vec<RequestFrame>>,
    replies: &mpsc::Sender<ReceivedReply>,
) -> io::Result<()> {
    let mut next_ping = world.sleep(interval);
    let mut changed = BTreeSet::new();
    loop {
        tokio::select! {
            biased;
            () = &mut next_ping => {
                next_ping = world.sleep(interval);
                client.queue(PING, opcode::PING, |out| out);
                client.flush().await?;
            }
            batch = requests.recv() => {
                let Some(batch) = batch else { return Ok(()) };
                for RequestFrame { xid, opcode, fields } in batch {
                    client.queue(xid, opcode, |out| {
                        out.0.extend(fields);
                        out
                    });
                }
                client.flush().await?;
            }
            reply = client.receive() => {
                let reply = reply?;
                match reply.xid {
                    PING => {}
                    EVENT => note_event(&reply, &mut changed)?,
                    _ => drop(replies.send(Ok((reply, std::mem::take(&mut changed)))).await),
                }
            }
        }
    }
}

fn note_event(event: &ReplyFrame, changed: &mut BTreeSet<String>) -> io::Result<()> {
    let mut fields = event.fields();
    let kind = fields.int()?;
    let path = fields.int().and_then(|_state| fields.text())?;
    // A creation or a deletion also changes the Stat of the parent.
    changed.extend(path::parent(&path).filter(|_| kind != ZnodeEventKind::Changed as i32).map(str::to_owned));
    changed.insert(path);
    Ok(())
}

#[cfg(test)]
mod tests {
    use quorate_node::zookeeper::wire::JuteWriter;
    use tokio::io::{AsyncReadExt, AsyncWriteExt, DuplexStream};

    use super::*;

    async fn read_frame(stream: &mut DuplexStream) -> Vec<u8> {
        let mut frame = vec![0; stream.read_u32().await.unwrap() as usize];
        stream.read_exact(&mut frame).await.unwrap();
        frame
    }

    #[tokio::test]
    async fn it_pings_and_reads_events_while_the_importer_does_something_else() {
        let world = crate::world::real::world();
        // The events do not fit into it.
        let (near, mut far) = tokio::io::duplex(100);
        let mut out = JuteWriter::default();
        out.frame(|out| ConnectHandshake { timeout: 1, ..ConnectHandshake::default() }.write(out.int(0)));
        far.write_all(&std::mem::take(&mut out).0).await.unwrap();
        let mut connection = ZooKeeperSourceConnection::open(&world, Box::new(near)).await.unwrap();
        read_frame(&mut far).await;

        for _ in 0..10 {
            out.frame(|out| _ = out.int(EVENT).long(-1).int(0).int(ZnodeEventKind::Changed as i32).int(3).bytes("/a"));
        }
        for xid in [PING, 7] {
            out.frame(|out| _ = out.int(xid).long(1).int(0));
        }
        let server = async {
            far.write_all(&out.0).await.unwrap();
            [read_frame(&mut far).await, read_frame(&mut far).await]
        };
        let ping = [PING.to_be_bytes(), opcode::PING.to_be_bytes()].concat();
        assert_eq!(world.timeout(limits::IMPORT_TIMEOUT, server).await, Some([ping.clone(), ping]));
        let (reply, changed) = connection.exchange(Vec::new()).await.unwrap();
        assert_eq!((reply.xid, changed), (7, BTreeSet::from(["/a".to_owned()])));
    }
}
