//! Golden scripts with registrations, questions and answers, and tests with invalid messages.
//!
//! ```text
//! node NAME ADDRESS [KEY=VALUE] [lan_ipv6=ADDRESS]…              metadata, and addresses with their tags
//! service NODE NAME [as=ID] [port=N] [address=A] [tags=a,b] [weights=5,2] [lan_ipv6=ADDRESS]…
//! check NODE ID STATUS [service=ID]
//! deregister NODE
//! query JSON                                                      stores a prepared query
//! configure HCL…                                                  changes the agent's default configuration
//! place NODE=MILLISECONDS…                                        the positions of nodes on a line
//! alias NAME ADDRESS                                              the address that other name servers know for this name
//! ask NAME [TYPE] [tcp] [edns=SIZE] [subnet=ADDRESS] [count]      `count` prints only the number of records of each type
//! ```
//! Answers are sorted, because instances come in random order.

use std::collections::BTreeMap;
use std::error::Error;
use std::fmt::Write as _;
use std::path::Path;

use domain::base::iana::Rtype;
use domain::base::name::ParsedName;
use domain::base::opt::ClientSubnet;
use domain::base::{Message, MessageBuilder};
use domain::rdata::ZoneRecordData;
use proptest::prelude::*;
use quorate_testkit::script::Arguments;

use super::answer::{AnswerContext, ExternalAliases, UpstreamNeed, answer};
use super::names;
use super::question::{DnsTransport, Question};
use super::settings::DnsSettings;
use super::wire::{DnsRecord, DomainName};
use crate::acl::{AccessControl, Authorizer};
use crate::config::{Config, Flags};
use crate::coordinate::Coordinate;
use crate::prepared_query;
use crate::state::catalog::{Check, CheckStatus, Node, Service, ServiceAddress, ServiceWeights};
use crate::state::{CatalogRegistration, Command, CommandEntry, LogTime, State};
use crate::world::real;

type Output = Result<String, Box<dyn Error>>;

struct Runner {
    state: State,
    settings: DnsSettings,
    aliases: ExternalAliases,
}

impl Runner {
    fn new() -> Runner {
        Runner { state: State::default(), settings: settings("").unwrap(), aliases: ExternalAliases::new() }
    }

    fn apply(&mut self, command: Command) -> Output {
        let entry = CommandEntry::new(LogTime(0), command);
        match self.state.apply(1, &entry, &mut Vec::new()).reply {
            Err(refusal) => Err(refusal.into()),
            Ok(_) => Ok(String::new()),
        }
    }

    /// Answers the bytes of a message.
    fn respond(&self, message: &[u8], way: DnsTransport, seed: u64) -> Option<(Vec<u8>, UpstreamNeed)> {
        let (settings, state, aliases) = (&self.settings, &self.state, &self.aliases);
        let (authorizer, access) = (&Authorizer::open(), &AccessControl::off(""));
        let client = Some([10, 0, 0, 1].into());
        let context = AnswerContext {
            settings,
            state,
            node: "n1",
            client,
            seed,
            now: 7,
            aliases,
            authorizer,
            access,
            translate: false,
            query: None,
        };
        match Question::read(message, way, &self.settings) {
            Ok(question) => {
                let reply = answer(&question, &context);
                Some((reply.alone, reply.better))
            }
            Err(reply) => reply.map(|reply| (reply, UpstreamNeed::Nothing)),
        }
    }
}

fn settings(hcl: &str) -> Result<DnsSettings, crate::error::Error> {
    let flags = Flags { dev: true, hcl: vec![hcl.into()], ..Flags::default() };
    let config = real::block_on(async |world| Config::load(&world, &flags).await).unwrap()?;
    DnsSettings::new(config.dns, &config.datacenter)
}

fn message(name: &str, kind: Rtype, datagram: Option<u16>, subnet: Option<ClientSubnet>) -> Vec<u8> {
    let mut message = MessageBuilder::new_bytes().question();
    message.header_mut().set_id(4711);
    message.push((name.parse::<DomainName>().unwrap(), kind)).unwrap();
    let mut message = message.additional();
    if let Some(size) = datagram {
        message
            .opt(|options| {
                options.set_udp_payload_size(size);
                subnet.map_or(Ok(()), |subnet| options.push(&subnet))
            })
            .unwrap();
    }
    message.finish().to_vec()
}

impl goldenscript::Runner for Runner {
    type Command = goldenscript::Command;

    fn run(&mut self, line: &goldenscript::Command, _: &goldenscript::Context) -> Output {
        let mut args = line.consume_args();
        let mut next = |what: &str| args.next_pos().map(str::to_owned).ok_or(format!("{what}?"));
        match line.name.as_str() {
            "configure" => {
                self.settings = settings(&next("what")?)?;
                Ok(String::new())
            }
            "node" => {
                let (name, address) = (next("name")?, next("address")?);
                let (tagged_addresses, meta) = pairs(&mut args);
                let node = Node { name, address, tagged_addresses, meta, ..Node::default() };
                self.apply(Command::Register(CatalogRegistration { node, ..CatalogRegistration::default() }.into()))
            }
            "service" => {
                let (node, name) = (next("node")?, next("name")?);
                let id = args.take_key("as").map_or(name.clone(), str::to_owned);
                let port = args.parse_key("port")?.unwrap_or(80);
                let address = args.take_key("address").map_or(String::new(), str::to_owned);
                let list = |text: &str| text.split(',').map(str::to_owned).collect::<Vec<String>>();
                let tags = args.take_key("tags").map_or(Vec::new(), list);
                let weights = match args.take_key("weights").map(list).as_deref() {
                    Some([passing, warning]) => ServiceWeights { passing: passing.parse()?, warning: warning.parse()? },
                    _ => ServiceWeights::default(),
                };
                let tagged = |(tag, address)| (tag, ServiceAddress { address, port });
                let tagged_addresses = pairs(&mut args).0.into_iter().map(tagged).collect();
                let service =
                    Service { id, name, tags, address, port, weights, tagged_addresses, ..Service::default() };
                self.apply(on(node, Some(service), Vec::new()))
            }
            "check" => {
                let (node, id, status) = (next("node")?, next("id")?, next("status")?);
                let status = match status.as_str() {
                    "passing" => CheckStatus::Passing,
                    "warning" => CheckStatus::Warning,
                    "critical" => CheckStatus::Critical,
                    other => return Err(format!("{other}?").into()),
                };
                let service_id = args.take_key("service").map_or(String::new(), str::to_owned);
                self.apply(on(node, None, vec![Check { id, status, service_id, ..Check::default() }]))
            }
            "query" => {
                let query = prepared_query::checked(serde_json::from_str(&next("what")?)?)?;
                let id = uuid::Uuid::from_u128(1 + self.state.queries().iter().count() as u128);
                self.apply(Command::QuerySet { id, new: true, query: query.into() })
            }
            "place" => {
                let at = |(node, distance): (&str, &str)| {
                    let mut at = Coordinate::default();
                    at.point[0] = distance.parse::<f64>().ok()? / 1000.0;
                    Some((node.to_owned(), at))
                };
                let coordinates = args.rest_key().into_iter().map(at).collect::<Option<_>>();
                self.apply(Command::Coordinates(coordinates.ok_or("where?")?))
            }
            "deregister" => self.apply(Command::Deregister { node: next("node")?, service: None, check: None }),
            "alias" => {
                let (name, address) = (names::absolute(&next("name")?).ok_or("no name")?, next("address")?);
                let data = domain::rdata::A::new(address.parse()?).into();
                let ttl = domain::base::record::Ttl::from_secs(1);
                let record = DnsRecord::new(name.clone(), domain::base::iana::Class::IN, ttl, data);
                self.aliases.insert(name, vec![record]);
                Ok(String::new())
            }
            "ask" => {
                let name = next("name")?;
                let words: Vec<String> = args.rest_pos().into_iter().map(str::to_owned).collect();
                let has = |wanted: &str| words.iter().any(|word| word == wanted);
                let way = if has("tcp") { DnsTransport::Tcp } else { DnsTransport::Udp };
                let kind = words.iter().find(|word| !["tcp", "count"].contains(&word.as_str()));
                let kind = kind.map_or(Ok(Rtype::A), |kind| kind.parse().map_err(|_| format!("{kind}?")))?;
                let subnet = args.parse_key("subnet")?.map(|client| ClientSubnet::new(32, 0, client));
                let message = message(&name, kind, args.parse_key("edns")?, subnet);
                args.reject_next()?;
                let (reply, better) = self.respond(&message, way, 1).ok_or("silence")?;
                let mut output = show(&reply, has("count"))?;
                match better {
                    UpstreamNeed::Nothing => {}
                    UpstreamNeed::Aliases(names) => {
                        names.iter().for_each(|name| writeln!(output, "unknown: {name}").unwrap())
                    }
                    UpstreamNeed::All => output.push_str("other name servers may know\n"),
                    UpstreamNeed::Failover(_) => output.push_str("other datacenters may know\n"),
                }
                Ok(output)
            }
            other => Err(format!("unknown command {other}").into()),
        }
    }
}

fn on(name: String, service: Option<Service>, checks: Vec<Check>) -> Command {
    let node = Node { name, ..Node::default() };
    Command::Register(CatalogRegistration { node, skip_node: true, service, checks }.into())
}

type Pairs = BTreeMap<String, String>;

/// Separates the tagged addresses from the other pairs.
fn pairs(args: &mut goldenscript::ArgumentConsumer<'_>) -> (Pairs, Pairs) {
    let pairs = args.rest_key().into_iter().map(|(key, value)| (key.to_owned(), value.to_owned()));
    let (tagged, others): (Pairs, Pairs) = pairs.partition(|(key, _)| key.starts_with("lan_"));
    (tagged, others)
}

fn show(reply: &[u8], count: bool) -> Output {
    let reply = Message::from_slice(reply)?;
    let header = reply.header();
    let mut output = header.rcode().to_string();
    for (set, flag) in [(header.aa(), " aa"), (header.tc(), " tc"), (header.ra(), " ra")] {
        output.push_str(if set { flag } else { "" });
    }
    if let Some(options) = reply.opt() {
        write!(output, " edns={}", options.udp_payload_size())?;
        if let Some(subnet) = options.opt().first::<ClientSubnet>() {
            write!(output, " scope={}", subnet.scope_prefix_len())?;
        }
    }
    output.push('\n');
    let sections =
        [("answer", reply.answer()?), ("authority", reply.authority()?), ("additional", reply.additional()?)];
    for (name, section) in sections {
        let mut lines = Vec::new();
        for record in section {
            let record = record?;
            if record.rtype() == Rtype::OPT {
                continue;
            }
            let (owner, ttl, kind) = (record.owner(), record.ttl().as_secs(), record.rtype());
            let data = record.into_record::<ZoneRecordData<_, ParsedName<_>>>()?.ok_or("unknown data")?;
            lines.push(if count { kind.to_string() } else { format!("{owner}. {ttl} {kind} {}", data.data()) });
        }
        lines.sort();
        for same in lines.chunk_by(|a, b| count && a == b) {
            let line = if count { format!("{} {}", same.len(), same[0]) } else { same[0].clone() };
            writeln!(output, "{name}: {line}")?;
        }
    }
    Ok(output)
}

macro_rules! scripts {
    ($($name:ident)*) => { $(
        #[test]
        fn $name() {
            let path = Path::new("src/dns/testscripts").join(stringify!($name));
            goldenscript::run(&mut Runner::new(), &path).unwrap();
        }
    )* };
}

scripts! { nodes services health sizes zones outside settings_in_force prepared_queries }

#[test]
fn the_limit_of_records_does_not_count_aliases() {
    let (mut runner, name) = (Runner::new(), |number| format!("n{number}.node.consul"));
    runner.settings = settings("dns_config { udp_answer_limit = 1 }").unwrap();
    for (number, address) in [name(1), name(2), "10.0.0.1".into()].into_iter().enumerate() {
        let node = Node { name: format!("n{number}"), address, ..Node::default() };
        runner.apply(Command::Register(CatalogRegistration { node, ..CatalogRegistration::default() }.into())).unwrap();
    }
    let script = format!("ask {}\n---\n", name(0));
    let output = goldenscript::generate(&mut runner, &script).unwrap();
    assert!(output.matches("CNAME").count() == 2 && output.contains("A 10.0.0.1"), "{output}");
}

/// A service with one instance on each of several nodes.
fn many(count: usize) -> Runner {
    let mut runner = Runner::new();
    for number in 0..count {
        let name = format!("n{number}");
        let node =
            Node { name: name.clone(), address: format!("10.0.{}.{}", number / 250, number % 250), ..Node::default() };
        runner.apply(Command::Register(CatalogRegistration { node, ..CatalogRegistration::default() }.into())).unwrap();
        let service = Service { id: "web".into(), name: "web".into(), port: 80, ..Service::default() };
        runner.apply(on(name, Some(service), Vec::new())).unwrap();
    }
    let query = serde_json::from_str(r#"{"Name": "mine", "Service": {"Service": "web", "Near": "_ip"}}"#).unwrap();
    let query = prepared_query::checked(query).unwrap().into();
    runner.apply(Command::QuerySet { id: uuid::Uuid::from_u128(1), new: true, query }).unwrap();
    runner
}

#[test]
fn each_instance_gets_its_share() {
    let runner = many(10);
    let asked = message("web.service.consul", Rtype::A, None, None);
    let mut first: BTreeMap<Vec<u8>, usize> = BTreeMap::new();
    for seed in 0..10_000 {
        let (reply, _) = runner.respond(&asked, DnsTransport::Udp, seed).unwrap();
        // The answer repeats the question. The address of the first record ends 16 bytes later.
        let end = asked.len() + 16;
        *first.entry(reply[end - 4..end].to_vec()).or_default() += 1;
    }
    assert_eq!(first.len(), 10);
    assert!(first.values().all(|times| (800..1200).contains(times)), "{first:?}");
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn an_answer_never_outgrows_what_the_asker_takes() {
    let runner = many(600);
    for kind in [Rtype::A, Rtype::SRV, Rtype::ANY] {
        for size in (0..6000).step_by(37) {
            let asked = message("web.service.consul", kind, Some(size), None);
            let (reply, _) = runner.respond(&asked, DnsTransport::Udp, 1).unwrap();
            let max_size = usize::from(size).max(512);
            assert!(reply.len() <= max_size, "{kind} {size}: {}", reply.len());
            // The answer uses the room. A record with its address takes at most 60 bytes. If the sizes differ, one more
            // record can be missing.
            assert!(size <= 512 || reply.len() + 120 > max_size, "{kind} {size}: {}", reply.len());
        }
    }
}

/// A valid question with some changed bytes, or random bytes.
fn hostile() -> impl Strategy<Value = Vec<u8>> {
    const NAMES: &[&str] = &[
        "web.service.consul",
        "n1.node.consul",
        "_web._tcp.consul",
        "7f000001.addr.consul",
        "1.0.0.10.in-addr.arpa",
        "consul",
        "mine.query.consul",
    ];
    let kinds = [Rtype::A, Rtype::AAAA, Rtype::SRV, Rtype::ANY, Rtype::TXT, Rtype::SOA, Rtype::NS, Rtype::PTR];
    let good = (prop::sample::select(NAMES), prop::sample::select(kinds.to_vec()), prop::option::of(any::<u16>()));
    let changes = prop::collection::vec((any::<prop::sample::Index>(), any::<u8>()), 0..4);
    let changed = (good, changes, any::<prop::sample::Index>()).prop_map(|((name, kind, size), changes, end)| {
        let subnet = size.map(|size| ClientSubnet::new(size as u8, 0, [10, 0, 0, 7].into()));
        let mut bytes = message(name, kind, size, subnet);
        changes.iter().for_each(|(at, byte)| *at.get_mut(&mut bytes) = *byte);
        bytes.truncate(bytes.len() - end.index(bytes.len()) / 8);
        bytes
    });
    prop_oneof![8 => changed, 1 => prop::collection::vec(any::<u8>(), 0..600)]
}

proptest! {
    #[test]
    fn any_message_is_answered_well_or_not_at_all(messages in prop::collection::vec(hostile(), 32), tcp: bool, seed: u64) {
        thread_local! { static RUNNER: Runner = many(40); }
        let way = if tcp { DnsTransport::Tcp } else { DnsTransport::Udp };
        for message in messages {
            let Some((reply, _)) = RUNNER.with(|runner| runner.respond(&message, way, seed)) else { continue };
            prop_assert_eq!(&reply[..2], &message[..2]);
            // Every record in the answer can be read again.
            prop_assert!(show(&reply, false).is_ok(), "{:?} {:?}", message, reply);
        }
    }
}
