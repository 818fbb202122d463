//! The program as users see it: real processes and commands, and wrong input.

#![allow(clippy::disallowed_methods, clippy::unwrap_used, reason = "tests drive real processes from outside")]

mod access;
#[cfg(all(target_os = "linux", feature = "mimalloc"))]
mod address_space;
mod agent_tokens;
mod await_restore;
mod bad_input;
mod budgets;
mod capacity;
mod certificates;
mod client;
mod commands;
mod config_centre;
mod configuration;
mod consul_clients;
mod contexts;
mod cures;
mod data_directory;
mod dns;
mod docker;
mod doctor;
mod durability;
mod encrypted_backups;
mod etcd;
mod exec;
mod fences;
mod files;
mod greed;
mod habits;
mod http_settings;
mod https;
mod kv_restore;
mod lifecycle;
mod listeners;
mod lock_flags;
mod login;
mod managed;
mod mesh;
mod migration;
mod named_metrics;
mod oidc;
mod opened_backup;
mod orphans;
mod phrases;
mod policies;
mod proxies;
mod restored_tokens;
mod rotate_admin;
mod run;
mod services;
mod slips;
mod snapshot;
mod status;
mod stream;
mod suggestions;
#[cfg(target_os = "linux")]
mod systemd;
mod targets;
mod telemetry;
#[cfg(target_os = "linux")]
mod terminal;
mod upgrade;
mod usage;
mod validation;
mod watch;
mod watches;
mod xds;
mod zookeeper;
