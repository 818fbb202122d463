//! Other name servers (`recursors`), for names outside our zones.

use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

use domain::base::iana::{Rcode, Rtype};
use domain::base::name::{ParsedName, ToName};
use domain::base::{Message, MessageBuilder};
use domain::rdata::{A, Aaaa, Cname, ZoneRecordData};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};

use super::question::{DnsTransport, Question};
use super::settings::DnsSettings;
use super::wire::{DnsRecord, DomainName};
use crate::config::{Dns, RecursorStrategy};
use crate::limits;
use crate::world::World;

/// Passes a question on to the other name servers, until one of them can answer. Returns its answer unchanged, except
/// for the id.
pub async fn forward(world: &World, dns: &Dns, question: &Question, message: &[u8]) -> Option<Vec<u8>> {
    let mut servers = dns.recursors.clone();
    if dns.recursor_strategy == RecursorStrategy::Random && !servers.is_empty() {
        let first = world.entropy.below(servers.len() as u64) as usize;
        servers.rotate_left(first);
    }
    // The first two bytes are the id. A random one makes an attacker guess it, as well as the port.
    let mut message = message.to_vec();
    message[..2].copy_from_slice(&(world.entropy.u64() as u16).to_be_bytes());
    for server in servers {
        let asked = world.timeout(dns.recursor_timeout, exchange(world, server, &message, question));
        match asked.await {
            Some(Ok(mut reply)) if helps(&reply) => {
                reply[..2].copy_from_slice(&question.id.to_be_bytes());
                return Some(reply);
            }
            Some(Ok(_)) => tracing::debug!(%server, name = %question.name, "a name server has no answer"),
            Some(Err(error)) => tracing::debug!(%server, %error, "cannot ask a name server"),
            None => tracing::debug!(%server, "a name server did not answer in time"),
        }
    }
    None
}

/// The records of a name outside our zones. Empty if nobody knows it.
pub async fn resolve(world: &World, settings: &DnsSettings, name: &DomainName, kind: Rtype) -> Vec<DnsRecord> {
    let kind = if kind == Rtype::AAAA { kind } else { Rtype::A };
    let mut message = MessageBuilder::new_bytes().question();
    message.header_mut().set_rd(true);
    if message.push((name, kind)).is_err() {
        return Vec::new();
    }
    let message = message.finish();
    let Ok(question) = Question::read(&message, DnsTransport::Udp, settings) else { return Vec::new() };
    let reply = forward(world, &settings.dns, &question, &message).await;
    reply.and_then(|reply| records(&reply)).unwrap_or_default()
}

/// The aliases and addresses in an answer, up to a limit.
pub fn records(reply: &[u8]) -> Option<Vec<DnsRecord>> {
    let message = Message::from_slice(reply).ok()?;
    let known = message.answer().ok()?.limit_to::<ZoneRecordData<_, ParsedName<_>>>().flatten();
    let mut local_records = Vec::new();
    for record in known.take(limits::DNS_ALIAS_RECORDS) {
        let data = match record.data() {
            ZoneRecordData::A(a) => A::new(a.addr()).into(),
            ZoneRecordData::Aaaa(aaaa) => Aaaa::new(aaaa.addr()).into(),
            ZoneRecordData::Cname(alias) => Cname::new(alias.cname().to_name()).into(),
            _ => continue,
        };
        local_records.push(DnsRecord::new(record.owner().to_name(), record.class(), record.ttl(), data));
    }
    Some(local_records)
}

/// Whether an answer is about the name, and not about a problem of the name server.
fn helps(reply: &[u8]) -> bool {
    Message::from_slice(reply).is_ok_and(|reply| matches!(reply.header().rcode(), Rcode::NOERROR | Rcode::NXDOMAIN))
}

fn answers(reply: &[u8], message: &[u8]) -> bool {
    match (Message::from_slice(reply), Message::from_slice(message)) {
        (Ok(reply), Ok(message)) => reply.is_answer(message),
        _ => false,
    }
}

async fn exchange(world: &World, server: SocketAddr, message: &[u8], question: &Question) -> io::Result<Vec<u8>> {
    match question.way {
        DnsTransport::Udp => {
            // A socket for each question, so that an attacker also has to guess the port.
            let any: IpAddr =
                if server.is_ipv4() { Ipv4Addr::UNSPECIFIED.into() } else { Ipv6Addr::UNSPECIFIED.into() };
            let socket = world.net.bind(SocketAddr::new(any, 0)).await?;
            // This fails at once if the port is closed.
            match socket.ask(message, server).await {
                Err(error) if error.kind() == io::ErrorKind::Unsupported => socket.send_to(message, server).await?,
                asked => asked?,
            }
            let mut buffer = vec![0; question.max_size()];
            loop {
                let (len, from) = socket.recv_from(&mut buffer).await?;
                if from == server && answers(&buffer[..len], message) {
                    buffer.truncate(len);
                    return Ok(buffer);
                }
            }
        }
        DnsTransport::Tcp => {
            let mut stream = world.net.connect(server).await?;
            send(&mut stream, message).await?;
            let reply = receive(&mut stream, usize::from(u16::MAX)).await?.ok_or(io::ErrorKind::UnexpectedEof)?;
            if answers(&reply, message) { Ok(reply) } else { Err(io::ErrorKind::InvalidData.into()) }
        }
    }
}

/// Sends a message with its length on a connection.
pub async fn send(stream: &mut (impl AsyncWrite + Unpin), message: &[u8]) -> io::Result<()> {
    let len = u16::try_from(message.len()).map_err(|_| io::ErrorKind::InvalidInput)?;
    let mut framed = Vec::with_capacity(message.len() + 2);
    framed.extend_from_slice(&len.to_be_bytes());
    framed.extend_from_slice(message);
    stream.write_all(&framed).await?;
    // Some streams send only after a flush.
    stream.flush().await
}

/// Receives a message on a connection. `None` if the connection ends first.
pub async fn receive(stream: &mut (impl AsyncRead + Unpin), max_bytes: usize) -> io::Result<Option<Vec<u8>>> {
    let len = match stream.read_u16().await {
        Ok(len) => usize::from(len),
        Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => return Ok(None),
        Err(error) => return Err(error),
    };
    if len > max_bytes {
        return Err(io::ErrorKind::InvalidData.into());
    }
    let mut message = vec![0; len];
    stream.read_exact(&mut message).await?;
    Ok(Some(message))
}
