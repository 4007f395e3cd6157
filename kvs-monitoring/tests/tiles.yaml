# What the overview's tiles show at minute 5 (300 s since 1970); dashboards/tiles.rs explains the fields. A tile has a text
# and a value; the text is empty if the tile shows its value. src/dashboards/health.rs explains the values.

a single server without TLS, backups and sets:
  series:
    up{carts-0}: 1
    kvs_ready{carts-0}: 1
    kvs_tls_certificate_expiry_timestamp_seconds{carts-0}: 0
    kvs_requests_total{carts-0,outcome="ok"}: 0+600x5
    kvs_requests_total{carts-0,outcome="failed"}: 0
    kvs_request_duration_seconds_bucket{carts-0,op="get",le="0.1"}: 0+600x5
    kvs_request_duration_seconds_bucket{carts-0,op="get",le="+Inf"}: 0+600x5
    kvs_request_duration_seconds_bucket{carts-0,op="set",le="0.1"}: 0
    kvs_request_duration_seconds_bucket{carts-0,op="set",le="+Inf"}: 0
    kvs_operator_backups{state="complete"}: 0
    kvs_operator_store_not_ready_seconds{job="kvs-operator"}: 0
    kvs:requests_failed:ratio_rate5m{kvsstore="carts"}: 0
    ALERTS{alertname="KvsDown",alertstate="pending",severity="critical"}: 1
    ALERTS{alertname="OfAnotherProgram",alertstate="firing",severity="critical"}: 1
  tiles:
    Members ready: [1 of 1, 1]
    Leader: [not replicated, -1]
    Failed requests: ["", 0]
    p99 of get: ["", 0.099]
    p99 of set: ["", -1]
    Last backup: ["", -1]
    Certificate days: ["", -1]
    Firing alerts: ["0", 0]

a single server that is down:
  series:
    up{carts-0}: 1 1 1 0 0 0
    kvs_ready{carts-0}: 1 1 1 stale
    kvs_tls_certificate_expiry_timestamp_seconds{carts-0}: 9000000 9000000 9000000 stale
    ALERTS{carts-0,alertname="KvsDown",alertstate="firing",severity="critical"}: 1
  tiles:
    Members ready: [0 of 1, 0]
    Leader: [none in carts, 1]
    Failed requests: null
    Certificate days: null
    Firing alerts: ["1", 2]

a group outside of Kubernetes, without rules, with a member that is down:
  series:
    up{:1}: 1
    up{:2}: 1
    up{:3}: 0
    kvs_ready{:1}: 1
    kvs_ready{:2}: 1
    kvs_replication_members{:1}: 3
    kvs_replication_leader{:1}: 0
    kvs_replication_leader{:2}: 1
    kvs_tls_certificate_expiry_timestamp_seconds{:1}: 100
  tiles:
    Members ready: [2 of 3, 0.667]
    Leader: ["127.0.0.1:2", 0]
    Last backup: null
    Certificate days: ["", 0]
    Firing alerts: [no data, -1]

a group that has lost the pods of its majority:
  series:
    up{orders-0}: 1
    kvs_ready{orders-0}: 1
    kvs_replication_members{orders-0}: 3
    kvs_replication_leader{orders-0}: 0
  tiles:
    Members ready: [1 of 3, 0.333]
    Leader: [none in orders, 1]

several stores:
  series: &several
    up{orders-0}: 1
    up{orders-1}: 1
    kvs_ready{orders-0}: 1
    kvs_ready{orders-1}: 1
    kvs_replication_members{orders-1}: 3
    kvs_replication_leader{orders-1}: 1
    kvs_requests_total{orders-0,outcome="ok"}: 0+60000x5
    kvs_requests_total{orders-0,outcome="failed"}: 0
    kvs_engine_disk_available_bytes{orders-0}: 80000000000
    kvs_engine_disk_capacity_bytes{orders-0}: 100000000000
    kvs_tls_certificate_expiry_timestamp_seconds{orders-0}: 2600000
    kvs_operator_last_backup_timestamp_seconds{namespace="kvs-system",store_namespace="shop",store="orders"}: 100
    up{users-0}: 1
    kvs_ready{users-0}: 1
    kvs_replication_members{users-0}: 1
    kvs_replication_leader{users-0}: 1
    kvs_requests_total{users-0,outcome="ok"}: 0+30x5
    kvs_requests_total{users-0,outcome="failed"}: 0+30x5
    kvs_engine_disk_available_bytes{users-0}: 1000000000
    kvs_engine_disk_capacity_bytes{users-0}: 10000000000
    kvs_tls_certificate_expiry_timestamp_seconds{users-0}: 0
    kvs_operator_last_backup_timestamp_seconds{store_namespace="shop",store="deleted"}: -900000
    ALERTS{users-0,alertname="KvsErrorBudgetBurn",alertstate="firing",severity="critical"}: 1
    ALERTS{alertname="KvsBackupLate",alertstate="firing",severity="warning",namespace="kvs-system"}: 1
  tiles:
    Members ready: [3 of 4, 0.667]
    Leader: [one per store, 0]
    Failed requests: ["", 0.5]
    Disk used: [90%, 1]
    Last backup: ["", -2]
    Certificate days: ["", 30]
    Firing alerts: ["2", 2]

one of several stores:
  selected: orders
  series: *several
  tiles:
    Members ready: [2 of 3, 0.667]
    Leader: [orders-1, 0]
    Failed requests: ["", 0]
    Disk used: [20%, 0]
    Last backup: ["", 200]
    Firing alerts: ["1", 1]

a store without any pod, beside one with a late backup:
  series:
    up{carts-0}: 1
    kvs_ready{carts-0}: 1
    kvs_operator_last_backup_timestamp_seconds{store_namespace="shop",store="carts"}: -99700
    kvs_operator_store_not_ready_seconds{namespace="kvs-system",store_namespace="shop",store="orders"}: 700
    ALERTS{alertname="KvsStoreNotReady",alertstate="firing",severity="critical",store_namespace="shop",store="orders"}: 1
  tiles:
    Members ready: [1 of 2, 0]
    Leader: [none in orders, 1]
    Last backup: ["", 100000]
    Firing alerts: ["1", 2]

a store whose backup covers a further shard:
  series:
    up{carts-0}: 1
    up{users-0}: 1
    kvs_shard_slots{users-0,shard="1"}: 8192
    kvs_operator_last_backup_timestamp_seconds{store_namespace="shop",store="carts"}: 100
  tiles:
    Last backup: ["", 200]

a small volume that raises the alert, beside a fuller one that does not:
  series:
    kvs_engine_disk_available_bytes{carts-0}: 220000000
    kvs_engine_disk_capacity_bytes{carts-0}: 1000000000
    kvs_engine_disk_available_bytes{users-0}: 16000000000
    kvs_engine_disk_capacity_bytes{users-0}: 100000000000
  tiles:
    Disk used: [78%, 1]

a small volume that refuses writes:
  series:
    kvs_engine_disk_available_bytes{carts-0}: 120000000
    kvs_engine_disk_capacity_bytes{carts-0}: 1000000000
    kvs_engine_read_only{carts-0}: 1
  tiles:
    Disk used: [88%, 2]

no store:
  series:
    up{job="another-program"}: 1
  tiles:
    Members ready: [0 of 0, 0]
    Leader: [no data, -1]
    Disk used: [no data, -1]
