//! Asks a server for a service by DNS, as a resolver does: in a datagram, again if none comes back, and over a connection now and
//! then. The few bytes that this takes are written and read here, so that the product's own codec is not its own
//! checker.

use std::collections::BTreeSet;
use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::time::Duration;

use quorate::world::World;
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use crate::node::DNS;
use crate::rng::Rng;

/// How long a resolver waits for an answer before it asks again.
const TIMEOUT: Duration = Duration::from_millis(800);
/// How often it asks.
const TRIES: u32 = 3;
/// The largest datagram that it takes.
const ROOM: u16 = 4096;
/// `SRV`, and the record of an asker that takes large datagrams (`OPT`).
const SERVICE: u16 = 33;
const OPTIONS: u16 = 41;

/// The ports of a service's instances, as the name server beside this HTTP server says; `None` without an answer.
pub async fn ports(world: &World, http: SocketAddr, service: &str, rng: &mut Rng) -> Option<BTreeSet<u16>> {
    ports_of(world, http, &format!("{service}.service"), rng).await
}

/// The same for any name before the domain.
pub async fn ports_of(world: &World, http: SocketAddr, name: &str, rng: &mut Rng) -> Option<BTreeSet<u16>> {
    let (server, id) = (SocketAddr::new(http.ip(), DNS), rng.u64() as u16);
    let question = question(id, name);
    if rng.chance(150) {
        return world
            .timeout(TIMEOUT * TRIES, converse(world, server, &question))
            .await?
            .ok()
            .and_then(|it| read(id, &it));
    }
    let socket = world.net.bind(SocketAddr::new(Ipv4Addr::UNSPECIFIED.into(), 0)).await.ok()?;
    let mut buffer = vec![0; ROOM.into()];
    for _ in 0..TRIES {
        socket.send_to(&question, server).await.ok()?;
        let answer = async {
            loop {
                let (len, _) = socket.recv_from(&mut buffer).await.ok()?;
                if buffer[..len].starts_with(&id.to_be_bytes()) {
                    return Some(len);
                }
            }
        };
        if let Some(len) = world.timeout(TIMEOUT, answer).await {
            return read(id, &buffer[..len?]);
        }
    }
    None
}

async fn converse(world: &World, server: SocketAddr, question: &[u8]) -> io::Result<Vec<u8>> {
    let mut stream = world.net.connect(server).await?;
    stream.write_all(&[&(question.len() as u16).to_be_bytes(), question].concat()).await?;
    stream.flush().await?;
    let mut answer = vec![0; stream.read_u16().await?.into()];
    stream.read_exact(&mut answer).await?;
    Ok(answer)
}

/// Encodes a query for the `SRV` records of `name` in the domain `consul`.
fn question(id: u16, name: &str) -> Vec<u8> {
    // The header: id, flags, and the counts of questions, answers, authority records and additional records.
    let mut bytes: Vec<u8> = [id, 0, 1, 0, 0, 1].iter().flat_map(|number: &u16| number.to_be_bytes()).collect();
    for label in name.split('.').chain(["consul", ""]) {
        bytes.push(label.len() as u8);
        bytes.extend(label.as_bytes());
    }
    // The question's type, and its class `IN`.
    bytes.extend([SERVICE, 1].iter().flat_map(|number| number.to_be_bytes()));
    // The `OPT` record: an empty name, its type, the largest datagram, and no flags or data.
    bytes.push(0);
    bytes.extend([OPTIONS, ROOM, 0, 0, 0].iter().flat_map(|number| number.to_be_bytes()));
    bytes
}

/// The ports in an answer; `None` if the server could not say.
fn read(id: u16, bytes: &[u8]) -> Option<BTreeSet<u16>> {
    let number = |at: usize| Some(u16::from_be_bytes(bytes.get(at..at + 2)?.try_into().ok()?));
    let (no_error, no_such_name, cut) = (0, 3, 0x0200);
    // The low four bits of the flags are the response code, and `cut` is the bit for a truncated answer.
    let flags = number(2)?;
    if number(0)? != id || flags & cut != 0 || ![no_error, no_such_name].contains(&(flags & 0xf)) {
        return None;
    }
    // Skip the header of 12 bytes, and the question: a name, and 4 bytes of type and class.
    let mut at = after_name(bytes, 12)? + 4;
    let mut ports = BTreeSet::new();
    // The header has the number of answers at offset 6.
    for _ in 0..number(6)? {
        at = after_name(bytes, at)?;
        // After its name, a record has type (offset 0), class (2), TTL (4) and data length (8). The data of an `SRV`
        // record are priority (10), weight (12) and port (14).
        if number(at)? == SERVICE {
            ports.insert(number(at + 14)?);
        }
        at += 10 + usize::from(number(at + 8)?);
    }
    Some(ports)
}

/// The offset just after the name that begins at `at`.
fn after_name(bytes: &[u8], mut at: usize) -> Option<usize> {
    loop {
        match *bytes.get(at)? {
            0 => return Some(at + 1),
            // A compression pointer has two bytes, and ends the name.
            pointer if pointer >= 0xc0 => return Some(at + 2),
            length => at += 1 + usize::from(length),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ports_are_read_out_of_an_answer() {
        let mut answer = question(7, "web.service");
        answer[2..8].copy_from_slice(&[0x84, 0, 0, 1, 0, 2]);
        // What stood behind the question were its options.
        answer.truncate(answer.len() - 11);
        for port in [80_u16, 443] {
            answer.extend([0xc0, 12, 0, 33, 0, 1, 0, 0, 0, 0, 0, 9, 0, 1, 0, 1]);
            answer.extend(port.to_be_bytes());
            answer.extend([1, b'a', 0]);
        }
        assert_eq!(read(7, &answer), Some(BTreeSet::from([80, 443])));
        assert_eq!(read(8, &answer), None, "to another question");
        answer[3] = 2;
        assert_eq!(read(7, &answer), None, "the server failed");
        assert_eq!(read(7, &answer[..40]), None);
    }
}
