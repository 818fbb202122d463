//! The command line: parses arguments, calls the agent, and prints the response.
//!
//! Each command has its own file. Flags take one dash or two and end at the first argument, as in Consul (`argv`).
//! Errors go to standard error, with exit code 1. All commands but `agent` are clients of an agent's HTTP API. `output`
//! gives them the flag `-format`, and prints their results. `target` says what each command acts on, and `terminal` keeps
//! the texts of users from controlling the screen.
//!
//! Start with `Command`.

mod acl;
pub mod agent;
mod argv;
mod bench;
mod catalog;
mod completion;
mod config;
mod connect;
mod context;
mod contexts;
mod debug;
mod doctor;
mod enrollment;
mod etcd;
mod event;
mod exec;
#[cfg(test)]
#[path = "../../crates/client/src/tests/fake/mod.rs"]
#[expect(dead_code, reason = "only the tests of the client use all of it")]
mod fake;
mod fence;
mod help;
mod http_flags;
mod info;
mod intention;
mod join;
mod journal;
mod keygen;
mod keyring;
mod kv;
mod lock;
mod login;
mod maint;
mod man;
mod members;
mod migration;
mod monitor;
mod operator;
mod output;
mod reload;
mod rtt;
mod services;
mod session;
mod slip;
mod snapshot;
mod status;
mod table;
mod target;
mod terminal;
mod tls;
mod txn;
mod validate;
mod version;
mod watch;
mod zookeeper;

#[cfg(test)]
mod tests;

use std::ffi::OsString;
use std::io::{self, Write};
use std::process::ExitCode;

use clap::builder::StyledStr;
use clap::error::{ContextKind, ContextValue, ErrorKind};
use clap::{CommandFactory, FromArgMatches, Parser, Subcommand};

use crate::world::{World, real};
use context::Context;

/// A strongly consistent key-value store for configuration, service discovery, locks and leader election.
#[derive(Parser)]
#[command(name = "quorate", version, mut_subcommands = |command| output::add_flag(fence::add_flags(command)))]
#[command(after_help = "Flags have one dash or two, and come before arguments: quorate kv get -recurse web/\n\
    Try it:  quorate agent -dev    then    quorate kv put greeting hello")]
struct Cli {
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand)]
enum Command {
    /// Manages access control (ACLs): policies, roles and tokens
    #[command(subcommand)]
    Acl(Box<acl::Acl>),
    /// Runs a server or a client agent
    Agent(Box<agent::Agent>),
    /// Benchmarks an agent, or checks that no acknowledged write is lost
    Bench(bench::Bench),
    /// Lists the registered datacenters, nodes and services
    #[command(subcommand)]
    Catalog(catalog::Catalog),
    /// Prints a completion script for a shell
    Completion(completion::Completion),
    /// Manages config entries, the cluster-wide settings of the service mesh
    #[command(subcommand)]
    Config(Box<config::Config>),
    /// Runs a service mesh proxy, and manages the mesh's certificate authority (CA)
    #[command(subcommand)]
    Connect(Box<connect::Connect>),
    /// Saves the address, CA and token of a cluster under a name
    #[command(subcommand)]
    Context(Box<contexts::Contexts>),
    /// Records an agent's settings, metrics and log in an archive for a bug report
    Debug(Box<debug::Debug>),
    /// Lists the problems and unsafe settings of all agents, and how to fix them
    Doctor(doctor::Doctor),
    /// Migrates keys from etcd
    #[command(subcommand)]
    Etcd(Box<etcd::Etcd>),
    /// Broadcasts a short message to all agents or to selected agents
    Event(event::Event),
    /// Runs a command on many hosts
    Exec(Box<exec::Exec>),
    /// Marks a failed node as having left the cluster
    ForceLeave(join::ForceLeave),
    /// Prints an agent's metrics
    Info(info::Info),
    /// Manages intentions, the rules that allow or deny connections between services
    #[command(subcommand)]
    Intention(Box<intention::Intentions>),
    /// Makes an agent join a cluster
    Join(join::Join),
    /// Creates and revokes the tokens that add hosts to a cluster
    #[command(subcommand)]
    JoinToken(Box<enrollment::join_token::JoinToken>),
    /// Generates a key for encrypting the traffic between agents
    Keygen(keygen::Keygen),
    /// Lists and rotates the keys that encrypt the traffic between agents
    Keyring(keyring::Keyring),
    /// Reads and writes the key-value store
    #[command(subcommand)]
    Kv(Box<kv::Kv>),
    /// Makes an agent leave the datacenter and stop
    Leave(join::Leave),
    /// Runs a program while holding a distributed lock
    Lock(Box<lock::Lock>),
    /// Logs in with a JWT or in a browser, and writes the new ACL token to a file
    Login(Box<login::Login>),
    /// Deletes an ACL token that was created by a login
    Logout(login::Logout),
    /// Starts or ends maintenance mode for a node or a service
    Maint(maint::Maint),
    /// Writes the manual pages of all commands to a directory
    Man(man::Man),
    /// Lists the servers and client agents of the cluster
    Members(members::Members),
    /// Streams the log of a running agent
    Monitor(monitor::Monitor),
    /// Manages the servers of the cluster
    #[command(subcommand)]
    Operator(operator::Operator),
    /// Reloads an agent's configuration
    Reload(reload::Reload),
    /// Replaces the administrator's token, the gossip key or the CA while the cluster runs
    #[command(subcommand)]
    Rotate(Box<enrollment::rotate::Rotate>),
    /// Estimates the round-trip time between two nodes
    Rtt(rtt::Rtt),
    /// Registers, removes and lists the services of an agent
    #[command(subcommand)]
    Services(services::Services),
    /// Creates, renews and ends sessions, which hold locks
    #[command(subcommand)]
    Session(session::Sessions),
    /// Saves, inspects and restores backups
    #[command(subcommand)]
    Snapshot(snapshot::Snapshot),
    /// Shows on one screen whether the cluster is well
    Status(status::Status),
    /// Creates a certificate authority (CA) and TLS certificates
    #[command(subcommand)]
    Tls(tls::Tls),
    /// Executes several operations as one atomic transaction
    Txn(txn::Txn),
    /// Checks configuration files
    Validate(validate::Validate),
    /// Prints the version
    Version(version::Version),
    /// Prints keys, services or other data, or runs a command whenever the data changes
    Watch(watch::Watch),
    /// Migrates znodes from ZooKeeper
    #[command(subcommand)]
    Zookeeper(Box<zookeeper::ZooKeeper>),
}

/// Runs the command of this process.
pub fn main() -> ExitCode {
    let args: Vec<OsString> = std::env::args_os().collect();
    // `quorate lock` starts these processes. They need no event loop.
    if let Some(code) = real::supervise::hidden(&args) {
        return code;
    }
    real::process::run_main(args.get(1).is_some_and(|command| command == "agent"), run_arguments)
}

fn run_arguments() -> ExitCode {
    let args = std::env::args_os().collect();
    // Where this fails, the secrets stay visible, as the manual says of other platforms.
    let hide_arguments = |secrets: &[_]| drop(real::process::hide_arguments(secrets));
    match real::block_on(|world: World| async move {
        run(&mut Context { hide_arguments, ..Context::real(world) }, args).await
    }) {
        Ok(code) => code,
        Err(error) => {
            eprintln!("Error! the operating system gives no event queue: {error}");
            ExitCode::FAILURE
        }
    }
}

/// The exit code for an unknown command, in Consul and in shells.
const NO_SUCH_COMMAND: u8 = 127;

/// Runs a command line. Its first element is the name of the program.
async fn run(cx: &mut Context, args: Vec<OsString>) -> ExitCode {
    let name = args.get(1).cloned().unwrap_or_default();
    let outcome = match parse(cx, args) {
        Ok(Ok(cli)) => dispatch(cx, cli.command).await,
        Err(slip) => Err(slip),
        Ok(Err(usage)) => {
            // Help is a result if the user asked for it. Otherwise it is an error, with Consul's exit code.
            let (out, code): (&mut dyn Write, _) = match usage.use_stderr() {
                true if Cli::command().find_subcommand(&name).is_none() => {
                    (&mut cx.err, ExitCode::from(NO_SUCH_COMMAND))
                }
                true if name == "agent" => (&mut cx.err, agent::usage_failure()),
                true => (&mut cx.err, ExitCode::FAILURE),
                false => (&mut cx.out, ExitCode::SUCCESS),
            };
            let usage = hint_order(usage);
            let text = if cx.colours { usage.render().ansi().to_string() } else { usage.render().to_string() };
            out.write_all(text.as_bytes()).map(|()| code).map_err(Into::into)
        }
    };
    let outcome = outcome.and_then(|code| cx.finish_output(code));
    cx.warn_of_hidden_results();
    match outcome {
        Ok(code) => code,
        Err(error) if is_broken_pipe(&error) => ExitCode::FAILURE,
        Err(error) => {
            report(cx, &error);
            ExitCode::FAILURE
        }
    }
}

/// Prints the error that ends a command.
fn report(cx: &Context, error: &anyhow::Error) {
    // If standard error is closed, only the exit code is left.
    let _ = writeln!(cx.err, "Error! {error:#}{}", cure(error));
    real::process::report_failure(&format!("{error:#}"));
}

/// What the agent cannot say, because programs compare the whole text of its response.
fn cure(error: &anyhow::Error) -> &'static str {
    let is_off = format!("{error:#}").ends_with(crate::api::phrase::ACL_DISABLED);
    if is_off { ". To turn access control on, set acl.enabled = true and restart the agents" } else { "" }
}

/// Explains that a flag after an argument counts as an argument, because other tools accept it.
fn hint_order(mut usage: clap::Error) -> clap::Error {
    let late = matches!(usage.get(ContextKind::InvalidArg), Some(ContextValue::String(arg)) if flag_like(arg));
    if usage.kind() == ErrorKind::UnknownArgument && late {
        let hint = StyledStr::from("flags come before arguments");
        usage.insert(ContextKind::Suggested, ContextValue::StyledStrs(vec![hint]));
    }
    usage
}

/// At this point, all recognized flags have two dashes.
fn flag_like(arg: &str) -> bool {
    arg.starts_with('-') && !arg.starts_with("--")
}

/// The outer error is a slip. The inner one is clap's, which can also be the help.
fn parse(cx: &mut Context, mut args: Vec<OsString>) -> anyhow::Result<Result<Cli, clap::Error>> {
    let typed = args.clone();
    if let Some(first) = args.get_mut(1).filter(|first| *first == "-v") {
        *first = "version".into();
    }
    let root = help::grouped(Cli::command());
    let line = argv::normalize(&root, args);
    (cx.hide_arguments)(&slip::secrets(&line, &typed));
    let warnings = slip::check(&line)?;
    let parsed = root.try_get_matches_from(&line.translated).and_then(|matches| {
        cx.guard_terminals(&line.path);
        cx.choose_format(&matches);
        cx.choose_target(&line);
        cx.choose_fence(&line, &matches);
        Cli::from_arg_matches(&matches)
    });
    for warning in warnings.iter().filter(|_| parsed.is_ok()) {
        cx.warn(warning);
    }
    Ok(parsed)
}

async fn dispatch(cx: &mut Context, command: Command) -> anyhow::Result<ExitCode> {
    match command {
        Command::Acl(acl) => acl::run(cx, *acl).await,
        // Boxed, because it contains a whole node.
        Command::Agent(agent) => Box::pin(agent::run(cx, *agent)).await,
        Command::Bench(bench) => bench::run(cx, bench).await,
        Command::Debug(debug) => debug::run(cx, *debug).await,
        Command::Doctor(doctor) => doctor::run(cx, doctor).await,
        Command::Login(login) => login::login(cx, *login).await,
        Command::Logout(logout) => login::logout(cx, logout).await,
        Command::Catalog(catalog) => catalog::run(cx, catalog).await,
        Command::Completion(completion) => completion::run(cx, &completion),
        Command::Config(config) => config::run(cx, *config).await,
        Command::Connect(connect) => Box::pin(connect::run(cx, *connect)).await,
        Command::Context(command) => Box::pin(contexts::run(cx, *command)).await,
        Command::Intention(intention) => intention::run(cx, *intention).await,
        Command::Zookeeper(zookeeper) => Box::pin(zookeeper::run(cx, *zookeeper)).await,
        Command::Etcd(etcd) => Box::pin(etcd::run(cx, *etcd)).await,
        Command::Event(event) => event::run(cx, event).await,
        Command::Exec(exec) => Box::pin(exec::run(cx, *exec)).await,
        Command::ForceLeave(command) => join::force_leave(cx, command).await,
        Command::Info(info) => info::run(cx, info).await,
        Command::Join(join) => join::join(cx, join).await,
        Command::JoinToken(command) => Box::pin(enrollment::join_token::run(cx, *command)).await,
        Command::Keygen(keygen) => keygen::run(cx, &keygen),
        Command::Keyring(keyring) => keyring::run(cx, keyring).await,
        Command::Kv(kv) => Box::pin(kv::run(cx, *kv)).await,
        Command::Leave(leave) => join::leave(cx, leave).await,
        Command::Lock(lock) => Box::pin(lock::run(cx, *lock)).await,
        Command::Maint(maint) => maint::run(cx, maint).await,
        Command::Man(man) => man::run(cx, &man).await,
        Command::Members(members) => members::run(cx, members).await,
        Command::Monitor(monitor) => monitor::run(cx, monitor).await,
        Command::Operator(operator) => operator::run(cx, operator).await,
        Command::Reload(reload) => reload::run(cx, reload).await,
        Command::Rotate(command) => Box::pin(enrollment::rotate::run(cx, *command)).await,
        Command::Rtt(rtt) => rtt::run(cx, rtt).await,
        Command::Services(services) => services::run(cx, services).await,
        Command::Session(session) => session::run(cx, session).await,
        Command::Snapshot(snapshot) => snapshot::run(cx, snapshot).await,
        Command::Status(status) => Box::pin(status::run(cx, status)).await,
        Command::Tls(tls) => tls::run(cx, tls).await,
        Command::Txn(txn) => txn::run(cx, txn).await,
        Command::Validate(validate) => validate::run(cx, validate).await,
        Command::Version(version) => version::run(cx, &version),
        Command::Watch(watch) => watch::run(cx, watch).await,
    }
}

/// In `quorate kv export | head`, the reader closes the pipe early. This is not an error.
fn is_broken_pipe(error: &anyhow::Error) -> bool {
    error.downcast_ref::<io::Error>().is_some_and(|e| e.kind() == io::ErrorKind::BrokenPipe)
}
