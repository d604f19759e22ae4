# Tests of the alerts with artificial series. `npm run test:helm` runs them with `promtool test rules`.
rule_files: [../prometheus/alerts.yml]
evaluation_interval: 1m
tests:
  - name: each alert fires for the cluster "bad", but not for the cluster "good" in the same Prometheus
    interval: 1m
    input_series:
      - { series: 'up{job="agentstate",cluster="bad",instance="node-1"}', values: '0x90' }
      - { series: 'up{job="agentstate",cluster="good",instance="node-1"}', values: '1x90' }
      - { series: 'up{job="agentstate",cluster="gone",instance="node-1"}', values: '1x60 _x30' }
      - { series: 'peer_connected{cluster="bad",instance="node-2",peer="node-1"}', values: '0x90' }
      - { series: 'peer_connected{cluster="bad",instance="node-3",peer="node-1"}', values: '0x90' }
      # Only the link between two nodes is down.
      - { series: 'peer_connected{cluster="good",instance="node-2",peer="node-1"}', values: '0x90' }
      - { series: 'peer_connected{cluster="good",instance="node-3",peer="node-1"}', values: '1x90' }
      - { series: 'raft_has_leader{cluster="bad",instance="node-1",group="1"}', values: '0x90' }
      - { series: 'raft_has_leader{cluster="bad",instance="node-2",group="1"}', values: '0x90' }
      - { series: 'raft_has_leader{cluster="good",instance="node-1",group="1"}', values: '0x90' }
      - { series: 'raft_has_leader{cluster="good",instance="node-2",group="1"}', values: '1x90' }
      # Each election is counted twice: the old leader is lost, and the new one found. The good cluster was upgraded.
      - { series: 'raft_leader_changes_total{cluster="bad",instance="node-1"}', values: '0+1x90' }
      - { series: 'raft_leader_changes_total{cluster="good",instance="node-1"}', values: '0x80 6x10' }
      - { series: 'raft_leader_changes_total{cluster="good",instance="node-2"}', values: '0x80 6x10' }
      - { series: 'raft_replica_lag_entries{cluster="bad",instance="node-1",group="1"}', values: '20000x90' }
      - { series: 'raft_replica_lag_entries{cluster="good",instance="node-1",group="1"}', values: '10x90' }
      # This replica has received all entries, but can't apply them.
      - { series: 'raft_commit_index{cluster="bad",instance="node-2",group="2"}', values: '50000x90' }
      - { series: 'raft_applied_index{cluster="bad",instance="node-2",group="2"}', values: '30000x90' }
      - { series: 'raft_commit_index{cluster="good",instance="node-1",group="1"}', values: '50000x90' }
      - { series: 'raft_applied_index{cluster="good",instance="node-1",group="1"}', values: '50000x90' }
      - { series: 'agentstate_ops_total{cluster="bad",result="ok"}', values: '0+60x90' }
      - {
          series: 'agentstate_ops_total{cluster="bad",result="error",code="storage_full"}',
          values: '0+30x90',
        }
      - { series: 'storage_free_bytes{cluster="bad"}', values: '10000-10x90' }
      - { series: 'storage_margin_bytes{cluster="bad"}', values: '500x90' }
      - { series: 'storage_bytes_total{cluster="bad",kind="state"}', values: '30000+10x90' }
      - { series: 'storage_missing_bytes{cluster="bad",work="move"}', values: '2000x90' }
      # One disk is rather full but steady. The other fills fast, but is mostly empty. One fork was refused.
      - { series: 'storage_free_bytes{cluster="good",instance="node-1"}', values: '10000-1x90' }
      - { series: 'storage_margin_bytes{cluster="good",instance="node-1"}', values: '500x90' }
      - { series: 'storage_bytes_total{cluster="good",instance="node-1",kind="state"}', values: '30000+1x90' }
      - { series: 'storage_free_bytes{cluster="good",instance="node-2"}', values: '100000-100x90' }
      - { series: 'storage_margin_bytes{cluster="good",instance="node-2"}', values: '500x90' }
      - { series: 'storage_bytes_total{cluster="good",instance="node-2",kind="state"}', values: '0+100x90' }
      - { series: 'storage_missing_bytes{cluster="good",work="fork"}', values: '_x86 2000 stale' }
      - { series: 'namespace_quota_used{cluster="bad",ns="a"}', values: '95x90' }
      - { series: 'namespace_quota_limit{cluster="bad",ns="a"}', values: '100x90' }
      - { series: 'namespace_quota_used{cluster="good",ns="a"}', values: '50x90' }
      - { series: 'namespace_quota_limit{cluster="good",ns="a"}', values: '100x90' }
      - { series: 'agentstate_ops_total{cluster="good",result="ok"}', values: '0+60x90' }
      - { series: 'agentstate_ops_total{cluster="good",result="error",code="not_found"}', values: '0+30x90' }
      - { series: 'op_duration_seconds_bucket{cluster="bad",op="put",le="0.1"}', values: '0x90' }
      - { series: 'op_duration_seconds_bucket{cluster="bad",op="put",le="+Inf"}', values: '0+60x90' }
      - { series: 'op_duration_seconds_bucket{cluster="bad",op="put",le="1"}', values: '0+60x90' }
      - { series: 'op_duration_seconds_bucket{cluster="good",op="put",le="0.1"}', values: '0+60x90' }
      - { series: 'op_duration_seconds_bucket{cluster="good",op="put",le="+Inf"}', values: '0+60x90' }
      - { series: 'wal_fsync_seconds_bucket{cluster="bad",le="0.05"}', values: '0x90' }
      - { series: 'wal_fsync_seconds_bucket{cluster="bad",le="1"}', values: '0+60x90' }
      - { series: 'wal_fsync_seconds_bucket{cluster="bad",le="+Inf"}', values: '0+60x90' }
      - { series: 'wal_fsync_seconds_bucket{cluster="good",le="0.05"}', values: '0+60x90' }
      - { series: 'wal_fsync_seconds_bucket{cluster="good",le="+Inf"}', values: '0+60x90' }
      - { series: 'background_jobs{cluster="bad",name="backup",state="failing"}', values: '_x60 1x29' }
      - { series: 'background_jobs{cluster="bad",name="namespace_move",state="waiting"}', values: '1x90' }
      - { series: 'background_jobs{cluster="good",name="backup",state="failing"}', values: '_x68 1x13 stale' }
      - {
          series: 'background_jobs{cluster="good",name="namespace_move",state="waiting"}',
          values: '_x50 1x39',
        }
      - { series: 'background_jobs{cluster="good",name="scrubbing",state="running"}', values: '1x90' }
      - { series: 'wal_pending_seconds{cluster="bad"}', values: '5x90' }
      - { series: 'wal_pending_seconds{cluster="good"}', values: '0x90' }
      - { series: 'watch_drops_total{cluster="bad",reason="overflow"}', values: '0+10x90' }
      - { series: 'watch_drops_total{cluster="good",reason="overflow"}', values: '0+1x90' }
      - { series: 'watch_backlog_events{cluster="bad"}', values: '2000x90' }
      - { series: 'watch_backlog_events{cluster="good"}', values: '10x90' }
      - { series: 'watch_emit_lag_seconds_bucket{cluster="bad",le="0.1"}', values: '0x90' }
      - { series: 'watch_emit_lag_seconds_bucket{cluster="bad",le="1"}', values: '0+60x90' }
      - { series: 'watch_emit_lag_seconds_bucket{cluster="bad",le="+Inf"}', values: '0+60x90' }
      - { series: 'watch_emit_lag_seconds_bucket{cluster="good",le="0.1"}', values: '0+60x90' }
      - { series: 'watch_emit_lag_seconds_bucket{cluster="good",le="+Inf"}', values: '0+60x90' }
      - { series: 'event_loop_lag_seconds{cluster="bad"}', values: '1x90' }
      - { series: 'event_loop_lag_seconds{cluster="good"}', values: '0.01x90' }
      # 512 MiB, and a large node that uses more, but has more.
      - { series: 'memory_limit_bytes{cluster="bad"}', values: '536870912x90' }
      - { series: 'process_resident_memory_bytes{cluster="bad"}', values: '500000000x90' }
      - { series: 'memory_limit_bytes{cluster="good"}', values: '4294967296x90' }
      - { series: 'process_resident_memory_bytes{cluster="good"}', values: '2000000000x90' }
      - { series: 'auth_tokens_total{cluster="bad",result="expired"}', values: '0+1200x90' }
      - { series: 'auth_tokens_total{cluster="good",result="expired"}', values: '0+60x90' }
      - { series: 'oidc_issuer_up{cluster="bad"}', values: '0x90' }
      - { series: 'oidc_issuer_up{cluster="good"}', values: '1x87 0x3' }
      - { series: 'tls_certificate_not_after_seconds{cluster="bad",use="peers"}', values: '432000x90' }
      - { series: 'tls_certificate_not_after_seconds{cluster="good",use="peers"}', values: '864000x90' }
      - { series: 'peer_handshakes_refused_total{cluster="bad",reason="version"}', values: '0+5x90' }
      - { series: 'peer_handshakes_refused_total{cluster="good",reason="version"}', values: '0+1x90' }
      - { series: 'peer_link_faults_total{cluster="bad",reason="silent"}', values: '0+1x90' }
      - { series: 'peer_link_faults_total{cluster="good",reason="silent"}', values: '0x87 6x3' }
      - { series: 'snapshot_total{cluster="bad",result="failed"}', values: '0x80 1x10' }
      - { series: 'snapshot_total{cluster="good",result="failed"}', values: '0x90' }
      - { series: 'clock_offset_seconds{cluster="bad"}', values: '-2x90' }
      - { series: 'clock_offset_seconds{cluster="good"}', values: '0.1x90' }
      - { series: 'log_time_ahead_seconds{cluster="bad"}', values: '60x90' }
      - { series: 'log_time_ahead_seconds{cluster="good"}', values: '0.1x90' }
      - { series: 'admission_refused_total{cluster="bad"}', values: '0+600x90' }
      - { series: 'admission_refused_total{cluster="good"}', values: '0+10x90' }
      - { series: 'snapshot_log_held{cluster="bad"}', values: '1x90' }
      - { series: 'snapshot_log_held{cluster="good"}', values: '0x90' }
      - { series: 'snapshot_mismatch_total{cluster="bad"}', values: '0x80 1x10' }
      - { series: 'snapshot_mismatch_total{cluster="good"}', values: '0x90' }
      - { series: 'raft_replica_unhealthy{cluster="bad",group="0",cause="disk_slow"}', values: '1x90' }
      - { series: 'raft_replica_unhealthy{cluster="bad",group="1",cause="disk_slow"}', values: '1x90' }
      - { series: 'raft_replica_unhealthy{cluster="good",group="1",cause="starting"}', values: '1x90' }
      - { series: 'storage_group_damaged{cluster="bad",group="1"}', values: '1x90' }
      - { series: 'storage_corruptions_total{cluster="bad"}', values: '_x80 1x10' }
      - { series: 'storage_corruptions_total{cluster="good"}', values: '1x90' }
      - { series: 'placement_missing_replicas{cluster="bad",group="1"}', values: '1x90' }
      - { series: 'placement_missing_replicas{cluster="good",group="1"}', values: '0x90' }
      - { series: 'runs_oldest_due_seconds{cluster="bad",instance="node-1"}', values: '0x70 0+60x19' }
      - { series: 'runs_oldest_due_seconds{cluster="bad",instance="node-2"}', values: '0x90' }
      # Workers have taken a run after a short wait, and then one whose worker had died after hours of work.
      - { series: 'runs_oldest_due_seconds{cluster="good",instance="node-1"}', values: '20x88 7200x1' }
      - { series: 'triggers_throttled{cluster="bad",reason="rate"}', values: '0x70 1x19' }
      - { series: 'triggers_throttled{cluster="good",reason="thread_full"}', values: '0x88 1x1' }
    promql_expr_test:
      - expr: count by (alertname, cluster) (ALERTS{alertstate="firing"})
        eval_time: 90m
        exp_samples:
          - { labels: '{alertname="AgentStateNodeDown",cluster="bad"}', value: 1 }
          - { labels: '{alertname="AgentStateNodeLost",cluster="bad"}', value: 1 }
          - { labels: '{alertname="AgentStateClusterGone",cluster="gone"}', value: 1 }
          - { labels: '{alertname="AgentStateNoLeader",cluster="bad"}', value: 1 }
          - { labels: '{alertname="AgentStateLeaderChangesOften",cluster="bad"}', value: 1 }
          - { labels: '{alertname="AgentStateReplicaBehind",cluster="bad"}', value: 2 }
          - { labels: '{alertname="AgentStateReplicaUnhealthy",cluster="bad"}', value: 1 }
          - { labels: '{alertname="AgentStateErrorRate",cluster="bad"}', value: 1 }
          - { labels: '{alertname="AgentStatePutSlow",cluster="bad"}', value: 1 }
          - { labels: '{alertname="AgentStateLogSyncSlow",cluster="bad"}', value: 1 }
          - { labels: '{alertname="AgentStateDiskHangs",cluster="bad"}', value: 1 }
          - { labels: '{alertname="AgentStateStorageFull",cluster="bad"}', value: 1 }
          - { labels: '{alertname="AgentStateDiskFillingUp",cluster="bad"}', value: 1 }
          - { labels: '{alertname="AgentStateCopyLacksRoom",cluster="bad"}', value: 1 }
          - { labels: '{alertname="AgentStateJobFailing",cluster="bad"}', value: 1 }
          - { labels: '{alertname="AgentStateJobWaiting",cluster="bad"}', value: 1 }
          - { labels: '{alertname="AgentStateQuotaNearlyFull",cluster="bad"}', value: 1 }
          - { labels: '{alertname="AgentStateWatchDrops",cluster="bad"}', value: 1 }
          - { labels: '{alertname="AgentStateWatchBacklog",cluster="bad"}', value: 1 }
          - { labels: '{alertname="AgentStateWatchLag",cluster="bad"}', value: 1 }
          - { labels: '{alertname="AgentStateEventLoopLag",cluster="bad"}', value: 1 }
          - { labels: '{alertname="AgentStateMemoryHigh",cluster="bad"}', value: 1 }
          - { labels: '{alertname="AgentStateBadTokens",cluster="bad"}', value: 1 }
          - { labels: '{alertname="AgentStateIssuerUnreachable",cluster="bad"}', value: 1 }
          - { labels: '{alertname="AgentStateCertificateEnds",cluster="bad"}', value: 1 }
          - { labels: '{alertname="AgentStatePeersRefused",cluster="bad"}', value: 1 }
          - { labels: '{alertname="AgentStateLinksClose",cluster="bad"}', value: 1 }
          - { labels: '{alertname="AgentStateSnapshotFailed",cluster="bad"}', value: 1 }
          - { labels: '{alertname="AgentStateClockOff",cluster="bad"}', value: 1 }
          - { labels: '{alertname="AgentStateLogTimeAhead",cluster="bad"}', value: 1 }
          - { labels: '{alertname="AgentStateRefusingWork",cluster="bad"}', value: 1 }
          - { labels: '{alertname="AgentStateLogHeld",cluster="bad"}', value: 1 }
          - { labels: '{alertname="AgentStateStatesDiffer",cluster="bad"}', value: 1 }
          - { labels: '{alertname="AgentStateGroupDamaged",cluster="bad"}', value: 1 }
          - { labels: '{alertname="AgentStateCorruptionFound",cluster="bad"}', value: 1 }
          - { labels: '{alertname="AgentStateReplicasMissing",cluster="bad"}', value: 1 }
          - { labels: '{alertname="AgentStateRunsNotTaken",cluster="bad"}', value: 1 }
          - { labels: '{alertname="AgentStateTriggersThrottled",cluster="bad"}', value: 1 }
  - name: a region with its own Prometheus and without a leader, of a cluster without the label; then a pod disappears
    interval: 1m
    input_series:
      - { series: 'up{job="agentstate",instance="eu-0"}', values: '1x90' }
      - { series: 'up{job="agentstate",instance="eu-1"}', values: '1x60 _x30' }
      - { series: 'peer_connected{instance="eu-0",peer="eu-1"}', values: '1x60 0x30' }
      - { series: 'peer_connected{instance="eu-0",peer="us-0"}', values: '1x90' }
      - { series: 'peer_connected{instance="eu-1",peer="eu-0"}', values: '1x60 _x30' }
      - { series: 'raft_is_leader{instance="eu-0",group="1"}', values: '0x90' }
      - { series: 'raft_has_leader{instance="eu-0",group="1"}', values: '1x90' }
      - { series: 'raft_commit_index{instance="eu-0",group="1"}', values: '0+20000x90' }
      - { series: 'raft_applied_index{instance="eu-0",group="1"}', values: '0+20000x90' }
    promql_expr_test:
      - expr: ALERTS
        eval_time: 60m
        exp_samples: []
      - expr: ALERTS{alertname!="AgentStateNodeLost"}
        eval_time: 90m
        exp_samples: []
    alert_rule_test:
      - alertname: AgentStateNodeLost
        eval_time: 70m
        exp_alerts:
          - exp_labels: { severity: critical, peer: eu-1 }
            exp_annotations:
              summary: A node is missing from its cluster
              description: No other node has been connected to eu-1 for two minutes.
              runbook: docs/operations/troubleshooting.md#a-node-does-not-answer
  - name: the alerts of a disk name the node and the bytes
    interval: 1m
    input_series:
      # In a day the disk still has 1.5 GiB, but that is less than its margin of 2 GiB.
      - { series: 'storage_free_bytes{instance="node-2"}', values: '3221225472-1048576x90' }
      - { series: 'storage_margin_bytes{instance="node-2"}', values: '2147483648x90' }
      - { series: 'storage_bytes_total{instance="node-2",kind="state"}', values: '1073741824x90' }
      - { series: 'storage_bytes_total{instance="node-2",kind="snapshots"}', values: '1073741824x90' }
      # An election interrupts the wait.
      - {
          series: 'storage_missing_bytes{instance="node-2",work="move"}',
          values: '1610612736x61 stale 1610612736x27',
        }
    alert_rule_test:
      - alertname: AgentStateDiskFillingUp
        eval_time: 64m
        exp_alerts:
          - exp_labels: { severity: warning, instance: node-2 }
            exp_annotations:
              summary: A disk will be full within a day
              description: node-2 has 2.938GiB of free disk space. At the rate of the last six hours, it will refuse writes within a day.
              runbook: docs/operations/troubleshooting.md#a-disk-will-soon-be-full
      - alertname: AgentStateCopyLacksRoom
        eval_time: 64m
        exp_alerts:
          - exp_labels: { severity: warning, instance: node-2, work: move }
            exp_annotations:
              summary: A copy waits for disk space
              description: 'node-2 needs 1.5GiB more free disk space. Waiting work: move.'
              runbook: docs/operations/troubleshooting.md#a-copy-waits-for-disk-space
