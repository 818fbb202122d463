//! Asks a node's name server. The records of each section are sorted, because instances come in a random order.

use std::io::Read;
use std::rc::Rc;

use bytes::Bytes;
use domain::base::iana::Rtype;
use domain::base::name::ParsedName;
use domain::base::opt::ClientSubnet;
use domain::base::{Message, MessageBuilder, Name};
use domain::rdata::ZoneRecordData;

use super::Result;
use super::nodes::Nodes;
use super::player::NamedArguments;
use crate::host::Host;

const PORT: u16 = 8600;

pub fn ask(nodes: &Rc<Nodes>, host: &Host, name: &str, kind: &str, named: &mut NamedArguments) -> Result {
    let question = question(name, kind, named)?;
    let mut reply = vec![0; 1 << 16];
    if named.take("tcp").is_some() {
        let mut length = (question.len() as u16).to_be_bytes();
        let mut stream = nodes.send(host, PORT, &[&length[..], &question].concat())?;
        stream.read_exact(&mut length)?;
        reply.truncate(u16::from_be_bytes(length).into());
        stream.read_exact(&mut reply)?;
    } else {
        let (length, _) = nodes.wait(async {
            let socket = nodes.world.net.bind(([0; 4], 1).into()).await?;
            socket.send_to(&question, (host.machine.ip, PORT).into()).await?;
            socket.recv_from(&mut reply).await
        })??;
        reply.truncate(length);
    }
    let reply = Message::from_slice(&reply)?;
    if !reply.is_answer(Message::from_slice(&question)?) {
        return Err("the reply is for another question".into());
    }
    show(reply, named.take("count").is_some())
}

fn question(name: &str, kind: &str, named: &mut NamedArguments) -> Result<Vec<u8>> {
    let mut message = MessageBuilder::new_bytes().question();
    message.header_mut().set_id(4711);
    message.header_mut().set_rd(true);
    let name = name.parse::<Name<Bytes>>().map_err(|_| "an invalid name")?;
    message.push((name, kind.parse::<Rtype>().map_err(|_| "an unknown type")?)).map_err(|_| "a long name")?;
    let mut message = message.additional();
    if let Some(size) = named.take("edns") {
        let (size, subnet) = (size.parse()?, named.take("subnet").map(|address| address.parse()).transpose()?);
        let added = message.opt(|options| {
            options.set_udp_payload_size(size);
            subnet.map_or(Ok(()), |address| options.push(&ClientSubnet::new(32, 0, address)))
        });
        added.map_err(|_| "long options")?;
    }
    Ok(message.finish().to_vec())
}

fn show(reply: &Message<[u8]>, only_counts: bool) -> Result {
    let mut output = format!("{} {}", reply.header().rcode(), reply.header().flags());
    if let Some(options) = reply.opt() {
        output += &format!(" edns={}", options.udp_payload_size());
        output.extend(
            options.opt().first::<ClientSubnet>().map(|subnet| format!(" scope={}", subnet.scope_prefix_len())),
        );
    }
    for (name, section) in
        [("answer", reply.answer()?), ("authority", reply.authority()?), ("additional", reply.additional()?)]
    {
        let mut lines = Vec::new();
        for record in section {
            let record = record?.into_record::<ZoneRecordData<_, ParsedName<_>>>()?.ok_or("unknown data")?;
            let data = match record.data() {
                _ if record.rtype() == Rtype::OPT => continue,
                ZoneRecordData::Soa(soa) => soa.to_string().replacen(&soa.serial().to_string(), "(time)", 1),
                data => data.to_string(),
            };
            lines.push(format!("\n{name}: {} {} {} {data}", record.owner(), record.ttl().as_secs(), record.rtype()));
        }
        lines.sort_unstable();
        output += &if only_counts { format!(" {name}={}", lines.len()) } else { lines.concat() };
    }
    Ok(output)
}
