//! The four-letter words, which come in place of the first frame. They need no token, so they show only counts.

use super::Service;
use super::metrics::Traffic;
use crate::state::{FACTS_VERSION, State};

/// Clients read the version to choose their features. The Go client demands a date, and builds of quorate have none.
const VERSION: &str = "3.9.0-quorate, built on 01/01/1970 00:00 UTC";
const NOT_SERVING: &str = "This ZooKeeper instance is not currently serving requests\n";

/// `None` if the bytes are no word, and so a length.
pub(super) fn answer(service: &Service, word: [u8; 4]) -> Option<String> {
    let (store, word) =
        (service.store(), str::from_utf8(&word).ok().filter(|_| word.iter().all(u8::is_ascii_lowercase))?);
    let (zxid, counts) = store.here(|state| (state.zookeeper().zxid(), state.zookeeper().counts()));
    let Traffic { connections, outstanding, received, sent, latency: (shortest, mean, longest) } =
        service.counters.traffic();
    let (mode, nodes) = (mode(service), counts.nodes);
    let is_serving =
        store.knows_leader() && !store.awaits_restore() && store.here(State::cluster_version) >= FACTS_VERSION;
    Some(match word {
        "ruok" => "imok".into(),
        "isro" => if is_serving && !store.here(State::delays_zookeeper) { "rw" } else { "null" }.into(),
        "envi" => format!("Environment:\nzookeeper.version={VERSION}\nquorate.version={}\n", store.identity().version),
        "conf" => format!(
            "clientPort={}\nminSessionTimeout={}\nmaxSessionTimeout={}\n",
            service.port,
            service.settings.min_session_timeout.as_millis(),
            service.settings.max_session_timeout.as_millis(),
        ),
        "srvr" | "stat" | "mntr" if !is_serving => NOT_SERVING.into(),
        "srvr" | "stat" => format!(
            "Zookeeper version: {VERSION}\n{}Latency min/avg/max: {shortest}/{mean:.4}/{longest}\nReceived: {received}\n\
             Sent: {sent}\nConnections: {connections}\nOutstanding: {outstanding}\nZxid: {zxid:#x}\nMode: {mode}\n\
             Node count: {nodes}\n",
            if word == "stat" { "Clients:\n\n" } else { "" },
        ),
        "mntr" => {
            let own = [
                ("version", VERSION.to_owned()),
                ("server_state", mode.into()),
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
            let followers = (mode == "leader").then(|| ("synced_followers", followers(service).to_string()));
            own.into_iter().chain(followers).map(|(name, value)| format!("zk_{name}\t{value}\n")).collect()
        }
        _ => format!("{word} is not executed because it is not in the whitelist.\n"),
    })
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

/// The other voters that answer the leader.
fn followers(service: &Service) -> usize {
    let (raft, own) = (service.store().raft(), service.store().identity().id);
    let alive = raft.alive();
    raft.voters().iter().filter(|(id, _)| *id != own && alive.contains(id)).count()
}
