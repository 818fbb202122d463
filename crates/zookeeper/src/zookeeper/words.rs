//! The four-letter words, which come in place of the first frame. They carry no token. So everybody gets the
//! counts, and the token of the certificate or the default token decides about the lists.

use std::iter::once;

use super::ZooKeeperService;
use super::metrics::TrafficSnapshot;
use crate::budget::{BudgetAccount, BudgetPermit, BudgetResource};
use crate::error::Result;
use crate::limits;
use crate::opaque::Opaque;
use crate::state::{Key, State};
use crate::store::zookeeper::ZooKeeperCaller;

/// Clients read the version to choose their features. The Go client demands a date, and builds of quorate have none.
const VERSION: &str = "3.9.0-quorate, built on 01/01/1970 00:00 UTC";
const NOT_SERVING: &str = "This ZooKeeper instance is not currently serving requests\n";
const WORDS: &str = "conf, cons, dump, envi, isro, mntr, ruok, srvr, stat, wchc, wchp and wchs";

/// A response in chunks. The first is no larger than a connection's buffer, and those of lists are charged before they
/// are made.
pub(super) struct FourLetterWordResponse {
    account: BudgetAccount,
    pub chunks: Vec<(Vec<u8>, BudgetPermit)>,
}

impl FourLetterWordResponse {
    /// Adds a few lines, whatever the client's share is.
    fn push(&mut self, text: &str) {
        match self.chunks.last_mut() {
            // Some clients read only once, so a short response is one write.
            Some((chunk, _)) if chunk.len() + text.len() <= limits::ZOOKEEPER_WRITE => chunk.extend(text.bytes()),
            _ => self.chunks.push((text.into(), BudgetPermit::default())),
        }
    }

    /// Adds as many lines as [`limits::ZOOKEEPER_LISTING`] and the client's share allow.
    fn list(&mut self, lines: impl Iterator<Item = String>) {
        let mut listed = 0;
        for line in lines {
            listed += line.len();
            if listed > limits::ZOOKEEPER_LISTING || self.add_line(line.as_bytes()).is_err() {
                return self.push("(truncated)\n");
            }
        }
    }

    fn add_line(&mut self, line: &[u8]) -> Result<()> {
        match self.chunks.last_mut() {
            Some((chunk, _)) if chunk.len() + line.len() <= limits::ZOOKEEPER_WRITE => chunk.extend_from_slice(line),
            _ => {
                let capacity = line.len().max(limits::ZOOKEEPER_WRITE);
                let permit = self.account.acquire_now(BudgetResource::Responses, capacity)?;
                let mut chunk = Vec::with_capacity(capacity);
                chunk.extend_from_slice(line);
                self.chunks.push((chunk, permit));
            }
        }
        Ok(())
    }
}

pub(super) async fn respond(
    service: &Opaque<ZooKeeperService>,
    word: String,
    client: ZooKeeperCaller,
) -> Result<FourLetterWordResponse> {
    let is_long = matches!(word.as_str(), "cons" | "dump" | "stat" | "wchc" | "wchp" | "wchs");
    let shared = service.clone();
    let work = move || {
        let mut text = FourLetterWordResponse { account: client.account.clone(), chunks: Vec::new() };
        let end = render(&shared, &word, &client, &mut text);
        text.push(&end);
        text
    };
    service.compute(is_long, work).await
}

/// Adds the lists of a response to `text`, and returns what follows them.
fn render(
    service: &ZooKeeperService,
    word: &str,
    client: &ZooKeeperCaller,
    text: &mut FourLetterWordResponse,
) -> String {
    let store = service.store();
    let may_inspect = service.nodes.may_inspect(client);
    let (zxid, counts) = store.read_local(|state| (state.zookeeper().zxid(), state.zookeeper().counts()));
    let TrafficSnapshot { connections, outstanding, received, sent, latency: (shortest, mean, longest) } =
        service.counters.traffic();
    let (mode, nodes) = (mode(service), counts.nodes);
    let is_serving = store.knows_leader() && !store.awaits_restore() && store.read_local(State::is_current);
    match word {
        "ruok" => "imok".into(),
        "isro" => if is_serving && !store.read_local(State::delays_zookeeper) { "rw" } else { "null" }.into(),
        "envi" => format!(
            "Environment:\nzookeeper.version={VERSION}\nhost.name={}\nos.name={}\nos.arch={}\nquorate.version={}\n",
            store.identity().name,
            std::env::consts::OS,
            std::env::consts::ARCH,
            store.identity().version,
        ),
        "conf" => configuration(service),
        "srvr" | "stat" | "mntr" | "cons" | "dump" | "wchc" | "wchp" | "wchs" if !is_serving => NOT_SERVING.into(),
        "cons" | "dump" | "wchc" | "wchp" if !may_inspect => {
            format!("{word} is not executed because it needs operator = \"read\".\n")
        }
        "cons" => {
            list_connections(service, true, text);
            "\n".into()
        }
        "dump" => {
            store.read_local(|state| dump(service, client, state, text));
            String::new()
        }
        "wchc" | "wchp" => {
            store.read_local(|state| list_watches(service, client, state, word == "wchp", text));
            "\n".into()
        }
        "wchs" => format!(
            "{} connections watching {} paths\nTotal watches:{}\n",
            service.nodes.watching_connections(),
            service.nodes.watched_paths(),
            service.nodes.watches(),
        ),
        "srvr" | "stat" => {
            text.push(&format!("Zookeeper version: {VERSION}\n"));
            if word == "stat" {
                text.push("Clients:\n");
                if may_inspect {
                    list_connections(service, false, text);
                }
                text.push("\n");
            }
            format!(
                "Latency min/avg/max: {shortest}/{mean:.4}/{longest}\nReceived: {received}\nSent: {sent}\n\
                 Connections: {connections}\nOutstanding: {outstanding}\nZxid: {zxid:#x}\nMode: {mode}\n\
                 Node count: {nodes}\n"
            )
        }
        "mntr" => {
            let lines = [
                ("version", VERSION.to_owned()),
                ("server_state", mode.into()),
                ("uptime", service.world.clock.now().since(service.started).as_millis().to_string()),
                ("min_latency", shortest.to_string()),
                ("avg_latency", format!("{mean:.4}")),
                ("max_latency", longest.to_string()),
                ("packets_received", received.to_string()),
                ("packets_sent", sent.to_string()),
                ("num_alive_connections", connections.to_string()),
                ("outstanding_requests", outstanding.to_string()),
                ("znode_count", nodes.to_string()),
                ("ephemerals_count", counts.ephemeral.to_string()),
                ("watch_count", service.nodes.watches().to_string()),
                ("approximate_data_size", counts.bytes.to_string()),
                ("global_sessions", counts.sessions.to_string()),
            ];
            let others = files(service).into_iter().chain(ensemble(service, mode));
            let others = others.map(|(name, count)| (name, count.to_string()));
            lines.into_iter().chain(others).map(|(name, value)| format!("zk_{name}\t{value}\n")).collect()
        }
        _ => format!("{word} is not executed because quorate does not have it. It has {WORDS}.\n"),
    }
}

fn configuration(service: &ZooKeeperService) -> String {
    let settings = &service.settings;
    let secure_port = settings.tls.as_ref().map_or(-1, |_| i32::from(settings.tls_port.unwrap_or(service.port)));
    let [shortest, longest] = [settings.min_session_timeout, settings.max_session_timeout].map(|it| it.as_millis());
    // In ZooKeeper, the shortest timeout is two ticks.
    format!(
        "clientPort={}\nsecureClientPort={secure_port}\ntickTime={}\nmaxClientCnxns={}\n\
         minSessionTimeout={shortest}\nmaxSessionTimeout={longest}\n",
        service.port,
        shortest / 2,
        limits::ZOOKEEPER_CONNECTIONS_PER_CLIENT,
    )
}

fn mode(service: &ZooKeeperService) -> &'static str {
    let (store, voters) = (service.store(), service.store().raft().voters());
    match () {
        () if voters.iter().all(|(id, _)| *id != store.identity().id) => "observer",
        () if voters.len() == 1 => "standalone",
        () if store.leads() => "leader",
        () => "follower",
    }
}

/// The fields of `mntr` about open files, where the operating system tells them.
fn files(service: &ZooKeeperService) -> Vec<(&'static str, usize)> {
    let Some(usage) = service.world.spawn.usage() else { return Vec::new() };
    vec![
        ("open_file_descriptor_count", usage.open_files as usize),
        ("max_file_descriptor_count", service.context.machine.disk.open_files()),
    ]
}

/// The fields of `mntr` about the other servers. Only the leader knows which of them respond.
fn ensemble(service: &ZooKeeperService, mode: &str) -> Vec<(&'static str, usize)> {
    let raft = service.store().raft();
    let voters = raft.voters();
    let mut fields = vec![("quorum_size", voters.len())];
    if mode == "leader" {
        let learners = Vec::from_iter(raft.alive().into_iter().filter(|id| *id != service.store().identity().id));
        let followers = voters.iter().filter(|(id, _)| learners.contains(id)).count();
        fields.extend([
            ("learners", learners.len()),
            // The name of `learners` before ZooKeeper 3.6.
            ("followers", learners.len()),
            ("synced_followers", followers),
            ("synced_observers", learners.len() - followers),
        ]);
    }
    fields
}

fn list_connections(service: &ZooKeeperService, with_sessions: bool, text: &mut FourLetterWordResponse) {
    text.list(service.connections.list().iter().map(|connection| connection.line(with_sessions)));
}

/// Each path with its sessions, or each session with its paths.
fn list_watches(
    service: &ZooKeeperService,
    client: &ZooKeeperCaller,
    state: &State,
    by_path: bool,
    text: &mut FourLetterWordResponse,
) {
    let visible = |path: Key| {
        let path = String::from_utf8_lossy(path.as_bytes()).into_owned();
        service.nodes.may_see(client, state, &path).then_some(path)
    };
    if by_path {
        let paths = service.nodes.watches_by_path().filter_map(|(path, sessions)| Some((visible(path)?, sessions)));
        text.list(paths.flat_map(|(path, sessions)| {
            once(format!("{path}\n")).chain(sessions.into_iter().map(|id| format!("\t{id:#x}\n")))
        }));
    } else {
        text.list(service.nodes.watches_by_session().flat_map(|(id, paths)| {
            once(format!("{id:#x}\n")).chain(paths.filter_map(visible).map(|path| format!("\t{path}\n")))
        }));
    }
}

/// The sessions of the whole cluster, their ephemeral nodes, and the connections of this server.
fn dump(service: &ZooKeeperService, client: &ZooKeeperCaller, state: &State, text: &mut FourLetterWordResponse) {
    let namespace = state.zookeeper();
    text.push(&format!("SessionTracker dump:\nGlobal Sessions({}):\n", namespace.counts().sessions));
    text.list(namespace.sessions().map(|it| format!("{:#x}\t{}ms\n", it.id, it.timeout.as_millis())));
    let paths = |session| service.nodes.visible_ephemerals(client, state, session).into_iter().flatten();
    let owners = || namespace.sessions().map(|it| it.id).filter(|id| paths(*id).next().is_some());
    let lines = |id: i64| once(format!("{id:#x}:\n")).chain(paths(id).map(|path| format!("\t{path}\n")));
    text.push(&format!("ephemeral nodes dump:\nSessions with Ephemerals ({}):\n", owners().count()));
    text.list(owners().flat_map(lines));
    let connections = service.connections.list();
    text.push(&format!("Connections dump:\nConnections Sets (1)/({}):\n", connections.len()));
    text.list(connections.iter().map(|connection| connection.dump_line()));
}
