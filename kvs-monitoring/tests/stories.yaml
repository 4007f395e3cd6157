# Series for the unit tests of the alert rules, a minute apart, in the notation of `promtool test rules`.
# The test the_rules_pass_the_promtool_tests writes promtool's file from them;
# kvs-monitoring/src/rules/unit_tests.rs explains the fields.
KvsDown:
- at: 5m
  fires: {instance: '10.0.0.1:9090', kvsstore: orders, namespace: shop, pod: orders-0}
  series:
    'up{S}': 1x2 0x10
- at: 5m
  series:
    'up{S}': 1x3 0 1x10
- what: another one without a pod lives
  at: 5m
  fires: {instance: 'a:9090'}
  series:
    'up{job="kvs-server",instance="a:9090"}': '0x60'
    'up{job="kvs-server",instance="b:9090"}': '1x60'
KvsMetricsAbsent:
- at: 15m
  fires: {job: kvs-server}
  series:
    'up{S}': ''
- at: 15m
- what: an operator makes stores, and never was a target
  at: 15m
  fires: {job: kvs-operator}
  series:
    'up{O}': ''
    'kvs_operator_leader{O}': ''
- what: servers run without Kubernetes
  at: 15m
  series:
    'up{job="kvs-server",instance="127.0.0.1:9090"}': '1x60'
    'up{S}': ''
    'up{O}': ''
- what: no store is asked for
  at: 15m
  series:
    'kvs_operator_stores{O,state="ready"}': '0x60'
    'kvs_operator_stores{O,state="hibernated"}': '1x60'
    'up{S}': ''
- what: the backup of the only store is being restored
  at: 15m
  series:
    'kvs_operator_stores{O,state="ready"}': '0x60'
    'kvs_operator_stores{O,state="not_ready"}': '1x60'
    'up{S}': ''
KvsStoreUnwatched:
- at: 40m
  fires: {kvsstore: orders, namespace: shop}
  series:
    'up{S}': 1x9 _x100
    'kvs_ready{S}': 1x9 _x100
    'kvs_ready{job="kvs-server",namespace="shop",kvsstore="carts",pod="carts-0"}': '1x100'
    'up{job="kvs-server",namespace="shop",kvsstore="carts",pod="carts-0"}': '1x100'
    'kvs_operator_stores{O,state="ready"}': '2x100'
- at: 440m
  series:
    'up{S}': 1x399 _x100
    'kvs_ready{S}': 1x399 _x100
    'kvs_ready{job="kvs-server",namespace="shop",kvsstore="carts",pod="carts-0"}': '1x500'
    # One store was deleted, and another one is unwatched on purpose.
    'kvs_operator_stores{O,state="ready"}': 3x399 2x100
- what: its pod is gone
  at: 40m
  series:
    'up{S}': 1x9 _x100
    'kvs_ready{S}': 1x9 _x100
    'kvs_ready{job="kvs-server",namespace="shop",kvsstore="carts",pod="carts-0"}': '1x100'
    'kvs_operator_stores{O,state="ready"}': 2x9 1x100
    'kvs_operator_stores{O,state="not_ready"}': 0x9 1x100
- what: another one is unwatched on purpose
  at: 440m
  fires: {kvsstore: orders, namespace: shop}
  series:
    'up{S}': 1x399 _x100
    'kvs_ready{S}': 1x399 _x100
    'up{job="kvs-server",namespace="shop",kvsstore="carts",pod="carts-0"}': '1x500'
    'kvs_ready{job="kvs-server",namespace="shop",kvsstore="carts",pod="carts-0"}': '1x500'
    'kvs_operator_stores{O,state="ready"}': '3x500'
- what: another target is not ready
  at: 40m
  fires: {kvsstore: orders, namespace: shop}
  series:
    'up{S}': 1x9 _x100
    'kvs_ready{S}': 1x9 _x100
    'up{job="kvs-server",namespace="shop",kvsstore="carts",pod="carts-0"}': '1x100'
    'kvs_ready{job="kvs-server",namespace="shop",kvsstore="carts",pod="carts-0"}': 1x9 _x100
    'kvs_operator_stores{O,state="ready"}': 2x9 1x100
    'kvs_operator_stores{O,state="not_ready"}': 0x9 1x100
KvsNotReady:
- at: 10m
  fires: {instance: '10.0.0.1:9090', kvsstore: orders, namespace: shop, pod: orders-0}
  series:
    'kvs_ready{S}': '0x20'
- at: 10m
  series:
    'kvs_ready{S}': 0x4 1x20
KvsNoLeader:
- at: 10m
  fires: {instance: '10.0.0.1:9090', kvsstore: orders, namespace: shop, pod: orders-0}
  series:
    'kvs_request_errors_total{S,code="no_leader"}': 0x4 1+1x20
- at: 6m
  series:
    'kvs_request_errors_total{S,code="no_leader"}': 0x4 50x20
- what: no member is ready, so no request arrives
  at: 8m
  fires: {instance: '10.0.0.1:9090', kvsstore: orders, namespace: shop, pod: orders-0}
  series:
    'kvs_ready{S}': 1x4 0x20
    'kvs_replication_members{S}': '3x30'
- what: one member catches up while another one serves
  at: 8m
  series:
    'kvs_ready{S}': 1x4 0x20
    'kvs_replication_members{S}': '3x30'
    'kvs_ready{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-1"}': '1x30'
    'kvs_replication_members{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-1"}': '3x30'
KvsQuorumAtRisk:
- at: 15m
  fires: {kvsstore: orders, namespace: shop}
  series:
    'kvs_replication_members{S}': '3x30'
    'kvs_replication_spare_members{S}': '0x30'
- what: a rolling update
  at: 15m
  series:
    'kvs_replication_members{S}': '3x30'
    'kvs_replication_spare_members{S}': 0x6 1 0x6 1 0x15
- what: a store that has one member again
  at: 15m
  series:
    'kvs_replication_members{S}': '1x30'
    'kvs_replication_spare_members{S}': '0x30'
KvsMemberBehind:
- at: 15m
  fires: {kvsstore: orders, member: orders-2, namespace: shop}
  series:
    'kvs_replication_missing_entries{S,member="orders-1"}': '3x30'
    'kvs_replication_missing_entries{S,member="orders-2"}': '0+1000x30'
- at: 15m
  series:
    'kvs_replication_missing_entries{S,member="orders-1"}': '900x30'
    'kvs_replication_missing_entries{S,member="orders-2"}': 50000-5000x10 0x20
- what: the leader changes meanwhile
  at: 15m
  fires: {kvsstore: orders, member: orders-2, namespace: shop}
  series:
    'kvs_replication_missing_entries{S,member="orders-2"}': 5000x6 _x20
    'kvs_replication_missing_entries{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-1",member="orders-2"}': _x6 9000x20
KvsClocksDiffer:
- at: 10m
  fires: {kvsstore: orders, namespace: shop}
  series:
    'kvs_replication_clock_offset_seconds{S,member="orders-1"}': '0.01x20'
    'kvs_replication_clock_offset_seconds{S,member="orders-2"}': '-2x20'
- at: 10m
  series:
    'kvs_replication_clock_offset_seconds{S,member="orders-1"}': '0.9x20'
    'kvs_replication_clock_offset_seconds{S,member="orders-2"}': 0x6 3600x2 0x20
KvsSlotsWithoutOwner:
- what: shard 1 has no leader
  at: 8m
  fires: {kvsstore: orders, namespace: shop}
  series:
    'kvs_shard_slots{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",shard="0"}': '8192x30'
    'kvs_replication_leader{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0"}': '1x30'
    'kvs_shard_slots{job="kvs-server",namespace="shop",kvsstore="orders-s1",pod="orders-s1-0",shard="1"}': '8192x30'
    'kvs_replication_leader{job="kvs-server",namespace="shop",kvsstore="orders-s1",pod="orders-s1-0"}': '1x4 0x25'
- what: shard 0 is gone, so the map is outdated
  at: 8m
  fires: {kvsstore: orders, namespace: shop}
  series:
    'kvs_shard_slots{job="kvs-server",namespace="shop",kvsstore="orders-s1",pod="orders-s1-0",shard="1"}': '8192x30'
    'kvs_replication_leader{job="kvs-server",namespace="shop",kvsstore="orders-s1",pod="orders-s1-0"}': '1x30'
    'kvs_shard_slots_without_owner{job="kvs-server",namespace="shop",kvsstore="orders-s1",pod="orders-s1-0",shard="1"}': '0x30'
- what: shard 0 does not reach shard 1
  at: 8m
  fires: {kvsstore: orders, namespace: shop}
  series:
    'kvs_shard_slots{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",shard="0"}': '8192x30'
    'kvs_replication_leader{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0"}': '1x30'
    'kvs_shard_slots{job="kvs-server",namespace="shop",kvsstore="orders-s1",pod="orders-s1-0",shard="1"}': '8192x30'
    'kvs_replication_leader{job="kvs-server",namespace="shop",kvsstore="orders-s1",pod="orders-s1-0"}': '1x30'
    'kvs_shard_slots_without_owner{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",shard="0"}': '0x4 8192x25'
- what: an election
  at: 6m
  series:
    'kvs_shard_slots{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",shard="0"}': '8192x30'
    'kvs_replication_leader{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0"}': '1x30'
    'kvs_shard_slots{job="kvs-server",namespace="shop",kvsstore="orders-s1",pod="orders-s1-0",shard="1"}': '8192x30'
    'kvs_replication_leader{job="kvs-server",namespace="shop",kvsstore="orders-s1",pod="orders-s1-0"}': '1x4 0 0 1x25'
- what: the name of a healthy store ends like that of a shard
  at: 8m
  series:
    'kvs_shard_slots{job="kvs-server",namespace="shop",kvsstore="cache-s3",pod="cache-s3-0",shard="0"}': '8192x30'
    'kvs_replication_leader{job="kvs-server",namespace="shop",kvsstore="cache-s3",pod="cache-s3-0"}': '1x30'
    'kvs_shard_slots{job="kvs-server",namespace="shop",kvsstore="cache-s3-s1",pod="cache-s3-s1-0",shard="1"}': '8192x30'
    'kvs_replication_leader{job="kvs-server",namespace="shop",kvsstore="cache-s3-s1",pod="cache-s3-s1-0"}': '1x30'
KvsShardMoveStuck:
- what: nothing is copied
  at: 20m
  fires: {kvsstore: orders, namespace: shop}
  series:
    'kvs_shard_resharding{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",shard="0"}': '1x60'
    'kvs_shard_copied_records{job="kvs-server",namespace="shop",kvsstore="orders-s1",pod="orders-s1-0",shard="1"}': '5000x60'
- what: the move keeps starting again
  at: 20m
  fires: {kvsstore: orders, namespace: shop}
  series:
    'kvs_shard_resharding{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",shard="0"}': '1x60'
    'kvs_shard_resharding_blocked{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",shard="0"}': '1x60'
    'kvs_shard_copied_records{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",shard="0"}': '0+1000x60'
- what: shard 1 copies for an hour
  at: 55m
  series:
    'kvs_shard_resharding{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",shard="0"}': '1x60'
    'kvs_shard_copied_records{job="kvs-server",namespace="shop",kvsstore="orders-s1",pod="orders-s1-0",shard="1"}': '0+1000x60'
KvsErrorBudgetBurn:
- at: 15m
  fires: {kvsstore: orders, namespace: shop}
  series:
    'kvs_requests_total{S,outcome="ok"}': 0+980x200
    'kvs_requests_total{S,outcome="failed"}': 0+20x200
- at: 15m
  series:
    'kvs_requests_total{S,outcome="ok"}': 0+1000x200
    'kvs_requests_total{S,outcome="failed"}': 0+1x200
- what: one request of ten has failed
  at: 8m
  series:
    'kvs_requests_total{S,outcome="ok"}': 0 1 2 3 4 4 5 6 7 8 9x200
    'kvs_requests_total{S,outcome="failed"}': 0x4 1x200
- what: one request a minute comes, and fails
  at: 15m
  fires: {kvsstore: orders, namespace: shop}
  series:
    'kvs_requests_total{S,outcome="failed"}': 0+1x200
- what: one request in ten minutes comes, and fails
  at: 115m
  fires: {kvsstore: orders, namespace: shop}
  series:
    'kvs_requests_total{S,outcome="failed"}': 0x9 1x9 2x9 3x9 4x9 5x9 6x9 7x9 8x9 9x9 10x9 11x9 12x9
KvsErrorBudgetSlowBurn:
- at: 70m
  fires: {kvsstore: orders, namespace: shop}
  series:
    'kvs_requests_total{S,outcome="ok"}': 0+998x200
    'kvs_requests_total{S,outcome="failed"}': 0+2x200
- at: 70m
  series:
    'kvs_requests_total{S,outcome="ok"}': 0+2000x200
    'kvs_requests_total{S,outcome="failed"}': 0+1x200
- what: one request of ten has failed
  at: 70m
  series:
    'kvs_requests_total{S,outcome="ok"}': 0 1 2 3 4 4 5 6 7 8 9x200
    'kvs_requests_total{S,outcome="failed"}': 0x4 1x200
KvsLatencyBudgetBurn:
- at: 15m
  fires: {kvsstore: orders, namespace: shop}
  series:
    'kvs_request_duration_seconds_bucket{S,op="set",le="0.08192"}': 0+70x200
    'kvs_request_duration_seconds_count{S,op="set"}': 0+100x200
- at: 15m
  series:
    'kvs_request_duration_seconds_bucket{S,op="set",le="0.08192"}': 0+95x200
    'kvs_request_duration_seconds_count{S,op="set"}': 0+100x200
- what: one request of ten was slow
  at: 8m
  series:
    'kvs_request_duration_seconds_bucket{S,op="get",le="0.08192"}': 0 1 2 3 4 4 5 6 7 8 9x200
    'kvs_request_duration_seconds_count{S,op="get"}': 0 1 2 3 4 5 6 7 8 9 10x200
- what: one request a minute comes, and is slow
  at: 15m
  fires: {kvsstore: orders, namespace: shop}
  series:
    'kvs_request_duration_seconds_bucket{S,op="set",le="0.08192"}': '0x200'
    'kvs_request_duration_seconds_count{S,op="set"}': 0+1x200
KvsLatencyBudgetSlowBurn:
- at: 70m
  fires: {kvsstore: orders, namespace: shop}
  series:
    'kvs_request_duration_seconds_bucket{S,op="get",le="0.08192"}': 0+980x200
    'kvs_request_duration_seconds_count{S,op="get"}': 0+1000x200
- at: 70m
  series:
    'kvs_request_duration_seconds_bucket{S,op="get",le="0.08192"}': 0+995x200
    'kvs_request_duration_seconds_count{S,op="get"}': 0+1000x200
    # Scans may take long.
    'kvs_request_duration_seconds_count{S,op="scan"}': 0+1000x200
- what: one request of ten was slow
  at: 70m
  series:
    'kvs_request_duration_seconds_bucket{S,op="get",le="0.08192"}': 0 1 2 3 4 4 5 6 7 8 9x200
    'kvs_request_duration_seconds_count{S,op="get"}': 0 1 2 3 4 5 6 7 8 9 10x200
KvsRequestsHang:
- at: 10m
  fires: {instance: '10.0.0.1:9090', kvsstore: orders, namespace: shop, pod: orders-0}
  series:
    'kvs_request_longest_wait_seconds{S}': 0x3 30+60x60
- at: 10m
  series:
    'kvs_request_longest_wait_seconds{S}': 0x3 29 0 29 0 29 0 45 0x60
KvsFsyncSlow:
- at: 20m
  fires: {instance: '10.0.0.1:9090', kvsstore: orders, namespace: shop, pod: orders-0}
  series:
    'kvs_wal_fsync_duration_seconds_bucket{S,le="0.1024"}': 0+90x60
    'kvs_wal_fsync_duration_seconds_bucket{S,le="0.2048"}': 0+100x60
    'kvs_wal_fsync_duration_seconds_bucket{S,le="+Inf"}': 0+100x60
- at: 20m
  series:
    'kvs_wal_fsync_duration_seconds_bucket{S,le="0.0512"}': 0+100x60
    'kvs_wal_fsync_duration_seconds_bucket{S,le="+Inf"}': 0+100x60
- what: each sync takes 60 ms
  at: 20m
  series:
    'kvs_wal_fsync_duration_seconds_bucket{S,le="0.0512"}': '0x60'
    'kvs_wal_fsync_duration_seconds_bucket{S,le="0.1024"}': 0+100x60
    'kvs_wal_fsync_duration_seconds_bucket{S,le="+Inf"}': 0+100x60
KvsFsyncVerySlow:
- at: 20m
  fires: {instance: '10.0.0.1:9090', kvsstore: orders, namespace: shop, pod: orders-0}
  series:
    'kvs_wal_fsync_duration_seconds_bucket{S,le="0.4096"}': '0x60'
    'kvs_wal_fsync_duration_seconds_bucket{S,le="0.8192"}': 0+10x60
    'kvs_wal_fsync_duration_seconds_bucket{S,le="1.6384"}': 0+100x60
    'kvs_wal_fsync_duration_seconds_bucket{S,le="+Inf"}': 0+100x60
    'kvs_wal_fsync_duration_seconds_count{S}': 0+100x60
- at: 20m
  series:
    'kvs_wal_fsync_duration_seconds_bucket{S,le="0.4096"}': 0+100x60
    'kvs_wal_fsync_duration_seconds_bucket{S,le="+Inf"}': 0+100x60
- what: eight writes in eight minutes, each of them slow
  at: 9m
  series:
    'kvs_wal_fsync_duration_seconds_bucket{S,le="0.4096"}': '0x60'
    'kvs_wal_fsync_duration_seconds_bucket{S,le="0.8192"}': 0+1x8 8x60
    'kvs_wal_fsync_duration_seconds_bucket{S,le="+Inf"}': 0+1x8 8x60
    'kvs_wal_fsync_duration_seconds_count{S}': 0+1x8 8x60
KvsWriteStalls:
- at: 20m
  fires: {instance: '10.0.0.1:9090', kvsstore: orders, namespace: shop, pod: orders-0}
  series:
    'kvs_wal_stall_seconds_total{S}': 0+30x60
- at: 20m
  series:
    'kvs_wal_stall_seconds_total{S}': 0+6x60
KvsStoreFailed:
- at: 5m
  fires: {instance: '10.0.0.1:9090', kvsstore: orders, namespace: shop, pod: orders-0}
  series:
    'kvs_engine_poisoned{S}': 0x3 1x10
- at: 70m
  series:
    'kvs_engine_poisoned{S}': '0x100'
    'kvs_last_failure_timestamp_seconds{S}': 0x3 60x100
- what: the node's clock was years ahead when it did
  at: 70m
  series:
    'kvs_last_failure_timestamp_seconds{S}': 0x3 99999999x100
KvsCorruption:
- at: 10m
  fires: {instance: '10.0.0.1:9090', kvsstore: orders, namespace: shop, pod: orders-0}
  series:
    'kvs_request_errors_total{S,code="corruption"}': 0x5 1x60
- at: 30m
  series:
    'kvs_request_errors_total{S,code="corruption"}': 0x5 1x60
- what: a compaction met it, and no request
  at: 30m
  fires: {instance: '10.0.0.1:9090', kvsstore: orders, namespace: shop, pod: orders-0}
  series:
    'kvs_engine_damaged_segments{S}': 0x3 1x60
KvsMembersDamaged:
- at: 10m
  fires: {kvsstore: orders, namespace: shop}
  series:
    'kvs_replication_damaged_members{S}': 0x5 2x60
- at: 10m
  series:
    'kvs_replication_damaged_members{S}': 0x5 1x60
KvsInternalErrors:
- at: 10m
  fires: {instance: '10.0.0.1:9090', kvsstore: orders, namespace: shop, pod: orders-0}
  series:
    'kvs_request_errors_total{S,code="internal"}': 0x5 1x60
- at: 10m
  series:
    'kvs_request_errors_total{S,code="busy"}': 0+1x60
KvsReadOnly:
- at: 10m
  fires: {instance: '10.0.0.1:9090', kvsstore: orders, namespace: shop, pod: orders-0}
  series:
    'kvs_engine_read_only{S}': 0x5 1x20
- at: 10m
  series:
    'kvs_engine_read_only{S}': 0x8 1 0x20
KvsDataFilesMissing:
- at: 10m
  fires: {instance: '10.0.0.1:9090', kvsstore: orders, namespace: shop, pod: orders-0}
  series:
    'kvs_engine_missing_files{S}': 0x5 1x20
- at: 10m
  series:
    'kvs_engine_missing_files{S}': '0x20'
KvsDiskSpaceLow:
- what: 100 MiB before 1 GiB refuses writes
  at: 6m
  fires: {instance: '10.0.0.1:9090', kvsstore: orders, namespace: shop, pod: orders-0}
  series:
    'kvs_engine_disk_available_bytes{S}': '239075328x9'
    'kvs_engine_disk_capacity_bytes{S}': '1073741824x9'
- what: 15 MiB before 64 MiB refuse writes
  at: 6m
  fires: {instance: '10.0.0.1:9090', kvsstore: orders, namespace: shop, pod: orders-0}
  series:
    'kvs_engine_disk_available_bytes{S}': '24117248x9'
    'kvs_engine_disk_capacity_bytes{S}': '67108864x9'
- what: 14 of 100 GiB are free
  at: 6m
  fires: {instance: '10.0.0.1:9090', kvsstore: orders, namespace: shop, pod: orders-0}
  series:
    'kvs_engine_disk_available_bytes{S}': '15032385536x9'
    'kvs_engine_disk_capacity_bytes{S}': '107374182400x9'
- what: 16 of 100 GiB are free
  at: 6m
  series:
    'kvs_engine_disk_available_bytes{S}': '17179869184x9'
    'kvs_engine_disk_capacity_bytes{S}': '107374182400x9'
- what: a cache leaves about a quarter of 1 GiB
  at: 6m
  series:
    'kvs_engine_disk_available_bytes{S}': '251658240x9'
    'kvs_engine_disk_capacity_bytes{S}': '1073741824x9'
- what: the size is unknown
  at: 6m
  series:
    'kvs_engine_disk_available_bytes{S}': '0x9'
    'kvs_engine_disk_capacity_bytes{S}': '0x9'
KvsDiskWillFill:
- at: 60m
  fires: {instance: '10.0.0.1:9090', kvsstore: orders, namespace: shop, pod: orders-0}
  series:
    'kvs_engine_disk_available_bytes{S}': 4000-20x200
    'kvs_engine_disk_capacity_bytes{S}': '10000x200'
- at: 60m
  series:
    'kvs_engine_disk_available_bytes{S}': 4000-5x200
    'kvs_engine_disk_capacity_bytes{S}': '10000x200'
- what: only the reserve will be left
  at: 60m
  fires: {instance: '10.0.0.1:9090', kvsstore: orders, namespace: shop, pod: orders-0}
  series:
    'kvs_engine_disk_available_bytes{S}': 4000-12x200
    'kvs_engine_disk_capacity_bytes{S}': '10000x200'
KvsCompactionFailing:
- at: 30m
  fires: {instance: '10.0.0.1:9090', kvsstore: orders, namespace: shop, pod: orders-0}
  series:
    'kvs_compaction_runs_total{S,result="error"}': 0+1x60
- at: 30m
  series:
    'kvs_compaction_runs_total{S,result="error"}': 0x5 1x60
KvsCompactionStuck:
- at: 40m
  fires: {instance: '10.0.0.1:9090', kvsstore: orders, namespace: shop, pod: orders-0}
  series:
    'kvs_compaction_backlog_bytes{S}': '5000x60'
    'kvs_compaction_runs_total{S,result="ok"}': '7x60'
- at: 40m
  series:
    'kvs_compaction_backlog_bytes{S}': '5000x60'
    'kvs_compaction_runs_total{S,result="ok"}': 0x9 1x9 2x9 3x9 4x60
KvsSpaceAmplification:
- at: 60m
  fires: {instance: '10.0.0.1:9090', kvsstore: orders, namespace: shop, pod: orders-0}
  series:
    'kvs_engine_log_bytes{S,kind="dead"}': '900000000x100'
    'kvs_engine_log_bytes{S,kind="live"}': '100000000x100'
- at: 60m
  series:
    # Most of a small log may be reclaimable for a while.
    'kvs_engine_log_bytes{S,kind="dead"}': '9000000x100'
    'kvs_engine_log_bytes{S,kind="live"}': '1000000x100'
KvsPoolSaturated:
- at: 20m
  fires: {instance: '10.0.0.1:9090', kvsstore: orders, namespace: shop, pod: orders-0, pool: sharedQueue}
  series:
    'kvs_pool_busy_seconds_total{S,pool="sharedQueue"}': 0+118x60
    'kvs_pool_workers{S,pool="sharedQueue"}': '2x60'
    'kvs_pool_wait_duration_seconds_bucket{S,pool="sharedQueue",le="0.08192"}': 0+50x60
    'kvs_pool_wait_duration_seconds_bucket{S,pool="sharedQueue",le="0.16384"}': 0+100x60
    'kvs_pool_wait_duration_seconds_bucket{S,pool="sharedQueue",le="+Inf"}': 0+100x60
- at: 20m
  series:
    'kvs_pool_busy_seconds_total{S,pool="sharedQueue"}': 0+118x60
    'kvs_pool_workers{S,pool="sharedQueue"}': '2x60'
    # The pool is busy, but no job waits.
    'kvs_pool_wait_duration_seconds_bucket{S,pool="sharedQueue",le="0.00512"}': 0+100x60
    'kvs_pool_wait_duration_seconds_bucket{S,pool="sharedQueue",le="+Inf"}': 0+100x60
KvsPoolRejectingWork:
- at: 20m
  fires: {instance: '10.0.0.1:9090', kvsstore: orders, namespace: shop, pod: orders-0, pool: rayon}
  series:
    'kvs_pool_rejected_jobs_total{S,pool="rayon"}': 0+60x60
- at: 20m
  series:
    'kvs_pool_rejected_jobs_total{S,pool="rayon"}': 0x5 3x60
KvsPoolPanics:
- at: 10m
  fires: {instance: '10.0.0.1:9090', kvsstore: orders, namespace: shop, pod: orders-0, pool: inline}
  series:
    'kvs_pool_jobs_total{S,pool="inline",result="panicked"}': 0x5 1x60
- at: 10m
  series:
    'kvs_pool_jobs_total{S,pool="inline",result="ok"}': 0+9x60
KvsCpuSaturated:
- at: 20m
  fires: {instance: '10.0.0.1:9090', kvsstore: orders, namespace: shop, pod: orders-0}
  series:
    'kvs_timer_delay_seconds_bucket{S,le="0.05"}': 0+80x60
    'kvs_timer_delay_seconds_bucket{S,le="0.1"}': 0+100x60
    'kvs_timer_delay_seconds_bucket{S,le="+Inf"}': 0+100x60
- at: 20m
  series:
    'kvs_timer_delay_seconds_bucket{S,le="0.05"}': 0+95x60
    'kvs_timer_delay_seconds_bucket{S,le="0.1"}': 0+100x60
    'kvs_timer_delay_seconds_bucket{S,le="+Inf"}': 0+100x60
KvsConnectionsNearLimit:
- at: 15m
  fires: {instance: '10.0.0.1:9090', kvsstore: orders, namespace: shop, pod: orders-0}
  series:
    'kvs_connections{S,listener="client"}': '90x60'
    'kvs_connection_limit{S,listener="client"}': '100x60'
- at: 15m
  series:
    'kvs_connections{S,listener="client"}': '80x60'
    'kvs_connection_limit{S,listener="client"}': '100x60'
KvsConnectionsExhausted:
- at: 15m
  fires: {instance: '10.0.0.1:9090', kvsstore: orders, namespace: shop, pod: orders-0}
  series:
    'kvs_connections{S,listener="client"}': 50x3 100x60
    'kvs_connection_limit{S,listener="client"}': '100x60'
- at: 15m
  series:
    'kvs_connections{S,listener="client"}': 50x3 99x60
    'kvs_connection_limit{S,listener="client"}': '100x60'
KvsAcceptErrors:
- at: 15m
  fires: {instance: '10.0.0.1:9090', kvsstore: orders, namespace: shop, pod: orders-0}
  series:
    'kvs_accept_errors_total{S,listener="client"}': 0+60x60
- at: 15m
  series:
    'kvs_accept_errors_total{S,listener="client"}': 0x8 2x60
KvsDescriptorsLow:
- at: 15m
  fires: {instance: '10.0.0.1:9090', kvsstore: orders, namespace: shop, pod: orders-0}
  series:
    'process_open_fds{S}': '950x60'
    'process_max_fds{S}': '1000x60'
- at: 15m
  series:
    'process_open_fds{S}': '850x60'
    'process_max_fds{S}': '1000x60'
KvsLargeRequestsFillMemory:
- at: 15m
  fires: {instance: '10.0.0.1:9090', kvsstore: orders, namespace: shop, pod: orders-0}
  series:
    'kvs_in_flight_bytes{S}': '95x60'
    'kvs_in_flight_limit_bytes{S}': '100x60'
- at: 15m
  series:
    'kvs_in_flight_bytes{S}': '85x60'
    'kvs_in_flight_limit_bytes{S}': '100x60'
KvsLimitRefusesRequests:
- at: 20m
  fires: {instance: '10.0.0.1:9090', kvsstore: orders, namespace: shop, pod: orders-0}
  series:
    'kvs_limit_refusals_total{S}': 0+1x60
- at: 20m
  series:
    'kvs_limit_refusals_total{S}': 0x17 50x40
KvsFlushed:
- at: 10m
  fires: {instance: '10.0.0.1:9090', kvsstore: orders, namespace: shop, pod: orders-0}
  series:
    'kvs_requests_total{S,op="clear",outcome="ok"}': 0x5 1x60
- at: 10m
  series:
    'kvs_requests_total{S,op="clear",outcome="refused"}': 0+1x60
KvsJobsAbandoned:
- what: a job ends each worker that gets it
  at: 13m
  fires: {db: '0', key: 'queue:*', kvsstore: orders, namespace: shop}
  series:
    'kvs_queue_abandoned_jobs{S,db="0",key="queue:*"}': 0x10 1x10
- what: the job was moved back
  at: 13m
  series:
    'kvs_queue_abandoned_jobs{S,db="0",key="queue:*"}': 1x10 0x10
KvsJobsWaiting:
- what: the workers stop, and the backlog stays flat
  at: 8m
  fires: {db: '0', key: 'queue:*', kvsstore: orders, namespace: shop}
  series:
    'kvs_queue_oldest_job_age_seconds{S,db="0",key="queue:*"}': 0+60x20
- what: the leader changes meanwhile
  at: 10m
  fires: {db: '0', key: 'queue:*', kvsstore: orders, namespace: shop}
  series:
    'kvs_queue_oldest_job_age_seconds{S,db="0",key="queue:*"}': 0+60x6 stale
    'kvs_queue_oldest_job_age_seconds{namespace="shop",kvsstore="orders",pod="orders-1",db="0",key="queue:*"}': _x8 480+60x10
- what: a worker takes a job every four minutes
  at: 9m
  series:
    'kvs_queue_oldest_job_age_seconds{S,db="0",key="queue:*"}': 0+60x4 0+60x4 0+60x4
KvsQueueGrowing:
- what: the workers stop
  at: 52m
  fires: {db: '0', key: jobs, kvsstore: orders, namespace: shop}
  series:
    'kvs_queue_length{S,db="0",key="jobs"}': 0x20 1+1x60
- what: the leader changes meanwhile
  at: 52m
  fires: {db: '0', key: jobs, kvsstore: orders, namespace: shop}
  series:
    'kvs_queue_length{S,db="0",key="jobs"}': 0+10x40 stale
    'kvs_queue_length{namespace="shop",kvsstore="orders",pod="orders-1",db="0",key="jobs"}': _x42 420+10x30
- what: a group falls behind
  at: 52m
  fires: {db: '0', group: mail, key: jobs, kvsstore: orders, namespace: shop}
  series:
    'kvs_queue_length{S,db="0",key="jobs"}': 0+9x60
    'kvs_queue_group_lag_entries{S,db="0",key="jobs",group="mail"}': 0+5x60
    'kvs_queue_group_pending_entries{S,db="0",key="jobs",group="mail"}': 2x60
- what: a group acknowledges nothing
  at: 52m
  fires: {db: '0', group: mail, key: jobs, kvsstore: orders, namespace: shop}
  series:
    'kvs_queue_length{S,db="0",key="jobs"}': 0+9x60
    'kvs_queue_group_lag_entries{S,db="0",key="jobs",group="mail"}': 0+0x60
    'kvs_queue_group_pending_entries{S,db="0",key="jobs",group="mail"}': 0+9x60
- what: a group keeps up with a growing stream
  at: 52m
  series:
    'kvs_queue_length{S,db="0",key="jobs"}': 0+9x60
    'kvs_queue_group_lag_entries{S,db="0",key="jobs",group="mail"}': 1x60
    'kvs_queue_group_pending_entries{S,db="0",key="jobs",group="mail"}': 2x60
- what: the workers reduce a large batch
  at: 52m
  series:
    'kvs_queue_length{S,db="0",key="jobs"}': 0x20 9000-10x60
- what: the queue was empty in between
  at: 52m
  series:
    'kvs_queue_length{S,db="0",key="jobs"}': 0+10x40 0+100x30
KvsArchiveLate:
- at: 10m
  fires: {kvsstore: orders, namespace: shop}
  series:
    'kvs_archive_timestamp_seconds{S}': 0+60x3 180x30
- what: an idle store
  at: 10m
  series:
    'kvs_archive_timestamp_seconds{S}': 0 0+60x30
- what: shard 0 reports for the whole store
  at: 10m
  series:
    'kvs_archive_timestamp_seconds{S}': '0x30'
    'kvs_shard_slots{S,shard="1"}': 8192x30
KvsArchiveGap:
- at: 90m
  fires: {kvsstore: orders, namespace: shop}
  series:
    'kvs_archive_gap_timestamp_seconds{S}': 0x79 4800x60
- what: an old gap
  at: 90m
  series:
    'kvs_archive_gap_timestamp_seconds{S}': 600x120
KvsAuthFailures:
- at: 20m
  fires: {instance: '10.0.0.1:9090', kvsstore: orders, namespace: shop, pod: orders-0}
  series:
    'kvs_auth_failures_total{S}': 0+60x60
- at: 20m
  series:
    'kvs_auth_failures_total{S}': 0+6x60
KvsRequestsForbidden:
- at: 20m
  fires: {instance: '10.0.0.1:9090', kvsstore: orders, namespace: shop, pod: orders-0}
  series:
    'kvs_auth_refused_requests_total{S}': 0+60x60
- at: 20m
  series:
    'kvs_auth_refused_requests_total{S}': 0+6x60
KvsHandshakesFailing:
- at: 20m
  fires: {instance: '10.0.0.1:9090', kvsstore: orders, namespace: shop, pod: orders-0}
  series:
    'kvs_tls_handshakes_total{S,result="error"}': 0+60x60
    'kvs_tls_handshakes_total{S,result="ok"}': 0+50x60
- at: 20m
  series:
    'kvs_tls_handshakes_total{S,result="error"}': 0+60x60
    # A scanner connects beside clients that succeed.
    'kvs_tls_handshakes_total{S,result="ok"}': 0+70x60
KvsCertificateExpiresSoon:
- at: 30m
  fires: {instance: '10.0.0.1:9090', kvsstore: orders, namespace: shop, pod: orders-0}
  series:
    'kvs_tls_certificate_start_timestamp_seconds{S}': '-6912000x60'
    'kvs_tls_certificate_expiry_timestamp_seconds{S}': '864000x60'
- at: 30m
  series:
    'kvs_tls_certificate_start_timestamp_seconds{S}': '-6048000x60'
    'kvs_tls_certificate_expiry_timestamp_seconds{S}': '1728000x60'
- what: it is made for a day, and renewed in time
  at: 30m
  series:
    'kvs_tls_certificate_start_timestamp_seconds{S}': '-50400x60'
    'kvs_tls_certificate_expiry_timestamp_seconds{S}': '36000x60'
KvsCertificateExpires:
- at: 30m
  fires: {instance: '10.0.0.1:9090', kvsstore: orders, namespace: shop, pod: orders-0}
  series:
    'kvs_tls_certificate_start_timestamp_seconds{S}': '-7689600x60'
    'kvs_tls_certificate_expiry_timestamp_seconds{S}': '86400x60'
- at: 30m
  series:
    # A server without TLS has no certificate.
    'kvs_tls_certificate_start_timestamp_seconds{S}': '0x60'
    'kvs_tls_certificate_expiry_timestamp_seconds{S}': '0x60'
- what: it is made for a day, and renewed in time
  at: 30m
  series:
    'kvs_tls_certificate_start_timestamp_seconds{S}': '-50400x60'
    'kvs_tls_certificate_expiry_timestamp_seconds{S}': '36000x60'
KvsConfigReloadFailed:
- at: 15m
  fires: {instance: '10.0.0.1:9090', kvsstore: orders, namespace: shop, pod: orders-0}
  series:
    'kvs_config_last_reload_successful{S}': 1x3 0x60
- at: 15m
  series:
    'kvs_config_last_reload_successful{S}': 1x10 0x3 1x60
KvsRestarting:
- at: 15m
  fires: {kvsstore: orders, namespace: shop, pod: orders-0}
  series:
    'process_start_time_seconds{S}': 1x3 2x3 3x3 4x30
- at: 15m
  series:
    'process_start_time_seconds{S}': 1x5 2x30
- what: its pod is made anew again and again
  at: 15m
  fires: {kvsstore: orders, namespace: shop, pod: orders-0}
  series:
    'process_start_time_seconds{S}': 1x3 _x60
    'process_start_time_seconds{P,instance="10.0.0.2:9090"}': _x4 2x3 _x60
    'process_start_time_seconds{P,instance="10.0.0.3:9090"}': _x8 3x3 _x60
    'process_start_time_seconds{P,instance="10.0.0.4:9090"}': _x12 4x60
- what: it has no pod
  at: 15m
  fires: {instance: 'a:9090'}
  series:
    'process_start_time_seconds{job="kvs-server",instance="a:9090"}': 1x3 2x3 3x3 4x30
    'process_start_time_seconds{job="kvs-server",instance="b:9090"}': '1x60'
- what: servers without pods run beside each other
  at: 15m
  series:
    'process_start_time_seconds{job="kvs-server",instance="a:9090"}': '1x60'
    'process_start_time_seconds{job="kvs-server",instance="b:9090"}': '1x60'
    'process_start_time_seconds{job="kvs-server",instance="c:9090"}': '1x60'
    'process_start_time_seconds{job="kvs-server",instance="d:9090"}': '1x60'
- what: it is an operator
  at: 15m
  fires: {namespace: kvs-system, pod: kvs-operator-0}
  series:
    'process_start_time_seconds{O}': 1x3 2x3 3x3 4x30
- what: it is scraped twice, and started twice
  at: 15m
  series:
    'process_start_time_seconds{S}': 1x3 2x3 3x60
    'process_start_time_seconds{S,endpoint="admin"}': 1x3 2x3 3x60
KvsRestartsOften:
- at: 170m
  fires: {kvsstore: orders, namespace: shop, pod: orders-0}
  series:
    'process_start_time_seconds{S}': 1x24 2x24 3x24 4x24 5x24 6x24 7x60
- at: 170m
  series:
    'process_start_time_seconds{S}': 1x24 2x24 3x24 4x24 5x24 6x90
KvsScrapesFailing:
- at: 25m
  fires: {instance: '10.0.0.1:9090', kvsstore: orders, namespace: shop, pod: orders-0}
  series:
    'up{S}': 1x9 0 1 0 1 0 1 0 1 0 1 0 1 0 1 0 1 0 1 0 1 0 1 0 1 0 1 0 1
- at: 25m
  series:
    'up{S}': 1x9 0 1 0 1x4 0x3 1x60
KvsVersionSkew:
- at: 80m
  fires: {namespace: shop}
  series:
    'kvs_build_info{S,version="0.1.0"}': '1x200'
    'kvs_build_info{job="kvs-server",namespace="shop",pod="b-0",version="0.2.0"}': '1x200'
- at: 80m
  series:
    'kvs_build_info{S,version="0.1.0"}': '1x50'
    'kvs_build_info{S,version="0.2.0"}': _x40 1x200
KvsOperatorDown:
- at: 10m
  fires: {namespace: kvs-system}
  series:
    'up{O}': '0x60'
    'kvs_operator_leader{O}': ''
- at: 10m
  series:
    'up{O}': 0x3 1x60
- what: the operator of another installation lives
  at: 10m
  fires: {namespace: kvs-system}
  series:
    'up{O}': '0x60'
    'up{job="kvs-operator",namespace="elsewhere",pod="b-1"}': '1x60'
    'kvs_operator_leader{O}': ''
- what: its pods are gone, and another installation lives
  at: 30m
  fires: {namespace: kvs-system}
  series:
    'up{O}': 1x5 _x60
    'kvs_operator_leader{O}': 1x5 _x60
    'up{job="kvs-operator",namespace="elsewhere",pod="b-1"}': '1x60'
- what: there never was one
  at: 10m
  series:
    'up{O}': ''
    'kvs_operator_leader{O}': ''
- what: one of two is down
  at: 10m
  series:
    'up{O}': '0x60'
    'up{job="kvs-operator",namespace="kvs-system",pod="b-1"}': '1x60'
KvsOperatorNoLeader:
- at: 10m
  fires: {namespace: kvs-system}
  series:
    'kvs_operator_leader{O}': '0x60'
    # The leader of another installation does not count.
    'kvs_operator_leader{job="kvs-operator",namespace="elsewhere",pod="b-1"}': '1x60'
- at: 10m
  series:
    'kvs_operator_leader{O}': '0x60'
    'kvs_operator_leader{job="kvs-operator",namespace="kvs-system",pod="b-1"}': '1x60'
KvsOperatorTwoLeaders:
- at: 10m
  fires: {namespace: kvs-system}
  series:
    'kvs_operator_leader{O}': '1x60'
    'kvs_operator_leader{job="kvs-operator",namespace="kvs-system",pod="b-1"}': '1x60'
- at: 10m
  series:
    'kvs_operator_leader{O}': '1x60'
    # Each installation has its own leader.
    'kvs_operator_leader{job="kvs-operator",namespace="elsewhere",pod="b-1"}': '1x60'
- what: one is scraped twice
  at: 10m
  series:
    'kvs_operator_leader{O}': '1x60'
    'kvs_operator_leader{O,endpoint="admin"}': '1x60'
- what: each is of another cluster
  at: 10m
  series:
    'kvs_operator_leader{O}': '1x60'
    'kvs_operator_leader{job="kvs-operator",cluster="b",namespace="kvs-system",pod="b-1"}': '1x60'
KvsStoreNotReady:
- at: 14m
  fires: {store: orders, store_namespace: shop}
  series:
    'kvs_operator_store_not_ready_seconds{O,store_namespace="shop",store="orders"}': 0+60x60
    # The standby operator reports the same store.
    'kvs_operator_store_not_ready_seconds{job="kvs-operator",namespace="kvs-system",pod="b-1",store_namespace="shop",store="orders"}': 0+60x60
- at: 14m
  series:
    'kvs_operator_store_not_ready_seconds{O,store_namespace="shop",store="orders"}': 0 60 120 180 240 300 360 420 480 540 600 _x60
    'kvs_operator_stores{O,state="hibernated"}': '1x60'
    'kvs_operator_stores{O,state="paused"}': '1x60'
- what: stores roll one after another
  at: 30m
  series:
    'kvs_operator_stores{O,state="not_ready"}': '1x60'
    'kvs_operator_store_not_ready_seconds{O,store="a"}': 0+60x8 _x60
    'kvs_operator_store_not_ready_seconds{O,store="b"}': _x9 0+60x8 _x60
    'kvs_operator_store_not_ready_seconds{O,store="c"}': _x18 0+60x8 _x60
KvsStandbyLate:
- at: 10m
  fires: {store: orders, store_namespace: shop}
  series:
    'kvs_operator_standby_timestamp_seconds{O,store_namespace="shop",store="orders"}': 0+60x3 180x30
- what: the standby of an idle store
  at: 10m
  series:
    'kvs_operator_standby_timestamp_seconds{O,store_namespace="shop",store="orders"}': 0 0+60x30
KvsStoreDegraded:
- at: 30m
  fires: {namespace: kvs-system}
  series:
    'kvs_operator_stores{O,state="degraded"}': 0x5 1x60
- at: 30m
  series:
    # Stores roll one after another.
    'kvs_operator_stores{O,state="degraded"}': 0x5 2x13 0x60
KvsOperatorReconcileErrors:
- at: 30m
  fires: {namespace: kvs-system, pod: kvs-operator-0}
  series:
    'kvs_operator_reconcile_errors_total{O,reason="forbidden"}': 0+2x60
- at: 30m
  series:
    'kvs_operator_reconcile_errors_total{O,reason="conflict"}': 0+2x60
KvsOperatorStoresFailing:
- at: 30m
  fires: {namespace: kvs-system, pod: kvs-operator-0}
  series:
    'kvs_operator_objects_in_backoff{O}': '1x60'
- at: 30m
  series:
    'kvs_operator_objects_in_backoff{O}': 1x5 0x3 1x5 0x60
KvsOperatorWatchErrors:
- at: 40m
  fires: {namespace: kvs-system, pod: kvs-operator-0}
  series:
    'kvs_operator_watch_errors_total{O,kind="Pod"}': 0x4 2+2x60
- at: 20m
  series:
    'kvs_operator_watch_errors_total{O,kind="Pod"}': 0x4 2 5 7x60
- what: the API server starts anew each half an hour
  at: 55m
  series:
    'kvs_operator_watch_errors_total{O,kind="Pod"}': 0x9 5 9x29 14 18x29
KvsBackupFailed:
- at: 10m
  fires: {namespace: kvs-system}
  series:
    'kvs_operator_backups{O,state="failed"}': 0x3 1x60
    # The standby operator reports the same backup.
    'kvs_operator_backups{job="kvs-operator",namespace="kvs-system",pod="b-1",state="failed"}': 0x3 1x60
- at: 10m
  series:
    'kvs_operator_backups{O,state="failed"}': 1x5 0x60
    'kvs_operator_backups{O,state="superseded"}': 0x5 1x60
    'kvs_operator_backups{O,state="running"}': '3x60'
KvsBackupStoreReplaced:
- at: 10m
  fires: {namespace: kvs-system}
  series:
    'kvs_operator_backups{O,state="former_store"}': 0x3 7x60
- at: 10m
  series:
    'kvs_operator_backups{O,state="former_store"}': '0x60'
    'kvs_operator_backups{O,state="complete"}': '7x60'
KvsBackupLate:
- at: 70m
  fires: {namespace: kvs-system}
  series:
    'kvs_operator_backup_schedules{O,state="late"}': 0x5 1x100
- at: 70m
  series:
    'kvs_operator_backup_schedules{O,state="late"}': 0x5 1x30 0x100
    'kvs_operator_backup_schedules{O,state="suspended"}': '1x100'
- what: a schedule can't be understood
  at: 70m
  fires: {namespace: kvs-system}
  series:
    'kvs_operator_backup_schedules{O,state="refused"}': 0x5 1x100
