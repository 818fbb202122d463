//! Encodes as much of an answer as fits into a message.
//!
//! The crate `domain` encodes the records. This file adds the compression of names. It also covers the targets of `SRV`
//! records, because their addresses follow under the same names.

use std::convert::Infallible;

use bytes::Bytes;
use domain::base::header::HeaderSection;
use domain::base::iana::OptRcode;
use domain::base::name::ToName;
use domain::base::opt::{ClientSubnet, ComposeOptData, OptData, OptHeader};
use domain::base::wire::Composer;
use domain::dep::octseq::{OctetsBuilder, Truncate};
use domain::rdata::ZoneRecordData;

use super::question::Question;
use super::settings::DnsSettings;

pub type DomainName = domain::base::Name<Bytes>;
pub type DnsRecordData = ZoneRecordData<Bytes, DomainName>;
pub type DnsRecord = domain::base::Record<DomainName, DnsRecordData>;

/// An answer of any length.
#[derive(Debug, Clone)]
pub struct Answer {
    /// The result code.
    pub code: OptRcode,
    /// Whether the name is in our zones.
    pub authoritative: bool,
    /// The answer section. Records at its end are dropped if they do not fit.
    pub records: Vec<AnswerRecord>,
    /// The authority section.
    pub authority: Vec<DnsRecord>,
    /// The additional section. It is dropped first.
    pub extra: Vec<DnsRecord>,
    /// Whether the answer is only valid for the network of the client.
    pub local: bool,
}

impl Answer {
    /// An answer with only a result code.
    pub fn only(code: OptRcode) -> Answer {
        let (records, authority, extra) = Default::default();
        Answer { code, authoritative: false, records, authority, extra, local: false }
    }
}

/// A record, with the addresses of the host that it names. They are kept or dropped together.
#[derive(Debug, Clone)]
pub struct AnswerRecord {
    pub record: DnsRecord,
    pub addresses: Vec<DnsRecord>,
}

impl From<DnsRecord> for AnswerRecord {
    fn from(record: DnsRecord) -> AnswerRecord {
        AnswerRecord { record, addresses: Vec::new() }
    }
}

/// The part of an answer that is encoded.
#[derive(Clone, Copy)]
struct IncludedRecords {
    /// The number of records in the answer section.
    records: usize,
    /// Whether the additional section is encoded.
    extra: bool,
    /// Whether names are compressed.
    pointers: bool,
}

/// Encodes as much of an answer as the client accepts.
pub fn encode(question: &Question, answer: &Answer, settings: &DnsSettings) -> Vec<u8> {
    let all = answer.records.len();
    // Aliases only lead to the answer, so they do not count.
    let aliases = answer.records.iter().filter(|found| matches!(found.record.data(), ZoneRecordData::Cname(_))).count();
    let found = all.min(question.limit(settings).map_or(all, |limit| limit + aliases));
    let pointers = !settings.dns.disable_compression;
    // A small answer that must be cut is cut to its size without compression, because some name servers on the way do
    // not compress.
    let mut part = IncludedRecords { records: found, extra: found == all, pointers: pointers && found == all };
    let mut bytes = write(question, answer, settings, part);
    // Until the message fits, drop the additional section, and then records from the end.
    while bytes.len() > question.max_size() && (part.extra || part.records > 0) {
        match part.extra {
            true => part.extra = false,
            // Keep the share of the records that fits, judged by the size of the whole message, and drop at least one.
            false => part.records = (part.records * question.max_size() / bytes.len()).min(part.records - 1),
        }
        bytes = write(question, answer, settings, part);
    }
    if pointers && !part.pointers {
        bytes = write(question, answer, settings, IncludedRecords { pointers, ..part });
    }
    // The flag `TC` makes the client ask again over TCP. It is always set if no more than aliases have fit.
    if part.records < all && (settings.dns.enable_truncate || part.records <= aliases) {
        HeaderSection::for_message_slice_mut(&mut bytes).header_mut().set_tc(true);
    }
    bytes
}

/// Encodes one message with the chosen part of an answer, whatever its size.
fn write(question: &Question, answer: &Answer, settings: &DnsSettings, part: IncludedRecords) -> Vec<u8> {
    let mut writer = DnsMessageWriter { bytes: Vec::with_capacity(512), known: part.pointers.then(Vec::new) };
    let mut head = HeaderSection::new();
    let header = head.header_mut();
    header.set_id(question.id);
    header.set_qr(true);
    header.set_rd(question.recursion);
    header.set_aa(answer.authoritative);
    // The flag `RA` says that recursion is available. A `SERVFAIL` for a name outside our zones has it too.
    header.set_ra(!settings.dns.recursors.is_empty() || (answer.code == OptRcode::SERVFAIL && !answer.authoritative));
    header.set_rcode(answer.code.rcode());
    writer.put(head.as_slice());

    writer.name(question.name.as_slice());
    writer.put(&question.kind.to_int().to_be_bytes());
    writer.put(&question.class.to_int().to_be_bytes());

    let found = &answer.records[..part.records];
    found.iter().for_each(|found| writer.record(&found.record));
    answer.authority.iter().for_each(|record| writer.record(record));
    let addresses = found.iter().flat_map(|found| &found.addresses);
    let extra = answer.extra.iter().filter(|_| part.extra);
    let additional = addresses.chain(extra).map(|record| writer.record(record)).count();
    // A question with EDNS gets an `OPT` record. Its data are empty, or the option with the client's subnet.
    if let Some(size) = question.datagram {
        let mut options = OptHeader::default();
        options.set_udp_payload_size(size);
        options.set_rcode(answer.code);
        let Ok(()) = options.compose(&mut writer);
        match question.subnet.filter(|_| answer.local) {
            None => writer.put(&0_u16.to_be_bytes()),
            Some(subnet) => {
                // Caches can use the answer for this whole network.
                let bits = subnet.source_prefix_len();
                let subnet = ClientSubnet::new(bits, bits, subnet.addr());
                let length = subnet.compose_len();
                // The record's data are the option's code and length, two bytes each, and then its value.
                writer.put(&(length + 4).to_be_bytes());
                writer.put(&subnet.code().to_int().to_be_bytes());
                writer.put(&length.to_be_bytes());
                let Ok(()) = subnet.compose_option(&mut writer);
            }
        }
    }

    let counts = HeaderSection::for_message_slice_mut(&mut writer.bytes).counts_mut();
    let count = |records: usize| u16::try_from(records).unwrap_or(u16::MAX);
    counts.set_qdcount(1);
    counts.set_ancount(count(found.len()));
    counts.set_nscount(count(answer.authority.len()));
    counts.set_arcount(count(additional + usize::from(question.datagram.is_some())));
    writer.bytes
}

struct DnsMessageWriter {
    bytes: Vec<u8>,
    /// The positions of the names that later ones can refer to. `None` without compression.
    known: Option<Vec<u16>>,
}

/// A reference cannot point to a position from here on.
const POINTERS_END: usize = 0x4000;

impl DnsMessageWriter {
    fn put(&mut self, bytes: &[u8]) {
        self.bytes.extend_from_slice(bytes);
    }

    fn record(&mut self, record: &DnsRecord) {
        let Ok(()) = record.compose(self);
        // The target is written in full, but later names can refer to it.
        if let ZoneRecordData::Srv(service) = record.data() {
            let mut rest = service.target().as_slice();
            while rest.len() > 1 && self.find(rest).is_none() {
                self.learn(self.bytes.len() - rest.len());
                rest = &rest[usize::from(rest[0]) + 1..];
            }
        }
    }

    /// Writes a name. Its end can be a reference.
    fn name(&mut self, name: &[u8]) {
        let mut rest = name;
        while rest.len() > 1 {
            if let Some(at) = self.find(rest) {
                // A reference has two bytes: the top two bits set, and the position in the other 14.
                return self.put(&(0xc000 | at).to_be_bytes());
            }
            self.learn(self.bytes.len());
            let (label, after) = rest.split_at(usize::from(rest[0]) + 1);
            self.put(label);
            rest = after;
        }
        self.put(&[0]);
    }

    /// Notes that a name begins at this position, so that later names can refer to it.
    fn learn(&mut self, at: usize) {
        if let (Some(known), Ok(at)) = (&mut self.known, u16::try_from(at))
            && usize::from(at) < POINTERS_END
        {
            known.push(at);
        }
    }

    fn find(&self, name: &[u8]) -> Option<u16> {
        self.known.iter().flatten().copied().find(|at| self.reads(usize::from(*at), name))
    }

    /// Whether the message has `name` at the position `at`. It follows references.
    fn reads(&self, mut at: usize, mut name: &[u8]) -> bool {
        loop {
            // The name that is being written has no end yet.
            let Some(head) = self.bytes.get(at).copied().map(usize::from) else { return false };
            // With the top two bits set, this byte and the next are a reference. Otherwise it is the length of a label.
            if head >= 0xc0 {
                at = (head & 0x3f) << 8 | usize::from(self.bytes[at + 1]);
                continue;
            }
            let Some(rest) = name.strip_prefix(&self.bytes[at..=at + head]) else { return false };
            if head == 0 {
                return true;
            }
            (at, name) = (at + head + 1, rest);
        }
    }
}

impl OctetsBuilder for DnsMessageWriter {
    type AppendError = Infallible;

    fn append_slice(&mut self, slice: &[u8]) -> Result<(), Infallible> {
        self.put(slice);
        Ok(())
    }
}

impl Truncate for DnsMessageWriter {
    fn truncate(&mut self, len: usize) {
        self.bytes.truncate(len);
        self.known.iter_mut().for_each(|known| known.retain(|at| usize::from(*at) < len));
    }
}

impl AsRef<[u8]> for DnsMessageWriter {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

impl AsMut<[u8]> for DnsMessageWriter {
    fn as_mut(&mut self) -> &mut [u8] {
        &mut self.bytes
    }
}

impl Composer for DnsMessageWriter {
    fn append_compressed_name<N: ToName + ?Sized>(&mut self, name: &N) -> Result<(), Infallible> {
        match name.as_flat_slice() {
            Some(flat) => self.name(flat),
            None => self.name(name.to_bytes().as_slice()),
        }
        Ok(())
    }

    fn can_compress(&self) -> bool {
        self.known.is_some()
    }
}
