//! The four-letter words, which come in place of the first frame. They carry no token. So everybody gets the
//! counts, and the token of the certificate or the default token decides about the lists.

use super::Service;
use super::metrics::Traffic;
use crate::budget::{Permit, Resource};
use crate::error::Result;
use crate::limits;
use crate::opaque::Opaque;
use crate::state::{FACTS_VERSION, State};
use crate::store::zookeeper::Client;

/// Clients read the version to choose their features. The Go client demands a date, and builds of quorate have none.
const VERSION: &str = "3.9.0-quorate, built on 01/01/1970 00:00 UTC";
const NOT_SERVING: &str = "This ZooKeeper instance is not currently serving requests\n";

/// The response, with the permit for its memory.
pub(super) async fn respond(service: &Opaque<Service>, word: String, client: Client) -> Result<(String, Permit)> {
    let is_long = matches!(word.as_str(), "cons" | "dump" | "stat" | "wchs");
    let shared = service.clone();
    let work = move || {
        let response = render(&shared, &word, &client);
        let permit =
            if is_long { client.account.acquire_now(Resource::Answers, response.len())? } else { Permit::default() };
        Ok((response, permit))
    };
    service.compute(is_long, work).await?
}

fn render(service: &Service, word: &str, client: &Client) -> String {
    let store = service.store();
    let may_inspect = service.nodes.may_inspect(client);
    let (zxid, counts) = store.here(|state| (state.zookeeper().zxid(), state.zookeeper().counts()));
    let Traffic { connections, outstanding, received, sent, latency: (shortest, mean, longest) } =
        service.counters.traffic();
    let (mode, nodes) = (mode(service), counts.nodes);
    let is_serving =
        store.knows_leader() && !store.awaits_restore() && store.here(State::cluster_version) >= FACTS_VERSION;
    match word {
        "ruok" => "imok".into(),
        "isro" => if is_serving && !store.here(State::delays_zookeeper) { "rw" } else { "null" }.into(),
        "envi" => format!("Environment:\nzookeeper.version={VERSION}\nquorate.version={}\n", store.identity().version),
        "conf" => format!(
            "clientPort={}\nminSessionTimeout={}\nmaxSessionTimeout={}\n",
            service.port,
            service.settings.min_session_timeout.as_millis(),
            service.settings.max_session_timeout.as_millis(),
        ),
        "srvr" | "stat" | "mntr" | "cons" | "dump" | "wchs" if !is_serving => NOT_SERVING.into(),
        "cons" | "dump" if !may_inspect => format!("{word} is not executed because it needs operator = \"read\".\n"),
        "cons" => list_connections(service, true) + "\n",
        "dump" => store.here(|state| dump(service, client, state)),
        "wchs" => format!(
            "{} connections watching {} paths\nTotal watches:{}\n",
            service.nodes.watching_connections(),
            service.nodes.watched_paths(),
            service.nodes.watches(),
        ),
        "srvr" | "stat" => format!(
            "Zookeeper version: {VERSION}\n{}Latency min/avg/max: {shortest}/{mean:.4}/{longest}\nReceived: {received}\n\
             Sent: {sent}\nConnections: {connections}\nOutstanding: {outstanding}\nZxid: {zxid:#x}\nMode: {mode}\n\
             Node count: {nodes}\n",
            match word {
                "stat" if may_inspect => format!("Clients:\n{}\n", list_connections(service, false)),
                "stat" => "Clients:\n\n".into(),
                _ => String::new(),
            },
        ),
        "mntr" => {
            let own = [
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
            own.into_iter().chain(others).map(|(name, value)| format!("zk_{name}\t{value}\n")).collect()
        }
        _ => format!("{word} is not executed because it is not in the whitelist.\n"),
    }
}

fn mode(service: &Service) -> &'static str {
    let (store, voters) = (service.store(), service.store().raft().voters());
    match () {
        () if voters.iter().all(|(id, _)| *id != store.identity().id) => "observer",
        () if voters.len() == 1 => "standalone",
        () if store.leads() => "leader",
        () => "follower",
    }
}

/// The fields of `mntr` about open files, where the operating system tells them.
fn files(service: &Service) -> Vec<(&'static str, usize)> {
    let Some(usage) = service.world.spawn.usage() else { return Vec::new() };
    vec![
        ("open_file_descriptor_count", usage.open_files as usize),
        ("max_file_descriptor_count", service.context.machine.disk.open_files()),
    ]
}

/// The fields of `mntr` about the other servers. Only the leader knows which of them answer.
fn ensemble(service: &Service, mode: &str) -> Vec<(&'static str, usize)> {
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

fn list_connections(service: &Service, with_sessions: bool) -> String {
    bounded(service.connections.list().iter().map(|connection| connection.line(with_sessions)))
}

/// The sessions of the whole cluster, and their ephemeral nodes.
fn dump(service: &Service, client: &Client, state: &State) -> String {
    let namespace = state.zookeeper();
    let sessions = namespace.sessions().map(|it| format!("{:#x}\t{}ms\n", it.id, it.timeout.as_millis()));
    let paths = |session| service.nodes.visible_ephemerals(client, state, session).into_iter().flatten();
    let owners = Vec::from_iter(namespace.sessions().map(|it| it.id).filter(|id| paths(*id).next().is_some()));
    let lines = |id: i64| std::iter::once(format!("{id:#x}:\n")).chain(paths(id).map(|path| format!("\t{path}\n")));
    format!(
        "SessionTracker dump:\nGlobal Sessions({}):\n{}ephemeral nodes dump:\nSessions with Ephemerals ({}):\n{}",
        namespace.counts().sessions,
        bounded(sessions),
        owners.len(),
        bounded(owners.iter().copied().flat_map(lines)),
    )
}

fn bounded(lines: impl Iterator<Item = String>) -> String {
    let mut text = String::new();
    for line in lines {
        if text.len() + line.len() > limits::ZOOKEEPER_LISTING {
            return text + "(truncated)\n";
        }
        text += &line;
    }
    text
}
