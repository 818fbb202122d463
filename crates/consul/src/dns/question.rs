//! Reads a DNS message.

use domain::base::Message;
use domain::base::header::HeaderSection;
use domain::base::iana::{Class, Opcode, OptRcode, Rcode, Rtype};
use domain::base::name::ToName;
use domain::base::opt::ClientSubnet;

use super::settings::DnsSettings;
use super::wire::{Answer, DomainName, encode};
use crate::limits;

/// How the question arrived. The answer goes the same way.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DnsTransport {
    Udp,
    Tcp,
}

#[derive(Debug, Clone)]
pub struct Question {
    /// The answer must have the same id.
    pub id: u16,
    /// Whether the client allows us to ask other name servers.
    pub recursion: bool,
    pub name: DomainName,
    /// The type of records.
    pub kind: Rtype,
    /// Nearly always the Internet.
    pub class: Class,
    /// The largest datagram that the client accepts, if it says so (EDNS).
    pub datagram: Option<u16>,
    /// The network of the client, if a resolver passes it on (RFC 7871).
    pub subnet: Option<ClientSubnet>,
    pub way: DnsTransport,
}

impl Question {
    /// Reads a message.
    ///
    /// # Errors
    /// If the message is not a question that we answer: the refusal to send. If it is not a question at all, there is
    /// nothing to send. Otherwise two servers could answer each other for ever.
    pub fn read(message: &[u8], way: DnsTransport, settings: &DnsSettings) -> Result<Question, Option<Vec<u8>>> {
        let message = Message::from_slice(message).map_err(|_| None)?;
        let header = message.header();
        if header.qr() {
            return Err(None);
        }
        let refused = |code| {
            let mut head = HeaderSection::new();
            let response_header = head.header_mut();
            response_header.set_id(header.id());
            response_header.set_qr(true);
            response_header.set_opcode(header.opcode());
            response_header.set_rd(header.rd());
            response_header.set_rcode(code);
            Err(Some(head.as_slice().to_vec()))
        };
        if header.opcode() != Opcode::QUERY {
            return refused(Rcode::NOTIMP);
        }
        let Ok(asked) = message.sole_question() else { return refused(Rcode::FORMERR) };
        let options = message.opt();
        let question = Question {
            id: header.id(),
            recursion: header.rd(),
            name: asked.qname().to_name(),
            kind: asked.qtype(),
            class: asked.qclass(),
            datagram: options.as_ref().map(|options| options.udp_payload_size()),
            subnet: options.as_ref().and_then(|options| options.opt().first()),
            way,
        };
        let code = match (question.kind, question.class) {
            _ if options.is_some_and(|options| options.version() > 0) => OptRcode::BADVERS,
            (Rtype::AXFR | Rtype::IXFR, _) => OptRcode::NOTIMP,
            (_, Class::IN | Class::ANY) => return Ok(question),
            _ => OptRcode::REFUSED,
        };
        Err(Some(encode(&question, &Answer::only(code), settings)))
    }

    /// The largest answer in bytes.
    pub fn max_size(&self) -> usize {
        match self.way {
            DnsTransport::Tcp => usize::from(u16::MAX),
            DnsTransport::Udp => {
                usize::from(self.datagram.unwrap_or(0)).clamp(limits::DNS_DATAGRAM, limits::MAX_DATAGRAM)
            }
        }
    }

    /// The largest number of records in the answer. There is a limit only for the smallest datagrams.
    pub fn limit(&self, settings: &DnsSettings) -> Option<usize> {
        let limit = settings.dns.udp_answer_limit.min(limits::DNS_DATAGRAM_RECORDS);
        (self.max_size() == limits::DNS_DATAGRAM).then_some(limit)
    }

    /// The largest number of records that is useful: one more than can be sent, to know that some are missing.
    pub fn max_records(&self, settings: &DnsSettings) -> usize {
        // The shortest record has twelve bytes: a pointer, type, class, TTL and length.
        self.limit(settings).unwrap_or(self.max_size() / 12) + 1
    }
}
