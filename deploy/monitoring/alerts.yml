# Alerts for quorate. Each cluster is one job of Prometheus, and its name begins with "quorate".
groups:
  - name: quorate
    rules:
      - alert: QuorateAgentDown
        expr: up{job=~"quorate.*"} == 0
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: "Prometheus cannot scrape {{ $labels.instance }}. Start the agent, or check the token."

      - alert: QuorateClusterDown
        expr: max by (job) (up{job=~"quorate.*"}) == 0 or (max by (job) (quorate_known_servers) == 0 unless on (job) quorate_raft_leads)
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "No server of {{ $labels.job }} answers. See docs/operate/recovery.md."

      - alert: QuorateNoLeader
        expr: max by (job) (quorate_raft_knows_leader) == 0
        for: 30s
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.job }} has no leader, and accepts no writes. Bring back a majority of its servers."

      - alert: QuorateServerCutOff
        expr: quorate_raft_knows_leader == 0 and on (job) max by (job) (quorate_raft_knows_leader) == 1
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} does not hear the leader. Check its network."

      - alert: QuorateNoFailureTolerance
        expr: max by (job) (quorate_autopilot_failure_tolerance) == 0 and max by (job) (quorate_raft_voters) > 1
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.job }} stops if one more server fails. See quorate operator autopilot state."

      - alert: QuorateFrequentElections
        expr: sum by (job) (increase(quorate_raft_elections_won_total[15m])) > 4
        labels: { severity: warning }
        annotations:
          summary: "The leader of {{ $labels.job }} changes often. Check the disks and the network."

      - alert: QuorateServerBehind
        expr: max by (job) (quorate_raft_committed_index) - on (job) group_right quorate_raft_applied_index > 10000
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} does not keep up with the log. Check its disk and its CPU."

      - alert: QuorateSlowDisk
        expr: rate(quorate_log_sync_seconds_sum[5m]) / rate(quorate_log_sync_seconds_count[5m]) > 0.05
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "A sync takes more than 50 ms on {{ $labels.instance }}. Writes wait for it."

      - alert: QuorateSlowKeys
        expr: histogram_quantile(0.99, sum by (job, le) (rate(quorate_http_request_seconds_bucket{path="/v1/kv/:key"}[5m]))) > 0.5
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "One in a hundred requests for keys takes more than half a second in {{ $labels.job }}."

      - alert: QuorateRequestsFail
        expr: sum by (job) (rate(quorate_http_requests_total{status="5xx"}[5m])) / sum by (job) (rate(quorate_http_requests_total[5m])) > 0.05
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "More than 5 % of the requests to {{ $labels.job }} fail. The logs or quorate doctor say why."

      - alert: QuorateNearStorageQuota
        expr: max by (job) (quorate_stored_bytes / quorate_storage_quota_bytes) > 0.8
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.job }} will soon refuse writes. Delete data, or raise the quota."

      - alert: QuorateCheckpointsFail
        expr: quorate_log_bytes > 8e7
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "No checkpoint shortens the log of {{ $labels.instance }}. The agent logs why."

      - alert: QuorateFewOpenFilesLeft
        expr: process_open_fds{job=~"quorate.*"} / process_max_fds > 0.6
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} will soon refuse connections. Raise its limit of open files."

      - alert: QuorateBackupOld
        expr: quorate_backup_age_seconds > 2 * quorate_backup_interval_seconds or (quorate_backup_interval_seconds unless quorate_backup_age_seconds)
        for: 15m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} has no recent backup. The agent logs why."

      - alert: QuorateBackupFails
        expr: increase(quorate_backup_failures_total[15m]) > 0
        for: 20m
        labels: { severity: warning }
        annotations:
          summary: "Backups keep failing on {{ $labels.instance }}. The agent logs why."

      - alert: QuorateCertificateExpires
        expr: quorate_agent_tls_cert_expiry_seconds < 14 * 86400 or quorate_agent_tls_ca_expiry_seconds < 14 * 86400
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.file }} on {{ $labels.instance }} expires within 14 days. Replace the file."

      - alert: QuorateDatacenterUnreachable
        expr: max by (job, datacenter) (quorate_wan_reachable) == 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.job }} reaches no server of {{ $labels.datacenter }}."

      - alert: QuorateReplicationStopped
        expr: max by (job, kind, prefix, source) (quorate_replication_up) == 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.job }} gets no changes of {{ $labels.kind }} from {{ $labels.source }}."

      # The metrics name a job only if the token may read its key. The second part notices the others.
      - alert: QuorateJobOverdue
        expr: time() - max by (job, key) (quorate_job_last_success_timestamp_seconds) > 1.5 * max by (job, key) (quorate_job_period_seconds) or on (job) min by (job) (quorate_jobs_overdue) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ or $labels.key \"A job\" }} in {{ $labels.job }} has missed a run. See Locks in the web UI."

      # Only the leader has the series of the next four alerts, so they keep firing during an election.
      # An instance with a warning still gets traffic, and maintenance is no failure.
      - alert: QuorateServiceDown
        expr: sum by (job, service_name) (quorate_service_instances{status=~"passing|warning"}) == 0 and sum by (job, service_name) (quorate_service_instances{status="critical"}) > 0
        for: 2m
        keep_firing_for: 1m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.service_name }} in {{ $labels.job }} has no healthy instance. See Services in the web UI."

      # A service whose failed instances deregister themselves has no series.
      - alert: QuorateFailedServiceGone
        expr: max by (job, service_name) (last_over_time(quorate_service_instances{status="critical"}[1h])) > 0 unless on (job, service_name) quorate_service_instances and on (job) quorate_series_left_out
        for: 2m
        keep_firing_for: 1m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.service_name }} in {{ $labels.job }} has failed within the last hour, and has no instances now."

      - alert: QuorateLockWithoutHolder
        expr: max by (job, key) (quorate_lock_holders) == 0 and max by (job, key) (quorate_lock_queue_length) > 0
        for: 5m
        keep_firing_for: 1m
        labels: { severity: warning }
        annotations:
          summary: "Sessions wait for {{ $labels.key }} in {{ $labels.job }}, but nobody holds it. See Locks in the web UI."

      - alert: QuorateNearPrefixQuota
        expr: max by (job, space, prefix) (quorate_prefix_quota_used_bytes / quorate_prefix_quota_limit_bytes) >= 0.8
        for: 5m
        keep_firing_for: 1m
        labels: { severity: warning }
        annotations:
          summary: "{{ or $labels.prefix \"The whole key space\" }} ({{ $labels.space }}) in {{ $labels.job }} has used 80 % of its quota. Delete data, or raise the quota."

      # The four alerts above see only what the metrics name. These two notice the rest.
      - alert: QuorateFailingSeriesLeftOut
        expr: max by (job, kind) (quorate_series_left_out_failing) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "A {{ $labels.kind }} in {{ $labels.job }} needs attention, but has no series. See the web UI. The metric quorate_series_left_out has the cause."

      - alert: QuorateSeriesMissing
        expr: max by (job) (quorate_raft_knows_leader) == 1 unless on (job) quorate_series_left_out
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "Prometheus gets no series of the services, locks and quotas of {{ $labels.job }}. Scrape every server, and check the leader's load."

      - alert: QuorateProblem
        expr: max by (job, kind) (quorate_problems{severity="error"}) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.job }} has the problem {{ $labels.kind }}. Run quorate doctor for its cause and cure."
