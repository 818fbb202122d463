//! Runs the scripts in `testscripts/`. Each shows one behaviour and has its name. These are the commands:
//!
//! ```text
//! put KEY VALUE [flags=N] [cas=N]      delete KEY [cas=N]      delete-tree PREFIX
//! fenced LOCK FENCE "VERB ARGS"        a write with a fence; see `operation`
//!                                      all of these take id=NAME seq=N [ack=N] [born=N], a request id
//! WRITE under=LOCK:FENCE               any other write with a fence
//! get KEY      list PREFIX [after=KEY] reads
//! index [PREFIX]                       the index of a list, or of the table
//! acquire KEY SESSION [VALUE] [flags=N]         release KEY SESSION [VALUE] [flags=N] [fence=N]
//! lock KEY SESSION [wait=SECONDS]      call-off KEY SESSION asked=N      let-go KEY SESSION [fence=N]      pass
//! keep-history revisions=N [bytes=N]    history [SINCE]    at REVISION [PREFIX]        the history of the keys
//! queue KEY    due                     the waiters of a lock; when `pass` has something to do
//! session NAME node=N [ttl=SECONDS] [delay=SECONDS] [behavior=delete] [checks=ID/…] [service-checks=ID/…] [exact=true]
//! destroy NAME       expire NAME term=N         entries have term 1, until `term N` changes it
//! sessions           standing NAME              reads
//! node NAME [address=A] [uuid=NAME] [K=V]...    service NODE NAME [as=ID] [tags=T/…] [port=N] [K=V]...
//! check NODE ID [service=ID] [status=S] [output=T]
//! deregister NODE [service=ID] [check=ID]
//! place NODE=MILLISECONDS...            the positions of nodes on a line      near NODE      reads: nodes by distance
//! catalog            instances SERVICE          reads
//! query ID [NAME] [template=true] [session=NAME] [asks=T]    requery ID ...    drop-query ID
//! queries            answers NAME               all queries; the query that answers for a name
//! autopilot min_quorum=N [cas=N]       autopilot-settings      the settings of autopilot
//! upgrade VERSION [new=true]           configure [enforce=BOOL] [delay=SECONDS] [quota=N]  cluster      the cluster's settings
//! recover                              continues without the majority
//! indexes                              of all subjects
//! txn "VERB ARGS"...   read-txn ...      see `operation`; read-txn needs no log entry
//! wait SECONDS                         lets log time pass; the next entry has the new time
//! rewind SECONDS                       the next entries are from a leader whose clock is behind
//! log-time     entries                 of the last entry; the number of applied entries
//! backup       stage NAME begin [foreign]|part N|seal [parts=N]|switch|abandon|again       restores the last backup in steps
//! restore [foreign]                    all steps at once       epoch      sealed      reads
//! rows                                 the stored rows
//! keep         changes                 keeps a copy of the state; shows the changes since then
//! reload                               continues with a state that was loaded from rows
//! ```
//! The files in `script/` have more. A write prints its response, the revision after it, and the keys whose waiting reads
//! it wakes. After every command, the test checks the digest.

mod campaign;
mod folder;
mod quota;

use std::error::Error;
use std::fmt::Write as _;
use std::path::Path;
use std::time::Duration;

use goldenscript::Command as Line;
use quorate_testkit::script::Arguments;
use uuid::Uuid;

use super::*;
use crate::coordinate::Coordinate;
use crate::state::LockFence;
use crate::state::restore::RestoreStage;

type Output = std::result::Result<String, Box<dyn Error>>;

#[derive(Default)]
struct Runner {
    state: State,
    kept: State,
    /// The parts of the last backup.
    backup: Vec<bytes::Bytes>,
    time: LogTime,
    term: u64,
}

impl goldenscript::Runner for Runner {
    type Command = Line;

    fn run(&mut self, line: &Line, _: &goldenscript::Context) -> Output {
        let mut args = line.consume_args();
        let output = match line.name.as_str() {
            "versions" | "drafts" | "reports" | "folder" => folder::read(&self.state, &line.name, &mut args)?,
            "candidacy" | "leader" | "runs" => campaign::read(&self.state, &line.name, &mut args),
            "quotas" | "usage" | "largest" => quota::read(&self.state, &line.name, &mut args)?,
            "quota" | "rule" | "drop-rule" | "erase" | "push" | "upload" | "publish" | "merge" | "discard"
            | "report" | "keep-history" | "put" | "delete" | "delete-tree" | "fenced" | "lock" | "call-off"
            | "let-go" | "pass" | "acquire" | "release" | "session" | "destroy" | "expire" | "node" | "service"
            | "check" | "deregister" | "txn" | "query" | "requery" | "drop-query" | "autopilot" | "place"
            | "upgrade" | "configure" | "campaign" | "resign" | "record" | "forget" => {
                let request = request(&mut args)?;
                let fence = fence(&mut args)?;
                let command = match (folder::annotation(&mut args)?, command(&line.name, &mut args)?) {
                    (annotation, command) if let Some(fence) = fence => {
                        fence.around(command, annotation.unwrap_or_default().0)?
                    }
                    (Some((stamp, expire)), command) => command.annotated(stamp, expire)?,
                    (None, command) => command,
                };
                args.reject_next()?;
                return self.write(request, command);
            }
            "backup" => {
                self.backup.clear();
                self.state.backup().pack(&mut |part| self.backup.push(part));
                String::new()
            }
            "stage" => {
                let (id, stage) = (id_of(&next(&mut args)?), self.stage(&mut args)?);
                args.reject_next()?;
                return self.write(None, Command::Restore { id, stage });
            }
            "restore" => {
                let foreign = args.next_pos() == Some("foreign");
                args.reject_next()?;
                return self.restore(foreign);
            }
            "recover" => self.state.recover().map(|()| format!("revision {}", self.state.revision()))?,
            "cluster" => {
                let format = rows(&self.state)[0].row.as_ref().map_or(0, |header| header[0]);
                let enforced = self.state.cluster.is_some_and(|cluster| cluster.enforce_agent_tokens);
                format!("format {format}, enforced {enforced}, locks delayed by {:?}", self.state.lock_delay())
            }
            "epoch" => self.state.epoch().to_string(),
            "sealed" => self.state.is_sealed().to_string(),
            "read-txn" => {
                let operations = operations(&mut args)?;
                match self.state.read_transaction(&operations) {
                    Ok(results) => show_results(&results),
                    Err(failures) => show_failures(&failures),
                }
            }
            "term" => {
                self.term = args.next_pos().ok_or("which term?")?.parse()?;
                String::new()
            }
            "queue" => {
                let lock = Key::from(args.next_pos().ok_or("of what?")?);
                let show = |(position, waiter): (u64, &std::sync::Arc<queue::LockWaiter>)| {
                    let until =
                        if waiter.until.0 == u64::MAX { "its end".into() } else { format!("{} ms", waiter.until.0) };
                    format!("{} at {position} until {until}\n", name_of(waiter.session))
                };
                self.state.queues().of(&lock).map(show).collect()
            }
            "history" => show_history(&self.state, &mut args)?,
            "at" => {
                let revision: u64 = args.next_pos().ok_or("when?")?.parse()?;
                let prefix = args.next_pos().unwrap_or("").as_bytes();
                let then = self.state.kv().as_of(revision, prefix);
                then.prefix(prefix).map(|(key, row)| format!("{key} = {}\n", show(row))).collect()
            }
            "due" => self.state.next_due().map_or("never".into(), |due| format!("{} ms", due.0)),
            "sessions" => {
                let show = |(id, row): (Uuid, &std::sync::Arc<SessionRow>)| {
                    format!("{} on {} created {}\n", name_of(id), row.session.node, row.create_index)
                };
                self.state.sessions().iter().map(show).collect()
            }
            "queries" => {
                let show = |(id, row): (Uuid, &std::sync::Arc<PreparedQueryRow>)| {
                    let PreparedQueryRow { query, create_index, modify_index } = &**row;
                    format!(
                        "{} {:?} asks {:?} created {create_index} modified {modify_index}\n",
                        name_of(id),
                        query.name,
                        query.definition
                    )
                };
                self.state.queries().iter().map(show).collect()
            }
            "autopilot-settings" => self.state.autopilot().config().map_or("none".into(), |row| {
                let AutopilotRow { config, create_index, modify_index } = row;
                format!("min_quorum {} created {create_index} modified {modify_index}", config.min_quorum)
            }),
            "answers" => {
                let name = args.next_pos().ok_or("for what?")?;
                self.state.queries().named(name).map_or("nobody".into(), |(id, _)| name_of(id))
            }
            "standing" => format!("{:?}", self.state.session_status(id_of(args.next_pos().ok_or("of whom?")?))),
            "catalog" => show_catalog(self.state.catalog()),
            "instances" => {
                let name = args.next_pos().ok_or("of what?")?;
                let show =
                    |row: &std::sync::Arc<catalog::ServiceRow>| format!("{} {}\n", row.node_name, row.service.id);
                self.state.catalog().instances(name).map(show).collect()
            }
            "near" => {
                let (from, catalog) = (next(&mut args)?, self.state.catalog());
                let mut nodes: Vec<&str> = catalog.nodes().map(|row| row.node.name.as_str()).collect();
                catalog.sort_by_distance(&from, &mut nodes, |node| node);
                format!("{}, index {}", nodes.join(" "), self.state.index_of(WatchSubject::Coordinate))
            }
            "indexes" => {
                use WatchSubject::{Check, Kv, Node, NodeServices, Service, Session};
                let show = |subject| format!("{subject:?} {}", self.state.index_of(subject));
                [Kv, Session, Node, NodeServices, Service, Check].map(show).join(", ")
            }
            "get" => {
                let key = args.next_pos().ok_or("which key?")?;
                let row = self.state.kv().get(key.as_bytes());
                let index = self.state.kv().key_index(key.as_bytes());
                format!("{}, index {index}", row.map_or("absent".into(), |row| show(row)))
            }
            "list" => {
                let after = args.take_key("after");
                let prefix = args.next_pos().unwrap_or("").as_bytes();
                let kv = self.state.kv();
                let list = |rows: &mut dyn Iterator<Item = (&Key, &std::sync::Arc<KvRow>)>| {
                    rows.map(|(key, row)| format!("{key} = {}\n", show(row))).collect::<String>()
                };
                let rows = match after {
                    Some(after) => list(&mut kv.prefix_after(prefix, after.as_bytes())),
                    None => list(&mut kv.prefix(prefix)),
                };
                format!("{rows}index {}", kv.prefix_index(prefix))
            }
            "index" => match args.next_pos() {
                Some(prefix) => self.state.kv().prefix_index(prefix.as_bytes()).to_string(),
                None => self.state.kv().index().to_string(),
            },
            "wait" => {
                let seconds: f64 = args.next_pos().ok_or("how long?")?.parse()?;
                self.time = self.time + Duration::from_secs_f64(seconds);
                String::new()
            }
            "rewind" => {
                let seconds: u64 = args.next_pos().ok_or("how long?")?.parse()?;
                self.time.0 -= 1000 * seconds;
                String::new()
            }
            "log-time" => format!("{} ms", self.state.log_time().0),
            "entries" => self.state.entries().to_string(),
            "rows" => rows(&self.state).iter().map(show_stored).collect(),
            "keep" => {
                self.kept = self.state.clone();
                String::new()
            }
            "changes" => {
                let mut changes = String::new();
                self.state.changes_since(&self.kept, &mut |row| changes.push_str(&show_stored(&row)));
                changes
            }
            "reload" => {
                self.state = load(rows(&self.state))?;
                String::new()
            }
            name => return Err(format!("unknown command {name}").into()),
        };
        args.reject_next()?;
        Ok(output)
    }

    fn end_command(&mut self, _: &Line, _: &goldenscript::Context) -> Output {
        load(rows(&self.state))?;
        Ok(String::new())
    }
}

impl Runner {
    fn stage(&self, args: Args<'_, '_>) -> Parsed<RestoreStage> {
        Ok(match &*next(args)? {
            "begin" => RestoreStage::Begin { foreign: args.next_pos() == Some("foreign") },
            "part" => {
                let number = next(args)?.parse()?;
                RestoreStage::Part { number, rows: self.backup.get(number as usize).cloned().unwrap_or_default() }
            }
            "seal" => RestoreStage::Seal { parts: args.parse_key("parts")?.unwrap_or(self.backup.len() as u32) },
            "switch" => RestoreStage::Switch,
            "abandon" => RestoreStage::Abandon,
            "again" => RestoreStage::Again,
            other => return Err(format!("unknown stage {other}").into()),
        })
    }

    /// Returns the response of the last step.
    fn restore(&mut self, foreign: bool) -> Output {
        let id = id_of("restore");
        let parts = (0..).zip(self.backup.clone()).map(|(number, rows)| RestoreStage::Part { number, rows });
        let seal = RestoreStage::Seal { parts: self.backup.len() as u32 };
        let before = [RestoreStage::Begin { foreign }].into_iter().chain(parts).chain([seal]);
        for stage in before.collect::<Vec<_>>() {
            let output = self.write(None, Command::Restore { id, stage })?;
            assert!(output.starts_with("true"), "{output}");
        }
        self.write(None, Command::Restore { id, stage: RestoreStage::Switch })
    }

    fn write(&mut self, request: Option<RequestId>, command: Command) -> Output {
        let mut touched = Vec::new();
        let response = self.state.apply(
            self.term.max(1),
            &CommandEntry { time: self.time, request, command, permissions_index: None, caller: None },
            &mut touched,
        );
        let mut output = match response.reply {
            Ok(CommandReply::PermissionsChanged) => "rights changed".into(),
            Ok(CommandReply::Session(_) | CommandReply::Query(_)) => "true".into(),
            Ok(CommandReply::Granted { fence }) => format!("granted under fence {fence}"),
            Ok(CommandReply::Committed(results)) => format!("{}committed", show_results(&results)),
            Ok(CommandReply::Done(done)) => done.to_string(),
            Ok(CommandReply::FencedOff { current: Some(fence) }) => format!("fenced off (held under {fence})"),
            Ok(CommandReply::FencedOff { current: None }) => "fenced off (not held)".into(),
            Ok(CommandReply::Queued { position }) => format!("waits at {position}"),
            Ok(CommandReply::Etcd(outcome)) => format!("{outcome:?}"),
            Ok(CommandReply::ZooKeeper(outcome)) => format!("{outcome:?}"),
            Ok(CommandReply::Folder(outcome)) => format!("{outcome:?}"),
            Ok(CommandReply::Forgotten) => "forgotten".into(),
            Err(Refusal::RolledBack(failed)) => {
                format!("{}rolled back", show_failures(&Vec::from_iter(failed.iter().map(txn::TxnFailure::from))))
            }
            Err(refusal) if refusal.is_conflict() => format!("Conflict({:?})", refusal.to_string()),
            Err(refusal) => format!("refused ({refusal})"),
        };
        write!(output, ", revision {}", response.revision)?;
        for (n, touched) in touched.iter().filter(|change| change.subject == change.subject.parent()).enumerate() {
            assert_eq!(touched.revision, response.revision);
            let what = match touched.subject {
                WatchSubject::Kv => touched.key.to_string(),
                WatchSubject::Lock => format!("queue:{}", touched.key),
                WatchSubject::Session => format!("session:{}", name_of(Uuid::from_slice(touched.key.as_bytes())?)),
                WatchSubject::Query => format!("query:{}", name_of(Uuid::from_slice(touched.key.as_bytes())?)),
                other => format!("{other:?}:{}", touched.key).replace('\0', "|"),
            };
            write!(output, "{}{what}", if n == 0 { ", wakes " } else { " " })?;
        }
        Ok(output)
    }
}

fn fence(args: &mut goldenscript::ArgumentConsumer<'_>) -> std::result::Result<Option<LockFence>, Box<dyn Error>> {
    let Some(under) = args.take_key("under") else { return Ok(None) };
    let (lock, token) = under.rsplit_once(':').ok_or("which fence?")?;
    Ok(Some(LockFence { lock: lock.into(), token: token.parse()? }))
}

fn request(args: &mut goldenscript::ArgumentConsumer<'_>) -> std::result::Result<Option<RequestId>, Box<dyn Error>> {
    let Some(name) = args.take_key("id") else { return Ok(None) };
    let mut bytes = [0; 16];
    bytes[..name.len()].copy_from_slice(name.as_bytes());
    Ok(Some(RequestId {
        incarnation: Uuid::from_bytes(bytes),
        born: args.parse_key("born")?.unwrap_or(0),
        sequence: args.parse_key("seq")?.ok_or("which seq?")?,
        acknowledged_below: args.parse_key("ack")?.unwrap_or(1),
    }))
}

/// The id of a session or node begins with its name.
fn id_of(name: &str) -> Uuid {
    let mut bytes = [0; 16];
    bytes[..name.len()].copy_from_slice(name.as_bytes());
    Uuid::from_bytes(bytes)
}

fn name_of(id: Uuid) -> String {
    String::from_utf8_lossy(id.as_bytes()).trim_end_matches('\0').to_string()
}

type Args<'a, 'b> = &'a mut goldenscript::ArgumentConsumer<'b>;
type Parsed<T> = std::result::Result<T, Box<dyn Error>>;

fn next(args: Args<'_, '_>) -> Parsed<String> {
    Ok(args.next_pos().ok_or("an argument is missing")?.to_owned())
}

fn value(args: Args<'_, '_>) -> bytes::Bytes {
    args.next_pos().unwrap_or("").to_owned().into()
}

/// The parts of `name=A/B/…`.
fn list(args: Args<'_, '_>, name: &str) -> Vec<String> {
    args.take_key(name).map_or_else(Vec::new, |list| list.split('/').map(str::to_owned).collect())
}

fn seconds(args: Args<'_, '_>, name: &str) -> Parsed<Duration> {
    Ok(Duration::from_secs_f64(args.parse_key(name)?.unwrap_or(0.0)))
}

fn command(name: &str, args: Args<'_, '_>) -> Parsed<Command> {
    let cas = args.parse_key("cas")?;
    let flags = args.parse_key("flags")?.unwrap_or(0);
    Ok(match name {
        _ if folder::WRITES.contains(&name) => folder::change(name, args)?,
        _ if campaign::WRITES.contains(&name) => campaign::change(name, args)?,
        "quota" => quota::change(args)?,
        "put" => {
            let key = Key::from(args.next_pos().unwrap_or(""));
            Command::KvSet { key, value: value(args), flags, cas }
        }
        "delete" => Command::KvDelete { key: Key::from(&*next(args)?), cas },
        "delete-tree" => Command::KvDeleteTree { prefix: Key::from(args.next_pos().unwrap_or("")) },
        "fenced" => {
            let (lock, fence) = (Key::from(&*next(args)?), next(args)?.parse()?);
            let txn::TxnOperation::Kv { key, verb } = operation(&next(args)?)? else { return Err("of no key".into()) };
            Command::KvFenced { lock, fence, key, verb }
        }
        "lock" => {
            let (lock, session) = (Key::from(&*next(args)?), id_of(&next(args)?));
            Command::LockQueue { lock, session, wait: seconds(args, "wait")? }
        }
        "call-off" => {
            let (lock, session) = (Key::from(&*next(args)?), id_of(&next(args)?));
            Command::LockCallOff { lock, session, request_revision: args.parse_key("asked")?.ok_or("which request?")? }
        }
        "let-go" => {
            let (lock, session) = (Key::from(&*next(args)?), id_of(&next(args)?));
            Command::LockRelease { lock, session, fence: args.parse_key("fence")? }
        }
        "pass" => Command::LockPass,
        "keep-history" => {
            let revisions = args.parse_key("revisions")?.ok_or("how many?")?;
            Command::KeepHistory(history::HistoryLimits {
                revisions,
                bytes: args.parse_key("bytes")?.unwrap_or(1 << 20),
            })
        }
        "acquire" => {
            let (key, session) = (Key::from(&*next(args)?), id_of(&next(args)?));
            Command::KvAcquire { key, session, value: value(args), flags }
        }
        "release" => {
            let (key, session, fence) = (Key::from(&*next(args)?), id_of(&next(args)?), args.parse_key("fence")?);
            Command::KvRelease { key, session, value: value(args), flags, fence }
        }
        "session" => {
            let (ttl, lock_delay) = (seconds(args, "ttl")?, seconds(args, "delay")?);
            let deletes = args.take_key("behavior") == Some("delete");
            let behavior = if deletes { session::SessionBehavior::Delete } else { session::SessionBehavior::Release };
            let node = args.take_key("node").unwrap_or("n").to_string();
            let node_checks = list(args, "checks");
            let service_checks = list(args, "service-checks");
            let name = String::new();
            let exact = args.parse_key("exact")?.unwrap_or(false);
            let session = Session { name, node, lock_delay, behavior, ttl, node_checks, service_checks, exact };
            let id = id_of(&next(args)?);
            match (args.parse_key("client")?, args.parse_key("most")?) {
                (Some(client), Some(sessions)) => Command::SessionCreateWithin {
                    id,
                    session: session.into(),
                    quota: SessionQuota { client, sessions },
                },
                _ => Command::SessionCreate { id, session },
            }
        }
        "query" | "requery" => {
            let id = id_of(&next(args)?);
            let query = PreparedQuery {
                name: args.next_pos().unwrap_or("").into(),
                template: args.parse_key("template")?.unwrap_or(false),
                session: args.take_key("session").map(id_of),
                definition: args.take_key("asks").unwrap_or("").into(),
            };
            Command::QuerySet { id, new: name == "query", query: query.into() }
        }
        "autopilot" => {
            let min_quorum = args.parse_key("min_quorum")?.ok_or("which min_quorum?")?;
            let config = AutopilotConfig { min_quorum, ..format::autopilot() };
            Command::AutopilotSet { config, cas }
        }
        "upgrade" => Command::Cluster(ClusterChange::Upgrade {
            version: next(args)?.parse()?,
            new: args.parse_key("new")?.unwrap_or(false),
        }),
        "configure" => Command::Cluster(ClusterChange::Configure {
            enforce_agent_tokens: args.parse_key("enforce")?,
            lock_delay: args.parse_key("delay")?.map(Duration::from_secs),
            quota: args.parse_key("quota")?,
        }),
        "place" => {
            let at = |(node, distance): (&str, &str)| -> Parsed<(String, Coordinate)> {
                let mut at = Coordinate::default();
                at.point[0] = distance.parse::<f64>()? / 1000.0;
                Ok((node.to_owned(), at))
            };
            Command::Coordinates(args.rest_key().into_iter().map(at).collect::<Parsed<_>>()?)
        }
        "drop-query" => Command::QueryDelete { id: id_of(&next(args)?) },
        "destroy" => Command::SessionDestroy { id: id_of(&next(args)?) },
        "expire" => {
            let term = args.parse_key("term")?.ok_or("which term?")?;
            Command::SessionExpire { id: id_of(&next(args)?), term }
        }
        "node" => Command::Register(CatalogRegistration { node: node(args)?, ..Default::default() }.into()),
        "service" => {
            let (named, service) = (next(args)?, service(args)?);
            let node = catalog::Node { name: named, ..Default::default() };
            Command::Register(
                CatalogRegistration { node, skip_node: true, service: Some(service), checks: Vec::new() }.into(),
            )
        }
        "check" => {
            let (named, check) = (next(args)?, check(args)?);
            let node = catalog::Node { name: named, ..Default::default() };
            Command::Register(CatalogRegistration { node, skip_node: true, service: None, checks: vec![check] }.into())
        }
        "deregister" => {
            let text = |args: Args<'_, '_>, name| args.take_key(name).map(str::to_owned);
            let (service, check) = (text(args, "service"), text(args, "check"));
            Command::Deregister { node: next(args)?, service, check }
        }
        _ => Command::Txn(operations(args)?),
    })
}

fn node(args: Args<'_, '_>) -> Parsed<catalog::Node> {
    let id = args.take_key("uuid").map(id_of);
    let address = args.take_key("address").unwrap_or("10.0.0.1").to_string();
    let name = next(args)?;
    let meta = args.rest_key().into_iter().map(|(key, value)| (key.to_owned(), value.to_owned())).collect();
    Ok(catalog::Node { id, name, address, meta, ..Default::default() })
}

fn service(args: Args<'_, '_>) -> Parsed<catalog::Service> {
    let name = next(args)?;
    let id = args.take_key("as").unwrap_or(&name).to_owned();
    let tags = list(args, "tags");
    let port = args.parse_key("port")?.unwrap_or(80);
    Ok(catalog::Service { id, name, tags, port, ..Default::default() })
}

fn check(args: Args<'_, '_>) -> Parsed<catalog::Check> {
    let status = match args.take_key("status") {
        Some("passing") => catalog::CheckStatus::Passing,
        Some("warning") => catalog::CheckStatus::Warning,
        _ => catalog::CheckStatus::Critical,
    };
    let service_id = args.take_key("service").unwrap_or("").to_string();
    let output = args.take_key("output").unwrap_or("").to_string();
    Ok(catalog::Check { id: next(args)?, status, service_id, output, ..Default::default() })
}

/// Each argument is `VERB KEY [VALUE] [NUMBER]`. The number is an index, a fence or flags.
fn operations(args: Args<'_, '_>) -> Parsed<Vec<txn::TxnOperation>> {
    args.rest_pos().into_iter().map(self::operation).collect()
}

fn operation(text: &str) -> Parsed<txn::TxnOperation> {
    use txn::{CatalogVerb, KvVerb, TxnOperation};
    let words: Vec<&str> = text.split(' ').collect();
    let word = |n: usize| words.get(n).copied().unwrap_or_default();
    let value = bytes::Bytes::from(word(2).to_owned());
    let number = |n: usize| word(n).parse::<u64>();
    let kv = |verb| TxnOperation::Kv { key: word(1).into(), verb };
    let node = || catalog::Node { name: word(1).into(), address: word(2).into(), ..Default::default() };
    let service = || catalog::Service { id: word(2).into(), name: word(2).into(), ..Default::default() };
    let check = || catalog::Check { id: word(2).into(), ..Default::default() };
    Ok(match word(0) {
        "set" => kv(KvVerb::Set { value, flags: 0 }),
        "cas" => kv(KvVerb::Cas { value, flags: 0, index: number(3)? }),
        "lock" => kv(KvVerb::Lock { value: word(3).to_owned().into(), flags: 0, session: id_of(word(2)) }),
        "unlock" => {
            let (value, fence) = (word(3).to_owned().into(), number(4).ok());
            kv(KvVerb::Unlock { value, flags: 0, session: id_of(word(2)), fence })
        }
        "get" => kv(KvVerb::Get),
        "get-or-empty" => kv(KvVerb::GetOrEmpty),
        "get-tree" => kv(KvVerb::GetTree),
        "delete" => kv(KvVerb::Delete),
        "delete-cas" => kv(KvVerb::DeleteCas(number(2)?)),
        "delete-tree" => kv(KvVerb::DeleteTree),
        "check-session" => kv(KvVerb::CheckSession(words.get(2).map(|name| id_of(name)))),
        "check-index" => kv(KvVerb::CheckIndex(number(2)?)),
        "check-not-exists" => kv(KvVerb::CheckNotExists),
        "check-fence" => kv(KvVerb::CheckFence(number(2)?)),
        "session-delete" => TxnOperation::SessionDelete(id_of(word(1))),
        "node-set" => TxnOperation::Node { node: node(), verb: CatalogVerb::Set },
        "node-cas" => TxnOperation::Node { node: node(), verb: CatalogVerb::Cas(number(3)?) },
        "node-get" => TxnOperation::Node { node: node(), verb: CatalogVerb::Get },
        "node-delete" => TxnOperation::Node { node: node(), verb: CatalogVerb::Delete },
        "node-delete-cas" => TxnOperation::Node { node: node(), verb: CatalogVerb::DeleteCas(number(2)?) },
        "node-delete-at" => TxnOperation::Node { node: node(), verb: CatalogVerb::DeleteAt(number(2)?) },
        "service-set" => TxnOperation::Service { node: word(1).into(), service: service(), verb: CatalogVerb::Set },
        "service-get" => TxnOperation::Service { node: word(1).into(), service: service(), verb: CatalogVerb::Get },
        "service-delete" => {
            TxnOperation::Service { node: word(1).into(), service: service(), verb: CatalogVerb::Delete }
        }
        "check-set" => TxnOperation::Check { node: word(1).into(), check: check(), verb: CatalogVerb::Set },
        "check-get" => TxnOperation::Check { node: word(1).into(), check: check(), verb: CatalogVerb::Get },
        "check-delete" => TxnOperation::Check { node: word(1).into(), check: check(), verb: CatalogVerb::Delete },
        verb => return Err(format!("unknown verb {verb}").into()),
    })
}

fn show_results(results: &[txn::OperationResult]) -> String {
    let show = |result: &txn::OperationResult| match result {
        txn::OperationResult::Kv(key, row) => format!("  {key} = {}\n", show(row)),
        txn::OperationResult::Node(row) => format!("  node {} modified {}\n", row.node.name, row.modify_index),
        txn::OperationResult::Service(row) => format!("  service {} modified {}\n", row.service.id, row.modify_index),
        txn::OperationResult::Check(row) => format!("  check {} modified {}\n", row.check.id, row.modify_index),
    };
    results.iter().map(show).collect()
}

fn show_failures(failures: &[txn::TxnFailure]) -> String {
    failures.iter().map(|failure| format!("  operation {}: {}\n", failure.operation, failure.reason)).collect()
}

fn show_catalog(catalog: &Catalog) -> String {
    let mut out = String::new();
    for row in catalog.nodes() {
        let id = row.node.id.map_or(String::new(), |id| format!(" id {}", name_of(id)));
        let (meta, indexes) = (&row.node.meta, (row.create_index, row.modify_index));
        let _ = writeln!(out, "node {}{id} at {} {meta:?} {indexes:?}", row.node.name, row.node.address);
        for row in catalog.services_on(&row.node.name) {
            let (service, indexes) = (&row.service, (row.create_index, row.modify_index));
            let _ = writeln!(
                out,
                "  service {} id {} {:?} port {} {indexes:?}",
                service.name, service.id, service.tags, service.port
            );
        }
        for row in catalog.checks_on(&row.node.name) {
            let (check, indexes) = (&row.check, (row.create_index, row.modify_index));
            let of = if check.service_id.is_empty() { String::new() } else { format!(" of {}", check.service_id) };
            let _ = writeln!(out, "  check {}{of} {:?} {:?} {indexes:?}", check.id, check.status, check.output);
        }
    }
    out
}

fn show(row: &KvRow) -> String {
    let KvRow { value, flags, create_index, modify_index, lock_index, holder, .. } = row;
    let flags = if *flags == 0 { String::new() } else { format!(" flags {flags}") };
    let locks = if *lock_index == 0 { String::new() } else { format!(" locks {lock_index}") };
    let holder = holder
        .map_or(String::new(), |LockHolder { session, fence }| format!(" held by {} fence {fence}", name_of(session)));
    format!("\"{}\"{flags} created {create_index} modified {modify_index}{locks}{holder}", value.escape_ascii())
}

fn show_history(state: &State, args: Args<'_, '_>) -> Output {
    let history = state.kv().history();
    let since = args.next_pos().map_or(Ok(history.floor()), |since| since.parse())?;
    let mut out = String::new();
    for change in history.after(since) {
        let row = |row: &Option<std::sync::Arc<KvRow>>| row.as_ref().map_or("nothing".into(), |row| show(row));
        writeln!(out, "{}: {} was {}, is {}", change.revision, change.key, row(&change.before), row(&change.after))?;
    }
    write!(out, "floor {}", history.floor())?;
    Ok(out)
}

fn show_stored(row: &StoredRow) -> String {
    let tables = [
        "header",
        "kv",
        "tombstone",
        "incarnation",
        "answer",
        "session",
        "delay",
        "node",
        "service",
        "check",
        "root",
        "waiter",
        "change",
        "part",
        "query",
        "token",
        "policy",
        "role",
        "autopilot",
        "place",
    ];
    let table = tables[usize::from(row.table)];
    let key = row.key.escape_ascii().to_string().replace("\\x00", "");
    let removed = if row.row.is_none() { " removed" } else { "" };
    format!("{}{removed}\n", format!("{table} {key}").trim_end())
}

fn run(folder: &str) {
    let folder = Path::new("src/state/testscripts").join(folder);
    let mut scripts: Vec<_> = folder.read_dir().unwrap().map(|file| file.unwrap().path()).collect();
    scripts.sort();
    assert!(!scripts.is_empty());
    for script in scripts {
        goldenscript::run(&mut Runner::default(), &script).unwrap_or_else(|e| panic!("{}: {e}", script.display()));
    }
}

#[test]
fn query_scripts() {
    run("query");
}

#[test]
fn autopilot_scripts() {
    run("autopilot");
}

#[test]
fn prefix_quota_scripts() {
    run("prefix_quota");
}

#[test]
fn kv_scripts() {
    run("kv");
}

#[test]
fn index_scripts() {
    run("index");
}

#[test]
fn request_scripts() {
    run("requests");
}

#[test]
fn session_scripts() {
    run("session");
}

#[test]
fn lock_scripts() {
    run("lock");
}

#[test]
fn revoked_scripts() {
    run("revoked");
}

#[test]
fn queue_scripts() {
    run("queue");
}

#[test]
fn transaction_scripts() {
    run("txn");
}

#[test]
fn catalog_scripts() {
    run("catalog");
}

#[test]
fn history_scripts() {
    run("history");
}

#[test]
fn restore_scripts() {
    run("restore");
}

#[test]
fn stored_scripts() {
    run("stored");
}

#[test]
fn cluster_scripts() {
    run("cluster");
}

#[test]
fn folder_scripts() {
    run("folder");
}

#[test]
fn campaign_scripts() {
    run("campaign");
}

#[test]
fn job_scripts() {
    run("job");
}
