//! What only happens between nodes, or with a rare setting: one fault at a time, and an exact response to each request.
//!
//! The simulator's faults overlap, so its checkers must excuse much. Here nothing excuses a late or wrong response.
//! `MODEL_SEEDS=100..200 cargo test --test several_nodes` tries other seeds.
//!
//! Real nodes run in memory, with a clock that skips ahead whenever all nodes are waiting. Most cases follow a fixed
//! script. To add a case, write a function in this directory, and list it in this file.
#![allow(clippy::unwrap_used, reason = "a test")]

mod anti_entropy;
mod automation;
mod autopilot;
mod cache;
mod callers;
mod campaigns;
mod catch_up;
mod chunks;
mod client;
mod contender;
mod diversion;
mod edits;
mod federation;
mod fork;
mod forward;
mod growth;
mod health;
mod heavy;
mod in_place;
mod lag;
mod leases;
mod locks;
mod lone;
mod managed;
mod members;
mod outages;
mod overload;
mod pressure;
mod problems;
mod protections;
mod replicas;
mod restore;
mod retention;
mod revocation;
mod rivals;
mod rotation;
mod secondary;
mod settings;
mod strangers;
mod successor;
mod testbed;
mod upgrade;
mod views;
mod witnesses;
mod writes;
mod zookeeper;

use std::cell::Cell;
use std::panic;
use std::sync::Once;
use std::time::Duration;

use quorate_testkit::machine::Site;

use self::testbed::Testbed;

/// Of a case, in virtual time.
const TIMEOUT: Duration = Duration::from_secs(1_200);

/// The error is the first response that is wrong.
type Checked<T = ()> = Result<T, String>;

macro_rules! ensure {
    ($condition:expr, $($why:tt)*) => {
        if $condition { Ok::<(), String>(()) } else { Err(format!($($why)*)) }
    };
}
use ensure;

thread_local! {
    /// All nodes of a case run on its thread.
    static HAS_PANICKED: Cell<bool> = const { Cell::new(false) };
}

fn run(case: impl AsyncFn(&Testbed) -> Checked) {
    static HOOK: Once = Once::new();
    HOOK.call_once(|| {
        let print = panic::take_hook();
        panic::set_hook(Box::new(move |info| {
            HAS_PANICKED.set(true);
            print(info);
        }));
    });
    let requested = std::env::var("MODEL_SEEDS").unwrap_or_else(|_| "1..2".into());
    let (from, to) = requested.split_once("..").expect("MODEL_SEEDS is a range");
    for seed in from.parse().unwrap()..to.parse().unwrap() {
        let (runtime, site) = Site::new(seed);
        let testbed = Testbed::new(site);
        let bounded = testbed.world.timeout(TIMEOUT, Box::pin(case(&testbed)));
        let outcome = runtime.block_on(testbed.world.enter(bounded)).unwrap_or(Err("it does not end".into()));
        assert!(!HAS_PANICKED.get(), "seed {seed}: a task has panicked");
        outcome.unwrap_or_else(|reason| panic!("seed {seed}: {reason}"));
    }
}

/// Makes a test of each case.
macro_rules! cases {
    ($($module:ident: $($case:ident)*;)*) => {
        $($(
            #[test]
            fn $case() {
                run($module::$case);
            }
        )*)*
    };
}

/// The same for cases that take a quarter of a minute or more. `.ci/long nodes` runs them.
macro_rules! slow_cases {
    ($($module:ident: $($case:ident)*;)*) => {
        $($(
            #[test]
            #[ignore = "slow"]
            fn $case() {
                run($module::$case);
            }
        )*)*
    };
}

cases! {
    anti_entropy: syncs_with_weak_tokens syncs_without_enforcement repairs_of_the_catalog large_nodes syncs_after_a_cut;
    automation: init_file_outside_its_time init_file_after_a_rotation clone_without_join_tokens
        empty_tokens_and_token_files host_with_a_wrong_clock hosts_move_to_a_new_cluster cures_for_lost_credentials;
    autopilot: votes_and_removals health_of_servers read_replicas failed_leave commands_beside_a_dead_voter
        servers_that_come_back_changed readiness_of_each_role readiness_after_a_lost_disk;
    cache: cached_answers cache_without_servers cache_after_a_pause bounds_of_the_cache shared_queries
        shared_queries_end_with_their_rights cache_of_another_datacenter wait_for_an_evicted_answer;
    callers: requests_beside_revocations reused_request_ids repeated_bootstrap;
    catch_up: one_snapshot_beside_writes trailing_logs_spare_a_snapshot unreadable_log_for_a_follower
        snapshot_that_does_not_fit;
    campaigns: routine_requests_write_no_entry candidates_outlive_their_agent_and_the_raft_leader
        an_agent_repeats_a_campaign_at_another_server
        an_instance_that_leaves_keeps_its_successor_waiting campaigns_and_jobs_wait_for_cluster_version_13;
    chunks: lists_in_chunks;
    diversion: clients_of_a_full_disk clients_of_a_stalled_disk clients_behind_a_cut clients_in_an_election
        clients_without_any_leader;
    edits: conditional_writes_at_all_servers;
    fork: unfollow_never_leads_to_the_drill
        drill_gets_nobody_until_it_is_declared copy_without_join_tokens_gets_nobody_until_it_is_declared
        old_copy_of_the_first_server_grants_no_lock_and_stops old_copy_without_join_tokens_stops
        rebuild_keeps_its_revocations_and_its_name drill_at_the_address_of_a_server_gets_nobody
        declaration_revokes_lost_servers_and_not_their_namesakes fences_rise_after_unfollow;
    forward: requests_leave_a_bad_server lost_responses rolling_restart queries_survive_crashes
        relayed_requests relayed_waits
        streamed_bodies silent_datacenter_after_a_quiet_time;
    health: alias_of_a_dead_host alias_in_an_outage maintenance_in_a_new_catalog registrations_over_an_outage;
    heavy: renewals_beside_a_heavy_entry lease_ends_behind_a_heavy_entry renewal_that_waits_for_a_heavy_entry;
    in_place: moves_that_are_refused move_with_crashes_and_restores;
    lag: server_that_lags revocations_at_a_server_that_lags server_without_a_leader leases_at_a_server_that_lags
        users_at_a_server_that_lags login_while_its_method_changes renewals_at_a_server_that_lags
        lookup_after_a_revocation request_at_a_new_server token_of_a_restore_at_a_server_that_lags;
    leases: lease_at_a_server_that_dies lease_of_a_client_that_dies lease_under_a_new_leader lease_closed_behind_requests
        lease_of_a_deleted_token lease_of_a_token_deleted_in_an_outage lease_without_its_permission lease_after_a_restore
        lease_that_followed_the_backup lease_of_a_lost_cluster lease_after_a_recovery kubernetes_after_a_rebuild;
    locks: queue_of_a_lock many_leases leases_and_leaders remote_sessions;
    lone: lone_requests commits_reach_waiting_clients_at_once spare_follower_steps_in routine_renewals_cause_no_round
        new_etcd_watch_misses_no_later_write etcd_watches_open_without_the_leader
        etcd_stream_ends_with_its_last_watch
        packets_of_an_idle_host idle_host_talks_to_one_server;
    managed: join_tokens_that_admit_nobody certificate_of_a_client_agent init_replaces_no_cluster power_loss_during_init
        power_loss_during_a_join host_that_missed_a_new_key_and_the_first_server hosts_after_a_restore_and_a_rebuild
        init_beside_signs_of_a_cluster revoked_credentials_never_return absent_hosts_expire;
    revocation: revoked_server_stays_out revoked_leader_leaves_and_returns_with_a_new_token key_of_the_ca_opens_no_port
        revoked_client_loses_its_services_and_gets_no_key revocation_that_would_cost_the_quorum
        hosts_that_missed_new_servers server_that_is_behind_completes_a_lost_quorum revoked_server_takes_over_no_agent
        host_gets_a_deleted_token_again restore_revives_no_token_of_admin_env
        restore_names_earlier_passwords revocations_of_all_servers_at_once refreshed_join_tokens_readmit_nobody
        revocation_of_a_server_ends_its_join_token
        recovery_from_a_survivor_that_missed_revocations lost_servers_learn_of_a_recovery_that_has_revoked_them;
    federation: first_server_of_a_datacenter_is_lost all_servers_change_while_datacenters_are_apart
        primary_datacenter_is_rebuilt_and_then_replaced administrator_in_a_secondary_datacenter
        server_of_a_secondary_datacenter_returns;
    rivals: old_servers_yield_until_an_operator_chooses_them old_servers_yield_until_their_hosts_return
        production_that_has_served_does_not_yield_to_a_drill production_does_not_yield_to_an_abandoned_successor
        successor_of_a_successor_meets_the_first_cluster recovered_original_counts_once_it_is_declared;
    rotation: intermediate_ca_of_a_company cluster_without_init revocation_during_a_rotation gossip_key_after_a_rebuild
        new_join_token_after_a_missed_rotation token_of_a_host_keeps_its_grants rebuild_continues_the_overlap_of_cas;
    outages: queries_at_a_cut_off_server queries_in_a_cut_off_zone queries_survive_elections
        queries_of_another_datacenter;
    problems: wrong_clocks_are_named a_lost_majority_is_named_until_it_returns
        a_host_that_died_with_the_servers_fails_in_time an_agent_that_starts_first_joins_soon
        only_refusals_of_valid_writes_are_named blocked_locks_are_named_without_a_request
        a_feature_of_a_newer_version_is_named overload_is_named_if_it_hits_two_clients;
    members: hosts_in_the_catalog nodes_without_a_member servers_in_the_catalog coordinates pruned_members
        corrected_key server_behind_a_broken_link failed_server_and_a_new_leader failed_host_and_a_new_leader
        recovered_host_behind_a_broken_link late_sync_of_a_server_that_has_left;
    overload: rejected_connections leader_among_busy_disks leader_with_a_long_queue;
    pressure: leader_without_memory leader_that_stays_without_memory stalled_list_under_pressure
        nearly_full_server_takes_no_new_work rising_use_closes_the_newest_connections
        rising_use_spares_a_renewal_on_a_new_connection
        a_leader_renews_where_nobody_may_wait restore_fills_the_memory_that_is_planned_for_it
        read_beside_frozen_readers memory_of_a_neighbour restore_that_a_full_leader_refuses;
    protections: protections_follow_copies;
    replicas: copies_follow_their_source beginning_and_end_of_a_copy copy_above_the_quota failback_of_keys
        lost_source;
    restore: a_rebuild_delays_all_locks only_a_choice_for_this_restore_replaces_its_delay
        large_restore restore_into_another_cluster interrupted_restore delays_after_a_recovery
        memory_of_the_smallest_server requests_before_the_founding
        restore_and_other_features;
    retention: short_history rows_that_end long_history_of_etcd indexes_over_a_restart;
    secondary: down_policies secondary_without_a_copy copies_of_rights secondary_with_own_tokens promotion
        rolling_promotion rebuilt_secondary logins_in_two_datacenters turning_access_control_on
        old_leader_after_a_promotion request_during_a_promotion agent_without_the_primary;
    settings: key_lists turning_access_control_off query_times ageing_root first_token least_rights waits_of_summaries;
    strangers: requests_without_a_token handshakes_without_a_token hidden_keys_in_transactions writes_without_an_entry;
    successor: recovered_copy_enrolls_no_server_of_the_original
        agents_follow_a_recovery_only_after_its_declaration agent_behind_a_long_cut_follows_a_copy_alone
        restarted_agents_follow_a_recovery_together retry_max_lets_an_agent_wait_for_a_recovery
        agent_without_its_last_cluster_id_stays_too
        copy_at_an_announced_address_stops_no_server;
    upgrade: a_forgotten_server_stops_nobody_and_is_named backups_of_releases quotas_wait_for_the_last_server;
    views: views_have_the_bytes_of_servers watchers_share_a_delta delayed_deltas permissions_in_a_view
        views_change_their_server watchers_of_unchanged_rows queries_without_a_view;
    witnesses: agent_refuses_servers_that_were_rolled_back rollback_without_a_witness clone_of_the_only_server_takes_no_agent
        datacenter_refuses_servers_that_were_rolled_back agent_that_has_used_a_clone_goes_back first_server_founds_no_second_cluster
        server_beside_old_backups_waits_for_a_restore lagging_follower_is_no_rollback stopped_agent_remembers_its_last_response;
    writes: transactions_of_one_verb writes_without_a_change canary_fails_while_a_publish_waits;
    zookeeper: znodes_at_a_server_that_lags sessions_of_zookeeper renewals_of_zookeeper renewals_in_a_sealed_restore
        events_between_pings large_reply_on_a_slow_link watches_before_credentials
        watches_without_the_primary rights_of_open_connections default_token_at_a_server_that_lags;
}

slow_cases! {
    automation: hosts_that_start_in_one_pass machines_from_an_image hosts_after_the_servers_have_moved
        cures_for_settings_and_directories;
    federation: servers_of_a_new_datacenter_start_at_once first_server_of_a_datacenter_loses_power
        revoked_servers_are_out_of_all_datacenters rotations_reach_all_datacenters
        recovered_copy_replaces_no_running_datacenter;
    fork: third_datacenter_decides_for_itself;
    in_place: move_from_a_gossip_key move_from_own_certificates;
    managed: certificates_renew_themselves;
    rotation: each_secret_alone old_ca_until_the_overlap_ends leader_crashes_in_each_step hosts_that_are_off_throughout
        stolen_backup gossip_key_after_a_recovery;
    successor: recovered_copy_takes_no_agent_of_a_running_cluster agent_follows_a_second_recovery_with_a_lower_id;
}
