//! A client that wants an ephemeral node as its lock. Two must never believe at once that they have it (Z4).

use std::sync::atomic::Ordering;

use quorate::state::zookeeper::{ZnodeAcl, ZooKeeperErrorCode};
use quorate::zookeeper::wire::opcode;
use quorate_base::probe;

use super::ZooKeeperWorkload;
use super::session::{BrokenConnection, Connected, Connection, Session, report};
use crate::trace;
use crate::workload::WorkloadClient;
use crate::world::hold;

const LOCK: &str = "/lock";
const EPHEMERAL: i32 = 1;

pub async fn play(run: &ZooKeeperWorkload, mut client: WorkloadClient) {
    let (mut session, mut holds) = (Session::new(run), false);
    while client.goes_on() {
        match session.connect(&mut client).await {
            Ok(Connected::Yes(mut connection)) => {
                let _ = contend(&mut client, &mut session, &mut connection, &mut holds).await;
                // A holder that gives up leaves its lock to the expiry.
                if holds && client.rng.chance(500) {
                    (session, holds) = (Session::new(run), false);
                    client.pause(2_000, 5_000).await;
                }
            }
            Ok(Connected::Expired) => (session, holds) = (Session::new(run), false),
            Err(BrokenConnection) => {}
        }
    }
}

/// Tries to create the lock, and once it `holds` it, pings or sometimes deletes it. Ends when the connection breaks.
async fn contend(
    client: &mut WorkloadClient,
    session: &mut Session<'_>,
    connection: &mut Connection,
    holds: &mut bool,
) -> Result<(), BrokenConnection> {
    let (run, number) = (session.run, client.player.number);
    let mut was_taken = false;
    while client.goes_on() {
        if !*holds {
            // The node's owner decides, and not the result of the creation: an earlier one may have lost its response.
            connection.send(opcode::CREATE, |out| out.bytes(LOCK).data(None).acl(&ZnodeAcl::default()).int(EPHEMERAL));
            connection.send(opcode::EXISTS, |out| out.bytes(LOCK).flag(false));
            let (created, found) =
                (session.receive(client, connection).await?, session.receive(client, connection).await?);
            *holds = found.fields().stat().is_ok_and(|stat| stat.ephemeral_owner == session.id());
            if created.error == 0 && was_taken && hold(&run.belief).is_some() {
                probe!("a ZooKeeper session expires with its lock");
            }
            was_taken = created.error == ZooKeeperErrorCode::NodeExists as i32;
        } else if client.rng.chance(60) {
            *holds = false;
            hold(&run.belief).take_if(|(holder, _)| *holder == number);
            connection.send(opcode::DELETE, |out| out.bytes(LOCK).int(-1));
            session.receive(client, connection).await?;
        } else {
            connection.send(opcode::PING, |out| out);
            session.receive(client, connection).await?;
        }
        // The client relies on the lock until `safe_until`. The rival's belief must have ended by now.
        if *holds && trace::now() < session.safe_until {
            run.relied.fetch_add(1, Ordering::Relaxed);
            let rival = hold(&run.belief).replace((number, session.safe_until));
            if let Some((_, until)) = rival.filter(|(rival, until)| *rival != number && trace::now() < *until) {
                report(client, "Z4", format!("it holds the lock, and so does its rival until {until:?}"));
            }
        }
        client.pause(50, if *holds { 1_300 } else { 300 }).await;
    }
    Ok(())
}
