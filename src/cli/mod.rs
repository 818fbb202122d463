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
mod quota;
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
mod xds;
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
use context::CliContext;

/// A strongly consistent key-value store for configuration, service discovery, locks and leader election.
#[derive(Parser)]
#[command(name = "quorate", version, mut_subcommands = |command| output::add_flag(fence::add_flags(command)))]
#[command(after_help = "Flags have one dash or two, and come before arguments: quorate kv get -recurse web/\n\
    Try it:  quorate agent -dev    then    quorate kv put greeting hello")]
struct Cli {
    #[command(subcommand)]
    command: CliCommand,
}

#[derive(Subcommand)]
enum CliCommand {
    /// Manages access control (ACLs): policies, roles and tokens
    #[command(subcommand)]
    Acl(Box<acl::AclSubcommand>),
    /// Runs a server or a client agent
    Agent(Box<agent::AgentArgs>),
    /// Benchmarks an agent, or checks that no acknowledged write is lost
    Bench(bench::BenchArgs),
    /// Lists the registered datacenters, nodes and services
    #[command(subcommand)]
    Catalog(catalog::CatalogSubcommand),
    /// Prints a completion script for a shell
    Completion(completion::CompletionArgs),
    /// Manages config entries, the cluster-wide settings of the service mesh
    #[command(subcommand)]
    Config(Box<config::ConfigSubcommand>),
    /// Runs a service mesh proxy, and manages the mesh's certificate authority (CA)
    #[command(subcommand)]
    Connect(Box<connect::ConnectCommand>),
    /// Saves the address, CA and token of a cluster under a name
    #[command(subcommand)]
    Context(Box<contexts::ContextCommand>),
    /// Records an agent's settings, metrics and log in an archive for a bug report
    Debug(Box<debug::DebugArgs>),
    /// Lists the problems and unsafe settings of all agents, and how to fix them
    Doctor(doctor::DoctorArgs),
    /// Migrates keys from etcd
    #[command(subcommand)]
    Etcd(Box<etcd::EtcdSubcommand>),
    /// Broadcasts a short message to all agents or to selected agents
    Event(event::EventArgs),
    /// Runs a command on many hosts
    Exec(Box<exec::ExecArgs>),
    /// Marks a failed node as having left the cluster
    ForceLeave(join::ForceLeaveArgs),
    /// Prints an agent's metrics
    Info(info::InfoArgs),
    /// Manages intentions, the rules that allow or deny connections between services
    #[command(subcommand)]
    Intention(Box<intention::IntentionCommand>),
    /// Makes an agent join a cluster
    Join(join::JoinArgs),
    /// Creates and revokes the tokens that add hosts to a cluster
    #[command(subcommand)]
    JoinToken(Box<enrollment::join_token::JoinTokenCommand>),
    /// Generates a key for encrypting the traffic between agents
    Keygen(keygen::KeygenArgs),
    /// Lists and rotates the keys that encrypt the traffic between agents
    Keyring(keyring::KeyringArgs),
    /// Reads and writes the key-value store
    #[command(subcommand)]
    Kv(Box<kv::KvSubcommand>),
    /// Makes an agent leave the datacenter and stop
    Leave(join::LeaveArgs),
    /// Runs a program while holding a distributed lock
    Lock(Box<lock::LockArgs>),
    /// Logs in with a JWT or in a browser, and writes the new ACL token to a file
    Login(Box<login::LoginArgs>),
    /// Deletes an ACL token that was created by a login
    Logout(login::LogoutArgs),
    /// Starts or ends maintenance mode for a node or a service
    Maint(maint::MaintArgs),
    /// Writes the manual pages of all commands to a directory
    Man(man::ManArgs),
    /// Lists the servers and client agents of the cluster
    Members(members::MembersArgs),
    /// Streams the log of a running agent
    Monitor(monitor::MonitorArgs),
    /// Manages the servers of the cluster
    #[command(subcommand)]
    Operator(operator::OperatorCommand),
    /// Limits how much a prefix of keys may store
    #[command(subcommand)]
    Quota(Box<quota::QuotaSubcommand>),
    /// Reloads an agent's configuration
    Reload(reload::ReloadArgs),
    /// Replaces the administrator's token, the gossip key or the CA while the cluster runs
    #[command(subcommand)]
    Rotate(Box<enrollment::rotate::RotateCommand>),
    /// Estimates the round-trip time between two nodes
    Rtt(rtt::RttArgs),
    /// Registers, removes and lists the services of an agent
    #[command(subcommand)]
    Services(services::ServicesCommand),
    /// Creates, renews and ends sessions, which hold locks
    #[command(subcommand)]
    Session(session::SessionSubcommand),
    /// Saves, inspects and restores backups
    #[command(subcommand)]
    Snapshot(snapshot::SnapshotCommand),
    /// Shows on one screen whether the cluster is well
    Status(status::StatusArgs),
    /// Creates a certificate authority (CA) and TLS certificates
    #[command(subcommand)]
    Tls(tls::TlsCommand),
    /// Executes several operations as one atomic transaction
    Txn(txn::TxnArgs),
    /// Shows which prefixes store the most, and how much of its quota each one uses
    Usage(quota::usage::UsageArgs),
    /// Checks configuration files
    Validate(validate::ValidateArgs),
    /// Prints the version
    Version(version::VersionArgs),
    /// Prints keys, services or other data, or runs a command whenever the data changes
    Watch(watch::WatchArgs),
    /// Connects gRPC clients to the catalog, and lists the clients of xDS
    #[command(subcommand)]
    Xds(xds::XdsCommand),
    /// Migrates znodes from ZooKeeper
    #[command(subcommand)]
    Zookeeper(Box<zookeeper::ZooKeeperSubcommand>),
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
        run(&mut CliContext { hide_arguments, ..CliContext::real(world) }, args).await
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
async fn run(cx: &mut CliContext, args: Vec<OsString>) -> ExitCode {
    let name = args.get(1).cloned().unwrap_or_default();
    let outcome = match parse(cx, args) {
        Ok(Ok(cli)) => dispatch(cx, cli.command).await,
        Err(slip) => Err(slip),
        Ok(Err(usage)) => {
            // Help is a result if the user requested it. Otherwise it is an error, with Consul's exit code.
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
fn report(cx: &CliContext, error: &anyhow::Error) {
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
fn parse(cx: &mut CliContext, mut args: Vec<OsString>) -> anyhow::Result<Result<Cli, clap::Error>> {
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

async fn dispatch(cx: &mut CliContext, command: CliCommand) -> anyhow::Result<ExitCode> {
    match command {
        CliCommand::Acl(acl) => acl::run(cx, *acl).await,
        // Boxed, because it contains a whole node.
        CliCommand::Agent(agent) => Box::pin(agent::run(cx, *agent)).await,
        CliCommand::Bench(bench) => bench::run(cx, bench).await,
        CliCommand::Debug(debug) => debug::run(cx, *debug).await,
        CliCommand::Doctor(doctor) => doctor::run(cx, doctor).await,
        CliCommand::Login(login) => login::login(cx, *login).await,
        CliCommand::Logout(logout) => login::logout(cx, logout).await,
        CliCommand::Catalog(catalog) => catalog::run(cx, catalog).await,
        CliCommand::Completion(completion) => completion::run(cx, &completion),
        CliCommand::Config(config) => config::run(cx, *config).await,
        CliCommand::Connect(connect) => Box::pin(connect::run(cx, *connect)).await,
        CliCommand::Context(command) => Box::pin(contexts::run(cx, *command)).await,
        CliCommand::Intention(intention) => intention::run(cx, *intention).await,
        CliCommand::Zookeeper(zookeeper) => Box::pin(zookeeper::run(cx, *zookeeper)).await,
        CliCommand::Etcd(etcd) => Box::pin(etcd::run(cx, *etcd)).await,
        CliCommand::Event(event) => event::run(cx, event).await,
        CliCommand::Exec(exec) => Box::pin(exec::run(cx, *exec)).await,
        CliCommand::ForceLeave(command) => join::force_leave(cx, command).await,
        CliCommand::Info(info) => info::run(cx, info).await,
        CliCommand::Join(join) => join::join(cx, join).await,
        CliCommand::JoinToken(command) => Box::pin(enrollment::join_token::run(cx, *command)).await,
        CliCommand::Keygen(keygen) => keygen::run(cx, &keygen),
        CliCommand::Keyring(keyring) => keyring::run(cx, keyring).await,
        CliCommand::Kv(kv) => Box::pin(kv::run(cx, *kv)).await,
        CliCommand::Leave(leave) => join::leave(cx, leave).await,
        CliCommand::Lock(lock) => Box::pin(lock::run(cx, *lock)).await,
        CliCommand::Maint(maint) => maint::run(cx, maint).await,
        CliCommand::Man(man) => man::run(cx, &man).await,
        CliCommand::Members(members) => members::run(cx, members).await,
        CliCommand::Monitor(monitor) => monitor::run(cx, monitor).await,
        CliCommand::Operator(operator) => operator::run(cx, operator).await,
        CliCommand::Quota(command) => Box::pin(quota::run(cx, *command)).await,
        CliCommand::Reload(reload) => reload::run(cx, reload).await,
        CliCommand::Rotate(command) => Box::pin(enrollment::rotate::run(cx, *command)).await,
        CliCommand::Rtt(rtt) => rtt::run(cx, rtt).await,
        CliCommand::Services(services) => services::run(cx, services).await,
        CliCommand::Session(session) => session::run(cx, session).await,
        CliCommand::Snapshot(snapshot) => snapshot::run(cx, snapshot).await,
        CliCommand::Status(status) => Box::pin(status::run(cx, status)).await,
        CliCommand::Tls(tls) => tls::run(cx, tls).await,
        CliCommand::Txn(txn) => txn::run(cx, txn).await,
        CliCommand::Usage(usage) => quota::usage::run(cx, usage).await,
        CliCommand::Validate(validate) => validate::run(cx, validate).await,
        CliCommand::Version(version) => version::run(cx, &version),
        CliCommand::Watch(watch) => watch::run(cx, watch).await,
        CliCommand::Xds(command) => Box::pin(xds::run(cx, command)).await,
    }
}

/// In `quorate kv export | head`, the reader closes the pipe early. This is not an error.
fn is_broken_pipe(error: &anyhow::Error) -> bool {
    error.downcast_ref::<io::Error>().is_some_and(|e| e.kind() == io::ErrorKind::BrokenPipe)
}
