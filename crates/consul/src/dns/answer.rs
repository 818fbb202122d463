//! Answers a question. The answer depends only on the question, the settings, the state, a seed and the time. Start
//! with [`answer`].

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use bytes::Bytes;
use domain::base::Serial;
use domain::base::iana::{Class, OptRcode, Rtype};
use domain::base::rdata::ComposeRecordData;
use domain::base::record::Ttl;
use domain::rdata::{A, Aaaa, Cname, Ns, Ptr, Soa, Srv, Txt};
use rand::rngs::StdRng;
use rand::seq::SliceRandom;
use rand::{RngExt, SeedableRng};

use super::names::{self, NameTarget};
use super::question::Question;
use super::settings::DnsSettings;
use super::wire::{Answer, AnswerRecord, DnsRecord, DnsRecordData, DomainName, encode};
use crate::acl::{AccessControl, Authorizer, FilteredByAclFlag};
use crate::api::query::Query;
use crate::limits;
use crate::prepared_query::{self, near};
use crate::state::campaign::LEADER_TAG;
use crate::state::catalog::{CheckStatus, Node, ServiceRow};
use crate::state::{Catalog, State};

/// Name servers in the response for a zone. As in Consul.
const DNS_NAME_SERVERS: usize = 3;
/// CNAME targets outside quorate's zones that are resolved for one response.
const DNS_ALIASES: usize = 8;

/// All instances have the same priority, so clients choose by weight.
const SRV_PRIORITY: u16 = 1;

/// What other name servers know about aliases outside our zones.
pub type ExternalAliases = BTreeMap<DomainName, Vec<DnsRecord>>;

/// What an answer depends on, besides the question.
pub struct AnswerContext<'a> {
    pub settings: &'a DnsSettings,
    pub state: &'a State,
    /// The node that gets the question.
    pub node: &'a str,
    /// The address of the client, if it is known.
    pub client: Option<IpAddr>,
    /// Decides the order of instances, so that clients use all of them.
    pub seed: u64,
    /// In seconds since 1970. It is the serial number of the zone.
    pub now: u64,
    pub aliases: &'a ExternalAliases,
    /// What the client may see.
    pub authorizer: &'a Authorizer,
    /// Finds the permissions of another token. A prepared query can have its own token, which decides what it finds.
    pub access: &'a AccessControl,
    /// Whether the client is in another datacenter, and wants WAN addresses.
    pub translate: bool,
    /// The prepared query that the name stands for, if it fails over from another datacenter.
    pub query: Option<&'a Query>,
}

/// An answer, and what other name servers could add to it.
#[derive(Debug)]
pub struct LocalReply {
    /// The answer without other name servers.
    pub alone: Vec<u8>,
    pub better: UpstreamNeed,
}

/// What other name servers could add to an answer.
#[derive(Debug, PartialEq, Eq)]
pub enum UpstreamNeed {
    Nothing,
    /// The records of these aliases.
    Aliases(Vec<DomainName>),
    /// The whole answer, because the name is not in our zones.
    All,
    /// The instances that this prepared query finds in other datacenters.
    Failover(Box<Query>),
}

pub fn answer(question: &Question, context: &AnswerContext<'_>) -> LocalReply {
    let luck = StdRng::seed_from_u64(context.seed);
    let max_records = question.max_records(context.settings);
    // A resolver can pass on the network of its client.
    let client = question.subnet.map(|subnet| subnet.addr()).or(context.client);
    let source = near::QuerySource { agent: context.node, client };
    let followed = vec![question.name.clone()];
    let mut search = RecordSearch {
        context,
        source,
        luck,
        max_records,
        followed,
        unknown: Vec::new(),
        local: false,
        failover: None,
    };
    let (answer, better) = match search.name(&question.name, question.kind) {
        Some(answer) if let Some(query) = search.failover.take() => (answer, UpstreamNeed::Failover(query)),
        Some(answer) if search.unknown.is_empty() => (answer, UpstreamNeed::Nothing),
        Some(answer) => (answer, UpstreamNeed::Aliases(search.unknown)),
        None => return foreign(question, context.settings),
    };
    let answer = Answer { local: search.local, ..answer };
    LocalReply { alone: encode(question, &answer, context.settings), better }
}

/// The reply for a name that is not ours. It needs no state.
pub fn foreign(question: &Question, settings: &DnsSettings) -> LocalReply {
    // An address can always belong to another name server.
    let refused = settings.dns.recursors.is_empty() && !names::is_reverse(&question.name);
    let code = if refused { OptRcode::REFUSED } else { OptRcode::SERVFAIL };
    LocalReply { alone: encode(question, &Answer::only(code), settings), better: UpstreamNeed::All }
}

/// The address that a reverse lookup requests.
pub fn reverse_lookup(name: &DomainName, kind: Rtype) -> Option<IpAddr> {
    names::reverse(name).filter(|_| matches!(kind, Rtype::PTR | Rtype::ANY))
}

struct RecordSearch<'a> {
    context: &'a AnswerContext<'a>,
    source: near::QuerySource<'a>,
    luck: StdRng,
    /// The largest number of records that is useful.
    max_records: usize,
    /// The name in the question, and the aliases that were followed.
    followed: Vec<DomainName>,
    /// Aliases without known records.
    unknown: Vec<DomainName>,
    /// Whether the answer depends on the client's network.
    local: bool,
    /// The prepared query of the question, if it has no instance here.
    failover: Option<Box<Query>>,
}

/// The address of a node or a service.
enum HostAddress {
    At(IpAddr),
    /// An alias for another name.
    Alias(DomainName),
}

struct WeightedInstance<'a> {
    row: &'a ServiceRow,
    node: &'a Node,
    /// For `SRV` records.
    weight: u32,
}

impl<'a> RecordSearch<'a> {
    /// Answers a question about a name. `None` if the name is not in our zones.
    fn name(&mut self, name: &DomainName, kind: Rtype) -> Option<Answer> {
        let Some(zone) = self.context.settings.zone_of(name) else { return self.owner(name, kind) };
        if matches!(kind, Rtype::SOA | Rtype::NS) {
            return Some(self.zone(&zone, kind));
        }
        let settings = self.context.settings;
        let answer = match names::in_zone(name, &zone, kind, &settings.datacenter) {
            // Another datacenter has sent its prepared query. That stands for the name in the question, not for an
            // alias.
            _ if let Some(query) = self.context.query.filter(|_| self.followed.len() == 1) => {
                self.execute(name, &zone, kind, query)
            }
            // `_tcp.service.consul` has no records, but it exists, because there are names below it.
            Some(NameTarget::Service { name, tag: None })
                if ["_tcp", "_udp"].contains(&&*name.to_ascii_lowercase()) =>
            {
                Some(Answer { authority: vec![self.start(&zone)], ..ours(OptRcode::NOERROR) })
            }
            Some(NameTarget::Node(node)) => self.node(name, kind, &node),
            Some(NameTarget::Service { name: service, tag }) => {
                self.service(name, &zone, kind, (&service, tag.as_deref()))
            }
            Some(NameTarget::Query(query)) => self.query(name, &zone, kind, &query),
            Some(NameTarget::Address(address)) => Some(self.address(name, kind, address)),
            Some(NameTarget::Nothing) => Some(ours(OptRcode::NOERROR)),
            // A resolver that asks label by label stops at a name that does not exist (RFC 8020).
            None if names::has_children(name, &zone, &settings.datacenter) => {
                Some(Answer { authority: vec![self.start(&zone)], ..ours(OptRcode::NOERROR) })
            }
            None => None,
        };
        Some(answer.unwrap_or_else(|| Answer { authority: vec![self.start(&zone)], ..ours(OptRcode::NXDOMAIN) }))
    }

    /// `NODE.node.consul`
    fn node(&mut self, name: &DomainName, kind: Rtype, node: &str) -> Option<Answer> {
        let node =
            &self.context.state.catalog().node(node).filter(|row| self.context.authorizer.node(&row.node.name))?.node;
        let ttl = self.context.settings.dns.node_ttl;
        let mut answer = ours(OptRcode::NOERROR);
        if matches!(kind, Rtype::A | Rtype::AAAA | Rtype::ANY | Rtype::CNAME) {
            let endpoint = endpoint_of_node(node, kind, self.context.translate);
            answer.records = self.reach(name, kind, endpoint, ttl).into_iter().map(AnswerRecord::from).collect();
        }
        match kind {
            Rtype::TXT | Rtype::ANY => answer.records.extend(notes(name, node, ttl).map(AnswerRecord::from)),
            Rtype::A | Rtype::AAAA => answer.extra = self.notes(name, node, ttl),
            _ => {}
        }
        Some(answer)
    }

    /// `TAG.SERVICE.service.consul`
    fn service(
        &mut self,
        name: &DomainName,
        zone: &DomainName,
        kind: Rtype,
        asked: (&str, Option<&str>),
    ) -> Option<Answer> {
        let (service, tag) = asked;
        let (catalog, settings) = (self.context.state.catalog(), self.context.settings);
        let (mut luck, authorizer) = (StdRng::from_rng(&mut self.luck), self.context.authorizer);
        // A service with an elected leader has no other instance with that tag, so the others need no look.
        let is_leader_tag = tag.is_some_and(|tag| tag.eq_ignore_ascii_case(LEADER_TAG));
        let leader = if is_leader_tag { self.context.state.leader_of(service) } else { None };
        let others =
            leader.is_none().then(|| catalog.shuffled_instances(service, move |bound| luck.random_range(..bound)));
        let tagged = |row: &&ServiceRow| {
            tag.is_none_or(|tag| row.service.tags.iter().any(|service_tag| service_tag.eq_ignore_ascii_case(tag)))
        };
        let worst = if settings.dns.only_passing { CheckStatus::Passing } else { CheckStatus::Warning };
        let rows =
            leader.map(|row| &**row).into_iter().chain(others.into_iter().flatten().map(|row| &**row).filter(tagged));
        let instances = rows.filter(|row| authorizer.instance(row)).filter_map(|row| instance(catalog, row, worst));
        // The name of a service in the mesh begins with a zero byte, which the TTL's setting does not have.
        self.instances(name, zone, kind, settings.dns.service_ttl(service.trim_start_matches('\0')), instances)
    }

    /// `QUERY.query.consul`
    fn query(&mut self, name: &DomainName, zone: &DomainName, kind: Rtype, query: &str) -> Option<Answer> {
        // Resolvers can change the case of letters, and templates use parts of the name.
        let query = prepared_query::resolve(self.context.state, &query.to_ascii_lowercase()).ok().flatten()?;
        let answer = self.execute(name, zone, kind, &query);
        // Only the name in the question fails over, and no alias that it leads to.
        if answer.is_none() && self.followed.len() == 1 && query.service.failover != Default::default() {
            self.failover = Some(query.into());
        }
        answer
    }

    fn execute(&mut self, name: &DomainName, zone: &DomainName, kind: Rtype, query: &Query) -> Option<Answer> {
        let (state, settings) = (self.context.state, self.context.settings);
        let ttl = prepared_query::ttl(&query.dns).ok().flatten();
        let ttl = ttl.unwrap_or_else(|| settings.dns.service_ttl(&query.service.service));
        self.local |= query.service.near == near::CLIENT;
        let rows = prepared_query::find(state, &query.service, self.source, &mut self.luck);
        // The query has already decided which checks count.
        let context = self.context;
        // A query with a token of its own finds what that token may see, instead of what the client may.
        let query_authorizer = (!query.token.is_empty())
            .then(|| context.access.authorizer_or_deny(state, &query.token, &FilteredByAclFlag::default()));
        let rows = rows.into_iter().filter(|row| query_authorizer.as_ref().unwrap_or(context.authorizer).instance(row));
        let instances = rows.filter_map(|row| instance(state.catalog(), row, CheckStatus::Critical));
        self.instances(name, zone, kind, ttl, instances)
    }

    /// The records of instances, up to the limit. `None` if there are no instances.
    fn instances(
        &mut self,
        name: &DomainName,
        zone: &DomainName,
        kind: Rtype,
        ttl: u32,
        instances: impl Iterator<Item = WeightedInstance<'a>>,
    ) -> Option<Answer> {
        let mut instances = instances.peekable();
        instances.peek()?;
        let mut answer = ours(OptRcode::NOERROR);
        match kind {
            Rtype::SRV => self.add_srv_records(name, zone, ttl, instances, &mut answer),
            Rtype::A | Rtype::AAAA | Rtype::ANY | Rtype::TXT | Rtype::CNAME => {
                answer.records =
                    self.addresses(name, kind, ttl, instances).into_iter().map(AnswerRecord::from).collect();
            }
            _ => {}
        }
        if answer.records.is_empty() {
            answer.authority.push(self.start(zone));
        }
        Some(answer)
    }

    /// The distinct addresses of instances. If there are none, the first alias, because a name can have only one
    /// `CNAME`.
    fn addresses(
        &mut self,
        name: &DomainName,
        kind: Rtype,
        ttl: u32,
        instances: impl Iterator<Item = WeightedInstance<'a>>,
    ) -> Vec<DnsRecord> {
        let limit = self.context.settings.dns.a_record_limit;
        let max_records = if limit == 0 { self.max_records } else { self.max_records.min(limit) };
        let (mut seen, mut records, mut alias) = (BTreeSet::new(), Vec::new(), None);
        for instance in instances {
            match endpoint_of(&instance, name, kind, self.context.translate) {
                Some(HostAddress::At(address)) => {
                    if let Some(record) = address_record(name, kind, address, ttl).filter(|_| seen.insert(address)) {
                        records.push(record);
                    }
                }
                Some(HostAddress::Alias(to)) => alias = alias.or(Some(to)),
                None => {}
            }
            if records.len() == max_records {
                break;
            }
        }
        match alias {
            Some(to) if records.is_empty() => self.reach(name, kind, Some(HostAddress::Alias(to)), ttl),
            _ => records,
        }
    }

    /// Adds an `SRV` record for each instance, with the addresses of its target.
    fn add_srv_records(
        &mut self,
        name: &DomainName,
        zone: &DomainName,
        ttl: u32,
        instances: impl Iterator<Item = WeightedInstance<'a>>,
        answer: &mut Answer,
    ) {
        let datacenter = &self.context.settings.datacenter;
        let translate = self.context.translate;
        let mut seen = BTreeSet::new();
        let mut metadata_bytes: usize = 0;
        for instance in instances {
            let WeightedInstance { row, node, weight } = instance;
            let node_name = names::within(zone.as_slice(), &[&node.name, "node", datacenter]);

            // Choose the target. Its node's name serves if that is valid in DNS, and leads to the right address.
            let Some(endpoint) = endpoint_of(&instance, name, Rtype::SRV, translate) else { continue };
            let uses_node_address = own_address(row, name, Rtype::SRV, translate).is_none();
            let target = match &endpoint {
                HostAddress::Alias(to) => Some(to.clone()),
                HostAddress::At(_) if uses_node_address && node_name.is_some() => node_name.clone(),
                HostAddress::At(address) => {
                    names::within(zone.as_slice(), &[&names::hexadecimal(*address), "addr", datacenter])
                }
            };
            let Some(target) = target else { continue };
            let port = port_of(row, translate);
            if !seen.insert((target.clone(), port)) {
                continue;
            }

            // Add the record, with the addresses that save the client a second question.
            let addresses = match endpoint {
                HostAddress::At(address) => address_record(&target, Rtype::ANY, address, ttl).into_iter().collect(),
                HostAddress::Alias(_) => self.follow(&target),
            };
            let weight = u16::try_from(weight).unwrap_or(u16::MAX);
            let record = record(name, ttl, Srv::new(SRV_PRIORITY, weight, port, target).into());
            answer.records.push(AnswerRecord { record, addresses });

            // Each instance repeats the metadata of its node. Once they fit into no message, all of them are dropped.
            if metadata_bytes <= usize::from(u16::MAX)
                && let Some(node_name) = node_name
            {
                let notes = self.notes(&node_name, node, ttl);
                for note in &notes {
                    metadata_bytes += note.data().rdlen(false).map_or(0, usize::from);
                }
                answer.extra.extend(notes);
            }
            if answer.records.len() == self.max_records {
                break;
            }
        }
    }

    /// `7f000001.addr.consul`
    fn address(&self, name: &DomainName, kind: Rtype, address: IpAddr) -> Answer {
        let ttl = self.context.settings.dns.node_ttl;
        let mut answer = ours(OptRcode::NOERROR);
        match address_record(name, kind, address, ttl) {
            Some(record) => answer.records.push(record.into()),
            None => answer.extra.extend(address_record(name, Rtype::ANY, address, ttl)),
        }
        answer
    }

    /// Answers a reverse lookup with the node that has the address, or else with a service that has it.
    fn owner(&self, name: &DomainName, kind: Rtype) -> Option<Answer> {
        let address = reverse_lookup(name, kind)?;
        let (catalog, settings) = (self.context.state.catalog(), self.context.settings);
        let node = || {
            catalog
                .nodes_at(address)
                .find(|row| self.context.authorizer.node(&row.node.name))
                .map(|row| (&row.node.name, "node"))
        };
        let service = || {
            catalog
                .services_at(address)
                .find(|row| self.context.authorizer.instance(row))
                .map(|row| (&row.service.name, "service"))
        };
        let (owner, what) = node().or_else(service)?;
        let owner = names::within(settings.zones[0].as_slice(), &[owner, what, &settings.datacenter])?;
        Some(Answer { records: vec![record(name, 0, Ptr::new(owner).into()).into()], ..ours(OptRcode::NOERROR) })
    }

    /// The records of a zone itself.
    fn zone(&mut self, zone: &DomainName, kind: Rtype) -> Answer {
        let (catalog, settings) = (self.context.state.catalog(), self.context.settings);
        let ttl = settings.dns.node_ttl;
        let well = |row: &&ServiceRow| {
            catalog.checks_of(&row.node_name, &row.service.id).all(|check| check.check.status != CheckStatus::Critical)
        };
        let mut servers: Vec<&ServiceRow> = {
            let servers = catalog.instances("consul").map(|row| &**row);
            servers.filter(|row| well(row) && self.context.authorizer.instance(row)).collect()
        };
        servers.shuffle(&mut self.luck);
        let (mut names, mut addresses) = (Vec::new(), Vec::new());
        for row in servers.into_iter().take(DNS_NAME_SERVERS) {
            let server = names::within(zone.as_slice(), &[&row.node_name, "node", &settings.datacenter]);
            let (Some(server), Some(node)) = (server, catalog.node(&row.node_name)) else { continue };
            if let Some(HostAddress::At(address)) = endpoint_of_node(&node.node, Rtype::ANY, self.context.translate) {
                addresses.extend(address_record(&server, Rtype::ANY, address, ttl));
            }
            names.push(record(zone, ttl, Ns::new(server).into()));
        }
        let answer = Answer { extra: addresses, ..ours(OptRcode::NOERROR) };
        match kind {
            Rtype::NS => Answer { records: names.into_iter().map(AnswerRecord::from).collect(), ..answer },
            _ => Answer { records: vec![self.start(zone).into()], authority: names, ..answer },
        }
    }

    /// The zone's `SOA` record. Every answer without records contains it. It says how long the answer is valid.
    fn start(&self, zone: &DomainName) -> DnsRecord {
        let soa = &self.context.settings.dns.soa;
        let [server, mail] =
            ["ns", "hostmaster"].map(|name| names::within(zone.as_slice(), &[name]).unwrap_or_else(|| zone.clone()));
        let [refresh, retry, expire, min_ttl] = [soa.refresh, soa.retry, soa.expire, soa.min_ttl].map(Ttl::from_secs);
        let data = Soa::new(server, mail, Serial(self.context.now as u32), refresh, retry, expire, min_ttl);
        record(zone, soa.min_ttl, data.into())
    }

    /// The records that lead from a name to an address.
    fn reach(&mut self, name: &DomainName, kind: Rtype, endpoint: Option<HostAddress>, ttl: u32) -> Vec<DnsRecord> {
        match endpoint {
            Some(HostAddress::At(address)) => address_record(name, kind, address, ttl).into_iter().collect(),
            Some(HostAddress::Alias(to)) => {
                let mut records = vec![record(name, ttl, Cname::new(to.clone()).into())];
                records.extend(if kind == Rtype::CNAME { Vec::new() } else { self.follow(&to) });
                records
            }
            None => Vec::new(),
        }
    }

    /// The records of an alias: from the state if it is in our zones, or else from what other name servers have said.
    /// An alias that they have not been asked about is noted in `unknown`.
    fn follow(&mut self, alias: &DomainName) -> Vec<DnsRecord> {
        if self.followed.len() > limits::DNS_ALIAS_STEPS || self.followed.contains(alias) {
            return Vec::new();
        }
        self.followed.push(alias.clone());
        let found = match self.name(alias, Rtype::ANY) {
            Some(answer) => answer
                .records
                .into_iter()
                .map(|found| found.record)
                .filter(|record| record.rtype() != Rtype::TXT)
                .collect(),
            None => {
                let known = self.context.aliases.get(alias);
                if known.is_none() && self.unknown.len() < DNS_ALIASES && !self.unknown.contains(alias) {
                    self.unknown.push(alias.clone());
                }
                known.cloned().unwrap_or_default()
            }
        };
        self.followed.pop();
        found
    }

    /// The `TXT` records of a node. The operator can restrict them to explicit questions.
    fn notes(&self, name: &DomainName, node: &Node, ttl: u32) -> Vec<DnsRecord> {
        if self.context.settings.dns.node_meta_txt { notes(name, node, ttl).collect() } else { Vec::new() }
    }
}

fn ours(code: OptRcode) -> Answer {
    Answer { authoritative: true, ..Answer::only(code) }
}

fn record(name: &DomainName, ttl: u32, data: DnsRecordData) -> DnsRecord {
    DnsRecord::new(name.clone(), Class::IN, Ttl::from_secs(ttl), data)
}

/// The record for an address. `None` if the client requested the other address type.
fn address_record(name: &DomainName, kind: Rtype, address: IpAddr, ttl: u32) -> Option<DnsRecord> {
    let data = match address {
        _ if kind == Rtype::CNAME => return None,
        IpAddr::V4(address) if kind != Rtype::AAAA => A::new(address).into(),
        IpAddr::V6(address) if kind != Rtype::A => Aaaa::new(address).into(),
        _ => return None,
    };
    Some(record(name, ttl, data))
}

/// Returns an instance if none of its checks is worse than `worst`.
fn instance<'a>(catalog: &'a Catalog, row: &'a ServiceRow, worst: CheckStatus) -> Option<WeightedInstance<'a>> {
    let checks = catalog.checks_of(&row.node_name, &row.service.id);
    let status = checks.map(|check| check.check.status).max().unwrap_or(CheckStatus::Passing);
    let weights = row.service.weights;
    let weight = if status == CheckStatus::Passing { weights.passing } else { weights.warning };
    let node = &catalog.node(&row.node_name)?.node;
    (status <= worst).then_some(WeightedInstance { row, node, weight })
}

/// The port of an instance. With `wan`, that of its WAN address, if it has one.
fn port_of(row: &ServiceRow, wan: bool) -> u16 {
    match row.service.tagged_addresses.get("wan") {
        Some(address) if wan && address.port > 0 => address.port,
        _ => row.service.port,
    }
}

/// The address of an instance, or else of its node.
fn endpoint_of(instance: &WeightedInstance<'_>, name: &DomainName, kind: Rtype, wan: bool) -> Option<HostAddress> {
    own_address(instance.row, name, kind, wan)
        .map_or_else(|| endpoint_of_node(instance.node, kind, wan), parse_endpoint)
}

/// As in Consul, an address that is the `name` in the question counts as none. It would be an alias for itself.
fn own_address<'a>(row: &'a ServiceRow, name: &DomainName, kind: Rtype, wan: bool) -> Option<&'a str> {
    let service = &row.service;
    let address =
        tagged(kind, wan, |tag| Some(&service.tagged_addresses.get(tag)?.address)).unwrap_or(&service.address);
    let is_loop = matches!(parse_endpoint(address), Some(HostAddress::Alias(to)) if to == *name);
    (!address.is_empty() && !is_loop).then_some(address)
}

fn endpoint_of_node(node: &Node, kind: Rtype, wan: bool) -> Option<HostAddress> {
    parse_endpoint(tagged(kind, wan, |tag| node.tagged_addresses.get(tag)).unwrap_or(&node.address))
}

/// The tagged address that replaces the usual one: that for the WAN, or that of the type which the client requests.
fn tagged<'a>(kind: Rtype, wan: bool, get: impl Fn(&str) -> Option<&'a String>) -> Option<&'a String> {
    let (of_wan, of_lan) = match kind {
        Rtype::A => (Some("wan_ipv4"), Some("lan_ipv4")),
        Rtype::AAAA => (Some("wan_ipv6"), Some("lan_ipv6")),
        _ => (None, None),
    };
    if !wan {
        return of_lan.and_then(get);
    }
    let get = |tag: &str| get(tag).filter(|address| !address.is_empty());
    let fits = |address: &&String| address.parse().map_or(true, |ip: IpAddr| ip.is_ipv6() == (kind == Rtype::AAAA));
    // Prefer `wan` if it is a name or has the requested IP version. Then try that version's WAN address, `wan` of any
    // version, and that version's LAN address.
    get("wan").filter(fits).or_else(|| of_wan.and_then(get)).or_else(|| get("wan")).or_else(|| of_lan.and_then(get))
}

fn parse_endpoint(text: &str) -> Option<HostAddress> {
    text.parse().ok().map(HostAddress::At).or_else(|| names::absolute(text).map(HostAddress::Alias))
}

/// The metadata of a node as `TXT` records: `key=value` (RFC 1464). If the key begins with `rfc1035-`, only the value.
fn notes(name: &DomainName, node: &Node, ttl: u32) -> impl Iterator<Item = DnsRecord> {
    node.meta.iter().filter_map(move |(key, value)| {
        let ready = key.get(..8).is_some_and(|start| start.eq_ignore_ascii_case("rfc1035-"));
        let text = if ready { value.clone() } else { format!("{}={value}", quoted(key)) };
        let text = Txt::<Bytes>::build_from_slice(text.as_bytes()).ok()?;
        Some(record(name, ttl, text.into()))
    })
}

/// In RFC 1464, the first `=` without a backquote before it ends the key.
fn quoted(key: &str) -> String {
    key.replace('`', "``").replace('=', "`=")
}
