# Made by deploy/generate; change its source instead.
groups:
- name: kvs-recorded
  rules:
  - record: kvs:requests_failed:ratio_rate5m
    expr: sum by (cluster, namespace, kvsstore) (rate(kvs_requests_total{outcome="failed"}[5m])) / sum by (cluster, namespace, kvsstore) (rate(kvs_requests_total[5m]))
  - record: kvs:requests_failed:ratio_rate30m
    expr: sum by (cluster, namespace, kvsstore) (rate(kvs_requests_total{outcome="failed"}[30m])) / sum by (cluster, namespace, kvsstore) (rate(kvs_requests_total[30m]))
  - record: kvs:requests_failed:ratio_rate1h
    expr: sum by (cluster, namespace, kvsstore) (rate(kvs_requests_total{outcome="failed"}[1h])) / sum by (cluster, namespace, kvsstore) (rate(kvs_requests_total[1h]))
  - record: kvs:requests_failed:ratio_rate6h
    expr: sum by (cluster, namespace, kvsstore) (rate(kvs_requests_total{outcome="failed"}[6h])) / sum by (cluster, namespace, kvsstore) (rate(kvs_requests_total[6h]))
  - record: kvs:requests_failed:ratio_rate3d
    expr: sum by (cluster, namespace, kvsstore) (rate(kvs_requests_total{outcome="failed"}[3d])) / sum by (cluster, namespace, kvsstore) (rate(kvs_requests_total[3d]))
  - record: kvs:requests_slow:ratio_rate5m
    expr: 1 - sum by (cluster, namespace, kvsstore) (rate(kvs_request_duration_seconds_bucket{op!~"scan|other", le="0.08192"}[5m])) / sum by (cluster, namespace, kvsstore) (rate(kvs_request_duration_seconds_count{op!~"scan|other"}[5m]))
  - record: kvs:requests_slow:ratio_rate30m
    expr: 1 - sum by (cluster, namespace, kvsstore) (rate(kvs_request_duration_seconds_bucket{op!~"scan|other", le="0.08192"}[30m])) / sum by (cluster, namespace, kvsstore) (rate(kvs_request_duration_seconds_count{op!~"scan|other"}[30m]))
  - record: kvs:requests_slow:ratio_rate1h
    expr: 1 - sum by (cluster, namespace, kvsstore) (rate(kvs_request_duration_seconds_bucket{op!~"scan|other", le="0.08192"}[1h])) / sum by (cluster, namespace, kvsstore) (rate(kvs_request_duration_seconds_count{op!~"scan|other"}[1h]))
  - record: kvs:requests_slow:ratio_rate6h
    expr: 1 - sum by (cluster, namespace, kvsstore) (rate(kvs_request_duration_seconds_bucket{op!~"scan|other", le="0.08192"}[6h])) / sum by (cluster, namespace, kvsstore) (rate(kvs_request_duration_seconds_count{op!~"scan|other"}[6h]))
  - record: kvs:requests_slow:ratio_rate3d
    expr: 1 - sum by (cluster, namespace, kvsstore) (rate(kvs_request_duration_seconds_bucket{op!~"scan|other", le="0.08192"}[3d])) / sum by (cluster, namespace, kvsstore) (rate(kvs_request_duration_seconds_count{op!~"scan|other"}[3d]))
  - record: kvs:requests_failed:increase1h
    expr: sum by (cluster, namespace, kvsstore) (increase(kvs_requests_total{outcome="failed"}[1h]))
  - record: kvs:requests_failed:increase6h
    expr: sum by (cluster, namespace, kvsstore) (increase(kvs_requests_total{outcome="failed"}[6h]))
  - record: kvs:requests_failed:increase3d
    expr: sum by (cluster, namespace, kvsstore) (increase(kvs_requests_total{outcome="failed"}[3d]))
  - record: kvs:requests_slow:increase1h
    expr: sum by (cluster, namespace, kvsstore) (increase(kvs_request_duration_seconds_count{op!~"scan|other"}[1h])) - sum by (cluster, namespace, kvsstore) (increase(kvs_request_duration_seconds_bucket{op!~"scan|other", le="0.08192"}[1h]))
  - record: kvs:requests_slow:increase6h
    expr: sum by (cluster, namespace, kvsstore) (increase(kvs_request_duration_seconds_count{op!~"scan|other"}[6h])) - sum by (cluster, namespace, kvsstore) (increase(kvs_request_duration_seconds_bucket{op!~"scan|other", le="0.08192"}[6h]))
  - record: kvs:requests_slow:increase3d
    expr: sum by (cluster, namespace, kvsstore) (increase(kvs_request_duration_seconds_count{op!~"scan|other"}[3d])) - sum by (cluster, namespace, kvsstore) (increase(kvs_request_duration_seconds_bucket{op!~"scan|other", le="0.08192"}[3d]))
- name: kvs-alerts
  rules:
  - alert: KvsDown
    expr: max by (cluster, namespace, kvsstore, pod, instance) (up{job="kvs-server"}) == 0
    for: 1m
    labels:
      severity: critical
    annotations:
      description: All scrapes of {{ if $labels.pod }}{{ $labels.namespace }}/{{ $labels.pod }}{{ else }}{{ $labels.instance }}{{ end }} have failed for 1 minute.
      runbook_url: docs/runbooks.md#kvsdown
      summary: Prometheus can't scrape a server.
  - alert: KvsMetricsAbsent
    expr: absent(up{job="kvs-server"}) unless on () (sum(kvs_operator_stores{state=~"ready|degraded|paused"}) == 0) or absent_over_time(up{job="kvs-operator"}[1d]) and on () up{job="kvs-server",kvsstore!=""}
    for: 10m
    labels:
      severity: warning
    annotations:
      description: Prometheus has no target with the job {{ $labels.job }}, so problems there go unnoticed.
      runbook_url: docs/runbooks.md#kvsmetricsabsent
      summary: Prometheus has no targets for the servers or for the operators.
  - alert: KvsStoreUnwatched
    expr: (max by (cluster, namespace, kvsstore) (max_over_time(up{job="kvs-server",kvsstore!=""}[6h])) unless max by (cluster, namespace, kvsstore) (up{job="kvs-server"})) and on () (sum(max by (cluster, namespace) (sum by (cluster, namespace, pod) (kvs_operator_stores{state=~"ready|degraded|paused"}))) - (count(count by (cluster, namespace, kvsstore) (kvs_ready{kvsstore!=""} == 1)) or vector(0)) > (clamp_min(sum(max by (cluster, namespace) (sum by (cluster, namespace, pod) (kvs_operator_stores{state=~"ready|degraded|paused"} offset 6h))) - (count(count by (cluster, namespace, kvsstore) (kvs_ready{kvsstore!=""} offset 6h == 1)) or vector(0)), 0) or vector(0)))
    for: 15m
    labels:
      severity: warning
    annotations:
      description: Prometheus scraped {{ $labels.namespace }}/{{ $labels.kvsstore }} within the last 6 hours and has no target for it any more. More stores run without being scraped than 6 hours ago.
      runbook_url: docs/runbooks.md#kvsstoreunwatched
      summary: A running store is no longer scraped.
  - alert: KvsNotReady
    expr: max by (cluster, namespace, kvsstore, pod, instance) (kvs_ready) == 0
    for: 5m
    labels:
      severity: critical
    annotations:
      description: '{{ if $labels.pod }}{{ $labels.namespace }}/{{ $labels.pod }}{{ else }}{{ $labels.instance }}{{ end }} has been running without being ready for 5 minutes.'
      runbook_url: docs/runbooks.md#kvsnotready
      summary: A server is running but not ready.
  - alert: KvsNoLeader
    expr: sum by (cluster, namespace, kvsstore, pod, instance) (rate(kvs_request_errors_total{code="no_leader"}[2m])) > 0 or (max by (cluster, namespace, kvsstore, pod, instance) (kvs_ready == 0 and kvs_replication_members > 1) unless on (cluster, namespace, kvsstore) (kvs_ready == 1 and kvs_replication_members > 1))
    for: 2m
    labels:
      severity: critical
    annotations:
      description: Reads and writes on {{ if $labels.pod }}{{ $labels.namespace }}/{{ $labels.pod }}{{ else }}{{ $labels.instance }}{{ end }} have failed for 2 minutes because most members of the store are down or unreachable.
      runbook_url: docs/runbooks.md#kvsnoleader
      summary: A replicated store has no leader.
  - alert: KvsQuorumAtRisk
    expr: min by (cluster, namespace, kvsstore) (kvs_replication_spare_members and kvs_replication_members > 1) == 0
    for: 10m
    labels:
      severity: warning
    annotations:
      description: For 10 minutes, {{ $labels.namespace }}/{{ $labels.kvsstore }} has had only as many working members as it needs for a majority.
      runbook_url: docs/runbooks.md#kvsquorumatrisk
      summary: A replicated store stops if it loses another member.
  - alert: KvsMemberBehind
    expr: max by (cluster, namespace, kvsstore, member) (kvs_replication_missing_entries) > 1000
    for: 10m
    labels:
      severity: warning
    annotations:
      description: '{{ $labels.member }} in the namespace ''{{ $labels.namespace }}'' has lacked more than 1,000 log entries for 10 minutes. The store may stop if it loses another member.'
      runbook_url: docs/runbooks.md#kvsmemberbehind
      summary: A member of a replicated store lacks many log entries.
  - alert: KvsClocksDiffer
    expr: max by (cluster, namespace, kvsstore) (abs(kvs_replication_clock_offset_seconds)) > 1
    for: 5m
    labels:
      severity: warning
    annotations:
      description: For 5 minutes, the clocks of two members of {{ $labels.namespace }}/{{ $labels.kvsstore }} have differed by more than 1 s. Keys expire early if the member whose clock is ahead becomes the leader.
      runbook_url: docs/runbooks.md#kvsclocksdiffer
      summary: The clocks of the members of a replicated store differ.
  - alert: KvsSlotsWithoutOwner
    expr: sum by (cluster, namespace, kvsstore) (max by (cluster, namespace, kvsstore, shard) (label_replace(label_join(kvs_shard_slots * ignoring (shard) group_left () kvs_replication_leader, "part", "/", "kvsstore", "shard"), "kvsstore", "$1", "part", "(.+)-s[0-9]+/[1-9].*"))) < 16384 or max by (cluster, namespace, kvsstore) (kvs_shard_slots_without_owner{shard="0"} * ignoring (shard) kvs_replication_leader) > 0
    for: 2m
    labels:
      severity: critical
    annotations:
      description: For 2 minutes, some slots of {{ $labels.namespace }}/{{ $labels.kvsstore }} have had no shard that serves them, so requests for their keys fail.
      runbook_url: docs/runbooks.md#kvsslotswithoutowner
      summary: No shard serves some of the slots of a store.
  - alert: KvsShardMoveStuck
    expr: max by (cluster, namespace, kvsstore) (kvs_shard_resharding_blocked{shard="0"}) == 1 or (max by (cluster, namespace, kvsstore) (kvs_shard_resharding{shard="0"}) == 1 unless on (cluster, namespace, kvsstore) label_replace(label_join(changes(kvs_shard_slots[10m]) > 0 or changes(kvs_shard_copied_records[10m]) > 0, "part", "/", "kvsstore", "shard"), "kvsstore", "$1", "part", "(.+)-s[0-9]+/[1-9].*"))
    for: 15m
    labels:
      severity: warning
    annotations:
      description: '{{ $labels.namespace }}/{{ $labels.kvsstore }} has slots to move, but has made no progress for at least 15 minutes.'
      runbook_url: docs/runbooks.md#kvsshardmovestuck
      summary: A store does not reach its number of shards.
  - alert: KvsErrorBudgetBurn
    expr: (kvs:requests_failed:ratio_rate1h > 14.4 * 0.001 and kvs:requests_failed:ratio_rate5m > 14.4 * 0.001 and kvs:requests_failed:increase1h >= 10) or (kvs:requests_failed:ratio_rate6h > 6 * 0.001 and kvs:requests_failed:ratio_rate30m > 6 * 0.001 and kvs:requests_failed:increase6h >= 10)
    for: 2m
    labels:
      severity: critical
    annotations:
      description: '{{ $labels.namespace }}/{{ $labels.kvsstore }} fails far more than 0.1 % of its requests, and at least 10 requests.'
      runbook_url: docs/runbooks.md#kvserrorbudgetburn
      summary: At the current error rate, a store uses up its monthly error budget within days.
  - alert: KvsErrorBudgetSlowBurn
    expr: kvs:requests_failed:ratio_rate3d > 0.001 and kvs:requests_failed:ratio_rate6h > 0.001 and kvs:requests_failed:increase3d >= 10
    for: 1h
    labels:
      severity: warning
    annotations:
      description: '{{ $labels.namespace }}/{{ $labels.kvsstore }} has failed more than 0.1 % of its requests for days.'
      runbook_url: docs/runbooks.md#kvserrorbudgetslowburn
      summary: At the current error rate, a store uses up its monthly error budget.
  - alert: KvsLatencyBudgetBurn
    expr: (kvs:requests_slow:ratio_rate1h > 14.4 * 0.01 and kvs:requests_slow:ratio_rate5m > 14.4 * 0.01 and kvs:requests_slow:increase1h >= 10) or (kvs:requests_slow:ratio_rate6h > 6 * 0.01 and kvs:requests_slow:ratio_rate30m > 6 * 0.01 and kvs:requests_slow:increase6h >= 10)
    for: 2m
    labels:
      severity: critical
    annotations:
      description: Far more than 1 % of the requests to {{ $labels.namespace }}/{{ $labels.kvsstore }}, and at least 10 requests, take longer than 82 ms.
      runbook_url: docs/runbooks.md#kvslatencybudgetburn
      summary: At the current rate of slow requests, a store uses up its monthly latency budget within days.
  - alert: KvsLatencyBudgetSlowBurn
    expr: kvs:requests_slow:ratio_rate3d > 0.01 and kvs:requests_slow:ratio_rate6h > 0.01 and kvs:requests_slow:increase3d >= 10
    for: 1h
    labels:
      severity: warning
    annotations:
      description: More than 1 % of the requests to {{ $labels.namespace }}/{{ $labels.kvsstore }} have taken longer than 82 ms for days.
      runbook_url: docs/runbooks.md#kvslatencybudgetslowburn
      summary: At the current rate of slow requests, a store uses up its monthly latency budget.
  - alert: KvsRequestsHang
    expr: max by (cluster, namespace, kvsstore, pod, instance) (kvs_request_longest_wait_seconds) > 30
    for: 1m
    labels:
      severity: critical
    annotations:
      description: A client of {{ if $labels.pod }}{{ $labels.namespace }}/{{ $labels.pod }}{{ else }}{{ $labels.instance }}{{ end }} has been waiting for more than 30 s for a request that usually takes milliseconds.
      runbook_url: docs/runbooks.md#kvsrequestshang
      summary: Requests hang without a response.
  - alert: KvsFsyncSlow
    expr: histogram_quantile(0.99, sum by (cluster, namespace, kvsstore, pod, instance, le) (rate(kvs_wal_fsync_duration_seconds_bucket[5m]))) > 0.1024
    for: 10m
    labels:
      severity: warning
    annotations:
      description: 1 % of the fsyncs of {{ if $labels.pod }}{{ $labels.namespace }}/{{ $labels.pod }}{{ else }}{{ $labels.instance }}{{ end }} take longer than 100 ms.
      runbook_url: docs/runbooks.md#kvsfsyncslow
      summary: The disk is slow to make writes durable.
  - alert: KvsFsyncVerySlow
    expr: histogram_quantile(0.99, sum by (cluster, namespace, kvsstore, pod, instance, le) (rate(kvs_wal_fsync_duration_seconds_bucket[5m]))) > 0.4096 and sum by (cluster, namespace, kvsstore, pod, instance) (increase(kvs_wal_fsync_duration_seconds_count[1h])) - sum by (cluster, namespace, kvsstore, pod, instance) (increase(kvs_wal_fsync_duration_seconds_bucket{le="0.4096"}[1h])) >= 10
    for: 5m
    labels:
      severity: critical
    annotations:
      description: 1 % of the fsyncs of {{ if $labels.pod }}{{ $labels.namespace }}/{{ $labels.pod }}{{ else }}{{ $labels.instance }}{{ end }} take longer than 400 ms, and at least 10 did within the last hour.
      runbook_url: docs/runbooks.md#kvsfsyncveryslow
      summary: The disk is extremely slow to make writes durable.
  - alert: KvsWriteStalls
    expr: sum by (cluster, namespace, kvsstore, pod, instance) (rate(kvs_wal_stall_seconds_total[5m])) > 0.2
    for: 10m
    labels:
      severity: warning
    annotations:
      description: Writes to {{ if $labels.pod }}{{ $labels.namespace }}/{{ $labels.pod }}{{ else }}{{ $labels.instance }}{{ end }} wait for space in the log more than 20 % of the time.
      runbook_url: docs/runbooks.md#kvswritestalls
      summary: Writes arrive faster than the disk can handle.
  - alert: KvsStoreFailed
    expr: max by (cluster, namespace, kvsstore, pod, instance) (kvs_engine_poisoned) == 1 or max by (cluster, namespace, kvsstore, pod, instance) (abs(time() - (kvs_last_failure_timestamp_seconds > 0))) < 3600
    labels:
      severity: critical
    annotations:
      description: A write or an fsync of {{ if $labels.pod }}{{ $labels.namespace }}/{{ $labels.pod }}{{ else }}{{ $labels.instance }}{{ end }} failed within the last hour. The server then acknowledges no further writes, exits and restarts.
      runbook_url: docs/runbooks.md#kvsstorefailed
      summary: A server exited because of a disk failure.
  - alert: KvsCorruption
    expr: sum by (cluster, namespace, kvsstore, pod, instance) (increase(kvs_request_errors_total{code="corruption"}[15m])) > 0 or max by (cluster, namespace, kvsstore, pod, instance) (kvs_engine_damaged_segments) > 0
    labels:
      severity: critical
    annotations:
      description: '{{ if $labels.pod }}{{ $labels.namespace }}/{{ $labels.pod }}{{ else }}{{ $labels.instance }}{{ end }} found a record with a wrong checksum, or a log file that can''t be read.'
      runbook_url: docs/runbooks.md#kvscorruption
      summary: An acknowledged record is damaged on disk.
  - alert: KvsMembersDamaged
    expr: max by (cluster, namespace, kvsstore) (kvs_replication_damaged_members) > 1
    for: 1m
    labels:
      severity: critical
    annotations:
      description: Several members of {{ $labels.namespace }}/{{ $labels.kvsstore }} have damaged data, so none gets a new copy automatically. Writes of the damaged keys can stop the store.
      runbook_url: docs/runbooks.md#kvsmembersdamaged
      summary: Several members of a replicated store have damaged data.
  - alert: KvsInternalErrors
    expr: sum by (cluster, namespace, kvsstore, pod, instance) (increase(kvs_request_errors_total{code="internal"}[15m])) > 0
    labels:
      severity: warning
    annotations:
      description: A request to {{ if $labels.pod }}{{ $labels.namespace }}/{{ $labels.pod }}{{ else }}{{ $labels.instance }}{{ end }} failed with an internal error. The server's log has the details.
      runbook_url: docs/runbooks.md#kvsinternalerrors
      summary: A server had an internal error.
  - alert: KvsReadOnly
    expr: max by (cluster, namespace, kvsstore, pod, instance) (kvs_engine_read_only) == 1
    for: 1m
    labels:
      severity: critical
    annotations:
      description: The volume of {{ if $labels.pod }}{{ $labels.namespace }}/{{ $labels.pod }}{{ else }}{{ $labels.instance }}{{ end }} is full. Writes are refused; reads and removals still work.
      runbook_url: docs/runbooks.md#kvsreadonly
      summary: A store refuses writes because its volume is full.
  - alert: KvsDataFilesMissing
    expr: max by (cluster, namespace, kvsstore, pod, instance) (kvs_engine_missing_files) > 0
    labels:
      severity: critical
    annotations:
      description: '{{ if $labels.pod }}{{ $labels.namespace }}/{{ $labels.pod }}{{ else }}{{ $labels.instance }}{{ end }} still has the files open, and they are lost when it exits. Take a backup before you do anything else.'
      runbook_url: docs/runbooks.md#kvsdatafilesmissing
      summary: Another program removed data files of a running server.
  - alert: KvsDiskSpaceLow
    expr: max by (cluster, namespace, kvsstore, pod, instance) (kvs_engine_disk_available_bytes / (kvs_engine_disk_capacity_bytes > 0) < 0.15 or kvs_engine_disk_available_bytes / (kvs_engine_disk_capacity_bytes > 0) and kvs_engine_disk_available_bytes < clamp_max(kvs_engine_disk_capacity_bytes / 8, 256 * 2^20) + clamp_min(kvs_engine_disk_capacity_bytes / 10, 16 * 2^20))
    for: 5m
    labels:
      severity: warning
    annotations:
      description: The free space of {{ if $labels.pod }}{{ $labels.namespace }}/{{ $labels.pod }}{{ else }}{{ $labels.instance }}{{ end }} is close to the reserve, at which writes are refused.
      runbook_url: docs/runbooks.md#kvsdiskspacelow
      summary: A volume is nearly full.
  - alert: KvsDiskWillFill
    expr: max by (cluster, namespace, kvsstore, pod, instance) (predict_linear(kvs_engine_disk_available_bytes[1h], 14400) - clamp_max(kvs_engine_disk_capacity_bytes / 8, 256 * 2^20)) < 0 and max by (cluster, namespace, kvsstore, pod, instance) (kvs_engine_disk_available_bytes / (kvs_engine_disk_capacity_bytes > 0)) < 0.5
    for: 30m
    labels:
      severity: warning
    annotations:
      description: At the growth rate of the last hour, the volume of {{ if $labels.pod }}{{ $labels.namespace }}/{{ $labels.pod }}{{ else }}{{ $labels.instance }}{{ end }} will be full within 4 hours.
      runbook_url: docs/runbooks.md#kvsdiskwillfill
      summary: A volume will be full within 4 hours.
  - alert: KvsCompactionFailing
    expr: sum by (cluster, namespace, kvsstore, pod, instance) (increase(kvs_compaction_runs_total{result="error"}[15m])) > 0
    for: 15m
    labels:
      severity: warning
    annotations:
      description: Compactions of {{ if $labels.pod }}{{ $labels.namespace }}/{{ $labels.pod }}{{ else }}{{ $labels.instance }}{{ end }} have been failing for 15 minutes, so the log keeps growing.
      runbook_url: docs/runbooks.md#kvscompactionfailing
      summary: Compaction keeps failing.
  - alert: KvsCompactionStuck
    expr: max by (cluster, namespace, kvsstore, pod, instance) (min_over_time(kvs_compaction_backlog_bytes[15m])) > 0 and sum by (cluster, namespace, kvsstore, pod, instance) (increase(kvs_compaction_runs_total{result="ok"}[15m])) == 0
    for: 15m
    labels:
      severity: warning
    annotations:
      description: The log of {{ if $labels.pod }}{{ $labels.namespace }}/{{ $labels.pod }}{{ else }}{{ $labels.instance }}{{ end }} has enough reclaimable space to start a compaction, but none has finished for 15 minutes.
      runbook_url: docs/runbooks.md#kvscompactionstuck
      summary: Compaction is due but makes no progress.
  - alert: KvsSpaceAmplification
    expr: sum by (cluster, namespace, kvsstore, pod, instance) (kvs_engine_log_bytes{kind="dead"}) / sum by (cluster, namespace, kvsstore, pod, instance) (kvs_engine_log_bytes) > 0.7 and sum by (cluster, namespace, kvsstore, pod, instance) (kvs_engine_log_bytes{kind="dead"}) > 268435456
    for: 30m
    labels:
      severity: warning
    annotations:
      description: More than 70 % of the log of {{ if $labels.pod }}{{ $labels.namespace }}/{{ $labels.pod }}{{ else }}{{ $labels.instance }}{{ end }} is reclaimable space. Compaction does not keep up.
      runbook_url: docs/runbooks.md#kvsspaceamplification
      summary: Most of a log is reclaimable space.
  - alert: KvsPoolSaturated
    expr: sum by (cluster, namespace, kvsstore, pod, instance, pool) (rate(kvs_pool_busy_seconds_total[5m])) / (sum by (cluster, namespace, kvsstore, pod, instance, pool) (kvs_pool_workers) > 0) > 0.9 and histogram_quantile(0.99, sum by (cluster, namespace, kvsstore, pod, instance, pool, le) (rate(kvs_pool_wait_duration_seconds_bucket[5m]))) > 0.04096
    for: 10m
    labels:
      severity: warning
    annotations:
      description: The pool {{ $labels.pool }} of {{ if $labels.pod }}{{ $labels.namespace }}/{{ $labels.pod }}{{ else }}{{ $labels.instance }}{{ end }} is busy more than 90 % of the time, and 1 % of its jobs wait longer than 41 ms.
      runbook_url: docs/runbooks.md#kvspoolsaturated
      summary: A thread pool is overloaded, and requests wait for it.
  - alert: KvsPoolRejectingWork
    expr: sum by (cluster, namespace, kvsstore, pod, instance, pool) (rate(kvs_pool_rejected_jobs_total[5m])) > 0.1
    for: 5m
    labels:
      severity: warning
    annotations:
      description: The pool {{ $labels.pool }} of {{ if $labels.pod }}{{ $labels.namespace }}/{{ $labels.pod }}{{ else }}{{ $labels.instance }}{{ end }} refuses requests with the error busy.
      runbook_url: docs/runbooks.md#kvspoolrejectingwork
      summary: A thread pool is full and refuses requests.
  - alert: KvsPoolPanics
    expr: sum by (cluster, namespace, kvsstore, pod, instance, pool) (increase(kvs_pool_jobs_total{result="panicked"}[15m])) > 0
    labels:
      severity: warning
    annotations:
      description: A job of the pool {{ $labels.pool }} of {{ if $labels.pod }}{{ $labels.namespace }}/{{ $labels.pod }}{{ else }}{{ $labels.instance }}{{ end }} panicked, which is a bug. The server's log has the location.
      runbook_url: docs/runbooks.md#kvspoolpanics
      summary: A job of a server panicked.
  - alert: KvsCpuSaturated
    expr: histogram_quantile(0.9, sum by (cluster, namespace, kvsstore, pod, instance, le) (rate(kvs_timer_delay_seconds_bucket[5m]))) > 0.05
    for: 10m
    labels:
      severity: warning
    annotations:
      description: 10 % of the timers of {{ if $labels.pod }}{{ $labels.namespace }}/{{ $labels.pod }}{{ else }}{{ $labels.instance }}{{ end }} are more than 50 ms late. Requests wait as long before the server reads them.
      runbook_url: docs/runbooks.md#kvscpusaturated
      summary: A server gets too little CPU time.
  - alert: KvsConnectionsNearLimit
    expr: max by (cluster, namespace, kvsstore, pod, instance) (kvs_connections{listener="client"} / kvs_connection_limit) > 0.85
    for: 5m
    labels:
      severity: warning
    annotations:
      description: '{{ if $labels.pod }}{{ $labels.namespace }}/{{ $labels.pod }}{{ else }}{{ $labels.instance }}{{ end }} uses more than 85 % of its connections. At the limit, new clients have to wait.'
      runbook_url: docs/runbooks.md#kvsconnectionsnearlimit
      summary: A server is close to its connection limit.
  - alert: KvsConnectionsExhausted
    expr: max by (cluster, namespace, kvsstore, pod, instance) (kvs_connections{listener="client"} / kvs_connection_limit) >= 1
    for: 5m
    labels:
      severity: critical
    annotations:
      description: '{{ if $labels.pod }}{{ $labels.namespace }}/{{ $labels.pod }}{{ else }}{{ $labels.instance }}{{ end }} has been at its connection limit for 5 minutes. New clients wait until another client disconnects.'
      runbook_url: docs/runbooks.md#kvsconnectionsexhausted
      summary: A server has reached its connection limit.
  - alert: KvsAcceptErrors
    expr: sum by (cluster, namespace, kvsstore, pod, instance) (rate(kvs_accept_errors_total[5m])) > 0.1
    for: 5m
    labels:
      severity: critical
    annotations:
      description: '{{ if $labels.pod }}{{ $labels.namespace }}/{{ $labels.pod }}{{ else }}{{ $labels.instance }}{{ end }} can''t accept connections, usually because it has no free file descriptors.'
      runbook_url: docs/runbooks.md#kvsaccepterrors
      summary: Clients can't connect.
  - alert: KvsDescriptorsLow
    expr: max by (cluster, namespace, kvsstore, pod, instance) (process_open_fds{job="kvs-server"} / process_max_fds) > 0.9
    for: 5m
    labels:
      severity: warning
    annotations:
      description: '{{ if $labels.pod }}{{ $labels.namespace }}/{{ $labels.pod }}{{ else }}{{ $labels.instance }}{{ end }} uses more than 90 % of its file descriptors.'
      runbook_url: docs/runbooks.md#kvsdescriptorslow
      summary: A server has hardly any file descriptors left.
  - alert: KvsLargeRequestsFillMemory
    expr: max by (cluster, namespace, kvsstore, pod, instance) (kvs_in_flight_bytes / (kvs_in_flight_limit_bytes > 0)) > 0.9
    for: 5m
    labels:
      severity: warning
    annotations:
      description: Large requests and responses of {{ if $labels.pod }}{{ $labels.namespace }}/{{ $labels.pod }}{{ else }}{{ $labels.instance }}{{ end }} use more than 90 % of their memory limit. Beyond the limit, Redis commands wait, and JSON requests fail with the error busy.
      runbook_url: docs/runbooks.md#kvslargerequestsfillmemory
      summary: Large requests use nearly all the memory reserved for them.
  - alert: KvsLimitRefusesRequests
    expr: sum by (cluster, namespace, kvsstore, pod, instance) (rate(kvs_limit_refusals_total[5m])) > 0
    for: 10m
    labels:
      severity: warning
    annotations:
      description: '{{ if $labels.pod }}{{ $labels.namespace }}/{{ $labels.pod }}{{ else }}{{ $labels.instance }}{{ end }} has refused requests above a limit for 10 minutes. A queue whose script is refused may be stuck.'
      runbook_url: docs/runbooks.md#kvslimitrefusesrequests
      summary: Requests keep exceeding a limit.
  - alert: KvsFlushed
    expr: sum by (cluster, namespace, kvsstore, pod, instance) (increase(kvs_requests_total{op="clear",outcome="ok"}[15m])) > 0
    labels:
      severity: warning
    annotations:
      description: A client of {{ if $labels.pod }}{{ $labels.namespace }}/{{ $labels.pod }}{{ else }}{{ $labels.instance }}{{ end }} has removed keys with FLUSHALL, FLUSHDB or clear. The server's log names the client.
      runbook_url: docs/runbooks.md#kvsflushed
      summary: A client has flushed keys.
  - alert: KvsJobsWaiting
    expr: max by (cluster, namespace, kvsstore, db, key) (kvs_queue_oldest_job_age_seconds) > 300
    for: 1m
    labels:
      severity: warning
    annotations:
      description: For more than 5 minutes, no worker has taken a job from {{ $labels.key }} in database {{ $labels.db }} of {{ $labels.namespace }}/{{ $labels.kvsstore }}.
      runbook_url: docs/runbooks.md#kvsjobswaiting
      summary: Jobs wait, and no worker takes them.
  - alert: KvsQueueGrowing
    expr: min by (cluster, namespace, kvsstore, db, key, group) (min_over_time(kvs_queue_length[5m])) > max by (cluster, namespace, kvsstore, db, key, group) (max_over_time(kvs_queue_length[5m] offset 15m)) unless on (cluster, namespace, kvsstore, db, key) kvs_queue_group_lag_entries or min by (cluster, namespace, kvsstore, db, key, group) (min_over_time(kvs_queue_group_lag_entries[5m])) > max by (cluster, namespace, kvsstore, db, key, group) (max_over_time(kvs_queue_group_lag_entries[5m] offset 15m)) or min by (cluster, namespace, kvsstore, db, key, group) (min_over_time(kvs_queue_group_pending_entries[5m])) > max by (cluster, namespace, kvsstore, db, key, group) (max_over_time(kvs_queue_group_pending_entries[5m] offset 15m))
    for: 25m
    labels:
      severity: warning
    annotations:
      description: The queue {{ $labels.key }} in database {{ $labels.db }} of {{ $labels.namespace }}/{{ $labels.kvsstore }} keeps growing. Its workers have stopped or are too slow.
      runbook_url: docs/runbooks.md#kvsqueuegrowing
      summary: A queue keeps growing.
  - alert: KvsJobsAbandoned
    expr: max by (cluster, namespace, kvsstore, db, key) (kvs_queue_abandoned_jobs) > 0
    for: 1m
    labels:
      severity: warning
    annotations:
      description: Jobs of {{ $labels.key }} in database {{ $labels.db }} of {{ $labels.namespace }}/{{ $labels.kvsstore }} have returned three times without a confirmation, or their queue has another type. They wait until you move or delete them.
      runbook_url: docs/runbooks.md#kvsjobsabandoned
      summary: Jobs no longer return to their queue.
  - alert: KvsArchiveLate
    expr: time() - max by (cluster, namespace, kvsstore) (kvs_archive_timestamp_seconds) > 120 unless on (cluster, namespace, kvsstore) (kvs_shard_slots unless kvs_shard_slots{shard="0"})
    for: 3m
    labels:
      severity: warning
    annotations:
      description: The archive of {{ $labels.namespace }}/{{ $labels.kvsstore }} ended more than 5 minutes ago, or has never begun.
      runbook_url: docs/runbooks.md#kvsarchivelate
      summary: The archive of a store lacks the latest writes.
  - alert: KvsArchiveGap
    expr: time() - max by (cluster, namespace, kvsstore) (kvs_archive_gap_timestamp_seconds) < 3600 unless on (cluster, namespace, kvsstore) (kvs_shard_slots unless kvs_shard_slots{shard="0"})
    labels:
      severity: warning
    annotations:
      description: '{{ $labels.namespace }}/{{ $labels.kvsstore }} can''t be restored to some times. kubectl kvs backups lists them.'
      runbook_url: docs/runbooks.md#kvsarchivegap
      summary: The archive of a store has a new gap.
  - alert: KvsAuthFailures
    expr: sum by (cluster, namespace, kvsstore, pod, instance) (rate(kvs_auth_failures_total[5m])) > 0.2
    for: 10m
    labels:
      severity: warning
    annotations:
      description: '{{ if $labels.pod }}{{ $labels.namespace }}/{{ $labels.pod }}{{ else }}{{ $labels.instance }}{{ end }} has refused more than one token every 5 seconds for 10 minutes.'
      runbook_url: docs/runbooks.md#kvsauthfailures
      summary: A client sends unknown tokens.
  - alert: KvsRequestsForbidden
    expr: sum by (cluster, namespace, kvsstore, pod, instance) (rate(kvs_auth_refused_requests_total[5m])) > 0.2
    for: 10m
    labels:
      severity: warning
    annotations:
      description: '{{ if $labels.pod }}{{ $labels.namespace }}/{{ $labels.pod }}{{ else }}{{ $labels.instance }}{{ end }} has refused more than one request every 5 seconds for 10 minutes because the client has no token or lacks a role.'
      runbook_url: docs/runbooks.md#kvsrequestsforbidden
      summary: Clients send requests that they have no permission for.
  - alert: KvsHandshakesFailing
    expr: sum by (cluster, namespace, kvsstore, pod, instance) (rate(kvs_tls_handshakes_total{result="error"}[5m])) > 0.1 and sum by (cluster, namespace, kvsstore, pod, instance) (rate(kvs_tls_handshakes_total{result="error"}[5m])) > sum by (cluster, namespace, kvsstore, pod, instance) (rate(kvs_tls_handshakes_total{result="ok"}[5m]))
    for: 10m
    labels:
      severity: warning
    annotations:
      description: More TLS handshakes with {{ if $labels.pod }}{{ $labels.namespace }}/{{ $labels.pod }}{{ else }}{{ $labels.instance }}{{ end }} fail than succeed. The server's log has the reason.
      runbook_url: docs/runbooks.md#kvshandshakesfailing
      summary: Most TLS handshakes fail.
  - alert: KvsCertificateExpiresSoon
    expr: max by (cluster, namespace, kvsstore, pod, instance) ((kvs_tls_certificate_expiry_timestamp_seconds > 0) - time()) < 14 * 86400 and max by (cluster, namespace, kvsstore, pod, instance) ((kvs_tls_certificate_expiry_timestamp_seconds - time()) / (kvs_tls_certificate_expiry_timestamp_seconds - kvs_tls_certificate_start_timestamp_seconds)) < 0.2
    for: 15m
    labels:
      severity: warning
    annotations:
      description: The certificate of {{ if $labels.pod }}{{ $labels.namespace }}/{{ $labels.pod }}{{ else }}{{ $labels.instance }}{{ end }} expires within two weeks. More than 80 % of its lifetime has passed, and it has not been renewed.
      runbook_url: docs/runbooks.md#kvscertificateexpiressoon
      summary: A server's certificate expires within two weeks.
  - alert: KvsCertificateExpires
    expr: max by (cluster, namespace, kvsstore, pod, instance) ((kvs_tls_certificate_expiry_timestamp_seconds > 0) - time()) < 2 * 86400 and max by (cluster, namespace, kvsstore, pod, instance) ((kvs_tls_certificate_expiry_timestamp_seconds - time()) / (kvs_tls_certificate_expiry_timestamp_seconds - kvs_tls_certificate_start_timestamp_seconds)) < 0.1
    for: 5m
    labels:
      severity: critical
    annotations:
      description: The certificate of {{ if $labels.pod }}{{ $labels.namespace }}/{{ $labels.pod }}{{ else }}{{ $labels.instance }}{{ end }} expires within two days or has expired. Clients refuse an expired certificate.
      runbook_url: docs/runbooks.md#kvscertificateexpires
      summary: A server's certificate expires within two days or has expired.
  - alert: KvsConfigReloadFailed
    expr: max by (cluster, namespace, kvsstore, pod, instance) (kvs_config_last_reload_successful) == 0
    for: 5m
    labels:
      severity: warning
    annotations:
      description: '{{ if $labels.pod }}{{ $labels.namespace }}/{{ $labels.pod }}{{ else }}{{ $labels.instance }}{{ end }} failed to reload its configuration, certificates or tokens and keeps the previous ones, except the tokens that an invalid file lacks. Its log has the reason.'
      runbook_url: docs/runbooks.md#kvsconfigreloadfailed
      summary: A server could not reload its configuration.
  - alert: KvsRestarting
    expr: sum by (cluster, namespace, kvsstore, pod) (max by (cluster, namespace, kvsstore, pod, instance) (changes(process_start_time_seconds{job=~"kvs-server|kvs-operator",pod!=""}[15m])) + 1) - 1 >= 3 or max by (cluster, namespace, kvsstore, pod, instance) (changes(process_start_time_seconds{job=~"kvs-server|kvs-operator",pod=""}[15m])) >= 3
    labels:
      severity: critical
    annotations:
      description: '{{ if $labels.pod }}{{ $labels.namespace }}/{{ $labels.pod }}{{ else }}{{ $labels.instance }}{{ end }} has started three times within 15 minutes.'
      runbook_url: docs/runbooks.md#kvsrestarting
      summary: A server or an operator keeps restarting.
  - alert: KvsRestartsOften
    expr: sum by (cluster, namespace, kvsstore, pod) (max by (cluster, namespace, kvsstore, pod, instance) (changes(process_start_time_seconds{job=~"kvs-server|kvs-operator",pod!=""}[6h])) + 1) - 1 >= 6 or max by (cluster, namespace, kvsstore, pod, instance) (changes(process_start_time_seconds{job=~"kvs-server|kvs-operator",pod=""}[6h])) >= 6
    labels:
      severity: warning
    annotations:
      description: '{{ if $labels.pod }}{{ $labels.namespace }}/{{ $labels.pod }}{{ else }}{{ $labels.instance }}{{ end }} has started six times within 6 hours.'
      runbook_url: docs/runbooks.md#kvsrestartsoften
      summary: A server or an operator restarts often.
  - alert: KvsScrapesFailing
    expr: max by (cluster, namespace, kvsstore, pod, instance) (changes(up{job=~"kvs-server|kvs-operator"}[15m])) >= 8
    for: 5m
    labels:
      severity: warning
    annotations:
      description: Some scrapes of {{ if $labels.pod }}{{ $labels.namespace }}/{{ $labels.pod }}{{ else }}{{ $labels.instance }}{{ end }} fail, so alerts about it may be late or missing.
      runbook_url: docs/runbooks.md#kvsscrapesfailing
      summary: Some scrapes of a server or an operator fail.
  - alert: KvsVersionSkew
    expr: count by (cluster, namespace) (count by (cluster, namespace, version) (kvs_build_info)) > 1
    for: 1h
    labels:
      severity: warning
    annotations:
      description: An upgrade in the namespace '{{ $labels.namespace }}' has been incomplete for an hour or longer.
      runbook_url: docs/runbooks.md#kvsversionskew
      summary: Servers of different versions run in one namespace.
  - alert: KvsOperatorDown
    expr: max by (cluster, namespace) (max_over_time(up{job="kvs-operator"}[1d])) unless max by (cluster, namespace) (up{job="kvs-operator"} == 1)
    for: 5m
    labels:
      severity: critical
    annotations:
      description: All scrapes of the job kvs-operator fail in the namespace '{{ $labels.namespace }}'. Stores keep serving requests, but changes to them are not applied.
      runbook_url: docs/runbooks.md#kvsoperatordown
      summary: No operator is running in an installation.
  - alert: KvsOperatorNoLeader
    expr: sum by (cluster, namespace) (kvs_operator_leader) == 0
    for: 5m
    labels:
      severity: critical
    annotations:
      description: No operator in {{ $labels.namespace }} holds the lease. Stores keep serving requests, but changes to them are not applied.
      runbook_url: docs/runbooks.md#kvsoperatornoleader
      summary: Operators are running without a leader.
  - alert: KvsOperatorTwoLeaders
    expr: sum by (cluster, namespace) (max by (cluster, namespace, pod) (kvs_operator_leader)) > 1
    for: 2m
    labels:
      severity: critical
    annotations:
      description: More than one operator in {{ $labels.namespace }} reports that it holds the lease. They may overwrite each other's changes.
      runbook_url: docs/runbooks.md#kvsoperatortwoleaders
      summary: Two operators act as leader.
  - alert: KvsStoreNotReady
    expr: max by (cluster, store_namespace, store) (kvs_operator_store_not_ready_seconds) > 600
    for: 1m
    labels:
      severity: critical
    annotations:
      description: '{{ $labels.store_namespace }}/{{ $labels.store }} has not served requests for 10 minutes. Run kubectl describe kvsstore for the reason.'
      runbook_url: docs/runbooks.md#kvsstorenotready
      summary: A store is unavailable.
  - alert: KvsStandbyLate
    expr: time() - max by (cluster, store_namespace, store) (kvs_operator_standby_timestamp_seconds) > 120
    for: 3m
    labels:
      severity: warning
    annotations:
      description: The standby {{ $labels.store_namespace }}/{{ $labels.store }} is more than 5 minutes behind, or has no data. Run kubectl kvs doctor for the reason.
      runbook_url: docs/runbooks.md#kvsstandbylate
      summary: A standby lacks the latest writes.
  - alert: KvsStoreDegraded
    expr: max by (cluster, namespace) (kvs_operator_stores{state="degraded"}) > 0
    for: 15m
    labels:
      severity: warning
    annotations:
      description: The operator in {{ $labels.namespace }} can't apply a part of a store's spec. Run kubectl get kvsstores -A to find the store.
      runbook_url: docs/runbooks.md#kvsstoredegraded
      summary: A store serves requests but differs from its spec.
  - alert: KvsOperatorReconcileErrors
    expr: sum by (cluster, namespace, pod) (rate(kvs_operator_reconcile_errors_total{reason!="conflict"}[10m])) > 0.01
    for: 15m
    labels:
      severity: warning
    annotations:
      description: Reconciles of the operator {{ if $labels.pod }}{{ $labels.namespace }}/{{ $labels.pod }}{{ else }}{{ $labels.instance }}{{ end }} keep failing. Its log and the conditions of the stores have the reason.
      runbook_url: docs/runbooks.md#kvsoperatorreconcileerrors
      summary: Reconciles of an operator keep failing.
  - alert: KvsOperatorStoresFailing
    expr: max by (cluster, namespace, pod) (kvs_operator_objects_in_backoff) > 0
    for: 15m
    labels:
      severity: warning
    annotations:
      description: The operator {{ if $labels.pod }}{{ $labels.namespace }}/{{ $labels.pod }}{{ else }}{{ $labels.instance }}{{ end }} keeps retrying resources that it can't reconcile. Run kubectl get kvsstores,kvsbackups,kvsbackupschedules -A to find them.
      runbook_url: docs/runbooks.md#kvsoperatorstoresfailing
      summary: The operator can't reconcile a resource.
  - alert: KvsOperatorWatchErrors
    expr: sum by (cluster, namespace, pod) (increase(kvs_operator_watch_errors_total[10m])) > 0
    for: 15m
    labels:
      severity: warning
    annotations:
      description: Watches of the operator {{ if $labels.pod }}{{ $labels.namespace }}/{{ $labels.pod }}{{ else }}{{ $labels.instance }}{{ end }} have kept failing for 15 minutes. Its log has the kinds of resources and the reason.
      runbook_url: docs/runbooks.md#kvsoperatorwatcherrors
      summary: The operator does not receive changes from the API server.
  - alert: KvsBackupFailed
    expr: max by (cluster, namespace) (kvs_operator_backups{state="failed"}) > 0
    for: 1m
    labels:
      severity: warning
    annotations:
      description: A KvsBackup managed by the operator in {{ $labels.namespace }} has failed. Run kubectl get kvsbackups -A to find it and the reason.
      runbook_url: docs/runbooks.md#kvsbackupfailed
      summary: A backup failed, and the store has no newer complete backup.
  - alert: KvsBackupStoreReplaced
    expr: max by (cluster, namespace) (kvs_operator_backups{state="former_store"}) > 0
    for: 1m
    labels:
      severity: warning
    annotations:
      description: A KvsBackupSchedule managed by the operator in {{ $labels.namespace }} keeps backups with another storeId. Run kubectl describe kvsbackupschedules -A to find them.
      runbook_url: docs/runbooks.md#kvsbackupstorereplaced
      summary: A store was lost, replaced or restored, and backups of the former store are kept.
  - alert: KvsBackupLate
    expr: max by (cluster, namespace) (kvs_operator_backup_schedules{state=~"late|refused"}) > 0
    for: 1h
    labels:
      severity: warning
    annotations:
      description: A KvsBackupSchedule managed by the operator in {{ $labels.namespace }} has missed two scheduled times, or its schedule is invalid. Run kubectl get kvsbackupschedules -A to find it.
      runbook_url: docs/runbooks.md#kvsbackuplate
      summary: The last complete backup of a store is older than its schedule allows.
