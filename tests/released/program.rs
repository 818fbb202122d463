//! The released names of the crate `quorate`. `run --release` writes this file.

released! {
    items [quorate] { access agent api archive carry cli client codec config coordinate dns error exec filter gossip hcl
        http identity import leader limits meter node queries raft registration rights rpc seats secret shown state
        storage store sync telemetry tls ui validation watches world }
    items [quorate::access] { AccessControl DownPolicy Named Purpose RESET TOKENS Tokens UnknownToken founded has_reset
        manager permit refused_parts reset }
    items [quorate::agent] { Agent Cluster Defined Distant Events local pattern probe }
    items [quorate::agent::local] { Due Item Kept Local NODE_MAINTENANCE OwnCheck OwnService Refused SERVICE_MAINTENANCE
        Source What }
    items [quorate::agent::probe] { Found Probe Target Tls Unended look run }
    items [quorate::carry] { AGENT Age AnswerCache CLIENT Carrier Content Data ELSEWHERE Forwarder ITSELF STREAM
        SharedQueries Streams }
    items [quorate::cli] { agent main }
    items [quorate::cli::agent] { Agent flags run }
    items [quorate::cli::agent::flags] { AgentFlags format }
    fields [quorate::cli::agent::flags::AgentFlags] { 0 }
    items [quorate::config] { Acl Addresses AuditLog Autopilot Certificates CheckRules Checkpoints Config Dns Encrypt
        FlagValue Flags HttpRules Join Limits LogLevel Performance Ports Rates RecursorStrategy Secret Soa Tls Ui keys
        log_level raw services_in sockaddr }
    items [quorate::dns] { CALL Server look serve }
    items [quorate::exec] { Exec serve }
    items [quorate::http] { Ask Carried HttpConfig Rates Secure Served Server parameters remote_rights routes serve }
    items [quorate::http::remote_rights] { CALL }
    items [quorate::limits] { BENCH_PATIENCE BENCH_RECONNECT BENCH_VERIFY LOCK_GONE_POLL MAX_BENCH_CLIENTS
        MAX_BENCH_KEYS MAX_INPUT MAX_SNAPSHOT_UPLOAD }
    items [quorate::node] { Ask Event Node OpenCheckpoint check start start_with }
    items [quorate::queries] { checked find id near resolve shown ttl }
    items [quorate::registration] { check node registration service validated }
    items [quorate::rights] { Access Bearer Denied Resource Rights Rules }
    items [quorate::shown] { all answers_for catalog_service check check_on instance is_native node service
        service_entry session status status_named }
    items [quorate::telemetry] { audit log readers }
    items [quorate::telemetry::log] { Logs level level_named logger timestamp }
    items [quorate::telemetry::readers] { Reader }
    items [quorate::ui] { File Ui }
    items [quorate::watches] { Watch Watches plan query read }
    unchecked_fields [unnamed::Context] { colours ended err input out var watched world }
    unchecked_members [unnamed::Context] { data document file real text }
}
