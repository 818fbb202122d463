//! Generated requests for the whole API, through any node. The reference model must explain every answer.
//!
//! The crate `quorate-model` has the generator, the model and the checker. Here they meet the run.

use std::net::SocketAddr;
use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use async_trait::async_trait;
use futures_util::future::join_all;
use hyper::Method;
use quorate_model::{Generator, History, Serial};
use serde_json::{Value, json};

use super::{About, Calm, Client, Shared, Workload};
use crate::check::{Report, Verdict, Violation};
use crate::node::{ETCD, MANAGEMENT, Setup, ZOOKEEPER};
use crate::reached;
use crate::record::evidence::Evidence;
use crate::rng::Rng;
use crate::trace;

/// The first clients only read, and wait for changes.
const WATCHERS: u32 = 2;
/// How long a fault, or the start of the cluster, can still delay answers.
const AFTERMATH: Duration = Duration::from_secs(10);
/// How long the clients go on in the calm phase.
const CALM: Duration = Duration::from_secs(5);
/// Longer than any of their requests takes.
const SOON: Duration = Duration::from_secs(30);

/// What the seed drew, and what came of it.
pub struct Generated {
    /// The longest pause of a client, in milliseconds.
    pub pause: u64,
    /// Whether there are no faults and no other clients.
    pub alone: bool,
    seed: u64,
    /// How many clients are at work.
    playing: AtomicU32,
    run: OnceLock<(quorate_model::Setup, Arc<Generator>, Arc<History>)>,
}

#[async_trait]
impl Workload for Generated {
    fn draw(seed: u64) -> Self {
        let pause = *Rng::named(seed, "generated").pick(&[20, 60, 150]);
        Generated { pause, alone: false, seed, playing: AtomicU32::new(0), run: OnceLock::new() }
    }

    fn about(&self) -> About {
        About {
            name: "generated",
            letter: "gen",
            what: "send random requests for the whole API, with old ids, indexes and tokens",
            verdict: "the model explained every answer",
            checkers: &[("model", "every answer is that of a reference model, which replays the committed log")],
        }
    }

    fn clients(&self) -> u32 {
        WATCHERS + 3
    }

    fn drawn(&self) -> String {
        format!("which pause for up to {} ms", self.pause)
    }

    fn configure(&self, setup: &mut Setup) {
        setup.etcd |= self.alone;
        setup.zookeeper |= self.alone;
    }

    async fn play(&self, client: Client) {
        if self.alone {
            client.world.sleep(AFTERMATH).await;
        }
        self.playing.fetch_add(1, Ordering::Relaxed);
        let watches = client.player.nth <= WATCHERS;
        self.send(client, watches, Client::goes_on).await;
        self.playing.fetch_sub(1, Ordering::Relaxed);
    }

    /// The model ends here, before other audits rebuild the cluster.
    async fn audit(&self, calm: &Calm) -> Result<(), String> {
        let has_ended = || self.playing.load(Ordering::Relaxed) == 0;
        calm.until(SOON, || has_ended().then_some(()).ok_or("a generated request does not end".into())).await?;
        let end = trace::now() + CALM;
        join_all((0..4).map(|nth| self.send(calm.client(), nth < WATCHERS, move |_| trace::now() < end))).await;
        calm.shared.hosts[0].history.close();
        let retry = calm.retry(SOON);
        while retry.again(end_sessions(calm.client()).await).await? {}
        if self.alone {
            let wrong = serial(&calm.client(), true).run(SocketAddr::new(calm.nodes[0].ip(), ZOOKEEPER)).await;
            wrong.iter().for_each(|text| contradict(&calm.shared, text));
        }
        Ok(())
    }

    fn check(&self, _: &Evidence, report: &mut Report) {
        let Some((setup, _, history)) = self.run.get() else { return };
        let wrong = |first: &quorate_model::Violation| {
            let (invariant, text) = guarantee(&first.text);
            let sentence = format!("at {:?}, {text}", first.at);
            Verdict::Violation(Violation { invariant, sentence, proof: Vec::new(), context: Vec::new() })
        };
        report.add("model", None, history.check(setup).first().map_or(Verdict::Ok, wrong));
    }

    fn counts(&self) -> Vec<(&'static str, u64)> {
        vec![("answers judged by the model", self.run.get().map_or(0, |(.., history)| history.answers().1 as u64))]
    }
}

impl Generated {
    fn start(&self, Shared { setup, hosts, .. }: &Shared) -> (quorate_model::Setup, Arc<Generator>, Arc<History>) {
        let setup = known(setup, self.alone);
        let mut rng = Rng::named(self.seed, "generated/operations");
        let generator = Generator::new(&setup, || rng.u64());
        (setup, generator.into(), hosts[0].history.clone())
    }

    async fn send(&self, mut client: Client, watches: bool, goes_on: impl Fn(&mut Client) -> bool) {
        let shared = client.shared.clone();
        let (_, generator, history) = self.run.get_or_init(|| self.start(&shared));
        let mut own = quorate_model::Client::new(client.world.clone(), generator.clone(), history.clone(), watches);
        let undisturbed_since = |moment: Duration| shared.is_undisturbed_since(moment.saturating_sub(AFTERMATH));
        while goes_on(&mut client) {
            let node = client.http.server();
            let server = if shared.is_agent(node) { shared.nodes[0] } else { node };
            let answered = own.step([node, SocketAddr::new(server.ip(), ETCD)], &undisturbed_since).await;
            if let Some(request) = &answered {
                let target = request.target();
                reached::answered(&request.method.parse::<Method>().expect("it was sent"), &target);
                crate::event!("generated", "{} {target}", request.method);
            }
            if let Some(question) = own.cached_question() {
                shared.asks_cache(&client.machine.name, node, &question);
            }
            if answered.is_none() || client.rng.chance(150) {
                client.turn();
            }
            client.pause(0, self.pause).await;
        }
    }
}

fn known(setup: &Setup, alone: bool) -> quorate_model::Setup {
    let management = setup.access.then(|| MANAGEMENT.into());
    quorate_model::Setup {
        management,
        etcd: setup.etcd,
        discovery_max_stale: setup.max_stale,
        history: setup.history,
        alone,
        misconfigured: setup.misconfigured.is_some(),
    }
}

/// The models that need no log. They use the first server.
pub fn serial(client: &Client, alone: bool) -> Serial {
    let server = client.shared.nodes[0];
    Serial::new(client.world.clone(), known(&client.shared.setup, alone), [server, SocketAddr::new(server.ip(), ETCD)])
}

/// Splits a finding of a model into the guarantee that it breaks, and the rest.
fn guarantee(finding: &str) -> (&'static str, &str) {
    let all = ["A1", "C5", "E1", "E5", "L5", "M3", "R1", "R2", "R3", "R4", "R6", "R7", "R8", "R10", "Z1", "Z2", "Z3"];
    let named = all.into_iter().find_map(|own| Some((own, finding.strip_prefix(own)?.strip_prefix(": ")?)));
    named.unwrap_or(("R1", finding))
}

/// Reports a finding of a model.
pub fn contradict(shared: &Shared, finding: &str) {
    let (invariant, text) = guarantee(finding);
    shared.contradict(invariant, text.into());
}

/// Other audits expect that no session is left. Leases run out by themselves.
async fn end_sessions(mut client: Client) -> Result<(), String> {
    for node in ["gen-a", "gen-b", "gen-c"] {
        client.put("/v1/catalog/deregister", json!({"Node": node})).await?;
        for session in client.get::<Vec<Value>>(&format!("/v1/session/node/{node}")).await? {
            client
                .put(&format!("/v1/session/destroy/{}", session["ID"].as_str().unwrap_or_default()), Value::Null)
                .await?;
        }
    }
    Ok(())
}
