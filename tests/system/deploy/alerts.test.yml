# For `promtool test rules`. Each alert is silent at first, and then fires for the sick subjects only.
rule_files:
  - ../../../deploy/monitoring/alerts.yml
evaluation_interval: 1m
tests:
  - name: an agent is down, and so is the target of another job
    interval: 1m
    input_series:
      - { series: 'up{job="quorate",instance="a"}', values: 0x60 }
      - { series: 'up{job="quorate",instance="b"}', values: 1x60 }
      - { series: 'up{job="node",instance="n"}', values: 0x60 }
    alert_rule_test:
      - { alertname: QuorateAgentDown, eval_time: 1m }
      - alertname: QuorateAgentDown
        eval_time: 3m
        exp_alerts:
          - exp_labels: { severity: warning, job: quorate, instance: a }
            exp_annotations: { summary: "Prometheus cannot scrape a. Start the agent, or check the token." }

  - name: all targets are down, or only client agents without a server are left
    interval: 1m
    input_series:
      - { series: 'up{job="quorate",instance="a"}', values: 0x60 }
      - { series: 'up{job="quorate",instance="b"}', values: 0x60 }
      - { series: 'up{job="quorate-b",instance="c"}', values: 1x60 }
      - { series: 'quorate_known_servers{job="quorate-b",instance="c"}', values: 0x60 }
      - { series: 'up{job="quorate-c",instance="d"}', values: 1x60 }
      - { series: 'quorate_known_servers{job="quorate-c",instance="d"}', values: 3x60 }
    alert_rule_test:
      - { alertname: QuorateClusterDown, eval_time: 0m }
      - alertname: QuorateClusterDown
        eval_time: 2m
        exp_alerts:
          - exp_labels: { severity: critical, job: quorate }
            exp_annotations: { summary: "No server of quorate answers. See docs/operate/recovery.md." }
          - exp_labels: { severity: critical, job: quorate-b }
            exp_annotations: { summary: "No server of quorate-b answers. See docs/operate/recovery.md." }

  - name: one of two clusters has no leader
    interval: 1m
    input_series:
      - { series: 'quorate_raft_knows_leader{job="quorate",instance="a"}', values: 0x60 }
      - { series: 'quorate_raft_knows_leader{job="quorate",instance="b"}', values: 0x60 }
      - { series: 'quorate_raft_knows_leader{job="quorate-b",instance="c"}', values: 1x60 }
    alert_rule_test:
      - { alertname: QuorateNoLeader, eval_time: 0m }
      - alertname: QuorateNoLeader
        eval_time: 2m
        exp_alerts:
          - exp_labels: { severity: critical, job: quorate }
            exp_annotations: { summary: "quorate has no leader, and accepts no writes. Bring back a majority of its servers." }

  - name: a server is cut off, and another cluster has no leader at all
    interval: 1m
    input_series:
      - { series: 'quorate_raft_knows_leader{job="quorate",instance="a"}', values: 0x60 }
      - { series: 'quorate_raft_knows_leader{job="quorate",instance="b"}', values: 1x60 }
      - { series: 'quorate_raft_knows_leader{job="quorate-b",instance="c"}', values: 0x60 }
    alert_rule_test:
      - { alertname: QuorateServerCutOff, eval_time: 0m }
      - alertname: QuorateServerCutOff
        eval_time: 2m
        exp_alerts:
          - exp_labels: { severity: warning, job: quorate, instance: a }
            exp_annotations: { summary: "a does not hear the leader. Check its network." }

  - name: a cluster of three has lost a server, and a cluster of one never had a spare
    interval: 1m
    input_series:
      - { series: 'quorate_autopilot_failure_tolerance{job="quorate",instance="a"}', values: 0x60 }
      - { series: 'quorate_raft_voters{job="quorate",instance="a"}', values: 3x60 }
      - { series: 'quorate_autopilot_failure_tolerance{job="quorate-b",instance="c"}', values: 0x60 }
      - { series: 'quorate_raft_voters{job="quorate-b",instance="c"}', values: 1x60 }
    alert_rule_test:
      - { alertname: QuorateNoFailureTolerance, eval_time: 4m }
      - alertname: QuorateNoFailureTolerance
        eval_time: 6m
        exp_alerts:
          - exp_labels: { severity: critical, job: quorate }
            exp_annotations: { summary: "quorate stops if one more server fails. See quorate operator autopilot state." }

  - name: an election every minute, and three in a rolling restart
    interval: 1m
    input_series:
      - { series: 'quorate_raft_elections_won_total{job="quorate",instance="a"}', values: 0+1x60 }
      - { series: 'quorate_raft_elections_won_total{job="quorate-b",instance="c"}', values: 0 1 2 3x60 }
    alert_rule_test:
      - { alertname: QuorateFrequentElections, eval_time: 2m }
      - alertname: QuorateFrequentElections
        eval_time: 14m
        exp_alerts:
          - exp_labels: { severity: warning, job: quorate }
            exp_annotations: { summary: "The leader of quorate changes often. Check the disks and the network." }

  - name: a server stands still, and a small cluster is not compared with a large one
    interval: 1m
    input_series:
      - { series: 'quorate_raft_committed_index{job="quorate",instance="b"}', values: 50000x60 }
      - { series: 'quorate_raft_applied_index{job="quorate",instance="b"}', values: 50000x60 }
      - { series: 'quorate_raft_applied_index{job="quorate",instance="a"}', values: 100x60 }
      - { series: 'quorate_raft_committed_index{job="quorate-b",instance="c"}', values: 7x60 }
      - { series: 'quorate_raft_applied_index{job="quorate-b",instance="c"}', values: 7x60 }
    alert_rule_test:
      - { alertname: QuorateServerBehind, eval_time: 4m }
      - alertname: QuorateServerBehind
        eval_time: 6m
        exp_alerts:
          - exp_labels: { severity: warning, job: quorate, instance: a }
            exp_annotations: { summary: "a does not keep up with the log. Check its disk and its CPU." }

  - name: syncs of 100 ms and of 10 ms
    interval: 1m
    input_series:
      - { series: 'quorate_log_sync_seconds_sum{job="quorate",instance="a"}', values: 0+10x60 }
      - { series: 'quorate_log_sync_seconds_count{job="quorate",instance="a"}', values: 0+100x60 }
      - { series: 'quorate_log_sync_seconds_sum{job="quorate",instance="b"}', values: 0+1x60 }
      - { series: 'quorate_log_sync_seconds_count{job="quorate",instance="b"}', values: 0+100x60 }
    alert_rule_test:
      - { alertname: QuorateSlowDisk, eval_time: 9m }
      - alertname: QuorateSlowDisk
        eval_time: 15m
        exp_alerts:
          - exp_labels: { severity: warning, job: quorate, instance: a }
            exp_annotations: { summary: "A sync takes more than 50 ms on a. Writes wait for it." }

  - name: a tenth of the requests is slow in one cluster
    interval: 1m
    input_series:
      - { series: 'quorate_http_request_seconds_bucket{job="quorate",instance="a",path="/v1/kv/:key",le="0.1"}', values: 0+90x60 }
      - { series: 'quorate_http_request_seconds_bucket{job="quorate",instance="a",path="/v1/kv/:key",le="2.5"}', values: 0+100x60 }
      - { series: 'quorate_http_request_seconds_bucket{job="quorate",instance="a",path="/v1/kv/:key",le="+Inf"}', values: 0+100x60 }
      - { series: 'quorate_http_request_seconds_bucket{job="quorate-b",instance="c",path="/v1/kv/:key",le="0.1"}', values: 0+100x60 }
      - { series: 'quorate_http_request_seconds_bucket{job="quorate-b",instance="c",path="/v1/kv/:key",le="2.5"}', values: 0+100x60 }
      - { series: 'quorate_http_request_seconds_bucket{job="quorate-b",instance="c",path="/v1/kv/:key",le="+Inf"}', values: 0+100x60 }
    alert_rule_test:
      - { alertname: QuorateSlowKeys, eval_time: 9m }
      - alertname: QuorateSlowKeys
        eval_time: 15m
        exp_alerts:
          - exp_labels: { severity: warning, job: quorate }
            exp_annotations: { summary: "One in a hundred requests for keys takes more than half a second in quorate." }

  - name: a tenth of the requests fails, and a hundredth
    interval: 1m
    input_series:
      - { series: 'quorate_http_requests_total{job="quorate",instance="a",status="5xx"}', values: 0+10x60 }
      - { series: 'quorate_http_requests_total{job="quorate",instance="a",status="2xx"}', values: 0+90x60 }
      - { series: 'quorate_http_requests_total{job="quorate-b",instance="c",status="5xx"}', values: 0+1x60 }
      - { series: 'quorate_http_requests_total{job="quorate-b",instance="c",status="4xx"}', values: 0+99x60 }
    alert_rule_test:
      - { alertname: QuorateRequestsFail, eval_time: 4m }
      - alertname: QuorateRequestsFail
        eval_time: 10m
        exp_alerts:
          - exp_labels: { severity: warning, job: quorate }
            exp_annotations: { summary: "More than 5 % of the requests to quorate fail. The logs or quorate doctor say why." }

  - name: 90 % and 70 % of the quota
    interval: 1m
    input_series:
      - { series: 'quorate_stored_bytes{job="quorate",instance="a"}', values: 90x60 }
      - { series: 'quorate_storage_quota_bytes{job="quorate",instance="a"}', values: 100x60 }
      - { series: 'quorate_stored_bytes{job="quorate-b",instance="c"}', values: 70x60 }
      - { series: 'quorate_storage_quota_bytes{job="quorate-b",instance="c"}', values: 100x60 }
    alert_rule_test:
      - { alertname: QuorateNearStorageQuota, eval_time: 4m }
      - alertname: QuorateNearStorageQuota
        eval_time: 6m
        exp_alerts:
          - exp_labels: { severity: warning, job: quorate }
            exp_annotations: { summary: "quorate will soon refuse writes. Delete data, or raise the quota." }

  - name: a log stays long, and another one is shortened
    interval: 1m
    input_series:
      - { series: 'quorate_log_bytes{job="quorate",instance="a"}', values: 200000000x60 }
      - { series: 'quorate_log_bytes{job="quorate",instance="b"}', values: 200000000x5 1000x55 }
    alert_rule_test:
      - { alertname: QuorateCheckpointsFail, eval_time: 9m }
      - alertname: QuorateCheckpointsFail
        eval_time: 11m
        exp_alerts:
          - exp_labels: { severity: warning, job: quorate, instance: a }
            exp_annotations: { summary: "No checkpoint shortens the log of a. The agent logs why." }

  - name: many open files in an agent, and in the target of another job
    interval: 1m
    input_series:
      - { series: 'process_open_fds{job="quorate",instance="a"}', values: 700x60 }
      - { series: 'process_max_fds{job="quorate",instance="a"}', values: 1000x60 }
      - { series: 'process_open_fds{job="quorate",instance="b"}', values: 100x60 }
      - { series: 'process_max_fds{job="quorate",instance="b"}', values: 1000x60 }
      - { series: 'process_open_fds{job="node",instance="n"}', values: 900x60 }
      - { series: 'process_max_fds{job="node",instance="n"}', values: 1000x60 }
    alert_rule_test:
      - { alertname: QuorateFewOpenFilesLeft, eval_time: 4m }
      - alertname: QuorateFewOpenFilesLeft
        eval_time: 6m
        exp_alerts:
          - exp_labels: { severity: warning, job: quorate, instance: a }
            exp_annotations: { summary: "a will soon refuse connections. Raise its limit of open files." }

  - name: an old backup, a recent one, and none at all
    interval: 1m
    input_series:
      - { series: 'quorate_backup_interval_seconds{job="quorate",instance="a"}', values: 3600x60 }
      - { series: 'quorate_backup_interval_seconds{job="quorate",instance="b"}', values: 3600x60 }
      - { series: 'quorate_backup_interval_seconds{job="quorate-b",instance="c"}', values: 3600x60 }
      - { series: 'quorate_backup_age_seconds{job="quorate",instance="a"}', values: 7300+60x60 }
      - { series: 'quorate_backup_age_seconds{job="quorate",instance="b"}', values: 3000+60x60 }
    alert_rule_test:
      - { alertname: QuorateBackupOld, eval_time: 14m }
      - alertname: QuorateBackupOld
        eval_time: 16m
        exp_alerts:
          - exp_labels: { severity: critical, job: quorate, instance: a }
            exp_annotations: { summary: "a has no recent backup. The agent logs why." }
          - exp_labels: { severity: critical, job: quorate-b, instance: c }
            exp_annotations: { summary: "c has no recent backup. The agent logs why." }

  - name: failures go on, and one failure in an election
    interval: 1m
    input_series:
      - { series: 'quorate_backup_failures_total{job="quorate",instance="a"}', values: 0+1x60 }
      - { series: 'quorate_backup_failures_total{job="quorate",instance="b"}', values: 0 1x60 }
    alert_rule_test:
      - { alertname: QuorateBackupFails, eval_time: 19m }
      - alertname: QuorateBackupFails
        eval_time: 25m
        exp_alerts:
          - exp_labels: { severity: warning, job: quorate, instance: a }
            exp_annotations: { summary: "Backups keep failing on a. The agent logs why." }

  - name: a certificate and an authority reach their last 14 days
    interval: 1m
    input_series:
      - { series: 'quorate_agent_tls_cert_expiry_seconds{job="quorate",instance="a",file="a.pem"}', values: 1209700-60x60 }
      - { series: 'quorate_agent_tls_ca_expiry_seconds{job="quorate",instance="a",file="ca.pem"}', values: 1209700-60x60 }
      - { series: 'quorate_agent_tls_cert_expiry_seconds{job="quorate",instance="b",file="b.pem"}', values: 9000000x60 }
    alert_rule_test:
      - { alertname: QuorateCertificateExpires, eval_time: 1m }
      - alertname: QuorateCertificateExpires
        eval_time: 3m
        exp_alerts:
          - exp_labels: { severity: warning, job: quorate, instance: a, file: a.pem }
            exp_annotations: { summary: "a.pem on a expires within 14 days. Replace the file." }
          - exp_labels: { severity: warning, job: quorate, instance: a, file: ca.pem }
            exp_annotations: { summary: "ca.pem on a expires within 14 days. Replace the file." }

  - name: no server reaches dc2, and one reaches dc3
    interval: 1m
    input_series:
      - { series: 'quorate_wan_reachable{job="quorate",instance="a",datacenter="dc2"}', values: 0x60 }
      - { series: 'quorate_wan_reachable{job="quorate",instance="b",datacenter="dc2"}', values: 0x60 }
      - { series: 'quorate_wan_reachable{job="quorate",instance="a",datacenter="dc3"}', values: 0x60 }
      - { series: 'quorate_wan_reachable{job="quorate",instance="b",datacenter="dc3"}', values: 1x60 }
    alert_rule_test:
      - { alertname: QuorateDatacenterUnreachable, eval_time: 4m }
      - alertname: QuorateDatacenterUnreachable
        eval_time: 6m
        exp_alerts:
          - exp_labels: { severity: warning, job: quorate, datacenter: dc2 }
            exp_annotations: { summary: "quorate reaches no server of dc2." }

  - name: one of two prefixes is not copied
    interval: 1m
    input_series:
      - { series: 'quorate_replication_up{job="quorate",instance="a",kind="keys",prefix="a/",source="dc2"}', values: 0x60 }
      - { series: 'quorate_replication_up{job="quorate",instance="a",kind="keys",prefix="b/",source="dc2"}', values: 1x60 }
    alert_rule_test:
      - { alertname: QuorateReplicationStopped, eval_time: 4m }
      - alertname: QuorateReplicationStopped
        eval_time: 6m
        exp_alerts:
          - exp_labels: { severity: warning, job: quorate, kind: keys, prefix: a/, source: dc2 }
            exp_annotations: { summary: "quorate gets no changes of keys from dc2." }

  - name: one of two jobs misses its run, a server lags, and the token of another cluster may read no keys
    interval: 1m
    input_series:
      - { series: 'quorate_job_last_success_timestamp_seconds{job="quorate",instance="a",key="late/.lock"}', values: 0x60 }
      - { series: 'quorate_job_period_seconds{job="quorate",instance="a",key="late/.lock"}', values: 600x60 }
      - { series: 'quorate_job_last_success_timestamp_seconds{job="quorate",instance="a",key="well/.lock"}', values: 0+60x60 }
      - { series: 'quorate_job_period_seconds{job="quorate",instance="a",key="well/.lock"}', values: 600x60 }
      - { series: 'quorate_job_last_success_timestamp_seconds{job="quorate",instance="b",key="well/.lock"}', values: 0x60 }
      - { series: 'quorate_job_period_seconds{job="quorate",instance="b",key="well/.lock"}', values: 600x60 }
      - { series: 'quorate_jobs_overdue{job="quorate",instance="a"}', values: 0x15 1x45 }
      - { series: 'quorate_jobs_overdue{job="quorate-b",instance="c"}', values: 0x15 1x45 }
      - { series: 'quorate_jobs_overdue{job="quorate-c",instance="d"}', values: 0x60 }
      - { series: 'quorate_jobs_overdue{job="quorate-c",instance="e"}', values: 1x60 }
    alert_rule_test:
      - { alertname: QuorateJobOverdue, eval_time: 20m }
      - alertname: QuorateJobOverdue
        eval_time: 22m
        exp_alerts:
          - exp_labels: { severity: warning, job: quorate, key: late/.lock }
            exp_annotations: { summary: "late/.lock in quorate has missed a run. See Locks in the web UI." }
          - exp_labels: { severity: warning, job: quorate-b }
            exp_annotations: { summary: "A job in quorate-b has missed a run. See Locks in the web UI." }

  - name: a service is down, one only has a warning left, and one is in maintenance
    interval: 1m
    input_series:
      - { series: 'quorate_service_instances{job="quorate",instance="a",service_name="down",status="passing"}', values: 0x60 }
      - { series: 'quorate_service_instances{job="quorate",instance="a",service_name="down",status="warning"}', values: 0x60 }
      - { series: 'quorate_service_instances{job="quorate",instance="a",service_name="down",status="critical"}', values: 1x60 }
      - { series: 'quorate_service_instances{job="quorate",instance="a",service_name="down",status="maintenance"}', values: 1x60 }
      - { series: 'quorate_service_instances{job="quorate",instance="a",service_name="weak",status="passing"}', values: 0x60 }
      - { series: 'quorate_service_instances{job="quorate",instance="a",service_name="weak",status="warning"}', values: 1x60 }
      - { series: 'quorate_service_instances{job="quorate",instance="a",service_name="weak",status="critical"}', values: 2x60 }
      - { series: 'quorate_service_instances{job="quorate",instance="a",service_name="weak",status="maintenance"}', values: 0x60 }
      - { series: 'quorate_service_instances{job="quorate",instance="a",service_name="planned",status="passing"}', values: 0x60 }
      - { series: 'quorate_service_instances{job="quorate",instance="a",service_name="planned",status="warning"}', values: 0x60 }
      - { series: 'quorate_service_instances{job="quorate",instance="a",service_name="planned",status="critical"}', values: 0x60 }
      - { series: 'quorate_service_instances{job="quorate",instance="a",service_name="planned",status="maintenance"}', values: 2x60 }
    alert_rule_test:
      - { alertname: QuorateServiceDown, eval_time: 1m }
      - alertname: QuorateServiceDown
        eval_time: 3m
        exp_alerts:
          - exp_labels: { severity: critical, job: quorate, service_name: down }
            exp_annotations: { summary: "down in quorate has no healthy instance. See Services in the web UI." }

  - name: a service stays down during an election, a failed one deregisters itself, and a healthy one is stopped
    interval: 1m
    input_series:
      - { series: 'quorate_series_left_out{job="quorate",instance="a",kind="service",cause="limit"}', values: 0x9 stale 0x9 }
      - { series: 'quorate_service_instances{job="quorate",instance="a",service_name="down",status="passing"}', values: 0x9 stale 0x9 }
      - { series: 'quorate_service_instances{job="quorate",instance="a",service_name="down",status="critical"}', values: 1x9 stale 1x9 }
      - { series: 'quorate_service_instances{job="quorate",instance="a",service_name="gone",status="critical"}', values: 0 1 stale }
      - { series: 'quorate_service_instances{job="quorate",instance="a",service_name="stopped",status="critical"}', values: 1 0 stale }
    alert_rule_test:
      - alertname: QuorateServiceDown
        eval_time: 11m
        exp_alerts:
          - exp_labels: { severity: critical, job: quorate, service_name: down }
            exp_annotations: { summary: "down in quorate has no healthy instance. See Services in the web UI." }
      - alertname: QuorateFailedServiceGone
        eval_time: 11m
        exp_alerts:
          - exp_labels: { severity: warning, job: quorate, service_name: gone }
            exp_annotations: { summary: "gone in quorate has failed within the last hour, and has no instances now." }

  - name: a lock stays without a holder, one passes on after its delay, and nobody wants a revoked one
    interval: 1m
    input_series:
      - { series: 'quorate_lock_holders{job="quorate",instance="a",key="stuck"}', values: 0x60 }
      - { series: 'quorate_lock_queue_length{job="quorate",instance="a",key="stuck"}', values: 2x60 }
      - { series: 'quorate_lock_holders{job="quorate",instance="a",key="passed"}', values: 0 0 1x58 }
      - { series: 'quorate_lock_queue_length{job="quorate",instance="a",key="passed"}', values: 2 2 1x58 }
      - { series: 'quorate_lock_holders{job="quorate",instance="a",key="revoked"}', values: 0x60 }
      - { series: 'quorate_lock_queue_length{job="quorate",instance="a",key="revoked"}', values: 0x60 }
    alert_rule_test:
      - { alertname: QuorateLockWithoutHolder, eval_time: 4m }
      - alertname: QuorateLockWithoutHolder
        eval_time: 6m
        exp_alerts:
          - exp_labels: { severity: warning, job: quorate, key: stuck }
            exp_annotations: { summary: "Sessions wait for stuck in quorate, but nobody holds it. See Locks in the web UI." }

  - name: a prefix at 80 % and one at 79 %, and a whole key space above its quota
    interval: 1m
    input_series:
      - { series: 'quorate_prefix_quota_used_bytes{job="quorate",instance="a",space="consul",prefix="a/"}', values: 80x60 }
      - { series: 'quorate_prefix_quota_limit_bytes{job="quorate",instance="a",space="consul",prefix="a/"}', values: 100x60 }
      - { series: 'quorate_prefix_quota_used_bytes{job="quorate",instance="a",space="consul",prefix="b/"}', values: 79x60 }
      - { series: 'quorate_prefix_quota_limit_bytes{job="quorate",instance="a",space="consul",prefix="b/"}', values: 100x60 }
      - { series: 'quorate_prefix_quota_used_bytes{job="quorate",instance="a",space="etcd",prefix=""}', values: 101x60 }
      - { series: 'quorate_prefix_quota_limit_bytes{job="quorate",instance="a",space="etcd",prefix=""}', values: 100x60 }
    alert_rule_test:
      - { alertname: QuorateNearPrefixQuota, eval_time: 4m }
      - alertname: QuorateNearPrefixQuota
        eval_time: 6m
        exp_alerts:
          - exp_labels: { severity: warning, job: quorate, space: consul, prefix: a/ }
            exp_annotations: { summary: "a/ (consul) in quorate has used 80 % of its quota. Delete data, or raise the quota." }
          - exp_labels: { severity: warning, job: quorate, space: etcd }
            exp_annotations: { summary: "The whole key space (etcd) in quorate has used 80 % of its quota. Delete data, or raise the quota." }

  - name: a service without series is down, and the locks without series are well
    interval: 1m
    input_series:
      - { series: 'quorate_series_left_out_failing{job="quorate",instance="a",kind="service"}', values: 1x60 }
      - { series: 'quorate_series_left_out_failing{job="quorate",instance="a",kind="lock"}', values: 0x60 }
      - { series: 'quorate_series_left_out{job="quorate",instance="a",kind="lock",cause="permission"}', values: 9x60 }
    alert_rule_test:
      - { alertname: QuorateFailingSeriesLeftOut, eval_time: 4m }
      - alertname: QuorateFailingSeriesLeftOut
        eval_time: 6m
        exp_alerts:
          - exp_labels: { severity: warning, job: quorate, kind: service }
            exp_annotations: { summary: "A service in quorate needs attention, but has no series. See the web UI. The metric quorate_series_left_out has the cause." }

  - name: only a follower is scraped, another cluster is scraped in full, and a third has no leader
    interval: 1m
    input_series:
      - { series: 'quorate_raft_knows_leader{job="quorate",instance="a"}', values: 1x60 }
      - { series: 'quorate_raft_knows_leader{job="quorate-b",instance="c"}', values: 1x60 }
      - { series: 'quorate_series_left_out{job="quorate-b",instance="d",kind="lock",cause="limit"}', values: 0x60 }
      - { series: 'quorate_raft_knows_leader{job="quorate-c",instance="e"}', values: 0x60 }
    alert_rule_test:
      - { alertname: QuorateSeriesMissing, eval_time: 9m }
      - alertname: QuorateSeriesMissing
        eval_time: 11m
        exp_alerts:
          - exp_labels: { severity: warning, job: quorate }
            exp_annotations: { summary: "Prometheus gets no series of the services, locks and quotas of quorate. Scrape every server, and check the leader's load." }

  - name: two nodes have the same error, and one has a warning
    interval: 1m
    input_series:
      - { series: 'quorate_problems{job="quorate",instance="a",kind="writes_fail",severity="error"}', values: 1x60 }
      - { series: 'quorate_problems{job="quorate",instance="b",kind="writes_fail",severity="error"}', values: 1x60 }
      - { series: 'quorate_problems{job="quorate",instance="a",kind="no_leader",severity="error"}', values: 0x60 }
      - { series: 'quorate_problems{job="quorate",instance="a",kind="unknown_token",severity="warning"}', values: 1x60 }
    alert_rule_test:
      - { alertname: QuorateProblem, eval_time: 4m }
      - alertname: QuorateProblem
        eval_time: 6m
        exp_alerts:
          - exp_labels: { severity: warning, job: quorate, kind: writes_fail }
            exp_annotations: { summary: "quorate has the problem writes_fail. Run quorate doctor for its cause and cure." }
