# Each runbook is a page of this project.
#
# Rules aggregate by the label `cluster`: give it to the targets if a Prometheus scrapes several clusters. A cluster with
# nodes in several regions can have one Prometheus for all of them or one for each.
groups:
  - name: agentstate
    rules:
      - alert: AgentStateNodeDown
        expr: 'up{job=~".*agentstate.*"} == 0'
        for: 2m
        labels:
          severity: critical
        annotations:
          summary: A node does not respond
          description: '{{ $labels.instance }} has not responded to scrapes for two minutes.'
          runbook: docs/operations/troubleshooting.md#a-node-does-not-answer
      - alert: AgentStateNodeLost
        expr: 'max by (cluster, peer) (peer_connected) == 0'
        for: 2m
        labels:
          severity: critical
        annotations:
          summary: A node is missing from its cluster
          description: 'No other node has been connected to {{ $labels.peer }} for two minutes.'
          runbook: docs/operations/troubleshooting.md#a-node-does-not-answer
      - alert: AgentStateClusterGone
        expr: 'group by (cluster) (last_over_time(up{job=~".*agentstate.*"}[1h])) unless group by (cluster) (up{job=~".*agentstate.*"})'
        for: 2m
        labels:
          severity: critical
        annotations:
          summary: All nodes of a cluster have disappeared
          description: 'Prometheus has had no target of the cluster {{ $labels.cluster }} for two minutes.'
          runbook: docs/operations/troubleshooting.md#a-node-does-not-answer
      - alert: AgentStateNoLeader
        expr: 'max by (cluster, group) (raft_has_leader) == 0'
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: A group has no leader
          description: 'Group {{ $labels.group }} rejects writes: none of its nodes knows a leader.'
          runbook: docs/operations/troubleshooting.md#writes-answer-503-no_leader
      - alert: AgentStateLeaderChangesOften
        expr: 'max by (cluster, group) (increase(raft_leader_changes_total[15m])) > 8'
        for: 0m
        labels:
          severity: warning
        annotations:
          summary: A group changes its leader often
          description: 'Group {{ $labels.group }} has changed its leader repeatedly within 15 minutes.'
          runbook: docs/operations/troubleshooting.md#the-leader-changes-often
      - alert: AgentStateReplicaBehind
        expr: 'max by (cluster, group) (raft_replica_lag_entries) > 10000 or max by (cluster, group) (raft_commit_index - raft_applied_index) > 10000'
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: A replica lags behind
          description: 'A replica of group {{ $labels.group }} lags {{ $value }} entries behind. `agentstate cluster status` shows which one.'
          runbook: docs/operations/troubleshooting.md#a-node-is-behind
      - alert: AgentStateReplicaUnhealthy
        # The other causes have alerts of their own.
        expr: 'max by (cluster, instance, cause) (raft_replica_unhealthy{cause=~"disk_slow|cut_off|behind"}) > 0'
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: A node cannot stay current
          description: '{{ $labels.instance }} is not ready, and refuses watches. Cause: {{ $labels.cause }}.'
          runbook: docs/operations/troubleshooting.md#a-replica-is-unhealthy
      - alert: AgentStateErrorRate
        expr: 'sum by (cluster) (rate(agentstate_ops_total{code=~"internal|timeout|no_leader|overloaded|storage_full|not_ready"}[5m])) / sum by (cluster) (rate(agentstate_ops_total[5m])) > 0.02'
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: Many requests fail
          description: '{{ $value | humanizePercentage }} of all requests fail.'
          runbook: docs/operations/troubleshooting.md#requests-fail
      - alert: AgentStatePutSlow
        expr: 'histogram_quantile(0.95, sum by (cluster, le) (rate(op_duration_seconds_bucket{op="put"}[5m]))) > 0.25'
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: Puts are slow
          description: 'The 95th percentile of the PUT latency is {{ $value | humanizeDuration }}.'
          runbook: docs/operations/troubleshooting.md#puts-are-slow
      - alert: AgentStateLogSyncSlow
        expr: 'histogram_quantile(0.99, sum by (cluster, instance, le) (rate(wal_fsync_seconds_bucket[5m]))) > 0.1'
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: Log syncs are slow
          description: 'The 99th percentile of log syncs on {{ $labels.instance }} is {{ $value | humanizeDuration }}.'
          runbook: docs/operations/troubleshooting.md#puts-are-slow
      - alert: AgentStateDiskHangs
        expr: 'wal_pending_seconds > 3'
        for: 0m
        labels:
          severity: critical
        annotations:
          summary: The disk does not respond
          description: '{{ $labels.instance }} has been waiting for a log write for {{ $value | humanizeDuration }}.'
          runbook: docs/operations/troubleshooting.md#the-disk-hangs
      - alert: AgentStateStorageFull
        expr: 'sum by (cluster, instance) (increase(agentstate_ops_total{code="storage_full"}[5m])) > 0'
        for: 0m
        labels:
          severity: critical
        annotations:
          summary: Writes fail because a disk is full
          description: '{{ $labels.instance }} rejects writes with status 507.'
          runbook: docs/operations/troubleshooting.md#writes-answer-507-storage_full
      - alert: AgentStateDiskFillingUp
        # Like NodeFilesystemSpaceFillingUp of the node mixin. The second condition ignores a short burst on a disk that is
        # mostly empty: with 1.5 times as much data as free space, 40% of the disk is free.
        expr: 'storage_free_bytes and predict_linear(storage_free_bytes[6h], 24 * 3600) < storage_margin_bytes and 1.5 * (storage_free_bytes - storage_margin_bytes) < sum without (kind) (storage_bytes_total)'
        for: 1h
        labels:
          severity: warning
        annotations:
          summary: A disk will be full within a day
          description: '{{ $labels.instance }} has {{ $value | humanize1024 }}B of free disk space. At the rate of the last six hours, it will refuse writes within a day.'
          runbook: docs/operations/troubleshooting.md#a-disk-will-soon-be-full
      - alert: AgentStateCopyLacksRoom
        # A wait disappears for a moment during an election or a restart.
        expr: 'max by (cluster, instance, work) (max_over_time(storage_missing_bytes[2m])) > 0'
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: A copy waits for disk space
          description: '{{ $labels.instance }} needs {{ $value | humanize1024 }}B more free disk space. Waiting work: {{ $labels.work }}.'
          runbook: docs/operations/troubleshooting.md#a-copy-waits-for-disk-space
      - alert: AgentStateJobFailing
        # A job disappears for a moment during an election or a restart.
        expr: 'max by (cluster, instance, name) (max_over_time(background_jobs{state="failing"}[2m])) > 0'
        for: 20m
        labels:
          severity: warning
        annotations:
          summary: Background work keeps failing
          description: 'The job {{ $labels.name }} keeps failing on {{ $labels.instance }}. agentstate cluster jobs shows its error.'
          runbook: docs/operations/troubleshooting.md#background-work-waits-or-fails
      - alert: AgentStateJobWaiting
        expr: 'max by (cluster, instance, name) (max_over_time(background_jobs{state="waiting"}[2m])) > 0'
        for: 1h
        labels:
          severity: warning
        annotations:
          summary: Background work has been waiting for an hour
          description: 'The job {{ $labels.name }} is waiting on {{ $labels.instance }}. agentstate cluster jobs shows the reason.'
          runbook: docs/operations/troubleshooting.md#background-work-waits-or-fails
      - alert: AgentStateQuotaNearlyFull
        expr: 'max by (cluster, ns) (namespace_quota_used / namespace_quota_limit) > 0.9'
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: A namespace is close to its quota
          description: '{{ $labels.ns }} uses {{ $value | humanizePercentage }} of its quota.'
          runbook: docs/operations/troubleshooting.md#a-namespace-reaches-its-quota
      - alert: AgentStateWatchDrops
        expr: 'sum by (cluster, instance, reason) (rate(watch_drops_total[10m])) > 0.1'
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: Watchers are repeatedly disconnected
          description: '{{ $labels.instance }} closes watch streams: {{ $labels.reason }}.'
          runbook: docs/operations/troubleshooting.md#watchers-miss-events-or-see-overflow
      - alert: AgentStateWatchBacklog
        expr: 'watch_backlog_events > 1000'
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: Events queue up for slow watchers
          description: '{{ $value }} events are queued on {{ $labels.instance }}.'
          runbook: docs/operations/troubleshooting.md#watchers-miss-events-or-see-overflow
      - alert: AgentStateWatchLag
        expr: 'histogram_quantile(0.95, sum by (cluster, le) (rate(watch_emit_lag_seconds_bucket[5m]))) > 0.2'
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: Watch events arrive late
          description: 'The 95th percentile of the time from write to event is {{ $value | humanizeDuration }}.'
          runbook: docs/operations/troubleshooting.md#watchers-hear-late
      - alert: AgentStateEventLoopLag
        expr: 'event_loop_lag_seconds > 0.5'
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: A node's event loop is blocked
          description: 'The event loop lag of {{ $labels.instance }} is {{ $value | humanizeDuration }}.'
          runbook: docs/operations/troubleshooting.md#puts-are-slow
      - alert: AgentStateMemoryHigh
        expr: 'process_resident_memory_bytes / memory_limit_bytes > 0.9'
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: A node is close to its memory limit
          description: '{{ $labels.instance }} uses {{ $value | humanizePercentage }} of the memory it may use.'
          runbook: docs/operations/troubleshooting.md#memory-grows
      - alert: AgentStateBadTokens
        expr: 'sum by (cluster) (rate(auth_tokens_total{result!="ok"}[5m])) > 10'
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: Many tokens are rejected
          description: '{{ $value }} tokens per second are rejected.'
          runbook: docs/operations/troubleshooting.md#tokens-are-refused
      - alert: AgentStateIssuerUnreachable
        expr: 'oidc_issuer_up == 0'
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: A node cannot fetch the keys of an identity provider
          description: '{{ $labels.instance }} accepts only known keys of {{ $labels.issuer }}, until max_stale_seconds have passed.'
          runbook: docs/operations/troubleshooting.md#tokens-are-refused
      - alert: AgentStateCertificateEnds
        expr: 'min by (cluster, instance, use) (tls_certificate_not_after_seconds) - time() < 7 * 86400'
        for: 1h
        labels:
          severity: warning
        annotations:
          summary: A certificate expires within a week
          description: 'The {{ $labels.use }} certificate of {{ $labels.instance }} expires in {{ $value | humanizeDuration }}.'
          runbook: docs/operations/troubleshooting.md#tls-fails
      - alert: AgentStatePeersRefused
        expr: 'sum by (cluster, instance, reason) (increase(peer_handshakes_refused_total[10m])) > 20'
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: Nodes refuse connections from each other
          description: 'Handshakes between {{ $labels.instance }} and its peers fail: {{ $labels.reason }}.'
          runbook: docs/operations/troubleshooting.md#nodes-refuse-each-other
      - alert: AgentStateLinksClose
        expr: 'sum by (cluster, instance, reason) (increase(peer_link_faults_total[5m])) > 0'
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: Links between nodes close repeatedly
          description: '{{ $labels.instance }} closes links to its peers: {{ $labels.reason }}.'
          runbook: docs/operations/troubleshooting.md#links-between-nodes-close
      - alert: AgentStateSnapshotFailed
        expr: 'increase(snapshot_total{result="failed"}[1h]) > 0'
        for: 0m
        labels:
          severity: warning
        annotations:
          summary: A snapshot failed
          description: '{{ $labels.instance }} failed to create a snapshot.'
          runbook: docs/operations/troubleshooting.md#a-snapshot-fails
      - alert: AgentStateClockOff
        expr: 'abs(clock_offset_seconds) > 1'
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: A node's clock is wrong
          description: 'The clock of {{ $labels.instance }} differs from the other nodes by {{ $value | humanizeDuration }}.'
          runbook: docs/operations/troubleshooting.md#a-nodes-clock-is-off
      - alert: AgentStateLogTimeAhead
        expr: 'log_time_ahead_seconds > 5'
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: The log has stored a future time
          description: 'The log of {{ $labels.instance }} is {{ $value | humanizeDuration }} ahead of the clock.'
          runbook: docs/operations/troubleshooting.md#timestamps-are-in-the-future
      - alert: AgentStateRefusingWork
        expr: 'sum by (cluster, instance) (rate(admission_refused_total[5m])) > 1'
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: A client sends more work than a node can do
          description: '{{ $labels.instance }} refuses requests of its heaviest callers. The console and the log name them.'
          runbook: docs/operations/troubleshooting.md#a-client-overloads-a-node
      - alert: AgentStateLogHeld
        expr: 'snapshot_log_held > 0'
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: The log grows because no newer snapshot has completed
          description: 'The log of {{ $labels.instance }} is too large, because it can be trimmed only up to the newest snapshot.'
          runbook: docs/operations/troubleshooting.md#the-log-is-held-by-a-snapshot
      - alert: AgentStateStatesDiffer
        expr: 'increase(snapshot_mismatch_total[1h]) > 0'
        for: 0m
        labels:
          severity: critical
        annotations:
          summary: Two nodes have different states
          description: 'The state of {{ $labels.instance }} differs from that of a peer.'
          runbook: docs/operations/troubleshooting.md#two-nodes-hold-different-states
      - alert: AgentStateGroupDamaged
        expr: 'storage_group_damaged > 0'
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: A group is damaged
          description: 'Group {{ $labels.group }} on {{ $labels.instance }} is not repaired. Its /ready shows the next step: start the other members, or restore.'
          runbook: docs/operations/troubleshooting.md#data-is-corrupt
      - alert: AgentStateCorruptionFound
        # Not increase(): a node can find corruption at its start, before the first scrape.
        expr: 'storage_corruptions_total > 0 unless storage_corruptions_total == storage_corruptions_total offset 1h'
        for: 0m
        labels:
          severity: warning
        annotations:
          summary: A node has found corrupt data
          description: '{{ $labels.instance }} has found corrupt data. Its log names the file; check the disk.'
          runbook: docs/operations/troubleshooting.md#data-is-corrupt
      - alert: AgentStateReplicasMissing
        expr: 'max by (cluster, group) (placement_missing_replicas) > 0'
        for: 30m
        labels:
          severity: warning
        annotations:
          summary: A group has too few replicas
          description: 'Group {{ $labels.group }} lacks {{ $value }} replicas.'
          runbook: docs/operations/troubleshooting.md#a-group-has-too-few-replicas
      - alert: AgentStateBackupOld
        expr: 'time() - max by (cluster, group) (backup_verified_timestamp_seconds) > 3600'
        for: 15m
        labels:
          severity: critical
        annotations:
          summary: The newest backup is too old
          description: 'Writes to group {{ $labels.group }} in the last hour, or all of them, are not in any backup.'
          runbook: docs/operations/troubleshooting.md#a-backup-is-old
      - alert: AgentStateRunsNotTaken
        expr: 'max by (cluster) (runs_oldest_due_seconds) > 300'
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: Runs wait for a worker
          description: 'No worker has taken a due run for {{ $value | humanizeDuration }}.'
          runbook: docs/operations/troubleshooting.md#runs-wait-for-a-worker
      - alert: AgentStateTriggersThrottled
        expr: 'sum by (cluster, reason) (triggers_throttled) > 0'
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: Triggers are throttled
          description: '{{ $value }} triggers send no runs; the reason is {{ $labels.reason }}.'
          runbook: docs/operations/troubleshooting.md#a-trigger-is-throttled
