# Made by deploy/generate; change its source instead.
rule_files:
- kvs.rules.yaml
evaluation_interval: 1m
tests:
- name: KvsDown fires
  interval: 1m
  input_series:
  - series: up{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090"}
    values: 1x2 0x10
  - series: up{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  - series: kvs_operator_leader{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  alert_rule_test:
  - eval_time: 5m
    alertname: KvsDown
    exp_alerts:
    - exp_labels:
        instance: 10.0.0.1:9090
        kvsstore: orders
        namespace: shop
        pod: orders-0
        severity: critical
      exp_annotations:
        description: All scrapes of shop/orders-0 have failed for 1 minute.
        runbook_url: https://kvs.aryavarth.io/docs/runbooks.md#kvsdown
        summary: Prometheus can't scrape a server.
  - eval_time: 5m
    alertname: KvsMetricsAbsent
    exp_alerts: []
  - eval_time: 5m
    alertname: KvsStoreUnwatched
    exp_alerts: []
  - eval_time: 5m
    alertname: KvsClocksDiffer
    exp_alerts: []
  - eval_time: 5m
    alertname: KvsLatencyBudgetBurn
    exp_alerts: []
  - eval_time: 5m
    alertname: KvsLatencyBudgetSlowBurn
    exp_alerts: []
  - eval_time: 5m
    alertname: KvsFsyncSlow
    exp_alerts: []
  - eval_time: 5m
    alertname: KvsFsyncVerySlow
    exp_alerts: []
  - eval_time: 5m
    alertname: KvsWriteStalls
    exp_alerts: []
  - eval_time: 5m
    alertname: KvsCorruption
    exp_alerts: []
  - eval_time: 5m
    alertname: KvsInternalErrors
    exp_alerts: []
  - eval_time: 5m
    alertname: KvsReadOnly
    exp_alerts: []
  - eval_time: 5m
    alertname: KvsDataFilesMissing
    exp_alerts: []
  - eval_time: 5m
    alertname: KvsDiskSpaceLow
    exp_alerts: []
  - eval_time: 5m
    alertname: KvsDiskWillFill
    exp_alerts: []
  - eval_time: 5m
    alertname: KvsCompactionFailing
    exp_alerts: []
  - eval_time: 5m
    alertname: KvsCompactionStuck
    exp_alerts: []
  - eval_time: 5m
    alertname: KvsSpaceAmplification
    exp_alerts: []
  - eval_time: 5m
    alertname: KvsPoolSaturated
    exp_alerts: []
  - eval_time: 5m
    alertname: KvsPoolRejectingWork
    exp_alerts: []
  - eval_time: 5m
    alertname: KvsPoolPanics
    exp_alerts: []
  - eval_time: 5m
    alertname: KvsConnectionsNearLimit
    exp_alerts: []
  - eval_time: 5m
    alertname: KvsConnectionsExhausted
    exp_alerts: []
  - eval_time: 5m
    alertname: KvsAcceptErrors
    exp_alerts: []
  - eval_time: 5m
    alertname: KvsDescriptorsLow
    exp_alerts: []
  - eval_time: 5m
    alertname: KvsLargeRequestsFillMemory
    exp_alerts: []
  - eval_time: 5m
    alertname: KvsAuthFailures
    exp_alerts: []
  - eval_time: 5m
    alertname: KvsRequestsForbidden
    exp_alerts: []
  - eval_time: 5m
    alertname: KvsHandshakesFailing
    exp_alerts: []
  - eval_time: 5m
    alertname: KvsCertificateExpiresSoon
    exp_alerts: []
  - eval_time: 5m
    alertname: KvsCertificateExpires
    exp_alerts: []
  - eval_time: 5m
    alertname: KvsConfigReloadFailed
    exp_alerts: []
  - eval_time: 5m
    alertname: KvsVersionSkew
    exp_alerts: []
  - eval_time: 5m
    alertname: KvsOperatorDown
    exp_alerts: []
  - eval_time: 5m
    alertname: KvsOperatorNoLeader
    exp_alerts: []
  - eval_time: 5m
    alertname: KvsOperatorTwoLeaders
    exp_alerts: []
  - eval_time: 5m
    alertname: KvsStoreDegraded
    exp_alerts: []
  - eval_time: 5m
    alertname: KvsOperatorReconcileErrors
    exp_alerts: []
  - eval_time: 5m
    alertname: KvsOperatorStoresFailing
    exp_alerts: []
  - eval_time: 5m
    alertname: KvsOperatorWatchErrors
    exp_alerts: []
  - eval_time: 5m
    alertname: KvsBackupFailed
    exp_alerts: []
  - eval_time: 5m
    alertname: KvsBackupStoreReplaced
    exp_alerts: []
  - eval_time: 5m
    alertname: KvsBackupLate
    exp_alerts: []
- name: KvsDown stays quiet
  interval: 1m
  input_series:
  - series: up{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090"}
    values: 1x3 0 1x10
  - series: up{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  - series: kvs_operator_leader{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  alert_rule_test:
  - eval_time: 5m
    alertname: KvsDown
    exp_alerts: []
- name: 'KvsDown fires: another one without a pod lives'
  interval: 1m
  input_series:
  - series: up{job="kvs-server",instance="a:9090"}
    values: '0x60'
  - series: up{job="kvs-server",instance="b:9090"}
    values: 1x60
  - series: up{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090"}
    values: 1x5000
  - series: up{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  - series: kvs_operator_leader{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  alert_rule_test:
  - eval_time: 5m
    alertname: KvsDown
    exp_alerts:
    - exp_labels:
        instance: a:9090
        severity: critical
      exp_annotations:
        description: All scrapes of a:9090 have failed for 1 minute.
        runbook_url: https://kvs.aryavarth.io/docs/runbooks.md#kvsdown
        summary: Prometheus can't scrape a server.
  - eval_time: 5m
    alertname: KvsMetricsAbsent
    exp_alerts: []
  - eval_time: 5m
    alertname: KvsStoreUnwatched
    exp_alerts: []
  - eval_time: 5m
    alertname: KvsClocksDiffer
    exp_alerts: []
  - eval_time: 5m
    alertname: KvsLatencyBudgetBurn
    exp_alerts: []
  - eval_time: 5m
    alertname: KvsLatencyBudgetSlowBurn
    exp_alerts: []
  - eval_time: 5m
    alertname: KvsFsyncSlow
    exp_alerts: []
  - eval_time: 5m
    alertname: KvsFsyncVerySlow
    exp_alerts: []
  - eval_time: 5m
    alertname: KvsWriteStalls
    exp_alerts: []
  - eval_time: 5m
    alertname: KvsCorruption
    exp_alerts: []
  - eval_time: 5m
    alertname: KvsInternalErrors
    exp_alerts: []
  - eval_time: 5m
    alertname: KvsReadOnly
    exp_alerts: []
  - eval_time: 5m
    alertname: KvsDataFilesMissing
    exp_alerts: []
  - eval_time: 5m
    alertname: KvsDiskSpaceLow
    exp_alerts: []
  - eval_time: 5m
    alertname: KvsDiskWillFill
    exp_alerts: []
  - eval_time: 5m
    alertname: KvsCompactionFailing
    exp_alerts: []
  - eval_time: 5m
    alertname: KvsCompactionStuck
    exp_alerts: []
  - eval_time: 5m
    alertname: KvsSpaceAmplification
    exp_alerts: []
  - eval_time: 5m
    alertname: KvsPoolSaturated
    exp_alerts: []
  - eval_time: 5m
    alertname: KvsPoolRejectingWork
    exp_alerts: []
  - eval_time: 5m
    alertname: KvsPoolPanics
    exp_alerts: []
  - eval_time: 5m
    alertname: KvsConnectionsNearLimit
    exp_alerts: []
  - eval_time: 5m
    alertname: KvsConnectionsExhausted
    exp_alerts: []
  - eval_time: 5m
    alertname: KvsAcceptErrors
    exp_alerts: []
  - eval_time: 5m
    alertname: KvsDescriptorsLow
    exp_alerts: []
  - eval_time: 5m
    alertname: KvsLargeRequestsFillMemory
    exp_alerts: []
  - eval_time: 5m
    alertname: KvsAuthFailures
    exp_alerts: []
  - eval_time: 5m
    alertname: KvsRequestsForbidden
    exp_alerts: []
  - eval_time: 5m
    alertname: KvsHandshakesFailing
    exp_alerts: []
  - eval_time: 5m
    alertname: KvsCertificateExpiresSoon
    exp_alerts: []
  - eval_time: 5m
    alertname: KvsCertificateExpires
    exp_alerts: []
  - eval_time: 5m
    alertname: KvsConfigReloadFailed
    exp_alerts: []
  - eval_time: 5m
    alertname: KvsVersionSkew
    exp_alerts: []
  - eval_time: 5m
    alertname: KvsOperatorDown
    exp_alerts: []
  - eval_time: 5m
    alertname: KvsOperatorNoLeader
    exp_alerts: []
  - eval_time: 5m
    alertname: KvsOperatorTwoLeaders
    exp_alerts: []
  - eval_time: 5m
    alertname: KvsStoreDegraded
    exp_alerts: []
  - eval_time: 5m
    alertname: KvsOperatorReconcileErrors
    exp_alerts: []
  - eval_time: 5m
    alertname: KvsOperatorStoresFailing
    exp_alerts: []
  - eval_time: 5m
    alertname: KvsOperatorWatchErrors
    exp_alerts: []
  - eval_time: 5m
    alertname: KvsBackupFailed
    exp_alerts: []
  - eval_time: 5m
    alertname: KvsBackupStoreReplaced
    exp_alerts: []
  - eval_time: 5m
    alertname: KvsBackupLate
    exp_alerts: []
- name: KvsMetricsAbsent fires
  interval: 1m
  input_series:
  - series: up{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  - series: kvs_operator_leader{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  alert_rule_test:
  - eval_time: 15m
    alertname: KvsMetricsAbsent
    exp_alerts:
    - exp_labels:
        job: kvs-server
        severity: warning
      exp_annotations:
        description: Prometheus has no target with the job kvs-server, so problems there go unnoticed.
        runbook_url: https://kvs.aryavarth.io/docs/runbooks.md#kvsmetricsabsent
        summary: Prometheus has no targets for the servers or for the operators.
  - eval_time: 15m
    alertname: KvsDown
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsStoreUnwatched
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsNotReady
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsNoLeader
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsQuorumAtRisk
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsMemberBehind
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsClocksDiffer
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsErrorBudgetBurn
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsErrorBudgetSlowBurn
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsLatencyBudgetBurn
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsLatencyBudgetSlowBurn
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsRequestsHang
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsFsyncSlow
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsFsyncVerySlow
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsWriteStalls
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsStoreFailed
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsCorruption
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsInternalErrors
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsReadOnly
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsDataFilesMissing
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsDiskSpaceLow
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsDiskWillFill
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsCompactionFailing
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsCompactionStuck
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsSpaceAmplification
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsPoolSaturated
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsPoolRejectingWork
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsPoolPanics
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsCpuSaturated
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsConnectionsNearLimit
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsConnectionsExhausted
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsAcceptErrors
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsDescriptorsLow
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsLargeRequestsFillMemory
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsAuthFailures
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsRequestsForbidden
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsHandshakesFailing
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsCertificateExpiresSoon
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsCertificateExpires
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsConfigReloadFailed
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsRestarting
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsRestartsOften
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsScrapesFailing
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsVersionSkew
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsOperatorDown
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsOperatorNoLeader
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsOperatorTwoLeaders
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsStoreNotReady
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsStoreDegraded
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsOperatorReconcileErrors
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsOperatorStoresFailing
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsOperatorWatchErrors
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsBackupFailed
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsBackupStoreReplaced
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsBackupLate
    exp_alerts: []
- name: KvsMetricsAbsent stays quiet
  interval: 1m
  input_series:
  - series: up{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090"}
    values: 1x5000
  - series: up{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  - series: kvs_operator_leader{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  alert_rule_test:
  - eval_time: 15m
    alertname: KvsMetricsAbsent
    exp_alerts: []
- name: 'KvsMetricsAbsent fires: an operator makes stores, and never was a target'
  interval: 1m
  input_series:
  - series: up{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090"}
    values: 1x5000
  alert_rule_test:
  - eval_time: 15m
    alertname: KvsMetricsAbsent
    exp_alerts:
    - exp_labels:
        job: kvs-operator
        severity: warning
      exp_annotations:
        description: Prometheus has no target with the job kvs-operator, so problems there go unnoticed.
        runbook_url: https://kvs.aryavarth.io/docs/runbooks.md#kvsmetricsabsent
        summary: Prometheus has no targets for the servers or for the operators.
  - eval_time: 15m
    alertname: KvsDown
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsStoreUnwatched
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsNotReady
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsNoLeader
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsQuorumAtRisk
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsMemberBehind
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsClocksDiffer
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsErrorBudgetBurn
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsErrorBudgetSlowBurn
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsLatencyBudgetBurn
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsLatencyBudgetSlowBurn
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsRequestsHang
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsFsyncSlow
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsFsyncVerySlow
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsWriteStalls
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsStoreFailed
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsCorruption
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsInternalErrors
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsReadOnly
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsDataFilesMissing
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsDiskSpaceLow
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsDiskWillFill
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsCompactionFailing
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsCompactionStuck
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsSpaceAmplification
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsPoolSaturated
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsPoolRejectingWork
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsPoolPanics
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsCpuSaturated
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsConnectionsNearLimit
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsConnectionsExhausted
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsAcceptErrors
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsDescriptorsLow
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsLargeRequestsFillMemory
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsAuthFailures
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsRequestsForbidden
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsHandshakesFailing
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsCertificateExpiresSoon
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsCertificateExpires
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsConfigReloadFailed
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsRestarting
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsRestartsOften
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsScrapesFailing
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsVersionSkew
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsOperatorDown
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsOperatorNoLeader
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsOperatorTwoLeaders
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsStoreNotReady
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsStoreDegraded
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsOperatorReconcileErrors
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsOperatorStoresFailing
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsOperatorWatchErrors
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsBackupFailed
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsBackupStoreReplaced
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsBackupLate
    exp_alerts: []
- name: 'KvsMetricsAbsent stays quiet: servers run without Kubernetes'
  interval: 1m
  input_series:
  - series: up{job="kvs-server",instance="127.0.0.1:9090"}
    values: 1x60
  - series: kvs_operator_leader{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  alert_rule_test:
  - eval_time: 15m
    alertname: KvsMetricsAbsent
    exp_alerts: []
- name: 'KvsMetricsAbsent stays quiet: no store is asked for'
  interval: 1m
  input_series:
  - series: kvs_operator_stores{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090",state="ready"}
    values: '0x60'
  - series: kvs_operator_stores{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090",state="hibernated"}
    values: 1x60
  - series: up{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  - series: kvs_operator_leader{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  alert_rule_test:
  - eval_time: 15m
    alertname: KvsMetricsAbsent
    exp_alerts: []
- name: 'KvsMetricsAbsent stays quiet: the backup of the only store is being restored'
  interval: 1m
  input_series:
  - series: kvs_operator_stores{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090",state="ready"}
    values: '0x60'
  - series: kvs_operator_stores{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090",state="not_ready"}
    values: 1x60
  - series: up{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  - series: kvs_operator_leader{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  alert_rule_test:
  - eval_time: 15m
    alertname: KvsMetricsAbsent
    exp_alerts: []
- name: KvsStoreUnwatched fires
  interval: 1m
  input_series:
  - series: up{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090"}
    values: 1x9 _x100
  - series: kvs_ready{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090"}
    values: 1x9 _x100
  - series: kvs_ready{job="kvs-server",namespace="shop",kvsstore="carts",pod="carts-0"}
    values: 1x100
  - series: up{job="kvs-server",namespace="shop",kvsstore="carts",pod="carts-0"}
    values: 1x100
  - series: kvs_operator_stores{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090",state="ready"}
    values: 2x100
  - series: up{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  - series: kvs_operator_leader{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  alert_rule_test:
  - eval_time: 40m
    alertname: KvsStoreUnwatched
    exp_alerts:
    - exp_labels:
        kvsstore: orders
        namespace: shop
        severity: warning
      exp_annotations:
        description: Prometheus scraped shop/orders within the last 6 hours and has no target for it any more. More stores run without being scraped than 6 hours ago.
        runbook_url: https://kvs.aryavarth.io/docs/runbooks.md#kvsstoreunwatched
        summary: A running store is no longer scraped.
  - eval_time: 40m
    alertname: KvsDown
    exp_alerts: []
  - eval_time: 40m
    alertname: KvsMetricsAbsent
    exp_alerts: []
  - eval_time: 40m
    alertname: KvsNotReady
    exp_alerts: []
  - eval_time: 40m
    alertname: KvsNoLeader
    exp_alerts: []
  - eval_time: 40m
    alertname: KvsQuorumAtRisk
    exp_alerts: []
  - eval_time: 40m
    alertname: KvsMemberBehind
    exp_alerts: []
  - eval_time: 40m
    alertname: KvsClocksDiffer
    exp_alerts: []
  - eval_time: 40m
    alertname: KvsErrorBudgetBurn
    exp_alerts: []
  - eval_time: 40m
    alertname: KvsErrorBudgetSlowBurn
    exp_alerts: []
  - eval_time: 40m
    alertname: KvsLatencyBudgetBurn
    exp_alerts: []
  - eval_time: 40m
    alertname: KvsLatencyBudgetSlowBurn
    exp_alerts: []
  - eval_time: 40m
    alertname: KvsRequestsHang
    exp_alerts: []
  - eval_time: 40m
    alertname: KvsFsyncSlow
    exp_alerts: []
  - eval_time: 40m
    alertname: KvsFsyncVerySlow
    exp_alerts: []
  - eval_time: 40m
    alertname: KvsWriteStalls
    exp_alerts: []
  - eval_time: 40m
    alertname: KvsStoreFailed
    exp_alerts: []
  - eval_time: 40m
    alertname: KvsCorruption
    exp_alerts: []
  - eval_time: 40m
    alertname: KvsInternalErrors
    exp_alerts: []
  - eval_time: 40m
    alertname: KvsReadOnly
    exp_alerts: []
  - eval_time: 40m
    alertname: KvsDataFilesMissing
    exp_alerts: []
  - eval_time: 40m
    alertname: KvsDiskSpaceLow
    exp_alerts: []
  - eval_time: 40m
    alertname: KvsDiskWillFill
    exp_alerts: []
  - eval_time: 40m
    alertname: KvsCompactionFailing
    exp_alerts: []
  - eval_time: 40m
    alertname: KvsCompactionStuck
    exp_alerts: []
  - eval_time: 40m
    alertname: KvsSpaceAmplification
    exp_alerts: []
  - eval_time: 40m
    alertname: KvsPoolSaturated
    exp_alerts: []
  - eval_time: 40m
    alertname: KvsPoolRejectingWork
    exp_alerts: []
  - eval_time: 40m
    alertname: KvsPoolPanics
    exp_alerts: []
  - eval_time: 40m
    alertname: KvsCpuSaturated
    exp_alerts: []
  - eval_time: 40m
    alertname: KvsConnectionsNearLimit
    exp_alerts: []
  - eval_time: 40m
    alertname: KvsConnectionsExhausted
    exp_alerts: []
  - eval_time: 40m
    alertname: KvsAcceptErrors
    exp_alerts: []
  - eval_time: 40m
    alertname: KvsDescriptorsLow
    exp_alerts: []
  - eval_time: 40m
    alertname: KvsLargeRequestsFillMemory
    exp_alerts: []
  - eval_time: 40m
    alertname: KvsAuthFailures
    exp_alerts: []
  - eval_time: 40m
    alertname: KvsRequestsForbidden
    exp_alerts: []
  - eval_time: 40m
    alertname: KvsHandshakesFailing
    exp_alerts: []
  - eval_time: 40m
    alertname: KvsCertificateExpiresSoon
    exp_alerts: []
  - eval_time: 40m
    alertname: KvsCertificateExpires
    exp_alerts: []
  - eval_time: 40m
    alertname: KvsConfigReloadFailed
    exp_alerts: []
  - eval_time: 40m
    alertname: KvsRestarting
    exp_alerts: []
  - eval_time: 40m
    alertname: KvsRestartsOften
    exp_alerts: []
  - eval_time: 40m
    alertname: KvsScrapesFailing
    exp_alerts: []
  - eval_time: 40m
    alertname: KvsVersionSkew
    exp_alerts: []
  - eval_time: 40m
    alertname: KvsOperatorDown
    exp_alerts: []
  - eval_time: 40m
    alertname: KvsOperatorNoLeader
    exp_alerts: []
  - eval_time: 40m
    alertname: KvsOperatorTwoLeaders
    exp_alerts: []
  - eval_time: 40m
    alertname: KvsStoreNotReady
    exp_alerts: []
  - eval_time: 40m
    alertname: KvsStoreDegraded
    exp_alerts: []
  - eval_time: 40m
    alertname: KvsOperatorReconcileErrors
    exp_alerts: []
  - eval_time: 40m
    alertname: KvsOperatorStoresFailing
    exp_alerts: []
  - eval_time: 40m
    alertname: KvsOperatorWatchErrors
    exp_alerts: []
  - eval_time: 40m
    alertname: KvsBackupFailed
    exp_alerts: []
  - eval_time: 40m
    alertname: KvsBackupStoreReplaced
    exp_alerts: []
  - eval_time: 40m
    alertname: KvsBackupLate
    exp_alerts: []
- name: KvsStoreUnwatched stays quiet
  interval: 1m
  input_series:
  - series: up{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090"}
    values: 1x399 _x100
  - series: kvs_ready{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090"}
    values: 1x399 _x100
  - series: kvs_ready{job="kvs-server",namespace="shop",kvsstore="carts",pod="carts-0"}
    values: 1x500
  - series: kvs_operator_stores{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090",state="ready"}
    values: 3x399 2x100
  - series: up{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  - series: kvs_operator_leader{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  alert_rule_test:
  - eval_time: 440m
    alertname: KvsStoreUnwatched
    exp_alerts: []
- name: 'KvsStoreUnwatched stays quiet: its pod is gone'
  interval: 1m
  input_series:
  - series: up{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090"}
    values: 1x9 _x100
  - series: kvs_ready{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090"}
    values: 1x9 _x100
  - series: kvs_ready{job="kvs-server",namespace="shop",kvsstore="carts",pod="carts-0"}
    values: 1x100
  - series: kvs_operator_stores{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090",state="ready"}
    values: 2x9 1x100
  - series: kvs_operator_stores{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090",state="not_ready"}
    values: 0x9 1x100
  - series: up{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  - series: kvs_operator_leader{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  alert_rule_test:
  - eval_time: 40m
    alertname: KvsStoreUnwatched
    exp_alerts: []
- name: 'KvsStoreUnwatched fires: another one is unwatched on purpose'
  interval: 1m
  input_series:
  - series: up{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090"}
    values: 1x399 _x100
  - series: kvs_ready{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090"}
    values: 1x399 _x100
  - series: up{job="kvs-server",namespace="shop",kvsstore="carts",pod="carts-0"}
    values: 1x500
  - series: kvs_ready{job="kvs-server",namespace="shop",kvsstore="carts",pod="carts-0"}
    values: 1x500
  - series: kvs_operator_stores{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090",state="ready"}
    values: 3x500
  - series: up{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  - series: kvs_operator_leader{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  alert_rule_test:
  - eval_time: 440m
    alertname: KvsStoreUnwatched
    exp_alerts:
    - exp_labels:
        kvsstore: orders
        namespace: shop
        severity: warning
      exp_annotations:
        description: Prometheus scraped shop/orders within the last 6 hours and has no target for it any more. More stores run without being scraped than 6 hours ago.
        runbook_url: https://kvs.aryavarth.io/docs/runbooks.md#kvsstoreunwatched
        summary: A running store is no longer scraped.
  - eval_time: 440m
    alertname: KvsDown
    exp_alerts: []
  - eval_time: 440m
    alertname: KvsMetricsAbsent
    exp_alerts: []
  - eval_time: 440m
    alertname: KvsNotReady
    exp_alerts: []
  - eval_time: 440m
    alertname: KvsNoLeader
    exp_alerts: []
  - eval_time: 440m
    alertname: KvsQuorumAtRisk
    exp_alerts: []
  - eval_time: 440m
    alertname: KvsMemberBehind
    exp_alerts: []
  - eval_time: 440m
    alertname: KvsClocksDiffer
    exp_alerts: []
  - eval_time: 440m
    alertname: KvsErrorBudgetBurn
    exp_alerts: []
  - eval_time: 440m
    alertname: KvsErrorBudgetSlowBurn
    exp_alerts: []
  - eval_time: 440m
    alertname: KvsLatencyBudgetBurn
    exp_alerts: []
  - eval_time: 440m
    alertname: KvsLatencyBudgetSlowBurn
    exp_alerts: []
  - eval_time: 440m
    alertname: KvsRequestsHang
    exp_alerts: []
  - eval_time: 440m
    alertname: KvsFsyncSlow
    exp_alerts: []
  - eval_time: 440m
    alertname: KvsFsyncVerySlow
    exp_alerts: []
  - eval_time: 440m
    alertname: KvsWriteStalls
    exp_alerts: []
  - eval_time: 440m
    alertname: KvsStoreFailed
    exp_alerts: []
  - eval_time: 440m
    alertname: KvsCorruption
    exp_alerts: []
  - eval_time: 440m
    alertname: KvsInternalErrors
    exp_alerts: []
  - eval_time: 440m
    alertname: KvsReadOnly
    exp_alerts: []
  - eval_time: 440m
    alertname: KvsDataFilesMissing
    exp_alerts: []
  - eval_time: 440m
    alertname: KvsDiskSpaceLow
    exp_alerts: []
  - eval_time: 440m
    alertname: KvsDiskWillFill
    exp_alerts: []
  - eval_time: 440m
    alertname: KvsCompactionFailing
    exp_alerts: []
  - eval_time: 440m
    alertname: KvsCompactionStuck
    exp_alerts: []
  - eval_time: 440m
    alertname: KvsSpaceAmplification
    exp_alerts: []
  - eval_time: 440m
    alertname: KvsPoolSaturated
    exp_alerts: []
  - eval_time: 440m
    alertname: KvsPoolRejectingWork
    exp_alerts: []
  - eval_time: 440m
    alertname: KvsPoolPanics
    exp_alerts: []
  - eval_time: 440m
    alertname: KvsCpuSaturated
    exp_alerts: []
  - eval_time: 440m
    alertname: KvsConnectionsNearLimit
    exp_alerts: []
  - eval_time: 440m
    alertname: KvsConnectionsExhausted
    exp_alerts: []
  - eval_time: 440m
    alertname: KvsAcceptErrors
    exp_alerts: []
  - eval_time: 440m
    alertname: KvsDescriptorsLow
    exp_alerts: []
  - eval_time: 440m
    alertname: KvsLargeRequestsFillMemory
    exp_alerts: []
  - eval_time: 440m
    alertname: KvsAuthFailures
    exp_alerts: []
  - eval_time: 440m
    alertname: KvsRequestsForbidden
    exp_alerts: []
  - eval_time: 440m
    alertname: KvsHandshakesFailing
    exp_alerts: []
  - eval_time: 440m
    alertname: KvsCertificateExpiresSoon
    exp_alerts: []
  - eval_time: 440m
    alertname: KvsCertificateExpires
    exp_alerts: []
  - eval_time: 440m
    alertname: KvsConfigReloadFailed
    exp_alerts: []
  - eval_time: 440m
    alertname: KvsRestarting
    exp_alerts: []
  - eval_time: 440m
    alertname: KvsRestartsOften
    exp_alerts: []
  - eval_time: 440m
    alertname: KvsScrapesFailing
    exp_alerts: []
  - eval_time: 440m
    alertname: KvsVersionSkew
    exp_alerts: []
  - eval_time: 440m
    alertname: KvsOperatorDown
    exp_alerts: []
  - eval_time: 440m
    alertname: KvsOperatorNoLeader
    exp_alerts: []
  - eval_time: 440m
    alertname: KvsOperatorTwoLeaders
    exp_alerts: []
  - eval_time: 440m
    alertname: KvsStoreNotReady
    exp_alerts: []
  - eval_time: 440m
    alertname: KvsStoreDegraded
    exp_alerts: []
  - eval_time: 440m
    alertname: KvsOperatorReconcileErrors
    exp_alerts: []
  - eval_time: 440m
    alertname: KvsOperatorStoresFailing
    exp_alerts: []
  - eval_time: 440m
    alertname: KvsOperatorWatchErrors
    exp_alerts: []
  - eval_time: 440m
    alertname: KvsBackupFailed
    exp_alerts: []
  - eval_time: 440m
    alertname: KvsBackupStoreReplaced
    exp_alerts: []
  - eval_time: 440m
    alertname: KvsBackupLate
    exp_alerts: []
- name: 'KvsStoreUnwatched fires: another target is not ready'
  interval: 1m
  input_series:
  - series: up{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090"}
    values: 1x9 _x100
  - series: kvs_ready{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090"}
    values: 1x9 _x100
  - series: up{job="kvs-server",namespace="shop",kvsstore="carts",pod="carts-0"}
    values: 1x100
  - series: kvs_ready{job="kvs-server",namespace="shop",kvsstore="carts",pod="carts-0"}
    values: 1x9 _x100
  - series: kvs_operator_stores{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090",state="ready"}
    values: 2x9 1x100
  - series: kvs_operator_stores{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090",state="not_ready"}
    values: 0x9 1x100
  - series: up{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  - series: kvs_operator_leader{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  alert_rule_test:
  - eval_time: 40m
    alertname: KvsStoreUnwatched
    exp_alerts:
    - exp_labels:
        kvsstore: orders
        namespace: shop
        severity: warning
      exp_annotations:
        description: Prometheus scraped shop/orders within the last 6 hours and has no target for it any more. More stores run without being scraped than 6 hours ago.
        runbook_url: https://kvs.aryavarth.io/docs/runbooks.md#kvsstoreunwatched
        summary: A running store is no longer scraped.
  - eval_time: 40m
    alertname: KvsDown
    exp_alerts: []
  - eval_time: 40m
    alertname: KvsMetricsAbsent
    exp_alerts: []
  - eval_time: 40m
    alertname: KvsNotReady
    exp_alerts: []
  - eval_time: 40m
    alertname: KvsNoLeader
    exp_alerts: []
  - eval_time: 40m
    alertname: KvsQuorumAtRisk
    exp_alerts: []
  - eval_time: 40m
    alertname: KvsMemberBehind
    exp_alerts: []
  - eval_time: 40m
    alertname: KvsClocksDiffer
    exp_alerts: []
  - eval_time: 40m
    alertname: KvsErrorBudgetBurn
    exp_alerts: []
  - eval_time: 40m
    alertname: KvsErrorBudgetSlowBurn
    exp_alerts: []
  - eval_time: 40m
    alertname: KvsLatencyBudgetBurn
    exp_alerts: []
  - eval_time: 40m
    alertname: KvsLatencyBudgetSlowBurn
    exp_alerts: []
  - eval_time: 40m
    alertname: KvsRequestsHang
    exp_alerts: []
  - eval_time: 40m
    alertname: KvsFsyncSlow
    exp_alerts: []
  - eval_time: 40m
    alertname: KvsFsyncVerySlow
    exp_alerts: []
  - eval_time: 40m
    alertname: KvsWriteStalls
    exp_alerts: []
  - eval_time: 40m
    alertname: KvsStoreFailed
    exp_alerts: []
  - eval_time: 40m
    alertname: KvsCorruption
    exp_alerts: []
  - eval_time: 40m
    alertname: KvsInternalErrors
    exp_alerts: []
  - eval_time: 40m
    alertname: KvsReadOnly
    exp_alerts: []
  - eval_time: 40m
    alertname: KvsDataFilesMissing
    exp_alerts: []
  - eval_time: 40m
    alertname: KvsDiskSpaceLow
    exp_alerts: []
  - eval_time: 40m
    alertname: KvsDiskWillFill
    exp_alerts: []
  - eval_time: 40m
    alertname: KvsCompactionFailing
    exp_alerts: []
  - eval_time: 40m
    alertname: KvsCompactionStuck
    exp_alerts: []
  - eval_time: 40m
    alertname: KvsSpaceAmplification
    exp_alerts: []
  - eval_time: 40m
    alertname: KvsPoolSaturated
    exp_alerts: []
  - eval_time: 40m
    alertname: KvsPoolRejectingWork
    exp_alerts: []
  - eval_time: 40m
    alertname: KvsPoolPanics
    exp_alerts: []
  - eval_time: 40m
    alertname: KvsCpuSaturated
    exp_alerts: []
  - eval_time: 40m
    alertname: KvsConnectionsNearLimit
    exp_alerts: []
  - eval_time: 40m
    alertname: KvsConnectionsExhausted
    exp_alerts: []
  - eval_time: 40m
    alertname: KvsAcceptErrors
    exp_alerts: []
  - eval_time: 40m
    alertname: KvsDescriptorsLow
    exp_alerts: []
  - eval_time: 40m
    alertname: KvsLargeRequestsFillMemory
    exp_alerts: []
  - eval_time: 40m
    alertname: KvsAuthFailures
    exp_alerts: []
  - eval_time: 40m
    alertname: KvsRequestsForbidden
    exp_alerts: []
  - eval_time: 40m
    alertname: KvsHandshakesFailing
    exp_alerts: []
  - eval_time: 40m
    alertname: KvsCertificateExpiresSoon
    exp_alerts: []
  - eval_time: 40m
    alertname: KvsCertificateExpires
    exp_alerts: []
  - eval_time: 40m
    alertname: KvsConfigReloadFailed
    exp_alerts: []
  - eval_time: 40m
    alertname: KvsRestarting
    exp_alerts: []
  - eval_time: 40m
    alertname: KvsRestartsOften
    exp_alerts: []
  - eval_time: 40m
    alertname: KvsScrapesFailing
    exp_alerts: []
  - eval_time: 40m
    alertname: KvsVersionSkew
    exp_alerts: []
  - eval_time: 40m
    alertname: KvsOperatorDown
    exp_alerts: []
  - eval_time: 40m
    alertname: KvsOperatorNoLeader
    exp_alerts: []
  - eval_time: 40m
    alertname: KvsOperatorTwoLeaders
    exp_alerts: []
  - eval_time: 40m
    alertname: KvsStoreNotReady
    exp_alerts: []
  - eval_time: 40m
    alertname: KvsStoreDegraded
    exp_alerts: []
  - eval_time: 40m
    alertname: KvsOperatorReconcileErrors
    exp_alerts: []
  - eval_time: 40m
    alertname: KvsOperatorStoresFailing
    exp_alerts: []
  - eval_time: 40m
    alertname: KvsOperatorWatchErrors
    exp_alerts: []
  - eval_time: 40m
    alertname: KvsBackupFailed
    exp_alerts: []
  - eval_time: 40m
    alertname: KvsBackupStoreReplaced
    exp_alerts: []
  - eval_time: 40m
    alertname: KvsBackupLate
    exp_alerts: []
- name: KvsNotReady fires
  interval: 1m
  input_series:
  - series: kvs_ready{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090"}
    values: '0x20'
  - series: up{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090"}
    values: 1x5000
  - series: up{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  - series: kvs_operator_leader{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  alert_rule_test:
  - eval_time: 10m
    alertname: KvsNotReady
    exp_alerts:
    - exp_labels:
        instance: 10.0.0.1:9090
        kvsstore: orders
        namespace: shop
        pod: orders-0
        severity: critical
      exp_annotations:
        description: shop/orders-0 has been running without being ready for 5 minutes.
        runbook_url: https://kvs.aryavarth.io/docs/runbooks.md#kvsnotready
        summary: A server is running but not ready.
  - eval_time: 10m
    alertname: KvsMetricsAbsent
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsStoreUnwatched
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsClocksDiffer
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsLatencyBudgetBurn
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsLatencyBudgetSlowBurn
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsFsyncSlow
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsFsyncVerySlow
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsWriteStalls
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsCorruption
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsInternalErrors
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsReadOnly
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsDiskSpaceLow
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsDiskWillFill
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsCompactionFailing
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsCompactionStuck
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsSpaceAmplification
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsPoolSaturated
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsPoolRejectingWork
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsPoolPanics
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsCpuSaturated
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsConnectionsNearLimit
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsConnectionsExhausted
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsAcceptErrors
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsDescriptorsLow
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsLargeRequestsFillMemory
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsAuthFailures
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsRequestsForbidden
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsHandshakesFailing
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsCertificateExpiresSoon
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsCertificateExpires
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsConfigReloadFailed
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsVersionSkew
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsOperatorDown
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsOperatorNoLeader
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsOperatorTwoLeaders
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsStoreDegraded
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsOperatorReconcileErrors
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsOperatorStoresFailing
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsOperatorWatchErrors
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsBackupFailed
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsBackupStoreReplaced
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsBackupLate
    exp_alerts: []
- name: KvsNotReady stays quiet
  interval: 1m
  input_series:
  - series: kvs_ready{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090"}
    values: 0x4 1x20
  - series: up{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090"}
    values: 1x5000
  - series: up{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  - series: kvs_operator_leader{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  alert_rule_test:
  - eval_time: 10m
    alertname: KvsNotReady
    exp_alerts: []
- name: KvsNoLeader fires
  interval: 1m
  input_series:
  - series: kvs_request_errors_total{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090",code="no_leader"}
    values: 0x4 1+1x20
  - series: up{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090"}
    values: 1x5000
  - series: up{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  - series: kvs_operator_leader{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  alert_rule_test:
  - eval_time: 10m
    alertname: KvsNoLeader
    exp_alerts:
    - exp_labels:
        instance: 10.0.0.1:9090
        kvsstore: orders
        namespace: shop
        pod: orders-0
        severity: critical
      exp_annotations:
        description: Reads and writes on shop/orders-0 have failed for 2 minutes because most members of the store are down or unreachable.
        runbook_url: https://kvs.aryavarth.io/docs/runbooks.md#kvsnoleader
        summary: A replicated store has no leader.
  - eval_time: 10m
    alertname: KvsMetricsAbsent
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsStoreUnwatched
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsClocksDiffer
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsRequestsHang
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsFsyncSlow
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsFsyncVerySlow
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsWriteStalls
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsStoreFailed
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsCorruption
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsInternalErrors
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsReadOnly
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsDataFilesMissing
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsDiskSpaceLow
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsDiskWillFill
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsCompactionFailing
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsCompactionStuck
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsSpaceAmplification
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsPoolSaturated
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsPoolRejectingWork
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsPoolPanics
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsCpuSaturated
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsConnectionsNearLimit
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsConnectionsExhausted
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsAcceptErrors
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsDescriptorsLow
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsLargeRequestsFillMemory
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsAuthFailures
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsRequestsForbidden
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsHandshakesFailing
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsCertificateExpiresSoon
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsCertificateExpires
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsConfigReloadFailed
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsRestarting
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsRestartsOften
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsScrapesFailing
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsVersionSkew
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsOperatorDown
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsOperatorNoLeader
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsOperatorTwoLeaders
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsOperatorReconcileErrors
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsOperatorStoresFailing
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsOperatorWatchErrors
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsBackupFailed
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsBackupStoreReplaced
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsBackupLate
    exp_alerts: []
- name: KvsNoLeader stays quiet
  interval: 1m
  input_series:
  - series: kvs_request_errors_total{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090",code="no_leader"}
    values: 0x4 50x20
  - series: up{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090"}
    values: 1x5000
  - series: up{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  - series: kvs_operator_leader{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  alert_rule_test:
  - eval_time: 6m
    alertname: KvsNoLeader
    exp_alerts: []
- name: 'KvsNoLeader fires: no member is ready, so no request arrives'
  interval: 1m
  input_series:
  - series: kvs_ready{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090"}
    values: 1x4 0x20
  - series: kvs_replication_members{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090"}
    values: 3x30
  - series: up{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090"}
    values: 1x5000
  - series: up{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  - series: kvs_operator_leader{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  alert_rule_test:
  - eval_time: 8m
    alertname: KvsNoLeader
    exp_alerts:
    - exp_labels:
        instance: 10.0.0.1:9090
        kvsstore: orders
        namespace: shop
        pod: orders-0
        severity: critical
      exp_annotations:
        description: Reads and writes on shop/orders-0 have failed for 2 minutes because most members of the store are down or unreachable.
        runbook_url: https://kvs.aryavarth.io/docs/runbooks.md#kvsnoleader
        summary: A replicated store has no leader.
  - eval_time: 8m
    alertname: KvsMetricsAbsent
    exp_alerts: []
  - eval_time: 8m
    alertname: KvsStoreUnwatched
    exp_alerts: []
  - eval_time: 8m
    alertname: KvsClocksDiffer
    exp_alerts: []
  - eval_time: 8m
    alertname: KvsRequestsHang
    exp_alerts: []
  - eval_time: 8m
    alertname: KvsFsyncSlow
    exp_alerts: []
  - eval_time: 8m
    alertname: KvsFsyncVerySlow
    exp_alerts: []
  - eval_time: 8m
    alertname: KvsWriteStalls
    exp_alerts: []
  - eval_time: 8m
    alertname: KvsStoreFailed
    exp_alerts: []
  - eval_time: 8m
    alertname: KvsCorruption
    exp_alerts: []
  - eval_time: 8m
    alertname: KvsInternalErrors
    exp_alerts: []
  - eval_time: 8m
    alertname: KvsReadOnly
    exp_alerts: []
  - eval_time: 8m
    alertname: KvsDataFilesMissing
    exp_alerts: []
  - eval_time: 8m
    alertname: KvsDiskSpaceLow
    exp_alerts: []
  - eval_time: 8m
    alertname: KvsDiskWillFill
    exp_alerts: []
  - eval_time: 8m
    alertname: KvsCompactionFailing
    exp_alerts: []
  - eval_time: 8m
    alertname: KvsCompactionStuck
    exp_alerts: []
  - eval_time: 8m
    alertname: KvsSpaceAmplification
    exp_alerts: []
  - eval_time: 8m
    alertname: KvsPoolSaturated
    exp_alerts: []
  - eval_time: 8m
    alertname: KvsPoolRejectingWork
    exp_alerts: []
  - eval_time: 8m
    alertname: KvsPoolPanics
    exp_alerts: []
  - eval_time: 8m
    alertname: KvsCpuSaturated
    exp_alerts: []
  - eval_time: 8m
    alertname: KvsConnectionsNearLimit
    exp_alerts: []
  - eval_time: 8m
    alertname: KvsConnectionsExhausted
    exp_alerts: []
  - eval_time: 8m
    alertname: KvsAcceptErrors
    exp_alerts: []
  - eval_time: 8m
    alertname: KvsDescriptorsLow
    exp_alerts: []
  - eval_time: 8m
    alertname: KvsLargeRequestsFillMemory
    exp_alerts: []
  - eval_time: 8m
    alertname: KvsAuthFailures
    exp_alerts: []
  - eval_time: 8m
    alertname: KvsRequestsForbidden
    exp_alerts: []
  - eval_time: 8m
    alertname: KvsHandshakesFailing
    exp_alerts: []
  - eval_time: 8m
    alertname: KvsCertificateExpiresSoon
    exp_alerts: []
  - eval_time: 8m
    alertname: KvsCertificateExpires
    exp_alerts: []
  - eval_time: 8m
    alertname: KvsConfigReloadFailed
    exp_alerts: []
  - eval_time: 8m
    alertname: KvsRestarting
    exp_alerts: []
  - eval_time: 8m
    alertname: KvsRestartsOften
    exp_alerts: []
  - eval_time: 8m
    alertname: KvsScrapesFailing
    exp_alerts: []
  - eval_time: 8m
    alertname: KvsVersionSkew
    exp_alerts: []
  - eval_time: 8m
    alertname: KvsOperatorDown
    exp_alerts: []
  - eval_time: 8m
    alertname: KvsOperatorNoLeader
    exp_alerts: []
  - eval_time: 8m
    alertname: KvsOperatorTwoLeaders
    exp_alerts: []
  - eval_time: 8m
    alertname: KvsOperatorReconcileErrors
    exp_alerts: []
  - eval_time: 8m
    alertname: KvsOperatorStoresFailing
    exp_alerts: []
  - eval_time: 8m
    alertname: KvsOperatorWatchErrors
    exp_alerts: []
  - eval_time: 8m
    alertname: KvsBackupFailed
    exp_alerts: []
  - eval_time: 8m
    alertname: KvsBackupStoreReplaced
    exp_alerts: []
  - eval_time: 8m
    alertname: KvsBackupLate
    exp_alerts: []
- name: 'KvsNoLeader stays quiet: one member catches up while another one serves'
  interval: 1m
  input_series:
  - series: kvs_ready{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090"}
    values: 1x4 0x20
  - series: kvs_replication_members{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090"}
    values: 3x30
  - series: kvs_ready{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-1"}
    values: 1x30
  - series: kvs_replication_members{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-1"}
    values: 3x30
  - series: up{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090"}
    values: 1x5000
  - series: up{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  - series: kvs_operator_leader{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  alert_rule_test:
  - eval_time: 8m
    alertname: KvsNoLeader
    exp_alerts: []
- name: KvsQuorumAtRisk fires
  interval: 1m
  input_series:
  - series: kvs_replication_members{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090"}
    values: 3x30
  - series: kvs_replication_spare_members{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090"}
    values: '0x30'
  - series: up{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090"}
    values: 1x5000
  - series: up{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  - series: kvs_operator_leader{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  alert_rule_test:
  - eval_time: 15m
    alertname: KvsQuorumAtRisk
    exp_alerts:
    - exp_labels:
        kvsstore: orders
        namespace: shop
        severity: warning
      exp_annotations:
        description: For 10 minutes, shop/orders has had only as many working members as it needs for a majority.
        runbook_url: https://kvs.aryavarth.io/docs/runbooks.md#kvsquorumatrisk
        summary: A replicated store stops if it loses another member.
  - eval_time: 15m
    alertname: KvsMetricsAbsent
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsStoreUnwatched
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsClocksDiffer
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsErrorBudgetBurn
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsErrorBudgetSlowBurn
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsLatencyBudgetBurn
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsLatencyBudgetSlowBurn
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsRequestsHang
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsFsyncSlow
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsFsyncVerySlow
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsWriteStalls
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsStoreFailed
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsCorruption
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsInternalErrors
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsReadOnly
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsDataFilesMissing
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsDiskSpaceLow
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsDiskWillFill
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsCompactionFailing
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsCompactionStuck
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsSpaceAmplification
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsPoolSaturated
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsPoolRejectingWork
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsPoolPanics
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsCpuSaturated
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsConnectionsNearLimit
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsConnectionsExhausted
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsAcceptErrors
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsDescriptorsLow
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsLargeRequestsFillMemory
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsAuthFailures
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsRequestsForbidden
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsHandshakesFailing
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsCertificateExpiresSoon
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsCertificateExpires
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsConfigReloadFailed
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsRestarting
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsRestartsOften
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsScrapesFailing
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsVersionSkew
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsOperatorDown
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsOperatorNoLeader
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsOperatorTwoLeaders
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsStoreNotReady
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsOperatorReconcileErrors
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsOperatorStoresFailing
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsOperatorWatchErrors
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsBackupFailed
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsBackupStoreReplaced
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsBackupLate
    exp_alerts: []
- name: 'KvsQuorumAtRisk stays quiet: a rolling update'
  interval: 1m
  input_series:
  - series: kvs_replication_members{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090"}
    values: 3x30
  - series: kvs_replication_spare_members{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090"}
    values: 0x6 1 0x6 1 0x15
  - series: up{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090"}
    values: 1x5000
  - series: up{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  - series: kvs_operator_leader{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  alert_rule_test:
  - eval_time: 15m
    alertname: KvsQuorumAtRisk
    exp_alerts: []
- name: 'KvsQuorumAtRisk stays quiet: a store that has one member again'
  interval: 1m
  input_series:
  - series: kvs_replication_members{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090"}
    values: 1x30
  - series: kvs_replication_spare_members{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090"}
    values: '0x30'
  - series: up{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090"}
    values: 1x5000
  - series: up{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  - series: kvs_operator_leader{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  alert_rule_test:
  - eval_time: 15m
    alertname: KvsQuorumAtRisk
    exp_alerts: []
- name: KvsMemberBehind fires
  interval: 1m
  input_series:
  - series: kvs_replication_missing_entries{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090",member="orders-1"}
    values: 3x30
  - series: kvs_replication_missing_entries{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090",member="orders-2"}
    values: 0+1000x30
  - series: up{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090"}
    values: 1x5000
  - series: up{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  - series: kvs_operator_leader{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  alert_rule_test:
  - eval_time: 15m
    alertname: KvsMemberBehind
    exp_alerts:
    - exp_labels:
        kvsstore: orders
        member: orders-2
        namespace: shop
        severity: warning
      exp_annotations:
        description: orders-2 in the namespace 'shop' has lacked more than 1,000 log entries for 10 minutes. The store may stop if it loses another member.
        runbook_url: https://kvs.aryavarth.io/docs/runbooks.md#kvsmemberbehind
        summary: A member of a replicated store lacks many log entries.
  - eval_time: 15m
    alertname: KvsMetricsAbsent
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsStoreUnwatched
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsClocksDiffer
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsErrorBudgetBurn
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsErrorBudgetSlowBurn
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsLatencyBudgetBurn
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsLatencyBudgetSlowBurn
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsRequestsHang
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsFsyncSlow
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsFsyncVerySlow
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsWriteStalls
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsStoreFailed
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsCorruption
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsInternalErrors
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsReadOnly
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsDataFilesMissing
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsDiskSpaceLow
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsDiskWillFill
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsCompactionFailing
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsCompactionStuck
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsSpaceAmplification
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsPoolSaturated
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsPoolRejectingWork
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsPoolPanics
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsCpuSaturated
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsConnectionsNearLimit
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsConnectionsExhausted
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsAcceptErrors
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsDescriptorsLow
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsLargeRequestsFillMemory
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsAuthFailures
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsRequestsForbidden
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsHandshakesFailing
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsCertificateExpiresSoon
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsCertificateExpires
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsConfigReloadFailed
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsRestarting
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsRestartsOften
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsScrapesFailing
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsVersionSkew
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsOperatorDown
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsOperatorNoLeader
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsOperatorTwoLeaders
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsStoreNotReady
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsOperatorReconcileErrors
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsOperatorStoresFailing
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsOperatorWatchErrors
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsBackupFailed
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsBackupStoreReplaced
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsBackupLate
    exp_alerts: []
- name: KvsMemberBehind stays quiet
  interval: 1m
  input_series:
  - series: kvs_replication_missing_entries{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090",member="orders-1"}
    values: 900x30
  - series: kvs_replication_missing_entries{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090",member="orders-2"}
    values: 50000-5000x10 0x20
  - series: up{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090"}
    values: 1x5000
  - series: up{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  - series: kvs_operator_leader{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  alert_rule_test:
  - eval_time: 15m
    alertname: KvsMemberBehind
    exp_alerts: []
- name: 'KvsMemberBehind fires: the leader changes meanwhile'
  interval: 1m
  input_series:
  - series: kvs_replication_missing_entries{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090",member="orders-2"}
    values: 5000x6 _x20
  - series: kvs_replication_missing_entries{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-1",member="orders-2"}
    values: _x6 9000x20
  - series: up{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090"}
    values: 1x5000
  - series: up{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  - series: kvs_operator_leader{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  alert_rule_test:
  - eval_time: 15m
    alertname: KvsMemberBehind
    exp_alerts:
    - exp_labels:
        kvsstore: orders
        member: orders-2
        namespace: shop
        severity: warning
      exp_annotations:
        description: orders-2 in the namespace 'shop' has lacked more than 1,000 log entries for 10 minutes. The store may stop if it loses another member.
        runbook_url: https://kvs.aryavarth.io/docs/runbooks.md#kvsmemberbehind
        summary: A member of a replicated store lacks many log entries.
  - eval_time: 15m
    alertname: KvsMetricsAbsent
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsStoreUnwatched
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsClocksDiffer
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsErrorBudgetBurn
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsErrorBudgetSlowBurn
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsLatencyBudgetBurn
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsLatencyBudgetSlowBurn
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsRequestsHang
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsFsyncSlow
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsFsyncVerySlow
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsWriteStalls
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsStoreFailed
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsCorruption
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsInternalErrors
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsReadOnly
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsDataFilesMissing
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsDiskSpaceLow
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsDiskWillFill
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsCompactionFailing
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsCompactionStuck
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsSpaceAmplification
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsPoolSaturated
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsPoolRejectingWork
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsPoolPanics
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsCpuSaturated
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsConnectionsNearLimit
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsConnectionsExhausted
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsAcceptErrors
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsDescriptorsLow
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsLargeRequestsFillMemory
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsAuthFailures
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsRequestsForbidden
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsHandshakesFailing
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsCertificateExpiresSoon
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsCertificateExpires
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsConfigReloadFailed
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsRestarting
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsRestartsOften
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsScrapesFailing
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsVersionSkew
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsOperatorDown
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsOperatorNoLeader
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsOperatorTwoLeaders
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsStoreNotReady
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsOperatorReconcileErrors
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsOperatorStoresFailing
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsOperatorWatchErrors
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsBackupFailed
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsBackupStoreReplaced
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsBackupLate
    exp_alerts: []
- name: KvsClocksDiffer fires
  interval: 1m
  input_series:
  - series: kvs_replication_clock_offset_seconds{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090",member="orders-1"}
    values: 0.01x20
  - series: kvs_replication_clock_offset_seconds{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090",member="orders-2"}
    values: -2x20
  - series: up{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090"}
    values: 1x5000
  - series: up{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  - series: kvs_operator_leader{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  alert_rule_test:
  - eval_time: 10m
    alertname: KvsClocksDiffer
    exp_alerts:
    - exp_labels:
        kvsstore: orders
        namespace: shop
        severity: warning
      exp_annotations:
        description: For 5 minutes, the clocks of two members of shop/orders have differed by more than 1 s. Keys expire early if the member whose clock is ahead becomes the leader.
        runbook_url: https://kvs.aryavarth.io/docs/runbooks.md#kvsclocksdiffer
        summary: The clocks of the members of a replicated store differ.
  - eval_time: 10m
    alertname: KvsDown
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsMetricsAbsent
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsStoreUnwatched
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsNotReady
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsNoLeader
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsQuorumAtRisk
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsMemberBehind
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsErrorBudgetBurn
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsErrorBudgetSlowBurn
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsLatencyBudgetBurn
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsLatencyBudgetSlowBurn
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsRequestsHang
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsFsyncSlow
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsFsyncVerySlow
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsWriteStalls
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsStoreFailed
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsCorruption
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsInternalErrors
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsReadOnly
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsDataFilesMissing
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsDiskSpaceLow
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsDiskWillFill
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsCompactionFailing
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsCompactionStuck
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsSpaceAmplification
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsPoolSaturated
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsPoolRejectingWork
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsPoolPanics
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsCpuSaturated
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsConnectionsNearLimit
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsConnectionsExhausted
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsAcceptErrors
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsDescriptorsLow
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsLargeRequestsFillMemory
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsAuthFailures
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsRequestsForbidden
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsHandshakesFailing
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsCertificateExpiresSoon
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsCertificateExpires
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsConfigReloadFailed
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsRestarting
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsRestartsOften
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsScrapesFailing
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsVersionSkew
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsOperatorDown
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsOperatorNoLeader
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsOperatorTwoLeaders
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsStoreNotReady
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsStoreDegraded
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsOperatorReconcileErrors
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsOperatorStoresFailing
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsOperatorWatchErrors
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsBackupFailed
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsBackupStoreReplaced
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsBackupLate
    exp_alerts: []
- name: KvsClocksDiffer stays quiet
  interval: 1m
  input_series:
  - series: kvs_replication_clock_offset_seconds{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090",member="orders-1"}
    values: 0.9x20
  - series: kvs_replication_clock_offset_seconds{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090",member="orders-2"}
    values: 0x6 3600x2 0x20
  - series: up{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090"}
    values: 1x5000
  - series: up{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  - series: kvs_operator_leader{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  alert_rule_test:
  - eval_time: 10m
    alertname: KvsClocksDiffer
    exp_alerts: []
- name: KvsErrorBudgetBurn fires
  interval: 1m
  input_series:
  - series: kvs_requests_total{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090",outcome="ok"}
    values: 0+980x200
  - series: kvs_requests_total{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090",outcome="failed"}
    values: 0+20x200
  - series: up{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090"}
    values: 1x5000
  - series: up{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  - series: kvs_operator_leader{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  alert_rule_test:
  - eval_time: 15m
    alertname: KvsErrorBudgetBurn
    exp_alerts:
    - exp_labels:
        kvsstore: orders
        namespace: shop
        severity: critical
      exp_annotations:
        description: shop/orders fails far more than 0.1 % of its requests, and at least 10 requests.
        runbook_url: https://kvs.aryavarth.io/docs/runbooks.md#kvserrorbudgetburn
        summary: At the current error rate, a store uses up its monthly error budget within days.
  - eval_time: 15m
    alertname: KvsMetricsAbsent
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsStoreUnwatched
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsQuorumAtRisk
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsMemberBehind
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsClocksDiffer
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsLatencyBudgetBurn
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsLatencyBudgetSlowBurn
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsRequestsHang
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsFsyncSlow
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsFsyncVerySlow
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsWriteStalls
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsDataFilesMissing
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsCompactionFailing
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsCompactionStuck
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsSpaceAmplification
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsCpuSaturated
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsConnectionsNearLimit
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsConnectionsExhausted
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsAcceptErrors
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsDescriptorsLow
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsAuthFailures
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsRequestsForbidden
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsHandshakesFailing
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsCertificateExpiresSoon
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsCertificateExpires
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsConfigReloadFailed
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsVersionSkew
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsOperatorDown
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsOperatorNoLeader
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsOperatorTwoLeaders
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsStoreNotReady
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsStoreDegraded
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsOperatorReconcileErrors
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsOperatorStoresFailing
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsOperatorWatchErrors
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsBackupFailed
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsBackupStoreReplaced
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsBackupLate
    exp_alerts: []
- name: KvsErrorBudgetBurn stays quiet
  interval: 1m
  input_series:
  - series: kvs_requests_total{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090",outcome="ok"}
    values: 0+1000x200
  - series: kvs_requests_total{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090",outcome="failed"}
    values: 0+1x200
  - series: up{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090"}
    values: 1x5000
  - series: up{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  - series: kvs_operator_leader{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  alert_rule_test:
  - eval_time: 15m
    alertname: KvsErrorBudgetBurn
    exp_alerts: []
- name: 'KvsErrorBudgetBurn stays quiet: one request of ten has failed'
  interval: 1m
  input_series:
  - series: kvs_requests_total{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090",outcome="ok"}
    values: 0 1 2 3 4 4 5 6 7 8 9x200
  - series: kvs_requests_total{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090",outcome="failed"}
    values: 0x4 1x200
  - series: up{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090"}
    values: 1x5000
  - series: up{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  - series: kvs_operator_leader{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  alert_rule_test:
  - eval_time: 8m
    alertname: KvsErrorBudgetBurn
    exp_alerts: []
- name: 'KvsErrorBudgetBurn fires: one request a minute comes, and fails'
  interval: 1m
  input_series:
  - series: kvs_requests_total{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090",outcome="failed"}
    values: 0+1x200
  - series: up{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090"}
    values: 1x5000
  - series: up{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  - series: kvs_operator_leader{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  alert_rule_test:
  - eval_time: 15m
    alertname: KvsErrorBudgetBurn
    exp_alerts:
    - exp_labels:
        kvsstore: orders
        namespace: shop
        severity: critical
      exp_annotations:
        description: shop/orders fails far more than 0.1 % of its requests, and at least 10 requests.
        runbook_url: https://kvs.aryavarth.io/docs/runbooks.md#kvserrorbudgetburn
        summary: At the current error rate, a store uses up its monthly error budget within days.
  - eval_time: 15m
    alertname: KvsMetricsAbsent
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsStoreUnwatched
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsQuorumAtRisk
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsMemberBehind
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsClocksDiffer
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsLatencyBudgetBurn
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsLatencyBudgetSlowBurn
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsRequestsHang
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsFsyncSlow
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsFsyncVerySlow
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsWriteStalls
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsDataFilesMissing
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsCompactionFailing
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsCompactionStuck
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsSpaceAmplification
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsCpuSaturated
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsConnectionsNearLimit
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsConnectionsExhausted
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsAcceptErrors
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsDescriptorsLow
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsAuthFailures
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsRequestsForbidden
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsHandshakesFailing
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsCertificateExpiresSoon
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsCertificateExpires
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsConfigReloadFailed
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsVersionSkew
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsOperatorDown
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsOperatorNoLeader
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsOperatorTwoLeaders
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsStoreNotReady
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsStoreDegraded
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsOperatorReconcileErrors
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsOperatorStoresFailing
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsOperatorWatchErrors
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsBackupFailed
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsBackupStoreReplaced
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsBackupLate
    exp_alerts: []
- name: 'KvsErrorBudgetBurn fires: one request in ten minutes comes, and fails'
  interval: 1m
  input_series:
  - series: kvs_requests_total{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090",outcome="failed"}
    values: 0x9 1x9 2x9 3x9 4x9 5x9 6x9 7x9 8x9 9x9 10x9 11x9 12x9
  - series: up{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090"}
    values: 1x5000
  - series: up{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  - series: kvs_operator_leader{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  alert_rule_test:
  - eval_time: 115m
    alertname: KvsErrorBudgetBurn
    exp_alerts:
    - exp_labels:
        kvsstore: orders
        namespace: shop
        severity: critical
      exp_annotations:
        description: shop/orders fails far more than 0.1 % of its requests, and at least 10 requests.
        runbook_url: https://kvs.aryavarth.io/docs/runbooks.md#kvserrorbudgetburn
        summary: At the current error rate, a store uses up its monthly error budget within days.
  - eval_time: 115m
    alertname: KvsMetricsAbsent
    exp_alerts: []
  - eval_time: 115m
    alertname: KvsStoreUnwatched
    exp_alerts: []
  - eval_time: 115m
    alertname: KvsQuorumAtRisk
    exp_alerts: []
  - eval_time: 115m
    alertname: KvsMemberBehind
    exp_alerts: []
  - eval_time: 115m
    alertname: KvsClocksDiffer
    exp_alerts: []
  - eval_time: 115m
    alertname: KvsLatencyBudgetBurn
    exp_alerts: []
  - eval_time: 115m
    alertname: KvsLatencyBudgetSlowBurn
    exp_alerts: []
  - eval_time: 115m
    alertname: KvsRequestsHang
    exp_alerts: []
  - eval_time: 115m
    alertname: KvsFsyncSlow
    exp_alerts: []
  - eval_time: 115m
    alertname: KvsFsyncVerySlow
    exp_alerts: []
  - eval_time: 115m
    alertname: KvsWriteStalls
    exp_alerts: []
  - eval_time: 115m
    alertname: KvsDataFilesMissing
    exp_alerts: []
  - eval_time: 115m
    alertname: KvsCompactionFailing
    exp_alerts: []
  - eval_time: 115m
    alertname: KvsCompactionStuck
    exp_alerts: []
  - eval_time: 115m
    alertname: KvsSpaceAmplification
    exp_alerts: []
  - eval_time: 115m
    alertname: KvsCpuSaturated
    exp_alerts: []
  - eval_time: 115m
    alertname: KvsConnectionsNearLimit
    exp_alerts: []
  - eval_time: 115m
    alertname: KvsConnectionsExhausted
    exp_alerts: []
  - eval_time: 115m
    alertname: KvsAcceptErrors
    exp_alerts: []
  - eval_time: 115m
    alertname: KvsDescriptorsLow
    exp_alerts: []
  - eval_time: 115m
    alertname: KvsAuthFailures
    exp_alerts: []
  - eval_time: 115m
    alertname: KvsRequestsForbidden
    exp_alerts: []
  - eval_time: 115m
    alertname: KvsHandshakesFailing
    exp_alerts: []
  - eval_time: 115m
    alertname: KvsCertificateExpiresSoon
    exp_alerts: []
  - eval_time: 115m
    alertname: KvsCertificateExpires
    exp_alerts: []
  - eval_time: 115m
    alertname: KvsConfigReloadFailed
    exp_alerts: []
  - eval_time: 115m
    alertname: KvsVersionSkew
    exp_alerts: []
  - eval_time: 115m
    alertname: KvsOperatorDown
    exp_alerts: []
  - eval_time: 115m
    alertname: KvsOperatorNoLeader
    exp_alerts: []
  - eval_time: 115m
    alertname: KvsOperatorTwoLeaders
    exp_alerts: []
  - eval_time: 115m
    alertname: KvsStoreNotReady
    exp_alerts: []
  - eval_time: 115m
    alertname: KvsStoreDegraded
    exp_alerts: []
  - eval_time: 115m
    alertname: KvsOperatorReconcileErrors
    exp_alerts: []
  - eval_time: 115m
    alertname: KvsOperatorStoresFailing
    exp_alerts: []
  - eval_time: 115m
    alertname: KvsOperatorWatchErrors
    exp_alerts: []
  - eval_time: 115m
    alertname: KvsBackupFailed
    exp_alerts: []
  - eval_time: 115m
    alertname: KvsBackupStoreReplaced
    exp_alerts: []
  - eval_time: 115m
    alertname: KvsBackupLate
    exp_alerts: []
- name: KvsErrorBudgetSlowBurn fires
  interval: 1m
  input_series:
  - series: kvs_requests_total{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090",outcome="ok"}
    values: 0+998x200
  - series: kvs_requests_total{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090",outcome="failed"}
    values: 0+2x200
  - series: up{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090"}
    values: 1x5000
  - series: up{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  - series: kvs_operator_leader{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  alert_rule_test:
  - eval_time: 70m
    alertname: KvsErrorBudgetSlowBurn
    exp_alerts:
    - exp_labels:
        kvsstore: orders
        namespace: shop
        severity: warning
      exp_annotations:
        description: shop/orders has failed more than 0.1 % of its requests for days.
        runbook_url: https://kvs.aryavarth.io/docs/runbooks.md#kvserrorbudgetslowburn
        summary: At the current error rate, a store uses up its monthly error budget.
  - eval_time: 70m
    alertname: KvsMetricsAbsent
    exp_alerts: []
  - eval_time: 70m
    alertname: KvsStoreUnwatched
    exp_alerts: []
  - eval_time: 70m
    alertname: KvsQuorumAtRisk
    exp_alerts: []
  - eval_time: 70m
    alertname: KvsMemberBehind
    exp_alerts: []
  - eval_time: 70m
    alertname: KvsClocksDiffer
    exp_alerts: []
  - eval_time: 70m
    alertname: KvsLatencyBudgetBurn
    exp_alerts: []
  - eval_time: 70m
    alertname: KvsLatencyBudgetSlowBurn
    exp_alerts: []
  - eval_time: 70m
    alertname: KvsRequestsHang
    exp_alerts: []
  - eval_time: 70m
    alertname: KvsFsyncSlow
    exp_alerts: []
  - eval_time: 70m
    alertname: KvsFsyncVerySlow
    exp_alerts: []
  - eval_time: 70m
    alertname: KvsWriteStalls
    exp_alerts: []
  - eval_time: 70m
    alertname: KvsDataFilesMissing
    exp_alerts: []
  - eval_time: 70m
    alertname: KvsCompactionFailing
    exp_alerts: []
  - eval_time: 70m
    alertname: KvsCompactionStuck
    exp_alerts: []
  - eval_time: 70m
    alertname: KvsSpaceAmplification
    exp_alerts: []
  - eval_time: 70m
    alertname: KvsCpuSaturated
    exp_alerts: []
  - eval_time: 70m
    alertname: KvsConnectionsNearLimit
    exp_alerts: []
  - eval_time: 70m
    alertname: KvsConnectionsExhausted
    exp_alerts: []
  - eval_time: 70m
    alertname: KvsAcceptErrors
    exp_alerts: []
  - eval_time: 70m
    alertname: KvsDescriptorsLow
    exp_alerts: []
  - eval_time: 70m
    alertname: KvsAuthFailures
    exp_alerts: []
  - eval_time: 70m
    alertname: KvsRequestsForbidden
    exp_alerts: []
  - eval_time: 70m
    alertname: KvsHandshakesFailing
    exp_alerts: []
  - eval_time: 70m
    alertname: KvsCertificateExpiresSoon
    exp_alerts: []
  - eval_time: 70m
    alertname: KvsCertificateExpires
    exp_alerts: []
  - eval_time: 70m
    alertname: KvsConfigReloadFailed
    exp_alerts: []
  - eval_time: 70m
    alertname: KvsVersionSkew
    exp_alerts: []
  - eval_time: 70m
    alertname: KvsOperatorDown
    exp_alerts: []
  - eval_time: 70m
    alertname: KvsOperatorNoLeader
    exp_alerts: []
  - eval_time: 70m
    alertname: KvsOperatorTwoLeaders
    exp_alerts: []
  - eval_time: 70m
    alertname: KvsStoreNotReady
    exp_alerts: []
  - eval_time: 70m
    alertname: KvsStoreDegraded
    exp_alerts: []
  - eval_time: 70m
    alertname: KvsOperatorReconcileErrors
    exp_alerts: []
  - eval_time: 70m
    alertname: KvsOperatorStoresFailing
    exp_alerts: []
  - eval_time: 70m
    alertname: KvsOperatorWatchErrors
    exp_alerts: []
  - eval_time: 70m
    alertname: KvsBackupFailed
    exp_alerts: []
  - eval_time: 70m
    alertname: KvsBackupStoreReplaced
    exp_alerts: []
  - eval_time: 70m
    alertname: KvsBackupLate
    exp_alerts: []
- name: KvsErrorBudgetSlowBurn stays quiet
  interval: 1m
  input_series:
  - series: kvs_requests_total{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090",outcome="ok"}
    values: 0+2000x200
  - series: kvs_requests_total{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090",outcome="failed"}
    values: 0+1x200
  - series: up{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090"}
    values: 1x5000
  - series: up{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  - series: kvs_operator_leader{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  alert_rule_test:
  - eval_time: 70m
    alertname: KvsErrorBudgetSlowBurn
    exp_alerts: []
- name: 'KvsErrorBudgetSlowBurn stays quiet: one request of ten has failed'
  interval: 1m
  input_series:
  - series: kvs_requests_total{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090",outcome="ok"}
    values: 0 1 2 3 4 4 5 6 7 8 9x200
  - series: kvs_requests_total{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090",outcome="failed"}
    values: 0x4 1x200
  - series: up{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090"}
    values: 1x5000
  - series: up{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  - series: kvs_operator_leader{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  alert_rule_test:
  - eval_time: 70m
    alertname: KvsErrorBudgetSlowBurn
    exp_alerts: []
- name: KvsLatencyBudgetBurn fires
  interval: 1m
  input_series:
  - series: kvs_request_duration_seconds_bucket{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090",op="set",le="0.08192"}
    values: 0+70x200
  - series: kvs_request_duration_seconds_count{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090",op="set"}
    values: 0+100x200
  - series: up{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090"}
    values: 1x5000
  - series: up{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  - series: kvs_operator_leader{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  alert_rule_test:
  - eval_time: 15m
    alertname: KvsLatencyBudgetBurn
    exp_alerts:
    - exp_labels:
        kvsstore: orders
        namespace: shop
        severity: critical
      exp_annotations:
        description: Far more than 1 % of the requests to shop/orders, and at least 10 requests, take longer than 82 ms.
        runbook_url: https://kvs.aryavarth.io/docs/runbooks.md#kvslatencybudgetburn
        summary: At the current rate of slow requests, a store uses up its monthly latency budget within days.
  - eval_time: 15m
    alertname: KvsDown
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsMetricsAbsent
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsStoreUnwatched
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsNotReady
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsQuorumAtRisk
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsMemberBehind
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsClocksDiffer
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsErrorBudgetBurn
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsErrorBudgetSlowBurn
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsStoreFailed
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsCorruption
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsInternalErrors
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsDataFilesMissing
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsCompactionFailing
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsCompactionStuck
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsSpaceAmplification
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsPoolPanics
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsConnectionsNearLimit
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsConnectionsExhausted
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsAcceptErrors
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsDescriptorsLow
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsLargeRequestsFillMemory
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsAuthFailures
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsRequestsForbidden
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsHandshakesFailing
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsCertificateExpiresSoon
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsCertificateExpires
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsConfigReloadFailed
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsRestarting
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsRestartsOften
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsScrapesFailing
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsVersionSkew
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsOperatorDown
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsOperatorNoLeader
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsOperatorTwoLeaders
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsStoreNotReady
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsStoreDegraded
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsOperatorReconcileErrors
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsOperatorStoresFailing
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsOperatorWatchErrors
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsBackupFailed
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsBackupStoreReplaced
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsBackupLate
    exp_alerts: []
- name: KvsLatencyBudgetBurn stays quiet
  interval: 1m
  input_series:
  - series: kvs_request_duration_seconds_bucket{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090",op="set",le="0.08192"}
    values: 0+95x200
  - series: kvs_request_duration_seconds_count{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090",op="set"}
    values: 0+100x200
  - series: up{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090"}
    values: 1x5000
  - series: up{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  - series: kvs_operator_leader{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  alert_rule_test:
  - eval_time: 15m
    alertname: KvsLatencyBudgetBurn
    exp_alerts: []
- name: 'KvsLatencyBudgetBurn stays quiet: one request of ten was slow'
  interval: 1m
  input_series:
  - series: kvs_request_duration_seconds_bucket{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090",op="get",le="0.08192"}
    values: 0 1 2 3 4 4 5 6 7 8 9x200
  - series: kvs_request_duration_seconds_count{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090",op="get"}
    values: 0 1 2 3 4 5 6 7 8 9 10x200
  - series: up{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090"}
    values: 1x5000
  - series: up{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  - series: kvs_operator_leader{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  alert_rule_test:
  - eval_time: 8m
    alertname: KvsLatencyBudgetBurn
    exp_alerts: []
- name: 'KvsLatencyBudgetBurn fires: one request a minute comes, and is slow'
  interval: 1m
  input_series:
  - series: kvs_request_duration_seconds_bucket{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090",op="set",le="0.08192"}
    values: '0x200'
  - series: kvs_request_duration_seconds_count{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090",op="set"}
    values: 0+1x200
  - series: up{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090"}
    values: 1x5000
  - series: up{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  - series: kvs_operator_leader{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  alert_rule_test:
  - eval_time: 15m
    alertname: KvsLatencyBudgetBurn
    exp_alerts:
    - exp_labels:
        kvsstore: orders
        namespace: shop
        severity: critical
      exp_annotations:
        description: Far more than 1 % of the requests to shop/orders, and at least 10 requests, take longer than 82 ms.
        runbook_url: https://kvs.aryavarth.io/docs/runbooks.md#kvslatencybudgetburn
        summary: At the current rate of slow requests, a store uses up its monthly latency budget within days.
  - eval_time: 15m
    alertname: KvsDown
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsMetricsAbsent
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsStoreUnwatched
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsNotReady
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsQuorumAtRisk
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsMemberBehind
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsClocksDiffer
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsErrorBudgetBurn
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsErrorBudgetSlowBurn
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsStoreFailed
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsCorruption
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsInternalErrors
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsDataFilesMissing
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsCompactionFailing
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsCompactionStuck
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsSpaceAmplification
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsPoolPanics
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsConnectionsNearLimit
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsConnectionsExhausted
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsAcceptErrors
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsDescriptorsLow
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsLargeRequestsFillMemory
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsAuthFailures
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsRequestsForbidden
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsHandshakesFailing
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsCertificateExpiresSoon
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsCertificateExpires
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsConfigReloadFailed
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsRestarting
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsRestartsOften
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsScrapesFailing
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsVersionSkew
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsOperatorDown
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsOperatorNoLeader
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsOperatorTwoLeaders
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsStoreNotReady
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsStoreDegraded
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsOperatorReconcileErrors
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsOperatorStoresFailing
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsOperatorWatchErrors
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsBackupFailed
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsBackupStoreReplaced
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsBackupLate
    exp_alerts: []
- name: KvsLatencyBudgetSlowBurn fires
  interval: 1m
  input_series:
  - series: kvs_request_duration_seconds_bucket{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090",op="get",le="0.08192"}
    values: 0+980x200
  - series: kvs_request_duration_seconds_count{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090",op="get"}
    values: 0+1000x200
  - series: up{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090"}
    values: 1x5000
  - series: up{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  - series: kvs_operator_leader{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  alert_rule_test:
  - eval_time: 70m
    alertname: KvsLatencyBudgetSlowBurn
    exp_alerts:
    - exp_labels:
        kvsstore: orders
        namespace: shop
        severity: warning
      exp_annotations:
        description: More than 1 % of the requests to shop/orders have taken longer than 82 ms for days.
        runbook_url: https://kvs.aryavarth.io/docs/runbooks.md#kvslatencybudgetslowburn
        summary: At the current rate of slow requests, a store uses up its monthly latency budget.
  - eval_time: 70m
    alertname: KvsDown
    exp_alerts: []
  - eval_time: 70m
    alertname: KvsMetricsAbsent
    exp_alerts: []
  - eval_time: 70m
    alertname: KvsStoreUnwatched
    exp_alerts: []
  - eval_time: 70m
    alertname: KvsNotReady
    exp_alerts: []
  - eval_time: 70m
    alertname: KvsQuorumAtRisk
    exp_alerts: []
  - eval_time: 70m
    alertname: KvsMemberBehind
    exp_alerts: []
  - eval_time: 70m
    alertname: KvsClocksDiffer
    exp_alerts: []
  - eval_time: 70m
    alertname: KvsErrorBudgetBurn
    exp_alerts: []
  - eval_time: 70m
    alertname: KvsErrorBudgetSlowBurn
    exp_alerts: []
  - eval_time: 70m
    alertname: KvsStoreFailed
    exp_alerts: []
  - eval_time: 70m
    alertname: KvsCorruption
    exp_alerts: []
  - eval_time: 70m
    alertname: KvsInternalErrors
    exp_alerts: []
  - eval_time: 70m
    alertname: KvsDataFilesMissing
    exp_alerts: []
  - eval_time: 70m
    alertname: KvsCompactionFailing
    exp_alerts: []
  - eval_time: 70m
    alertname: KvsCompactionStuck
    exp_alerts: []
  - eval_time: 70m
    alertname: KvsSpaceAmplification
    exp_alerts: []
  - eval_time: 70m
    alertname: KvsPoolPanics
    exp_alerts: []
  - eval_time: 70m
    alertname: KvsConnectionsNearLimit
    exp_alerts: []
  - eval_time: 70m
    alertname: KvsConnectionsExhausted
    exp_alerts: []
  - eval_time: 70m
    alertname: KvsAcceptErrors
    exp_alerts: []
  - eval_time: 70m
    alertname: KvsDescriptorsLow
    exp_alerts: []
  - eval_time: 70m
    alertname: KvsLargeRequestsFillMemory
    exp_alerts: []
  - eval_time: 70m
    alertname: KvsAuthFailures
    exp_alerts: []
  - eval_time: 70m
    alertname: KvsRequestsForbidden
    exp_alerts: []
  - eval_time: 70m
    alertname: KvsHandshakesFailing
    exp_alerts: []
  - eval_time: 70m
    alertname: KvsCertificateExpiresSoon
    exp_alerts: []
  - eval_time: 70m
    alertname: KvsCertificateExpires
    exp_alerts: []
  - eval_time: 70m
    alertname: KvsConfigReloadFailed
    exp_alerts: []
  - eval_time: 70m
    alertname: KvsRestarting
    exp_alerts: []
  - eval_time: 70m
    alertname: KvsRestartsOften
    exp_alerts: []
  - eval_time: 70m
    alertname: KvsScrapesFailing
    exp_alerts: []
  - eval_time: 70m
    alertname: KvsVersionSkew
    exp_alerts: []
  - eval_time: 70m
    alertname: KvsOperatorDown
    exp_alerts: []
  - eval_time: 70m
    alertname: KvsOperatorNoLeader
    exp_alerts: []
  - eval_time: 70m
    alertname: KvsOperatorTwoLeaders
    exp_alerts: []
  - eval_time: 70m
    alertname: KvsStoreNotReady
    exp_alerts: []
  - eval_time: 70m
    alertname: KvsStoreDegraded
    exp_alerts: []
  - eval_time: 70m
    alertname: KvsOperatorReconcileErrors
    exp_alerts: []
  - eval_time: 70m
    alertname: KvsOperatorStoresFailing
    exp_alerts: []
  - eval_time: 70m
    alertname: KvsOperatorWatchErrors
    exp_alerts: []
  - eval_time: 70m
    alertname: KvsBackupFailed
    exp_alerts: []
  - eval_time: 70m
    alertname: KvsBackupStoreReplaced
    exp_alerts: []
  - eval_time: 70m
    alertname: KvsBackupLate
    exp_alerts: []
- name: KvsLatencyBudgetSlowBurn stays quiet
  interval: 1m
  input_series:
  - series: kvs_request_duration_seconds_bucket{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090",op="get",le="0.08192"}
    values: 0+995x200
  - series: kvs_request_duration_seconds_count{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090",op="get"}
    values: 0+1000x200
  - series: kvs_request_duration_seconds_count{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090",op="scan"}
    values: 0+1000x200
  - series: up{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090"}
    values: 1x5000
  - series: up{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  - series: kvs_operator_leader{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  alert_rule_test:
  - eval_time: 70m
    alertname: KvsLatencyBudgetSlowBurn
    exp_alerts: []
- name: 'KvsLatencyBudgetSlowBurn stays quiet: one request of ten was slow'
  interval: 1m
  input_series:
  - series: kvs_request_duration_seconds_bucket{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090",op="get",le="0.08192"}
    values: 0 1 2 3 4 4 5 6 7 8 9x200
  - series: kvs_request_duration_seconds_count{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090",op="get"}
    values: 0 1 2 3 4 5 6 7 8 9 10x200
  - series: up{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090"}
    values: 1x5000
  - series: up{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  - series: kvs_operator_leader{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  alert_rule_test:
  - eval_time: 70m
    alertname: KvsLatencyBudgetSlowBurn
    exp_alerts: []
- name: KvsRequestsHang fires
  interval: 1m
  input_series:
  - series: kvs_request_longest_wait_seconds{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090"}
    values: 0x3 30+60x60
  - series: up{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090"}
    values: 1x5000
  - series: up{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  - series: kvs_operator_leader{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  alert_rule_test:
  - eval_time: 10m
    alertname: KvsRequestsHang
    exp_alerts:
    - exp_labels:
        instance: 10.0.0.1:9090
        kvsstore: orders
        namespace: shop
        pod: orders-0
        severity: critical
      exp_annotations:
        description: A client of shop/orders-0 has been waiting for more than 30 s for a request that usually takes milliseconds.
        runbook_url: https://kvs.aryavarth.io/docs/runbooks.md#kvsrequestshang
        summary: Requests hang without a response.
  - eval_time: 10m
    alertname: KvsMetricsAbsent
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsStoreUnwatched
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsNoLeader
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsQuorumAtRisk
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsMemberBehind
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsClocksDiffer
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsErrorBudgetBurn
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsErrorBudgetSlowBurn
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsStoreFailed
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsCorruption
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsInternalErrors
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsDataFilesMissing
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsCompactionFailing
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsCompactionStuck
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsSpaceAmplification
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsPoolPanics
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsConnectionsNearLimit
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsConnectionsExhausted
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsAcceptErrors
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsDescriptorsLow
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsLargeRequestsFillMemory
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsAuthFailures
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsRequestsForbidden
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsHandshakesFailing
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsCertificateExpiresSoon
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsCertificateExpires
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsConfigReloadFailed
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsRestarting
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsRestartsOften
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsVersionSkew
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsOperatorDown
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsOperatorNoLeader
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsOperatorTwoLeaders
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsStoreNotReady
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsStoreDegraded
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsOperatorReconcileErrors
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsOperatorStoresFailing
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsOperatorWatchErrors
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsBackupFailed
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsBackupStoreReplaced
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsBackupLate
    exp_alerts: []
- name: KvsRequestsHang stays quiet
  interval: 1m
  input_series:
  - series: kvs_request_longest_wait_seconds{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090"}
    values: 0x3 29 0 29 0 29 0 45 0x60
  - series: up{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090"}
    values: 1x5000
  - series: up{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  - series: kvs_operator_leader{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  alert_rule_test:
  - eval_time: 10m
    alertname: KvsRequestsHang
    exp_alerts: []
- name: KvsFsyncSlow fires
  interval: 1m
  input_series:
  - series: kvs_wal_fsync_duration_seconds_bucket{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090",le="0.1024"}
    values: 0+90x60
  - series: kvs_wal_fsync_duration_seconds_bucket{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090",le="0.2048"}
    values: 0+100x60
  - series: kvs_wal_fsync_duration_seconds_bucket{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090",le="+Inf"}
    values: 0+100x60
  - series: up{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090"}
    values: 1x5000
  - series: up{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  - series: kvs_operator_leader{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  alert_rule_test:
  - eval_time: 20m
    alertname: KvsFsyncSlow
    exp_alerts:
    - exp_labels:
        instance: 10.0.0.1:9090
        kvsstore: orders
        namespace: shop
        pod: orders-0
        severity: warning
      exp_annotations:
        description: 1 % of the fsyncs of shop/orders-0 take longer than 100 ms.
        runbook_url: https://kvs.aryavarth.io/docs/runbooks.md#kvsfsyncslow
        summary: The disk is slow to make writes durable.
  - eval_time: 20m
    alertname: KvsDown
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsMetricsAbsent
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsStoreUnwatched
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsNotReady
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsNoLeader
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsQuorumAtRisk
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsMemberBehind
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsClocksDiffer
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsErrorBudgetBurn
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsErrorBudgetSlowBurn
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsStoreFailed
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsCorruption
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsInternalErrors
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsReadOnly
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsDataFilesMissing
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsDiskSpaceLow
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsDiskWillFill
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsCompactionFailing
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsCompactionStuck
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsSpaceAmplification
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsPoolSaturated
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsPoolRejectingWork
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsPoolPanics
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsCpuSaturated
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsConnectionsNearLimit
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsConnectionsExhausted
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsAcceptErrors
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsDescriptorsLow
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsLargeRequestsFillMemory
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsAuthFailures
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsRequestsForbidden
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsHandshakesFailing
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsCertificateExpiresSoon
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsCertificateExpires
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsConfigReloadFailed
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsRestarting
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsRestartsOften
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsScrapesFailing
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsVersionSkew
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsOperatorDown
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsOperatorNoLeader
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsOperatorTwoLeaders
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsStoreNotReady
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsStoreDegraded
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsOperatorReconcileErrors
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsOperatorStoresFailing
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsOperatorWatchErrors
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsBackupFailed
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsBackupStoreReplaced
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsBackupLate
    exp_alerts: []
- name: KvsFsyncSlow stays quiet
  interval: 1m
  input_series:
  - series: kvs_wal_fsync_duration_seconds_bucket{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090",le="0.0512"}
    values: 0+100x60
  - series: kvs_wal_fsync_duration_seconds_bucket{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090",le="+Inf"}
    values: 0+100x60
  - series: up{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090"}
    values: 1x5000
  - series: up{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  - series: kvs_operator_leader{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  alert_rule_test:
  - eval_time: 20m
    alertname: KvsFsyncSlow
    exp_alerts: []
- name: 'KvsFsyncSlow stays quiet: each sync takes 60 ms'
  interval: 1m
  input_series:
  - series: kvs_wal_fsync_duration_seconds_bucket{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090",le="0.0512"}
    values: '0x60'
  - series: kvs_wal_fsync_duration_seconds_bucket{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090",le="0.1024"}
    values: 0+100x60
  - series: kvs_wal_fsync_duration_seconds_bucket{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090",le="+Inf"}
    values: 0+100x60
  - series: up{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090"}
    values: 1x5000
  - series: up{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  - series: kvs_operator_leader{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  alert_rule_test:
  - eval_time: 20m
    alertname: KvsFsyncSlow
    exp_alerts: []
- name: KvsFsyncVerySlow fires
  interval: 1m
  input_series:
  - series: kvs_wal_fsync_duration_seconds_bucket{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090",le="0.4096"}
    values: '0x60'
  - series: kvs_wal_fsync_duration_seconds_bucket{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090",le="0.8192"}
    values: 0+10x60
  - series: kvs_wal_fsync_duration_seconds_bucket{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090",le="1.6384"}
    values: 0+100x60
  - series: kvs_wal_fsync_duration_seconds_bucket{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090",le="+Inf"}
    values: 0+100x60
  - series: kvs_wal_fsync_duration_seconds_count{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090"}
    values: 0+100x60
  - series: up{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090"}
    values: 1x5000
  - series: up{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  - series: kvs_operator_leader{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  alert_rule_test:
  - eval_time: 20m
    alertname: KvsFsyncVerySlow
    exp_alerts:
    - exp_labels:
        instance: 10.0.0.1:9090
        kvsstore: orders
        namespace: shop
        pod: orders-0
        severity: critical
      exp_annotations:
        description: 1 % of the fsyncs of shop/orders-0 take longer than 400 ms, and at least 10 did within the last hour.
        runbook_url: https://kvs.aryavarth.io/docs/runbooks.md#kvsfsyncveryslow
        summary: The disk is extremely slow to make writes durable.
  - eval_time: 20m
    alertname: KvsDown
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsMetricsAbsent
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsStoreUnwatched
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsNotReady
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsNoLeader
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsQuorumAtRisk
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsMemberBehind
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsClocksDiffer
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsErrorBudgetBurn
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsErrorBudgetSlowBurn
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsStoreFailed
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsCorruption
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsInternalErrors
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsReadOnly
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsDataFilesMissing
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsDiskSpaceLow
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsDiskWillFill
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsCompactionFailing
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsCompactionStuck
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsSpaceAmplification
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsPoolSaturated
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsPoolRejectingWork
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsPoolPanics
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsCpuSaturated
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsConnectionsNearLimit
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsConnectionsExhausted
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsAcceptErrors
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsDescriptorsLow
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsLargeRequestsFillMemory
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsAuthFailures
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsRequestsForbidden
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsHandshakesFailing
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsCertificateExpiresSoon
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsCertificateExpires
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsConfigReloadFailed
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsRestarting
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsRestartsOften
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsScrapesFailing
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsVersionSkew
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsOperatorDown
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsOperatorNoLeader
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsOperatorTwoLeaders
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsStoreNotReady
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsStoreDegraded
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsOperatorReconcileErrors
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsOperatorStoresFailing
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsOperatorWatchErrors
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsBackupFailed
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsBackupStoreReplaced
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsBackupLate
    exp_alerts: []
- name: KvsFsyncVerySlow stays quiet
  interval: 1m
  input_series:
  - series: kvs_wal_fsync_duration_seconds_bucket{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090",le="0.4096"}
    values: 0+100x60
  - series: kvs_wal_fsync_duration_seconds_bucket{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090",le="+Inf"}
    values: 0+100x60
  - series: up{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090"}
    values: 1x5000
  - series: up{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  - series: kvs_operator_leader{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  alert_rule_test:
  - eval_time: 20m
    alertname: KvsFsyncVerySlow
    exp_alerts: []
- name: 'KvsFsyncVerySlow stays quiet: eight writes in eight minutes, each of them slow'
  interval: 1m
  input_series:
  - series: kvs_wal_fsync_duration_seconds_bucket{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090",le="0.4096"}
    values: '0x60'
  - series: kvs_wal_fsync_duration_seconds_bucket{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090",le="0.8192"}
    values: 0+1x8 8x60
  - series: kvs_wal_fsync_duration_seconds_bucket{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090",le="+Inf"}
    values: 0+1x8 8x60
  - series: kvs_wal_fsync_duration_seconds_count{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090"}
    values: 0+1x8 8x60
  - series: up{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090"}
    values: 1x5000
  - series: up{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  - series: kvs_operator_leader{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  alert_rule_test:
  - eval_time: 9m
    alertname: KvsFsyncVerySlow
    exp_alerts: []
- name: KvsWriteStalls fires
  interval: 1m
  input_series:
  - series: kvs_wal_stall_seconds_total{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090"}
    values: 0+30x60
  - series: up{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090"}
    values: 1x5000
  - series: up{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  - series: kvs_operator_leader{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  alert_rule_test:
  - eval_time: 20m
    alertname: KvsWriteStalls
    exp_alerts:
    - exp_labels:
        instance: 10.0.0.1:9090
        kvsstore: orders
        namespace: shop
        pod: orders-0
        severity: warning
      exp_annotations:
        description: Writes to shop/orders-0 wait for space in the log more than 20 % of the time.
        runbook_url: https://kvs.aryavarth.io/docs/runbooks.md#kvswritestalls
        summary: Writes arrive faster than the disk can handle.
  - eval_time: 20m
    alertname: KvsDown
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsMetricsAbsent
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsStoreUnwatched
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsNotReady
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsNoLeader
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsQuorumAtRisk
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsMemberBehind
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsClocksDiffer
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsErrorBudgetBurn
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsErrorBudgetSlowBurn
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsStoreFailed
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsCorruption
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsInternalErrors
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsReadOnly
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsDataFilesMissing
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsDiskSpaceLow
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsDiskWillFill
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsCompactionFailing
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsCompactionStuck
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsSpaceAmplification
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsPoolPanics
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsConnectionsNearLimit
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsConnectionsExhausted
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsAcceptErrors
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsDescriptorsLow
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsLargeRequestsFillMemory
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsAuthFailures
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsRequestsForbidden
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsHandshakesFailing
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsCertificateExpiresSoon
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsCertificateExpires
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsConfigReloadFailed
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsRestarting
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsRestartsOften
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsScrapesFailing
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsVersionSkew
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsOperatorDown
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsOperatorNoLeader
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsOperatorTwoLeaders
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsStoreNotReady
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsStoreDegraded
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsOperatorReconcileErrors
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsOperatorStoresFailing
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsOperatorWatchErrors
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsBackupFailed
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsBackupStoreReplaced
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsBackupLate
    exp_alerts: []
- name: KvsWriteStalls stays quiet
  interval: 1m
  input_series:
  - series: kvs_wal_stall_seconds_total{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090"}
    values: 0+6x60
  - series: up{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090"}
    values: 1x5000
  - series: up{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  - series: kvs_operator_leader{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  alert_rule_test:
  - eval_time: 20m
    alertname: KvsWriteStalls
    exp_alerts: []
- name: KvsStoreFailed fires
  interval: 1m
  input_series:
  - series: kvs_engine_poisoned{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090"}
    values: 0x3 1x10
  - series: up{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090"}
    values: 1x5000
  - series: up{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  - series: kvs_operator_leader{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  alert_rule_test:
  - eval_time: 5m
    alertname: KvsStoreFailed
    exp_alerts:
    - exp_labels:
        instance: 10.0.0.1:9090
        kvsstore: orders
        namespace: shop
        pod: orders-0
        severity: critical
      exp_annotations:
        description: A write or an fsync of shop/orders-0 failed within the last hour. The server then acknowledges no further writes, exits and restarts.
        runbook_url: https://kvs.aryavarth.io/docs/runbooks.md#kvsstorefailed
        summary: A server exited because of a disk failure.
  - eval_time: 5m
    alertname: KvsMetricsAbsent
    exp_alerts: []
  - eval_time: 5m
    alertname: KvsStoreUnwatched
    exp_alerts: []
  - eval_time: 5m
    alertname: KvsNoLeader
    exp_alerts: []
  - eval_time: 5m
    alertname: KvsQuorumAtRisk
    exp_alerts: []
  - eval_time: 5m
    alertname: KvsMemberBehind
    exp_alerts: []
  - eval_time: 5m
    alertname: KvsClocksDiffer
    exp_alerts: []
  - eval_time: 5m
    alertname: KvsLatencyBudgetBurn
    exp_alerts: []
  - eval_time: 5m
    alertname: KvsLatencyBudgetSlowBurn
    exp_alerts: []
  - eval_time: 5m
    alertname: KvsRequestsHang
    exp_alerts: []
  - eval_time: 5m
    alertname: KvsFsyncSlow
    exp_alerts: []
  - eval_time: 5m
    alertname: KvsFsyncVerySlow
    exp_alerts: []
  - eval_time: 5m
    alertname: KvsWriteStalls
    exp_alerts: []
  - eval_time: 5m
    alertname: KvsCorruption
    exp_alerts: []
  - eval_time: 5m
    alertname: KvsInternalErrors
    exp_alerts: []
  - eval_time: 5m
    alertname: KvsReadOnly
    exp_alerts: []
  - eval_time: 5m
    alertname: KvsDataFilesMissing
    exp_alerts: []
  - eval_time: 5m
    alertname: KvsDiskSpaceLow
    exp_alerts: []
  - eval_time: 5m
    alertname: KvsDiskWillFill
    exp_alerts: []
  - eval_time: 5m
    alertname: KvsCompactionFailing
    exp_alerts: []
  - eval_time: 5m
    alertname: KvsCompactionStuck
    exp_alerts: []
  - eval_time: 5m
    alertname: KvsSpaceAmplification
    exp_alerts: []
  - eval_time: 5m
    alertname: KvsPoolSaturated
    exp_alerts: []
  - eval_time: 5m
    alertname: KvsPoolRejectingWork
    exp_alerts: []
  - eval_time: 5m
    alertname: KvsPoolPanics
    exp_alerts: []
  - eval_time: 5m
    alertname: KvsCpuSaturated
    exp_alerts: []
  - eval_time: 5m
    alertname: KvsConnectionsNearLimit
    exp_alerts: []
  - eval_time: 5m
    alertname: KvsConnectionsExhausted
    exp_alerts: []
  - eval_time: 5m
    alertname: KvsAcceptErrors
    exp_alerts: []
  - eval_time: 5m
    alertname: KvsDescriptorsLow
    exp_alerts: []
  - eval_time: 5m
    alertname: KvsLargeRequestsFillMemory
    exp_alerts: []
  - eval_time: 5m
    alertname: KvsAuthFailures
    exp_alerts: []
  - eval_time: 5m
    alertname: KvsRequestsForbidden
    exp_alerts: []
  - eval_time: 5m
    alertname: KvsHandshakesFailing
    exp_alerts: []
  - eval_time: 5m
    alertname: KvsCertificateExpiresSoon
    exp_alerts: []
  - eval_time: 5m
    alertname: KvsCertificateExpires
    exp_alerts: []
  - eval_time: 5m
    alertname: KvsConfigReloadFailed
    exp_alerts: []
  - eval_time: 5m
    alertname: KvsVersionSkew
    exp_alerts: []
  - eval_time: 5m
    alertname: KvsOperatorDown
    exp_alerts: []
  - eval_time: 5m
    alertname: KvsOperatorNoLeader
    exp_alerts: []
  - eval_time: 5m
    alertname: KvsOperatorTwoLeaders
    exp_alerts: []
  - eval_time: 5m
    alertname: KvsStoreDegraded
    exp_alerts: []
  - eval_time: 5m
    alertname: KvsOperatorReconcileErrors
    exp_alerts: []
  - eval_time: 5m
    alertname: KvsOperatorStoresFailing
    exp_alerts: []
  - eval_time: 5m
    alertname: KvsOperatorWatchErrors
    exp_alerts: []
  - eval_time: 5m
    alertname: KvsBackupFailed
    exp_alerts: []
  - eval_time: 5m
    alertname: KvsBackupStoreReplaced
    exp_alerts: []
  - eval_time: 5m
    alertname: KvsBackupLate
    exp_alerts: []
- name: KvsStoreFailed stays quiet
  interval: 1m
  input_series:
  - series: kvs_engine_poisoned{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090"}
    values: '0x100'
  - series: kvs_last_failure_timestamp_seconds{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090"}
    values: 0x3 60x100
  - series: up{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090"}
    values: 1x5000
  - series: up{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  - series: kvs_operator_leader{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  alert_rule_test:
  - eval_time: 70m
    alertname: KvsStoreFailed
    exp_alerts: []
- name: 'KvsStoreFailed stays quiet: the node''s clock was years ahead when it did'
  interval: 1m
  input_series:
  - series: kvs_last_failure_timestamp_seconds{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090"}
    values: 0x3 99999999x100
  - series: up{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090"}
    values: 1x5000
  - series: up{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  - series: kvs_operator_leader{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  alert_rule_test:
  - eval_time: 70m
    alertname: KvsStoreFailed
    exp_alerts: []
- name: KvsCorruption fires
  interval: 1m
  input_series:
  - series: kvs_request_errors_total{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090",code="corruption"}
    values: 0x5 1x60
  - series: up{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090"}
    values: 1x5000
  - series: up{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  - series: kvs_operator_leader{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  alert_rule_test:
  - eval_time: 10m
    alertname: KvsCorruption
    exp_alerts:
    - exp_labels:
        instance: 10.0.0.1:9090
        kvsstore: orders
        namespace: shop
        pod: orders-0
        severity: critical
      exp_annotations:
        description: shop/orders-0 found a record with a wrong checksum, or a log file that compaction can't read.
        runbook_url: https://kvs.aryavarth.io/docs/runbooks.md#kvscorruption
        summary: An acknowledged record is damaged on disk.
  - eval_time: 10m
    alertname: KvsDown
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsMetricsAbsent
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsStoreUnwatched
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsNotReady
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsNoLeader
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsQuorumAtRisk
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsMemberBehind
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsClocksDiffer
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsLatencyBudgetBurn
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsLatencyBudgetSlowBurn
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsRequestsHang
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsFsyncSlow
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsFsyncVerySlow
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsWriteStalls
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsStoreFailed
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsInternalErrors
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsReadOnly
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsDataFilesMissing
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsDiskSpaceLow
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsDiskWillFill
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsCompactionStuck
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsSpaceAmplification
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsPoolSaturated
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsPoolRejectingWork
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsPoolPanics
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsCpuSaturated
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsConnectionsNearLimit
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsConnectionsExhausted
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsAcceptErrors
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsDescriptorsLow
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsLargeRequestsFillMemory
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsAuthFailures
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsRequestsForbidden
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsHandshakesFailing
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsCertificateExpiresSoon
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsCertificateExpires
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsConfigReloadFailed
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsRestarting
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsRestartsOften
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsScrapesFailing
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsVersionSkew
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsOperatorDown
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsOperatorNoLeader
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsOperatorTwoLeaders
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsStoreNotReady
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsStoreDegraded
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsOperatorReconcileErrors
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsOperatorStoresFailing
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsOperatorWatchErrors
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsBackupFailed
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsBackupStoreReplaced
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsBackupLate
    exp_alerts: []
- name: KvsCorruption stays quiet
  interval: 1m
  input_series:
  - series: kvs_request_errors_total{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090",code="corruption"}
    values: 0x5 1x60
  - series: up{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090"}
    values: 1x5000
  - series: up{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  - series: kvs_operator_leader{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  alert_rule_test:
  - eval_time: 30m
    alertname: KvsCorruption
    exp_alerts: []
- name: 'KvsCorruption fires: a compaction met it, and no request'
  interval: 1m
  input_series:
  - series: kvs_engine_damaged_segments{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090"}
    values: 0x3 1x60
  - series: up{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090"}
    values: 1x5000
  - series: up{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  - series: kvs_operator_leader{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  alert_rule_test:
  - eval_time: 30m
    alertname: KvsCorruption
    exp_alerts:
    - exp_labels:
        instance: 10.0.0.1:9090
        kvsstore: orders
        namespace: shop
        pod: orders-0
        severity: critical
      exp_annotations:
        description: shop/orders-0 found a record with a wrong checksum, or a log file that compaction can't read.
        runbook_url: https://kvs.aryavarth.io/docs/runbooks.md#kvscorruption
        summary: An acknowledged record is damaged on disk.
  - eval_time: 30m
    alertname: KvsDown
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsMetricsAbsent
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsStoreUnwatched
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsNotReady
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsNoLeader
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsQuorumAtRisk
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsMemberBehind
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsClocksDiffer
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsLatencyBudgetBurn
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsLatencyBudgetSlowBurn
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsRequestsHang
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsFsyncSlow
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsFsyncVerySlow
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsWriteStalls
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsStoreFailed
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsInternalErrors
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsReadOnly
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsDataFilesMissing
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsDiskSpaceLow
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsDiskWillFill
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsCompactionStuck
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsSpaceAmplification
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsPoolSaturated
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsPoolRejectingWork
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsPoolPanics
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsCpuSaturated
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsConnectionsNearLimit
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsConnectionsExhausted
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsAcceptErrors
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsDescriptorsLow
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsLargeRequestsFillMemory
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsAuthFailures
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsRequestsForbidden
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsHandshakesFailing
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsCertificateExpiresSoon
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsCertificateExpires
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsConfigReloadFailed
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsRestarting
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsRestartsOften
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsScrapesFailing
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsVersionSkew
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsOperatorDown
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsOperatorNoLeader
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsOperatorTwoLeaders
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsStoreNotReady
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsStoreDegraded
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsOperatorReconcileErrors
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsOperatorStoresFailing
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsOperatorWatchErrors
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsBackupFailed
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsBackupStoreReplaced
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsBackupLate
    exp_alerts: []
- name: KvsInternalErrors fires
  interval: 1m
  input_series:
  - series: kvs_request_errors_total{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090",code="internal"}
    values: 0x5 1x60
  - series: up{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090"}
    values: 1x5000
  - series: up{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  - series: kvs_operator_leader{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  alert_rule_test:
  - eval_time: 10m
    alertname: KvsInternalErrors
    exp_alerts:
    - exp_labels:
        instance: 10.0.0.1:9090
        kvsstore: orders
        namespace: shop
        pod: orders-0
        severity: warning
      exp_annotations:
        description: A request to shop/orders-0 failed with an internal error. The server's log has the details.
        runbook_url: https://kvs.aryavarth.io/docs/runbooks.md#kvsinternalerrors
        summary: A server had an internal error.
  - eval_time: 10m
    alertname: KvsDown
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsMetricsAbsent
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsStoreUnwatched
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsNotReady
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsNoLeader
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsQuorumAtRisk
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsMemberBehind
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsClocksDiffer
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsLatencyBudgetBurn
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsLatencyBudgetSlowBurn
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsRequestsHang
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsFsyncSlow
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsFsyncVerySlow
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsWriteStalls
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsStoreFailed
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsCorruption
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsReadOnly
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsDataFilesMissing
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsDiskSpaceLow
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsDiskWillFill
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsCompactionFailing
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsCompactionStuck
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsSpaceAmplification
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsPoolSaturated
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsPoolRejectingWork
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsCpuSaturated
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsConnectionsNearLimit
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsConnectionsExhausted
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsAcceptErrors
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsDescriptorsLow
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsLargeRequestsFillMemory
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsAuthFailures
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsRequestsForbidden
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsHandshakesFailing
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsCertificateExpiresSoon
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsCertificateExpires
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsConfigReloadFailed
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsRestarting
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsRestartsOften
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsScrapesFailing
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsVersionSkew
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsOperatorDown
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsOperatorNoLeader
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsOperatorTwoLeaders
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsStoreNotReady
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsStoreDegraded
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsOperatorReconcileErrors
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsOperatorStoresFailing
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsOperatorWatchErrors
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsBackupFailed
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsBackupStoreReplaced
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsBackupLate
    exp_alerts: []
- name: KvsInternalErrors stays quiet
  interval: 1m
  input_series:
  - series: kvs_request_errors_total{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090",code="busy"}
    values: 0+1x60
  - series: up{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090"}
    values: 1x5000
  - series: up{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  - series: kvs_operator_leader{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  alert_rule_test:
  - eval_time: 10m
    alertname: KvsInternalErrors
    exp_alerts: []
- name: KvsReadOnly fires
  interval: 1m
  input_series:
  - series: kvs_engine_read_only{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090"}
    values: 0x5 1x20
  - series: up{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090"}
    values: 1x5000
  - series: up{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  - series: kvs_operator_leader{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  alert_rule_test:
  - eval_time: 10m
    alertname: KvsReadOnly
    exp_alerts:
    - exp_labels:
        instance: 10.0.0.1:9090
        kvsstore: orders
        namespace: shop
        pod: orders-0
        severity: critical
      exp_annotations:
        description: The volume of shop/orders-0 is full. Writes are refused; reads and removals still work.
        runbook_url: https://kvs.aryavarth.io/docs/runbooks.md#kvsreadonly
        summary: A store refuses writes because its volume is full.
  - eval_time: 10m
    alertname: KvsDown
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsMetricsAbsent
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsStoreUnwatched
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsNotReady
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsNoLeader
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsQuorumAtRisk
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsMemberBehind
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsClocksDiffer
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsFsyncSlow
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsFsyncVerySlow
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsWriteStalls
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsStoreFailed
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsCorruption
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsInternalErrors
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsDataFilesMissing
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsSpaceAmplification
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsPoolSaturated
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsPoolRejectingWork
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsPoolPanics
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsCpuSaturated
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsConnectionsNearLimit
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsConnectionsExhausted
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsAcceptErrors
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsDescriptorsLow
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsLargeRequestsFillMemory
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsAuthFailures
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsRequestsForbidden
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsHandshakesFailing
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsCertificateExpiresSoon
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsCertificateExpires
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsConfigReloadFailed
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsRestarting
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsRestartsOften
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsScrapesFailing
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsVersionSkew
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsOperatorDown
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsOperatorNoLeader
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsOperatorTwoLeaders
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsOperatorReconcileErrors
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsOperatorStoresFailing
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsOperatorWatchErrors
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsBackupFailed
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsBackupStoreReplaced
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsBackupLate
    exp_alerts: []
- name: KvsReadOnly stays quiet
  interval: 1m
  input_series:
  - series: kvs_engine_read_only{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090"}
    values: 0x8 1 0x20
  - series: up{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090"}
    values: 1x5000
  - series: up{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  - series: kvs_operator_leader{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  alert_rule_test:
  - eval_time: 10m
    alertname: KvsReadOnly
    exp_alerts: []
- name: KvsDataFilesMissing fires
  interval: 1m
  input_series:
  - series: kvs_engine_missing_files{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090"}
    values: 0x5 1x20
  - series: up{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090"}
    values: 1x5000
  - series: up{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  - series: kvs_operator_leader{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  alert_rule_test:
  - eval_time: 10m
    alertname: KvsDataFilesMissing
    exp_alerts:
    - exp_labels:
        instance: 10.0.0.1:9090
        kvsstore: orders
        namespace: shop
        pod: orders-0
        severity: critical
      exp_annotations:
        description: shop/orders-0 still has the files open, and they are lost when it exits. Take a backup before you do anything else.
        runbook_url: https://kvs.aryavarth.io/docs/runbooks.md#kvsdatafilesmissing
        summary: Another program removed data files of a running server.
  - eval_time: 10m
    alertname: KvsDown
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsMetricsAbsent
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsStoreUnwatched
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsNoLeader
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsQuorumAtRisk
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsMemberBehind
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsClocksDiffer
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsErrorBudgetBurn
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsErrorBudgetSlowBurn
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsLatencyBudgetBurn
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsLatencyBudgetSlowBurn
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsRequestsHang
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsFsyncSlow
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsFsyncVerySlow
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsWriteStalls
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsStoreFailed
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsCorruption
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsInternalErrors
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsReadOnly
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsDiskSpaceLow
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsDiskWillFill
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsCompactionFailing
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsCompactionStuck
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsSpaceAmplification
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsPoolSaturated
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsPoolRejectingWork
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsPoolPanics
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsCpuSaturated
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsConnectionsNearLimit
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsConnectionsExhausted
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsAcceptErrors
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsDescriptorsLow
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsLargeRequestsFillMemory
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsAuthFailures
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsRequestsForbidden
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsHandshakesFailing
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsCertificateExpiresSoon
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsCertificateExpires
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsConfigReloadFailed
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsRestarting
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsRestartsOften
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsScrapesFailing
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsVersionSkew
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsOperatorDown
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsOperatorNoLeader
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsOperatorTwoLeaders
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsOperatorReconcileErrors
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsOperatorStoresFailing
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsOperatorWatchErrors
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsBackupFailed
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsBackupStoreReplaced
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsBackupLate
    exp_alerts: []
- name: KvsDataFilesMissing stays quiet
  interval: 1m
  input_series:
  - series: kvs_engine_missing_files{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090"}
    values: '0x20'
  - series: up{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090"}
    values: 1x5000
  - series: up{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  - series: kvs_operator_leader{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  alert_rule_test:
  - eval_time: 10m
    alertname: KvsDataFilesMissing
    exp_alerts: []
- name: KvsDiskSpaceLow fires
  interval: 1m
  input_series:
  - series: kvs_engine_disk_available_bytes{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090"}
    values: 10x60
  - series: kvs_engine_disk_capacity_bytes{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090"}
    values: 100x60
  - series: up{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090"}
    values: 1x5000
  - series: up{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  - series: kvs_operator_leader{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  alert_rule_test:
  - eval_time: 20m
    alertname: KvsDiskSpaceLow
    exp_alerts:
    - exp_labels:
        instance: 10.0.0.1:9090
        kvsstore: orders
        namespace: shop
        pod: orders-0
        severity: warning
      exp_annotations:
        description: Less than 15 % of the volume of shop/orders-0 is free.
        runbook_url: https://kvs.aryavarth.io/docs/runbooks.md#kvsdiskspacelow
        summary: A volume is nearly full.
  - eval_time: 20m
    alertname: KvsDown
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsMetricsAbsent
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsStoreUnwatched
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsNotReady
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsNoLeader
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsQuorumAtRisk
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsMemberBehind
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsClocksDiffer
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsFsyncSlow
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsFsyncVerySlow
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsWriteStalls
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsStoreFailed
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsCorruption
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsInternalErrors
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsDataFilesMissing
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsSpaceAmplification
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsPoolSaturated
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsPoolRejectingWork
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsPoolPanics
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsCpuSaturated
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsConnectionsNearLimit
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsConnectionsExhausted
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsAcceptErrors
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsDescriptorsLow
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsLargeRequestsFillMemory
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsAuthFailures
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsRequestsForbidden
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsHandshakesFailing
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsCertificateExpiresSoon
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsCertificateExpires
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsConfigReloadFailed
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsRestarting
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsRestartsOften
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsScrapesFailing
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsVersionSkew
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsOperatorDown
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsOperatorNoLeader
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsOperatorTwoLeaders
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsStoreNotReady
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsOperatorReconcileErrors
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsOperatorStoresFailing
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsOperatorWatchErrors
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsBackupFailed
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsBackupStoreReplaced
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsBackupLate
    exp_alerts: []
- name: KvsDiskSpaceLow stays quiet
  interval: 1m
  input_series:
  - series: kvs_engine_disk_available_bytes{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090"}
    values: 20x60
  - series: kvs_engine_disk_capacity_bytes{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090"}
    values: 100x60
  - series: up{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090"}
    values: 1x5000
  - series: up{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  - series: kvs_operator_leader{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  alert_rule_test:
  - eval_time: 20m
    alertname: KvsDiskSpaceLow
    exp_alerts: []
- name: KvsDiskWillFill fires
  interval: 1m
  input_series:
  - series: kvs_engine_disk_available_bytes{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090"}
    values: 4000-20x200
  - series: kvs_engine_disk_capacity_bytes{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090"}
    values: 10000x200
  - series: up{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090"}
    values: 1x5000
  - series: up{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  - series: kvs_operator_leader{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  alert_rule_test:
  - eval_time: 60m
    alertname: KvsDiskWillFill
    exp_alerts:
    - exp_labels:
        instance: 10.0.0.1:9090
        kvsstore: orders
        namespace: shop
        pod: orders-0
        severity: warning
      exp_annotations:
        description: At the growth rate of the last hour, the volume of shop/orders-0 will be full within 4 hours.
        runbook_url: https://kvs.aryavarth.io/docs/runbooks.md#kvsdiskwillfill
        summary: A volume will be full within 4 hours.
  - eval_time: 60m
    alertname: KvsDown
    exp_alerts: []
  - eval_time: 60m
    alertname: KvsMetricsAbsent
    exp_alerts: []
  - eval_time: 60m
    alertname: KvsStoreUnwatched
    exp_alerts: []
  - eval_time: 60m
    alertname: KvsNotReady
    exp_alerts: []
  - eval_time: 60m
    alertname: KvsNoLeader
    exp_alerts: []
  - eval_time: 60m
    alertname: KvsQuorumAtRisk
    exp_alerts: []
  - eval_time: 60m
    alertname: KvsMemberBehind
    exp_alerts: []
  - eval_time: 60m
    alertname: KvsClocksDiffer
    exp_alerts: []
  - eval_time: 60m
    alertname: KvsFsyncSlow
    exp_alerts: []
  - eval_time: 60m
    alertname: KvsFsyncVerySlow
    exp_alerts: []
  - eval_time: 60m
    alertname: KvsWriteStalls
    exp_alerts: []
  - eval_time: 60m
    alertname: KvsStoreFailed
    exp_alerts: []
  - eval_time: 60m
    alertname: KvsCorruption
    exp_alerts: []
  - eval_time: 60m
    alertname: KvsInternalErrors
    exp_alerts: []
  - eval_time: 60m
    alertname: KvsDataFilesMissing
    exp_alerts: []
  - eval_time: 60m
    alertname: KvsSpaceAmplification
    exp_alerts: []
  - eval_time: 60m
    alertname: KvsPoolSaturated
    exp_alerts: []
  - eval_time: 60m
    alertname: KvsPoolRejectingWork
    exp_alerts: []
  - eval_time: 60m
    alertname: KvsPoolPanics
    exp_alerts: []
  - eval_time: 60m
    alertname: KvsCpuSaturated
    exp_alerts: []
  - eval_time: 60m
    alertname: KvsConnectionsNearLimit
    exp_alerts: []
  - eval_time: 60m
    alertname: KvsConnectionsExhausted
    exp_alerts: []
  - eval_time: 60m
    alertname: KvsAcceptErrors
    exp_alerts: []
  - eval_time: 60m
    alertname: KvsDescriptorsLow
    exp_alerts: []
  - eval_time: 60m
    alertname: KvsLargeRequestsFillMemory
    exp_alerts: []
  - eval_time: 60m
    alertname: KvsAuthFailures
    exp_alerts: []
  - eval_time: 60m
    alertname: KvsRequestsForbidden
    exp_alerts: []
  - eval_time: 60m
    alertname: KvsHandshakesFailing
    exp_alerts: []
  - eval_time: 60m
    alertname: KvsCertificateExpiresSoon
    exp_alerts: []
  - eval_time: 60m
    alertname: KvsCertificateExpires
    exp_alerts: []
  - eval_time: 60m
    alertname: KvsConfigReloadFailed
    exp_alerts: []
  - eval_time: 60m
    alertname: KvsRestarting
    exp_alerts: []
  - eval_time: 60m
    alertname: KvsRestartsOften
    exp_alerts: []
  - eval_time: 60m
    alertname: KvsScrapesFailing
    exp_alerts: []
  - eval_time: 60m
    alertname: KvsVersionSkew
    exp_alerts: []
  - eval_time: 60m
    alertname: KvsOperatorDown
    exp_alerts: []
  - eval_time: 60m
    alertname: KvsOperatorNoLeader
    exp_alerts: []
  - eval_time: 60m
    alertname: KvsOperatorTwoLeaders
    exp_alerts: []
  - eval_time: 60m
    alertname: KvsStoreNotReady
    exp_alerts: []
  - eval_time: 60m
    alertname: KvsOperatorReconcileErrors
    exp_alerts: []
  - eval_time: 60m
    alertname: KvsOperatorStoresFailing
    exp_alerts: []
  - eval_time: 60m
    alertname: KvsOperatorWatchErrors
    exp_alerts: []
  - eval_time: 60m
    alertname: KvsBackupFailed
    exp_alerts: []
  - eval_time: 60m
    alertname: KvsBackupStoreReplaced
    exp_alerts: []
  - eval_time: 60m
    alertname: KvsBackupLate
    exp_alerts: []
- name: KvsDiskWillFill stays quiet
  interval: 1m
  input_series:
  - series: kvs_engine_disk_available_bytes{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090"}
    values: 4000-5x200
  - series: kvs_engine_disk_capacity_bytes{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090"}
    values: 10000x200
  - series: up{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090"}
    values: 1x5000
  - series: up{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  - series: kvs_operator_leader{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  alert_rule_test:
  - eval_time: 60m
    alertname: KvsDiskWillFill
    exp_alerts: []
- name: KvsCompactionFailing fires
  interval: 1m
  input_series:
  - series: kvs_compaction_runs_total{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090",result="error"}
    values: 0+1x60
  - series: up{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090"}
    values: 1x5000
  - series: up{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  - series: kvs_operator_leader{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  alert_rule_test:
  - eval_time: 30m
    alertname: KvsCompactionFailing
    exp_alerts:
    - exp_labels:
        instance: 10.0.0.1:9090
        kvsstore: orders
        namespace: shop
        pod: orders-0
        severity: warning
      exp_annotations:
        description: Compactions of shop/orders-0 have been failing for 15 minutes, so the log keeps growing.
        runbook_url: https://kvs.aryavarth.io/docs/runbooks.md#kvscompactionfailing
        summary: Compaction keeps failing.
  - eval_time: 30m
    alertname: KvsDown
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsMetricsAbsent
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsStoreUnwatched
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsNotReady
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsNoLeader
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsQuorumAtRisk
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsMemberBehind
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsClocksDiffer
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsErrorBudgetBurn
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsErrorBudgetSlowBurn
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsLatencyBudgetBurn
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsLatencyBudgetSlowBurn
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsRequestsHang
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsFsyncSlow
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsFsyncVerySlow
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsWriteStalls
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsStoreFailed
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsInternalErrors
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsDataFilesMissing
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsPoolSaturated
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsPoolRejectingWork
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsPoolPanics
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsCpuSaturated
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsConnectionsNearLimit
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsConnectionsExhausted
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsAcceptErrors
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsDescriptorsLow
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsLargeRequestsFillMemory
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsAuthFailures
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsRequestsForbidden
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsHandshakesFailing
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsCertificateExpiresSoon
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsCertificateExpires
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsConfigReloadFailed
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsRestarting
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsRestartsOften
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsScrapesFailing
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsVersionSkew
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsOperatorDown
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsOperatorNoLeader
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsOperatorTwoLeaders
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsStoreNotReady
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsStoreDegraded
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsOperatorReconcileErrors
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsOperatorStoresFailing
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsOperatorWatchErrors
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsBackupFailed
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsBackupStoreReplaced
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsBackupLate
    exp_alerts: []
- name: KvsCompactionFailing stays quiet
  interval: 1m
  input_series:
  - series: kvs_compaction_runs_total{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090",result="error"}
    values: 0x5 1x60
  - series: up{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090"}
    values: 1x5000
  - series: up{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  - series: kvs_operator_leader{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  alert_rule_test:
  - eval_time: 30m
    alertname: KvsCompactionFailing
    exp_alerts: []
- name: KvsCompactionStuck fires
  interval: 1m
  input_series:
  - series: kvs_compaction_backlog_bytes{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090"}
    values: 5000x60
  - series: kvs_compaction_runs_total{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090",result="ok"}
    values: 7x60
  - series: up{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090"}
    values: 1x5000
  - series: up{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  - series: kvs_operator_leader{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  alert_rule_test:
  - eval_time: 40m
    alertname: KvsCompactionStuck
    exp_alerts:
    - exp_labels:
        instance: 10.0.0.1:9090
        kvsstore: orders
        namespace: shop
        pod: orders-0
        severity: warning
      exp_annotations:
        description: The log of shop/orders-0 has enough reclaimable space to start a compaction, but none has finished for 15 minutes.
        runbook_url: https://kvs.aryavarth.io/docs/runbooks.md#kvscompactionstuck
        summary: Compaction is due but makes no progress.
  - eval_time: 40m
    alertname: KvsDown
    exp_alerts: []
  - eval_time: 40m
    alertname: KvsMetricsAbsent
    exp_alerts: []
  - eval_time: 40m
    alertname: KvsStoreUnwatched
    exp_alerts: []
  - eval_time: 40m
    alertname: KvsNotReady
    exp_alerts: []
  - eval_time: 40m
    alertname: KvsNoLeader
    exp_alerts: []
  - eval_time: 40m
    alertname: KvsQuorumAtRisk
    exp_alerts: []
  - eval_time: 40m
    alertname: KvsMemberBehind
    exp_alerts: []
  - eval_time: 40m
    alertname: KvsClocksDiffer
    exp_alerts: []
  - eval_time: 40m
    alertname: KvsErrorBudgetBurn
    exp_alerts: []
  - eval_time: 40m
    alertname: KvsErrorBudgetSlowBurn
    exp_alerts: []
  - eval_time: 40m
    alertname: KvsLatencyBudgetBurn
    exp_alerts: []
  - eval_time: 40m
    alertname: KvsLatencyBudgetSlowBurn
    exp_alerts: []
  - eval_time: 40m
    alertname: KvsRequestsHang
    exp_alerts: []
  - eval_time: 40m
    alertname: KvsFsyncSlow
    exp_alerts: []
  - eval_time: 40m
    alertname: KvsFsyncVerySlow
    exp_alerts: []
  - eval_time: 40m
    alertname: KvsWriteStalls
    exp_alerts: []
  - eval_time: 40m
    alertname: KvsStoreFailed
    exp_alerts: []
  - eval_time: 40m
    alertname: KvsCorruption
    exp_alerts: []
  - eval_time: 40m
    alertname: KvsInternalErrors
    exp_alerts: []
  - eval_time: 40m
    alertname: KvsDataFilesMissing
    exp_alerts: []
  - eval_time: 40m
    alertname: KvsPoolSaturated
    exp_alerts: []
  - eval_time: 40m
    alertname: KvsPoolRejectingWork
    exp_alerts: []
  - eval_time: 40m
    alertname: KvsPoolPanics
    exp_alerts: []
  - eval_time: 40m
    alertname: KvsCpuSaturated
    exp_alerts: []
  - eval_time: 40m
    alertname: KvsConnectionsNearLimit
    exp_alerts: []
  - eval_time: 40m
    alertname: KvsConnectionsExhausted
    exp_alerts: []
  - eval_time: 40m
    alertname: KvsAcceptErrors
    exp_alerts: []
  - eval_time: 40m
    alertname: KvsDescriptorsLow
    exp_alerts: []
  - eval_time: 40m
    alertname: KvsLargeRequestsFillMemory
    exp_alerts: []
  - eval_time: 40m
    alertname: KvsAuthFailures
    exp_alerts: []
  - eval_time: 40m
    alertname: KvsRequestsForbidden
    exp_alerts: []
  - eval_time: 40m
    alertname: KvsHandshakesFailing
    exp_alerts: []
  - eval_time: 40m
    alertname: KvsCertificateExpiresSoon
    exp_alerts: []
  - eval_time: 40m
    alertname: KvsCertificateExpires
    exp_alerts: []
  - eval_time: 40m
    alertname: KvsConfigReloadFailed
    exp_alerts: []
  - eval_time: 40m
    alertname: KvsRestarting
    exp_alerts: []
  - eval_time: 40m
    alertname: KvsRestartsOften
    exp_alerts: []
  - eval_time: 40m
    alertname: KvsScrapesFailing
    exp_alerts: []
  - eval_time: 40m
    alertname: KvsVersionSkew
    exp_alerts: []
  - eval_time: 40m
    alertname: KvsOperatorDown
    exp_alerts: []
  - eval_time: 40m
    alertname: KvsOperatorNoLeader
    exp_alerts: []
  - eval_time: 40m
    alertname: KvsOperatorTwoLeaders
    exp_alerts: []
  - eval_time: 40m
    alertname: KvsStoreNotReady
    exp_alerts: []
  - eval_time: 40m
    alertname: KvsStoreDegraded
    exp_alerts: []
  - eval_time: 40m
    alertname: KvsOperatorReconcileErrors
    exp_alerts: []
  - eval_time: 40m
    alertname: KvsOperatorStoresFailing
    exp_alerts: []
  - eval_time: 40m
    alertname: KvsOperatorWatchErrors
    exp_alerts: []
  - eval_time: 40m
    alertname: KvsBackupFailed
    exp_alerts: []
  - eval_time: 40m
    alertname: KvsBackupStoreReplaced
    exp_alerts: []
  - eval_time: 40m
    alertname: KvsBackupLate
    exp_alerts: []
- name: KvsCompactionStuck stays quiet
  interval: 1m
  input_series:
  - series: kvs_compaction_backlog_bytes{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090"}
    values: 5000x60
  - series: kvs_compaction_runs_total{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090",result="ok"}
    values: 0x9 1x9 2x9 3x9 4x60
  - series: up{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090"}
    values: 1x5000
  - series: up{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  - series: kvs_operator_leader{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  alert_rule_test:
  - eval_time: 40m
    alertname: KvsCompactionStuck
    exp_alerts: []
- name: KvsSpaceAmplification fires
  interval: 1m
  input_series:
  - series: kvs_engine_log_bytes{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090",kind="dead"}
    values: 900000000x100
  - series: kvs_engine_log_bytes{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090",kind="live"}
    values: 100000000x100
  - series: up{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090"}
    values: 1x5000
  - series: up{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  - series: kvs_operator_leader{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  alert_rule_test:
  - eval_time: 60m
    alertname: KvsSpaceAmplification
    exp_alerts:
    - exp_labels:
        instance: 10.0.0.1:9090
        kvsstore: orders
        namespace: shop
        pod: orders-0
        severity: warning
      exp_annotations:
        description: More than 70 % of the log of shop/orders-0 is reclaimable space. Compaction does not keep up.
        runbook_url: https://kvs.aryavarth.io/docs/runbooks.md#kvsspaceamplification
        summary: Most of a log is reclaimable space.
  - eval_time: 60m
    alertname: KvsDown
    exp_alerts: []
  - eval_time: 60m
    alertname: KvsMetricsAbsent
    exp_alerts: []
  - eval_time: 60m
    alertname: KvsStoreUnwatched
    exp_alerts: []
  - eval_time: 60m
    alertname: KvsNotReady
    exp_alerts: []
  - eval_time: 60m
    alertname: KvsNoLeader
    exp_alerts: []
  - eval_time: 60m
    alertname: KvsQuorumAtRisk
    exp_alerts: []
  - eval_time: 60m
    alertname: KvsMemberBehind
    exp_alerts: []
  - eval_time: 60m
    alertname: KvsClocksDiffer
    exp_alerts: []
  - eval_time: 60m
    alertname: KvsErrorBudgetBurn
    exp_alerts: []
  - eval_time: 60m
    alertname: KvsErrorBudgetSlowBurn
    exp_alerts: []
  - eval_time: 60m
    alertname: KvsLatencyBudgetBurn
    exp_alerts: []
  - eval_time: 60m
    alertname: KvsLatencyBudgetSlowBurn
    exp_alerts: []
  - eval_time: 60m
    alertname: KvsRequestsHang
    exp_alerts: []
  - eval_time: 60m
    alertname: KvsFsyncSlow
    exp_alerts: []
  - eval_time: 60m
    alertname: KvsFsyncVerySlow
    exp_alerts: []
  - eval_time: 60m
    alertname: KvsWriteStalls
    exp_alerts: []
  - eval_time: 60m
    alertname: KvsStoreFailed
    exp_alerts: []
  - eval_time: 60m
    alertname: KvsCorruption
    exp_alerts: []
  - eval_time: 60m
    alertname: KvsInternalErrors
    exp_alerts: []
  - eval_time: 60m
    alertname: KvsReadOnly
    exp_alerts: []
  - eval_time: 60m
    alertname: KvsDataFilesMissing
    exp_alerts: []
  - eval_time: 60m
    alertname: KvsDiskSpaceLow
    exp_alerts: []
  - eval_time: 60m
    alertname: KvsDiskWillFill
    exp_alerts: []
  - eval_time: 60m
    alertname: KvsPoolSaturated
    exp_alerts: []
  - eval_time: 60m
    alertname: KvsPoolRejectingWork
    exp_alerts: []
  - eval_time: 60m
    alertname: KvsPoolPanics
    exp_alerts: []
  - eval_time: 60m
    alertname: KvsCpuSaturated
    exp_alerts: []
  - eval_time: 60m
    alertname: KvsConnectionsNearLimit
    exp_alerts: []
  - eval_time: 60m
    alertname: KvsConnectionsExhausted
    exp_alerts: []
  - eval_time: 60m
    alertname: KvsAcceptErrors
    exp_alerts: []
  - eval_time: 60m
    alertname: KvsDescriptorsLow
    exp_alerts: []
  - eval_time: 60m
    alertname: KvsLargeRequestsFillMemory
    exp_alerts: []
  - eval_time: 60m
    alertname: KvsAuthFailures
    exp_alerts: []
  - eval_time: 60m
    alertname: KvsRequestsForbidden
    exp_alerts: []
  - eval_time: 60m
    alertname: KvsHandshakesFailing
    exp_alerts: []
  - eval_time: 60m
    alertname: KvsCertificateExpiresSoon
    exp_alerts: []
  - eval_time: 60m
    alertname: KvsCertificateExpires
    exp_alerts: []
  - eval_time: 60m
    alertname: KvsConfigReloadFailed
    exp_alerts: []
  - eval_time: 60m
    alertname: KvsRestarting
    exp_alerts: []
  - eval_time: 60m
    alertname: KvsRestartsOften
    exp_alerts: []
  - eval_time: 60m
    alertname: KvsScrapesFailing
    exp_alerts: []
  - eval_time: 60m
    alertname: KvsVersionSkew
    exp_alerts: []
  - eval_time: 60m
    alertname: KvsOperatorDown
    exp_alerts: []
  - eval_time: 60m
    alertname: KvsOperatorNoLeader
    exp_alerts: []
  - eval_time: 60m
    alertname: KvsOperatorTwoLeaders
    exp_alerts: []
  - eval_time: 60m
    alertname: KvsStoreNotReady
    exp_alerts: []
  - eval_time: 60m
    alertname: KvsStoreDegraded
    exp_alerts: []
  - eval_time: 60m
    alertname: KvsOperatorReconcileErrors
    exp_alerts: []
  - eval_time: 60m
    alertname: KvsOperatorStoresFailing
    exp_alerts: []
  - eval_time: 60m
    alertname: KvsOperatorWatchErrors
    exp_alerts: []
  - eval_time: 60m
    alertname: KvsBackupFailed
    exp_alerts: []
  - eval_time: 60m
    alertname: KvsBackupStoreReplaced
    exp_alerts: []
  - eval_time: 60m
    alertname: KvsBackupLate
    exp_alerts: []
- name: KvsSpaceAmplification stays quiet
  interval: 1m
  input_series:
  - series: kvs_engine_log_bytes{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090",kind="dead"}
    values: 9000000x100
  - series: kvs_engine_log_bytes{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090",kind="live"}
    values: 1000000x100
  - series: up{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090"}
    values: 1x5000
  - series: up{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  - series: kvs_operator_leader{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  alert_rule_test:
  - eval_time: 60m
    alertname: KvsSpaceAmplification
    exp_alerts: []
- name: KvsPoolSaturated fires
  interval: 1m
  input_series:
  - series: kvs_pool_busy_seconds_total{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090",pool="sharedQueue"}
    values: 0+118x60
  - series: kvs_pool_workers{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090",pool="sharedQueue"}
    values: 2x60
  - series: kvs_pool_wait_duration_seconds_bucket{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090",pool="sharedQueue",le="0.08192"}
    values: 0+50x60
  - series: kvs_pool_wait_duration_seconds_bucket{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090",pool="sharedQueue",le="0.16384"}
    values: 0+100x60
  - series: kvs_pool_wait_duration_seconds_bucket{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090",pool="sharedQueue",le="+Inf"}
    values: 0+100x60
  - series: up{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090"}
    values: 1x5000
  - series: up{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  - series: kvs_operator_leader{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  alert_rule_test:
  - eval_time: 20m
    alertname: KvsPoolSaturated
    exp_alerts:
    - exp_labels:
        instance: 10.0.0.1:9090
        kvsstore: orders
        namespace: shop
        pod: orders-0
        pool: sharedQueue
        severity: warning
      exp_annotations:
        description: The pool sharedQueue of shop/orders-0 is busy more than 90 % of the time, and 1 % of its jobs wait longer than 41 ms.
        runbook_url: https://kvs.aryavarth.io/docs/runbooks.md#kvspoolsaturated
        summary: A thread pool is overloaded, and requests wait for it.
  - eval_time: 20m
    alertname: KvsDown
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsMetricsAbsent
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsStoreUnwatched
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsNotReady
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsNoLeader
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsQuorumAtRisk
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsMemberBehind
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsClocksDiffer
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsFsyncSlow
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsFsyncVerySlow
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsStoreFailed
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsCorruption
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsInternalErrors
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsReadOnly
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsDataFilesMissing
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsDiskSpaceLow
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsDiskWillFill
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsCompactionFailing
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsCompactionStuck
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsSpaceAmplification
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsPoolPanics
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsConnectionsNearLimit
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsConnectionsExhausted
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsAcceptErrors
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsDescriptorsLow
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsLargeRequestsFillMemory
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsAuthFailures
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsRequestsForbidden
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsHandshakesFailing
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsCertificateExpiresSoon
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsCertificateExpires
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsConfigReloadFailed
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsRestarting
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsRestartsOften
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsScrapesFailing
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsVersionSkew
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsOperatorDown
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsOperatorNoLeader
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsOperatorTwoLeaders
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsStoreNotReady
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsStoreDegraded
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsOperatorReconcileErrors
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsOperatorStoresFailing
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsOperatorWatchErrors
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsBackupFailed
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsBackupStoreReplaced
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsBackupLate
    exp_alerts: []
- name: KvsPoolSaturated stays quiet
  interval: 1m
  input_series:
  - series: kvs_pool_busy_seconds_total{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090",pool="sharedQueue"}
    values: 0+118x60
  - series: kvs_pool_workers{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090",pool="sharedQueue"}
    values: 2x60
  - series: kvs_pool_wait_duration_seconds_bucket{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090",pool="sharedQueue",le="0.00512"}
    values: 0+100x60
  - series: kvs_pool_wait_duration_seconds_bucket{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090",pool="sharedQueue",le="+Inf"}
    values: 0+100x60
  - series: up{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090"}
    values: 1x5000
  - series: up{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  - series: kvs_operator_leader{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  alert_rule_test:
  - eval_time: 20m
    alertname: KvsPoolSaturated
    exp_alerts: []
- name: KvsPoolRejectingWork fires
  interval: 1m
  input_series:
  - series: kvs_pool_rejected_jobs_total{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090",pool="rayon"}
    values: 0+60x60
  - series: up{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090"}
    values: 1x5000
  - series: up{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  - series: kvs_operator_leader{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  alert_rule_test:
  - eval_time: 20m
    alertname: KvsPoolRejectingWork
    exp_alerts:
    - exp_labels:
        instance: 10.0.0.1:9090
        kvsstore: orders
        namespace: shop
        pod: orders-0
        pool: rayon
        severity: warning
      exp_annotations:
        description: The pool rayon of shop/orders-0 refuses requests with the error busy.
        runbook_url: https://kvs.aryavarth.io/docs/runbooks.md#kvspoolrejectingwork
        summary: A thread pool is full and refuses requests.
  - eval_time: 20m
    alertname: KvsDown
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsMetricsAbsent
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsStoreUnwatched
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsNotReady
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsNoLeader
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsQuorumAtRisk
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsMemberBehind
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsClocksDiffer
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsFsyncSlow
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsFsyncVerySlow
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsStoreFailed
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsCorruption
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsInternalErrors
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsReadOnly
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsDataFilesMissing
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsDiskSpaceLow
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsDiskWillFill
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsCompactionFailing
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsCompactionStuck
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsSpaceAmplification
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsPoolPanics
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsConnectionsNearLimit
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsConnectionsExhausted
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsAcceptErrors
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsDescriptorsLow
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsLargeRequestsFillMemory
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsAuthFailures
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsRequestsForbidden
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsHandshakesFailing
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsCertificateExpiresSoon
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsCertificateExpires
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsConfigReloadFailed
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsRestarting
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsRestartsOften
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsScrapesFailing
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsVersionSkew
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsOperatorDown
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsOperatorNoLeader
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsOperatorTwoLeaders
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsStoreNotReady
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsStoreDegraded
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsOperatorReconcileErrors
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsOperatorStoresFailing
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsOperatorWatchErrors
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsBackupFailed
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsBackupStoreReplaced
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsBackupLate
    exp_alerts: []
- name: KvsPoolRejectingWork stays quiet
  interval: 1m
  input_series:
  - series: kvs_pool_rejected_jobs_total{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090",pool="rayon"}
    values: 0x5 3x60
  - series: up{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090"}
    values: 1x5000
  - series: up{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  - series: kvs_operator_leader{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  alert_rule_test:
  - eval_time: 20m
    alertname: KvsPoolRejectingWork
    exp_alerts: []
- name: KvsPoolPanics fires
  interval: 1m
  input_series:
  - series: kvs_pool_jobs_total{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090",pool="inline",result="panicked"}
    values: 0x5 1x60
  - series: up{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090"}
    values: 1x5000
  - series: up{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  - series: kvs_operator_leader{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  alert_rule_test:
  - eval_time: 10m
    alertname: KvsPoolPanics
    exp_alerts:
    - exp_labels:
        instance: 10.0.0.1:9090
        kvsstore: orders
        namespace: shop
        pod: orders-0
        pool: inline
        severity: warning
      exp_annotations:
        description: A job of the pool inline of shop/orders-0 panicked, which is a bug. The server's log has the location.
        runbook_url: https://kvs.aryavarth.io/docs/runbooks.md#kvspoolpanics
        summary: A job of a server panicked.
  - eval_time: 10m
    alertname: KvsDown
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsMetricsAbsent
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsStoreUnwatched
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsNotReady
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsNoLeader
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsQuorumAtRisk
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsMemberBehind
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsClocksDiffer
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsLatencyBudgetBurn
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsLatencyBudgetSlowBurn
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsRequestsHang
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsFsyncSlow
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsFsyncVerySlow
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsWriteStalls
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsStoreFailed
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsCorruption
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsReadOnly
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsDataFilesMissing
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsDiskSpaceLow
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsDiskWillFill
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsCompactionFailing
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsCompactionStuck
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsSpaceAmplification
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsPoolSaturated
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsPoolRejectingWork
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsCpuSaturated
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsConnectionsNearLimit
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsConnectionsExhausted
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsAcceptErrors
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsDescriptorsLow
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsLargeRequestsFillMemory
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsAuthFailures
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsRequestsForbidden
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsHandshakesFailing
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsCertificateExpiresSoon
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsCertificateExpires
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsConfigReloadFailed
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsRestarting
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsRestartsOften
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsScrapesFailing
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsVersionSkew
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsOperatorDown
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsOperatorNoLeader
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsOperatorTwoLeaders
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsStoreNotReady
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsStoreDegraded
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsOperatorReconcileErrors
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsOperatorStoresFailing
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsOperatorWatchErrors
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsBackupFailed
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsBackupStoreReplaced
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsBackupLate
    exp_alerts: []
- name: KvsPoolPanics stays quiet
  interval: 1m
  input_series:
  - series: kvs_pool_jobs_total{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090",pool="inline",result="ok"}
    values: 0+9x60
  - series: up{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090"}
    values: 1x5000
  - series: up{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  - series: kvs_operator_leader{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  alert_rule_test:
  - eval_time: 10m
    alertname: KvsPoolPanics
    exp_alerts: []
- name: KvsCpuSaturated fires
  interval: 1m
  input_series:
  - series: kvs_timer_delay_seconds_bucket{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090",le="0.05"}
    values: 0+80x60
  - series: kvs_timer_delay_seconds_bucket{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090",le="0.1"}
    values: 0+100x60
  - series: kvs_timer_delay_seconds_bucket{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090",le="+Inf"}
    values: 0+100x60
  - series: up{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090"}
    values: 1x5000
  - series: up{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  - series: kvs_operator_leader{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  alert_rule_test:
  - eval_time: 20m
    alertname: KvsCpuSaturated
    exp_alerts:
    - exp_labels:
        instance: 10.0.0.1:9090
        kvsstore: orders
        namespace: shop
        pod: orders-0
        severity: warning
      exp_annotations:
        description: 10 % of the timers of shop/orders-0 are more than 50 ms late. Requests wait as long before the server reads them.
        runbook_url: https://kvs.aryavarth.io/docs/runbooks.md#kvscpusaturated
        summary: A server gets too little CPU time.
  - eval_time: 20m
    alertname: KvsMetricsAbsent
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsStoreUnwatched
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsNotReady
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsNoLeader
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsQuorumAtRisk
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsMemberBehind
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsClocksDiffer
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsErrorBudgetBurn
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsErrorBudgetSlowBurn
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsFsyncSlow
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsFsyncVerySlow
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsStoreFailed
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsCorruption
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsInternalErrors
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsReadOnly
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsDataFilesMissing
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsDiskSpaceLow
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsDiskWillFill
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsCompactionFailing
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsCompactionStuck
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsSpaceAmplification
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsPoolPanics
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsConnectionsNearLimit
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsConnectionsExhausted
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsAcceptErrors
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsDescriptorsLow
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsLargeRequestsFillMemory
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsAuthFailures
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsRequestsForbidden
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsHandshakesFailing
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsCertificateExpiresSoon
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsCertificateExpires
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsConfigReloadFailed
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsRestarting
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsRestartsOften
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsVersionSkew
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsOperatorDown
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsOperatorNoLeader
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsOperatorTwoLeaders
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsStoreNotReady
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsStoreDegraded
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsOperatorReconcileErrors
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsOperatorStoresFailing
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsOperatorWatchErrors
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsBackupFailed
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsBackupStoreReplaced
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsBackupLate
    exp_alerts: []
- name: KvsCpuSaturated stays quiet
  interval: 1m
  input_series:
  - series: kvs_timer_delay_seconds_bucket{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090",le="0.05"}
    values: 0+95x60
  - series: kvs_timer_delay_seconds_bucket{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090",le="0.1"}
    values: 0+100x60
  - series: kvs_timer_delay_seconds_bucket{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090",le="+Inf"}
    values: 0+100x60
  - series: up{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090"}
    values: 1x5000
  - series: up{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  - series: kvs_operator_leader{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  alert_rule_test:
  - eval_time: 20m
    alertname: KvsCpuSaturated
    exp_alerts: []
- name: KvsConnectionsNearLimit fires
  interval: 1m
  input_series:
  - series: kvs_connections{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090",listener="client"}
    values: 90x60
  - series: kvs_connection_limit{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090",listener="client"}
    values: 100x60
  - series: up{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090"}
    values: 1x5000
  - series: up{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  - series: kvs_operator_leader{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  alert_rule_test:
  - eval_time: 15m
    alertname: KvsConnectionsNearLimit
    exp_alerts:
    - exp_labels:
        instance: 10.0.0.1:9090
        kvsstore: orders
        namespace: shop
        pod: orders-0
        severity: warning
      exp_annotations:
        description: shop/orders-0 uses more than 85 % of its connections. At the limit, new clients have to wait.
        runbook_url: https://kvs.aryavarth.io/docs/runbooks.md#kvsconnectionsnearlimit
        summary: A server is close to its connection limit.
  - eval_time: 15m
    alertname: KvsDown
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsMetricsAbsent
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsStoreUnwatched
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsNotReady
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsNoLeader
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsQuorumAtRisk
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsMemberBehind
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsClocksDiffer
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsErrorBudgetBurn
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsErrorBudgetSlowBurn
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsLatencyBudgetBurn
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsLatencyBudgetSlowBurn
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsRequestsHang
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsFsyncSlow
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsFsyncVerySlow
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsWriteStalls
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsStoreFailed
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsCorruption
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsInternalErrors
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsReadOnly
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsDataFilesMissing
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsDiskSpaceLow
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsDiskWillFill
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsCompactionFailing
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsCompactionStuck
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsSpaceAmplification
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsPoolSaturated
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsPoolRejectingWork
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsPoolPanics
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsCpuSaturated
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsAcceptErrors
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsLargeRequestsFillMemory
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsAuthFailures
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsRequestsForbidden
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsHandshakesFailing
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsCertificateExpiresSoon
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsCertificateExpires
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsConfigReloadFailed
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsRestarting
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsRestartsOften
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsScrapesFailing
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsVersionSkew
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsOperatorDown
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsOperatorNoLeader
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsOperatorTwoLeaders
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsStoreNotReady
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsStoreDegraded
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsOperatorReconcileErrors
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsOperatorStoresFailing
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsOperatorWatchErrors
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsBackupFailed
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsBackupStoreReplaced
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsBackupLate
    exp_alerts: []
- name: KvsConnectionsNearLimit stays quiet
  interval: 1m
  input_series:
  - series: kvs_connections{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090",listener="client"}
    values: 80x60
  - series: kvs_connection_limit{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090",listener="client"}
    values: 100x60
  - series: up{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090"}
    values: 1x5000
  - series: up{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  - series: kvs_operator_leader{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  alert_rule_test:
  - eval_time: 15m
    alertname: KvsConnectionsNearLimit
    exp_alerts: []
- name: KvsConnectionsExhausted fires
  interval: 1m
  input_series:
  - series: kvs_connections{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090",listener="client"}
    values: 50x3 100x60
  - series: kvs_connection_limit{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090",listener="client"}
    values: 100x60
  - series: up{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090"}
    values: 1x5000
  - series: up{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  - series: kvs_operator_leader{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  alert_rule_test:
  - eval_time: 15m
    alertname: KvsConnectionsExhausted
    exp_alerts:
    - exp_labels:
        instance: 10.0.0.1:9090
        kvsstore: orders
        namespace: shop
        pod: orders-0
        severity: critical
      exp_annotations:
        description: shop/orders-0 has been at its connection limit for 5 minutes. New clients wait until another client disconnects.
        runbook_url: https://kvs.aryavarth.io/docs/runbooks.md#kvsconnectionsexhausted
        summary: A server has reached its connection limit.
  - eval_time: 15m
    alertname: KvsDown
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsMetricsAbsent
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsStoreUnwatched
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsNotReady
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsNoLeader
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsQuorumAtRisk
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsMemberBehind
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsClocksDiffer
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsErrorBudgetBurn
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsErrorBudgetSlowBurn
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsLatencyBudgetBurn
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsLatencyBudgetSlowBurn
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsRequestsHang
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsFsyncSlow
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsFsyncVerySlow
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsWriteStalls
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsStoreFailed
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsCorruption
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsInternalErrors
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsReadOnly
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsDataFilesMissing
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsDiskSpaceLow
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsDiskWillFill
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsCompactionFailing
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsCompactionStuck
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsSpaceAmplification
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsPoolSaturated
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsPoolRejectingWork
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsPoolPanics
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsCpuSaturated
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsAcceptErrors
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsLargeRequestsFillMemory
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsAuthFailures
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsRequestsForbidden
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsHandshakesFailing
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsCertificateExpiresSoon
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsCertificateExpires
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsConfigReloadFailed
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsRestarting
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsRestartsOften
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsScrapesFailing
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsVersionSkew
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsOperatorDown
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsOperatorNoLeader
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsOperatorTwoLeaders
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsStoreNotReady
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsStoreDegraded
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsOperatorReconcileErrors
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsOperatorStoresFailing
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsOperatorWatchErrors
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsBackupFailed
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsBackupStoreReplaced
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsBackupLate
    exp_alerts: []
- name: KvsConnectionsExhausted stays quiet
  interval: 1m
  input_series:
  - series: kvs_connections{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090",listener="client"}
    values: 50x3 99x60
  - series: kvs_connection_limit{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090",listener="client"}
    values: 100x60
  - series: up{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090"}
    values: 1x5000
  - series: up{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  - series: kvs_operator_leader{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  alert_rule_test:
  - eval_time: 15m
    alertname: KvsConnectionsExhausted
    exp_alerts: []
- name: KvsAcceptErrors fires
  interval: 1m
  input_series:
  - series: kvs_accept_errors_total{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090",listener="client"}
    values: 0+60x60
  - series: up{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090"}
    values: 1x5000
  - series: up{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  - series: kvs_operator_leader{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  alert_rule_test:
  - eval_time: 15m
    alertname: KvsAcceptErrors
    exp_alerts:
    - exp_labels:
        instance: 10.0.0.1:9090
        kvsstore: orders
        namespace: shop
        pod: orders-0
        severity: critical
      exp_annotations:
        description: shop/orders-0 can't accept connections, usually because it has no free file descriptors.
        runbook_url: https://kvs.aryavarth.io/docs/runbooks.md#kvsaccepterrors
        summary: Clients can't connect.
  - eval_time: 15m
    alertname: KvsDown
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsMetricsAbsent
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsStoreUnwatched
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsNotReady
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsNoLeader
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsQuorumAtRisk
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsMemberBehind
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsClocksDiffer
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsErrorBudgetBurn
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsErrorBudgetSlowBurn
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsLatencyBudgetBurn
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsLatencyBudgetSlowBurn
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsRequestsHang
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsFsyncSlow
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsFsyncVerySlow
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsWriteStalls
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsStoreFailed
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsCorruption
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsInternalErrors
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsReadOnly
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsDataFilesMissing
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsDiskSpaceLow
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsDiskWillFill
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsCompactionFailing
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsCompactionStuck
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsSpaceAmplification
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsPoolSaturated
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsPoolRejectingWork
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsPoolPanics
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsCpuSaturated
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsConnectionsNearLimit
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsConnectionsExhausted
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsLargeRequestsFillMemory
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsAuthFailures
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsRequestsForbidden
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsHandshakesFailing
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsCertificateExpiresSoon
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsCertificateExpires
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsConfigReloadFailed
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsRestarting
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsRestartsOften
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsScrapesFailing
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsVersionSkew
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsOperatorDown
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsOperatorNoLeader
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsOperatorTwoLeaders
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsStoreNotReady
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsStoreDegraded
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsOperatorReconcileErrors
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsOperatorStoresFailing
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsOperatorWatchErrors
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsBackupFailed
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsBackupStoreReplaced
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsBackupLate
    exp_alerts: []
- name: KvsAcceptErrors stays quiet
  interval: 1m
  input_series:
  - series: kvs_accept_errors_total{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090",listener="client"}
    values: 0x8 2x60
  - series: up{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090"}
    values: 1x5000
  - series: up{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  - series: kvs_operator_leader{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  alert_rule_test:
  - eval_time: 15m
    alertname: KvsAcceptErrors
    exp_alerts: []
- name: KvsDescriptorsLow fires
  interval: 1m
  input_series:
  - series: process_open_fds{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090"}
    values: 950x60
  - series: process_max_fds{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090"}
    values: 1000x60
  - series: up{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090"}
    values: 1x5000
  - series: up{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  - series: kvs_operator_leader{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  alert_rule_test:
  - eval_time: 15m
    alertname: KvsDescriptorsLow
    exp_alerts:
    - exp_labels:
        instance: 10.0.0.1:9090
        kvsstore: orders
        namespace: shop
        pod: orders-0
        severity: warning
      exp_annotations:
        description: shop/orders-0 uses more than 90 % of its file descriptors.
        runbook_url: https://kvs.aryavarth.io/docs/runbooks.md#kvsdescriptorslow
        summary: A server has hardly any file descriptors left.
  - eval_time: 15m
    alertname: KvsDown
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsMetricsAbsent
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsStoreUnwatched
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsNotReady
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsNoLeader
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsQuorumAtRisk
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsMemberBehind
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsClocksDiffer
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsErrorBudgetBurn
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsErrorBudgetSlowBurn
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsLatencyBudgetBurn
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsLatencyBudgetSlowBurn
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsRequestsHang
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsFsyncSlow
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsFsyncVerySlow
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsWriteStalls
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsStoreFailed
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsCorruption
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsInternalErrors
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsReadOnly
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsDataFilesMissing
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsDiskSpaceLow
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsDiskWillFill
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsCompactionFailing
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsCompactionStuck
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsSpaceAmplification
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsPoolSaturated
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsPoolRejectingWork
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsPoolPanics
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsCpuSaturated
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsLargeRequestsFillMemory
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsAuthFailures
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsRequestsForbidden
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsHandshakesFailing
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsCertificateExpiresSoon
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsCertificateExpires
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsConfigReloadFailed
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsRestarting
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsRestartsOften
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsScrapesFailing
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsVersionSkew
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsOperatorDown
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsOperatorNoLeader
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsOperatorTwoLeaders
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsStoreNotReady
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsStoreDegraded
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsOperatorReconcileErrors
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsOperatorStoresFailing
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsOperatorWatchErrors
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsBackupFailed
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsBackupStoreReplaced
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsBackupLate
    exp_alerts: []
- name: KvsDescriptorsLow stays quiet
  interval: 1m
  input_series:
  - series: process_open_fds{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090"}
    values: 850x60
  - series: process_max_fds{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090"}
    values: 1000x60
  - series: up{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090"}
    values: 1x5000
  - series: up{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  - series: kvs_operator_leader{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  alert_rule_test:
  - eval_time: 15m
    alertname: KvsDescriptorsLow
    exp_alerts: []
- name: KvsLargeRequestsFillMemory fires
  interval: 1m
  input_series:
  - series: kvs_in_flight_bytes{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090"}
    values: 95x60
  - series: kvs_in_flight_limit_bytes{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090"}
    values: 100x60
  - series: up{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090"}
    values: 1x5000
  - series: up{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  - series: kvs_operator_leader{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  alert_rule_test:
  - eval_time: 15m
    alertname: KvsLargeRequestsFillMemory
    exp_alerts:
    - exp_labels:
        instance: 10.0.0.1:9090
        kvsstore: orders
        namespace: shop
        pod: orders-0
        severity: warning
      exp_annotations:
        description: Large requests and responses of shop/orders-0 use more than 90 % of their memory limit. Beyond the limit, requests fail with the error busy.
        runbook_url: https://kvs.aryavarth.io/docs/runbooks.md#kvslargerequestsfillmemory
        summary: Large requests use nearly all the memory reserved for them.
  - eval_time: 15m
    alertname: KvsDown
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsMetricsAbsent
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsStoreUnwatched
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsNotReady
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsNoLeader
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsQuorumAtRisk
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsMemberBehind
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsClocksDiffer
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsLatencyBudgetBurn
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsLatencyBudgetSlowBurn
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsRequestsHang
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsFsyncSlow
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsFsyncVerySlow
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsWriteStalls
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsStoreFailed
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsCorruption
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsInternalErrors
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsReadOnly
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsDataFilesMissing
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsDiskSpaceLow
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsDiskWillFill
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsCompactionFailing
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsCompactionStuck
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsSpaceAmplification
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsPoolSaturated
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsPoolRejectingWork
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsPoolPanics
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsCpuSaturated
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsConnectionsNearLimit
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsConnectionsExhausted
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsAcceptErrors
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsDescriptorsLow
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsAuthFailures
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsRequestsForbidden
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsHandshakesFailing
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsCertificateExpiresSoon
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsCertificateExpires
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsConfigReloadFailed
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsRestarting
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsRestartsOften
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsScrapesFailing
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsVersionSkew
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsOperatorDown
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsOperatorNoLeader
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsOperatorTwoLeaders
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsStoreNotReady
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsStoreDegraded
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsOperatorReconcileErrors
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsOperatorStoresFailing
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsOperatorWatchErrors
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsBackupFailed
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsBackupStoreReplaced
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsBackupLate
    exp_alerts: []
- name: KvsLargeRequestsFillMemory stays quiet
  interval: 1m
  input_series:
  - series: kvs_in_flight_bytes{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090"}
    values: 85x60
  - series: kvs_in_flight_limit_bytes{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090"}
    values: 100x60
  - series: up{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090"}
    values: 1x5000
  - series: up{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  - series: kvs_operator_leader{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  alert_rule_test:
  - eval_time: 15m
    alertname: KvsLargeRequestsFillMemory
    exp_alerts: []
- name: KvsAuthFailures fires
  interval: 1m
  input_series:
  - series: kvs_auth_failures_total{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090"}
    values: 0+60x60
  - series: up{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090"}
    values: 1x5000
  - series: up{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  - series: kvs_operator_leader{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  alert_rule_test:
  - eval_time: 20m
    alertname: KvsAuthFailures
    exp_alerts:
    - exp_labels:
        instance: 10.0.0.1:9090
        kvsstore: orders
        namespace: shop
        pod: orders-0
        severity: warning
      exp_annotations:
        description: shop/orders-0 has refused more than one token every 5 seconds for 10 minutes.
        runbook_url: https://kvs.aryavarth.io/docs/runbooks.md#kvsauthfailures
        summary: A client sends unknown tokens.
  - eval_time: 20m
    alertname: KvsDown
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsMetricsAbsent
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsStoreUnwatched
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsNotReady
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsNoLeader
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsQuorumAtRisk
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsMemberBehind
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsClocksDiffer
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsErrorBudgetBurn
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsErrorBudgetSlowBurn
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsLatencyBudgetBurn
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsLatencyBudgetSlowBurn
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsRequestsHang
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsFsyncSlow
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsFsyncVerySlow
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsWriteStalls
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsStoreFailed
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsCorruption
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsInternalErrors
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsReadOnly
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsDataFilesMissing
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsDiskSpaceLow
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsDiskWillFill
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsCompactionFailing
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsCompactionStuck
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsSpaceAmplification
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsPoolSaturated
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsPoolRejectingWork
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsPoolPanics
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsCpuSaturated
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsConnectionsNearLimit
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsConnectionsExhausted
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsAcceptErrors
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsDescriptorsLow
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsLargeRequestsFillMemory
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsHandshakesFailing
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsCertificateExpiresSoon
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsCertificateExpires
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsConfigReloadFailed
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsRestarting
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsRestartsOften
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsScrapesFailing
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsVersionSkew
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsOperatorDown
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsOperatorNoLeader
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsOperatorTwoLeaders
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsStoreNotReady
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsStoreDegraded
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsOperatorReconcileErrors
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsOperatorStoresFailing
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsOperatorWatchErrors
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsBackupFailed
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsBackupStoreReplaced
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsBackupLate
    exp_alerts: []
- name: KvsAuthFailures stays quiet
  interval: 1m
  input_series:
  - series: kvs_auth_failures_total{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090"}
    values: 0+6x60
  - series: up{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090"}
    values: 1x5000
  - series: up{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  - series: kvs_operator_leader{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  alert_rule_test:
  - eval_time: 20m
    alertname: KvsAuthFailures
    exp_alerts: []
- name: KvsRequestsForbidden fires
  interval: 1m
  input_series:
  - series: kvs_auth_refused_requests_total{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090"}
    values: 0+60x60
  - series: up{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090"}
    values: 1x5000
  - series: up{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  - series: kvs_operator_leader{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  alert_rule_test:
  - eval_time: 20m
    alertname: KvsRequestsForbidden
    exp_alerts:
    - exp_labels:
        instance: 10.0.0.1:9090
        kvsstore: orders
        namespace: shop
        pod: orders-0
        severity: warning
      exp_annotations:
        description: shop/orders-0 has refused more than one request every 5 seconds for 10 minutes because the client has no token or lacks a role.
        runbook_url: https://kvs.aryavarth.io/docs/runbooks.md#kvsrequestsforbidden
        summary: Clients send requests that they have no permission for.
  - eval_time: 20m
    alertname: KvsDown
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsMetricsAbsent
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsStoreUnwatched
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsNotReady
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsNoLeader
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsQuorumAtRisk
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsMemberBehind
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsClocksDiffer
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsErrorBudgetBurn
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsErrorBudgetSlowBurn
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsLatencyBudgetBurn
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsLatencyBudgetSlowBurn
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsRequestsHang
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsFsyncSlow
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsFsyncVerySlow
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsWriteStalls
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsStoreFailed
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsCorruption
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsInternalErrors
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsReadOnly
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsDataFilesMissing
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsDiskSpaceLow
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsDiskWillFill
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsCompactionFailing
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsCompactionStuck
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsSpaceAmplification
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsPoolSaturated
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsPoolRejectingWork
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsPoolPanics
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsCpuSaturated
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsConnectionsNearLimit
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsConnectionsExhausted
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsAcceptErrors
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsDescriptorsLow
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsLargeRequestsFillMemory
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsHandshakesFailing
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsCertificateExpiresSoon
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsCertificateExpires
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsConfigReloadFailed
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsRestarting
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsRestartsOften
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsScrapesFailing
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsVersionSkew
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsOperatorDown
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsOperatorNoLeader
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsOperatorTwoLeaders
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsStoreNotReady
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsStoreDegraded
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsOperatorReconcileErrors
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsOperatorStoresFailing
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsOperatorWatchErrors
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsBackupFailed
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsBackupStoreReplaced
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsBackupLate
    exp_alerts: []
- name: KvsRequestsForbidden stays quiet
  interval: 1m
  input_series:
  - series: kvs_auth_refused_requests_total{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090"}
    values: 0+6x60
  - series: up{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090"}
    values: 1x5000
  - series: up{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  - series: kvs_operator_leader{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  alert_rule_test:
  - eval_time: 20m
    alertname: KvsRequestsForbidden
    exp_alerts: []
- name: KvsHandshakesFailing fires
  interval: 1m
  input_series:
  - series: kvs_tls_handshakes_total{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090",result="error"}
    values: 0+60x60
  - series: kvs_tls_handshakes_total{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090",result="ok"}
    values: 0+50x60
  - series: up{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090"}
    values: 1x5000
  - series: up{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  - series: kvs_operator_leader{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  alert_rule_test:
  - eval_time: 20m
    alertname: KvsHandshakesFailing
    exp_alerts:
    - exp_labels:
        instance: 10.0.0.1:9090
        kvsstore: orders
        namespace: shop
        pod: orders-0
        severity: warning
      exp_annotations:
        description: More TLS handshakes with shop/orders-0 fail than succeed. The server's log has the reason.
        runbook_url: https://kvs.aryavarth.io/docs/runbooks.md#kvshandshakesfailing
        summary: Most TLS handshakes fail.
  - eval_time: 20m
    alertname: KvsDown
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsMetricsAbsent
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsStoreUnwatched
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsNotReady
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsNoLeader
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsQuorumAtRisk
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsMemberBehind
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsClocksDiffer
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsErrorBudgetBurn
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsErrorBudgetSlowBurn
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsLatencyBudgetBurn
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsLatencyBudgetSlowBurn
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsRequestsHang
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsFsyncSlow
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsFsyncVerySlow
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsWriteStalls
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsStoreFailed
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsCorruption
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsInternalErrors
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsReadOnly
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsDataFilesMissing
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsDiskSpaceLow
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsDiskWillFill
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsCompactionFailing
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsCompactionStuck
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsSpaceAmplification
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsPoolSaturated
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsPoolRejectingWork
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsPoolPanics
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsCpuSaturated
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsConnectionsNearLimit
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsConnectionsExhausted
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsAcceptErrors
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsDescriptorsLow
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsLargeRequestsFillMemory
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsAuthFailures
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsRequestsForbidden
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsRestarting
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsRestartsOften
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsScrapesFailing
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsVersionSkew
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsOperatorDown
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsOperatorNoLeader
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsOperatorTwoLeaders
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsStoreNotReady
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsStoreDegraded
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsOperatorReconcileErrors
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsOperatorStoresFailing
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsOperatorWatchErrors
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsBackupFailed
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsBackupStoreReplaced
    exp_alerts: []
  - eval_time: 20m
    alertname: KvsBackupLate
    exp_alerts: []
- name: KvsHandshakesFailing stays quiet
  interval: 1m
  input_series:
  - series: kvs_tls_handshakes_total{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090",result="error"}
    values: 0+60x60
  - series: kvs_tls_handshakes_total{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090",result="ok"}
    values: 0+70x60
  - series: up{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090"}
    values: 1x5000
  - series: up{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  - series: kvs_operator_leader{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  alert_rule_test:
  - eval_time: 20m
    alertname: KvsHandshakesFailing
    exp_alerts: []
- name: KvsCertificateExpiresSoon fires
  interval: 1m
  input_series:
  - series: kvs_tls_certificate_start_timestamp_seconds{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090"}
    values: -6912000x60
  - series: kvs_tls_certificate_expiry_timestamp_seconds{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090"}
    values: 864000x60
  - series: up{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090"}
    values: 1x5000
  - series: up{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  - series: kvs_operator_leader{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  alert_rule_test:
  - eval_time: 30m
    alertname: KvsCertificateExpiresSoon
    exp_alerts:
    - exp_labels:
        instance: 10.0.0.1:9090
        kvsstore: orders
        namespace: shop
        pod: orders-0
        severity: warning
      exp_annotations:
        description: The certificate of shop/orders-0 expires within two weeks. More than 80 % of its lifetime has passed, and it has not been renewed.
        runbook_url: https://kvs.aryavarth.io/docs/runbooks.md#kvscertificateexpiressoon
        summary: A server's certificate expires within two weeks.
  - eval_time: 30m
    alertname: KvsDown
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsMetricsAbsent
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsStoreUnwatched
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsNotReady
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsNoLeader
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsQuorumAtRisk
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsMemberBehind
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsClocksDiffer
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsErrorBudgetBurn
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsErrorBudgetSlowBurn
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsLatencyBudgetBurn
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsLatencyBudgetSlowBurn
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsRequestsHang
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsFsyncSlow
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsFsyncVerySlow
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsWriteStalls
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsStoreFailed
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsCorruption
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsInternalErrors
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsReadOnly
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsDataFilesMissing
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsDiskSpaceLow
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsDiskWillFill
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsCompactionFailing
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsCompactionStuck
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsSpaceAmplification
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsPoolSaturated
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsPoolRejectingWork
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsPoolPanics
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsCpuSaturated
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsConnectionsNearLimit
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsConnectionsExhausted
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsAcceptErrors
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsDescriptorsLow
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsLargeRequestsFillMemory
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsAuthFailures
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsRequestsForbidden
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsRestarting
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsRestartsOften
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsScrapesFailing
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsVersionSkew
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsOperatorDown
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsOperatorNoLeader
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsOperatorTwoLeaders
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsStoreNotReady
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsStoreDegraded
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsOperatorReconcileErrors
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsOperatorStoresFailing
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsOperatorWatchErrors
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsBackupFailed
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsBackupStoreReplaced
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsBackupLate
    exp_alerts: []
- name: KvsCertificateExpiresSoon stays quiet
  interval: 1m
  input_series:
  - series: kvs_tls_certificate_start_timestamp_seconds{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090"}
    values: -6048000x60
  - series: kvs_tls_certificate_expiry_timestamp_seconds{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090"}
    values: 1728000x60
  - series: up{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090"}
    values: 1x5000
  - series: up{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  - series: kvs_operator_leader{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  alert_rule_test:
  - eval_time: 30m
    alertname: KvsCertificateExpiresSoon
    exp_alerts: []
- name: 'KvsCertificateExpiresSoon stays quiet: it is made for a day, and renewed in time'
  interval: 1m
  input_series:
  - series: kvs_tls_certificate_start_timestamp_seconds{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090"}
    values: -50400x60
  - series: kvs_tls_certificate_expiry_timestamp_seconds{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090"}
    values: 36000x60
  - series: up{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090"}
    values: 1x5000
  - series: up{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  - series: kvs_operator_leader{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  alert_rule_test:
  - eval_time: 30m
    alertname: KvsCertificateExpiresSoon
    exp_alerts: []
- name: KvsCertificateExpires fires
  interval: 1m
  input_series:
  - series: kvs_tls_certificate_start_timestamp_seconds{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090"}
    values: -7689600x60
  - series: kvs_tls_certificate_expiry_timestamp_seconds{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090"}
    values: 86400x60
  - series: up{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090"}
    values: 1x5000
  - series: up{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  - series: kvs_operator_leader{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  alert_rule_test:
  - eval_time: 30m
    alertname: KvsCertificateExpires
    exp_alerts:
    - exp_labels:
        instance: 10.0.0.1:9090
        kvsstore: orders
        namespace: shop
        pod: orders-0
        severity: critical
      exp_annotations:
        description: The certificate of shop/orders-0 expires within two days or has expired. Clients refuse an expired certificate.
        runbook_url: https://kvs.aryavarth.io/docs/runbooks.md#kvscertificateexpires
        summary: A server's certificate expires within two days or has expired.
  - eval_time: 30m
    alertname: KvsDown
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsMetricsAbsent
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsStoreUnwatched
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsNotReady
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsNoLeader
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsQuorumAtRisk
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsMemberBehind
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsClocksDiffer
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsErrorBudgetBurn
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsErrorBudgetSlowBurn
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsLatencyBudgetBurn
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsLatencyBudgetSlowBurn
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsRequestsHang
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsFsyncSlow
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsFsyncVerySlow
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsWriteStalls
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsStoreFailed
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsCorruption
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsInternalErrors
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsReadOnly
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsDataFilesMissing
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsDiskSpaceLow
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsDiskWillFill
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsCompactionFailing
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsCompactionStuck
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsSpaceAmplification
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsPoolSaturated
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsPoolRejectingWork
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsPoolPanics
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsCpuSaturated
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsConnectionsNearLimit
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsConnectionsExhausted
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsAcceptErrors
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsDescriptorsLow
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsLargeRequestsFillMemory
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsAuthFailures
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsRequestsForbidden
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsRestarting
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsRestartsOften
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsScrapesFailing
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsVersionSkew
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsOperatorDown
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsOperatorNoLeader
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsOperatorTwoLeaders
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsStoreNotReady
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsStoreDegraded
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsOperatorReconcileErrors
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsOperatorStoresFailing
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsOperatorWatchErrors
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsBackupFailed
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsBackupStoreReplaced
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsBackupLate
    exp_alerts: []
- name: KvsCertificateExpires stays quiet
  interval: 1m
  input_series:
  - series: kvs_tls_certificate_start_timestamp_seconds{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090"}
    values: '0x60'
  - series: kvs_tls_certificate_expiry_timestamp_seconds{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090"}
    values: '0x60'
  - series: up{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090"}
    values: 1x5000
  - series: up{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  - series: kvs_operator_leader{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  alert_rule_test:
  - eval_time: 30m
    alertname: KvsCertificateExpires
    exp_alerts: []
- name: 'KvsCertificateExpires stays quiet: it is made for a day, and renewed in time'
  interval: 1m
  input_series:
  - series: kvs_tls_certificate_start_timestamp_seconds{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090"}
    values: -50400x60
  - series: kvs_tls_certificate_expiry_timestamp_seconds{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090"}
    values: 36000x60
  - series: up{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090"}
    values: 1x5000
  - series: up{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  - series: kvs_operator_leader{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  alert_rule_test:
  - eval_time: 30m
    alertname: KvsCertificateExpires
    exp_alerts: []
- name: KvsConfigReloadFailed fires
  interval: 1m
  input_series:
  - series: kvs_config_last_reload_successful{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090"}
    values: 1x3 0x60
  - series: up{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090"}
    values: 1x5000
  - series: up{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  - series: kvs_operator_leader{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  alert_rule_test:
  - eval_time: 15m
    alertname: KvsConfigReloadFailed
    exp_alerts:
    - exp_labels:
        instance: 10.0.0.1:9090
        kvsstore: orders
        namespace: shop
        pod: orders-0
        severity: warning
      exp_annotations:
        description: shop/orders-0 failed to reload its configuration, certificates or tokens and keeps the previous ones. Its log has the reason.
        runbook_url: https://kvs.aryavarth.io/docs/runbooks.md#kvsconfigreloadfailed
        summary: A server could not reload its configuration.
  - eval_time: 15m
    alertname: KvsDown
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsMetricsAbsent
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsStoreUnwatched
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsNotReady
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsNoLeader
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsQuorumAtRisk
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsMemberBehind
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsClocksDiffer
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsErrorBudgetBurn
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsErrorBudgetSlowBurn
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsLatencyBudgetBurn
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsLatencyBudgetSlowBurn
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsRequestsHang
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsFsyncSlow
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsFsyncVerySlow
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsWriteStalls
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsStoreFailed
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsCorruption
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsInternalErrors
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsReadOnly
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsDataFilesMissing
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsDiskSpaceLow
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsDiskWillFill
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsCompactionFailing
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsCompactionStuck
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsSpaceAmplification
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsPoolSaturated
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsPoolRejectingWork
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsPoolPanics
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsCpuSaturated
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsConnectionsNearLimit
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsConnectionsExhausted
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsAcceptErrors
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsDescriptorsLow
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsLargeRequestsFillMemory
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsAuthFailures
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsRequestsForbidden
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsRestarting
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsRestartsOften
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsScrapesFailing
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsVersionSkew
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsOperatorDown
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsOperatorNoLeader
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsOperatorTwoLeaders
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsStoreNotReady
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsStoreDegraded
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsOperatorReconcileErrors
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsOperatorStoresFailing
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsOperatorWatchErrors
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsBackupFailed
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsBackupStoreReplaced
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsBackupLate
    exp_alerts: []
- name: KvsConfigReloadFailed stays quiet
  interval: 1m
  input_series:
  - series: kvs_config_last_reload_successful{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090"}
    values: 1x10 0x3 1x60
  - series: up{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090"}
    values: 1x5000
  - series: up{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  - series: kvs_operator_leader{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  alert_rule_test:
  - eval_time: 15m
    alertname: KvsConfigReloadFailed
    exp_alerts: []
- name: KvsRestarting fires
  interval: 1m
  input_series:
  - series: process_start_time_seconds{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090"}
    values: 1x3 2x3 3x3 4x30
  - series: up{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090"}
    values: 1x5000
  - series: up{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  - series: kvs_operator_leader{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  alert_rule_test:
  - eval_time: 15m
    alertname: KvsRestarting
    exp_alerts:
    - exp_labels:
        kvsstore: orders
        namespace: shop
        pod: orders-0
        severity: critical
      exp_annotations:
        description: shop/orders-0 has started three times within 15 minutes.
        runbook_url: https://kvs.aryavarth.io/docs/runbooks.md#kvsrestarting
        summary: A server or an operator keeps restarting.
  - eval_time: 15m
    alertname: KvsMetricsAbsent
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsStoreUnwatched
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsNoLeader
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsQuorumAtRisk
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsMemberBehind
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsClocksDiffer
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsLatencyBudgetBurn
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsLatencyBudgetSlowBurn
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsRequestsHang
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsFsyncSlow
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsFsyncVerySlow
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsWriteStalls
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsCorruption
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsInternalErrors
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsReadOnly
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsDataFilesMissing
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsDiskSpaceLow
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsDiskWillFill
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsCompactionFailing
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsCompactionStuck
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsSpaceAmplification
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsPoolSaturated
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsPoolRejectingWork
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsPoolPanics
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsCpuSaturated
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsConnectionsNearLimit
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsConnectionsExhausted
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsAcceptErrors
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsDescriptorsLow
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsLargeRequestsFillMemory
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsAuthFailures
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsRequestsForbidden
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsHandshakesFailing
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsCertificateExpiresSoon
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsCertificateExpires
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsConfigReloadFailed
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsVersionSkew
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsOperatorTwoLeaders
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsStoreDegraded
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsOperatorReconcileErrors
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsOperatorStoresFailing
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsOperatorWatchErrors
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsBackupFailed
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsBackupStoreReplaced
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsBackupLate
    exp_alerts: []
- name: KvsRestarting stays quiet
  interval: 1m
  input_series:
  - series: process_start_time_seconds{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090"}
    values: 1x5 2x30
  - series: up{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090"}
    values: 1x5000
  - series: up{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  - series: kvs_operator_leader{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  alert_rule_test:
  - eval_time: 15m
    alertname: KvsRestarting
    exp_alerts: []
- name: 'KvsRestarting fires: its pod is made anew again and again'
  interval: 1m
  input_series:
  - series: process_start_time_seconds{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090"}
    values: 1x3 _x60
  - series: process_start_time_seconds{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.2:9090"}
    values: _x4 2x3 _x60
  - series: process_start_time_seconds{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.3:9090"}
    values: _x8 3x3 _x60
  - series: process_start_time_seconds{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.4:9090"}
    values: _x12 4x60
  - series: up{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090"}
    values: 1x5000
  - series: up{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  - series: kvs_operator_leader{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  alert_rule_test:
  - eval_time: 15m
    alertname: KvsRestarting
    exp_alerts:
    - exp_labels:
        kvsstore: orders
        namespace: shop
        pod: orders-0
        severity: critical
      exp_annotations:
        description: shop/orders-0 has started three times within 15 minutes.
        runbook_url: https://kvs.aryavarth.io/docs/runbooks.md#kvsrestarting
        summary: A server or an operator keeps restarting.
  - eval_time: 15m
    alertname: KvsMetricsAbsent
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsStoreUnwatched
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsNoLeader
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsQuorumAtRisk
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsMemberBehind
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsClocksDiffer
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsLatencyBudgetBurn
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsLatencyBudgetSlowBurn
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsRequestsHang
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsFsyncSlow
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsFsyncVerySlow
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsWriteStalls
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsCorruption
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsInternalErrors
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsReadOnly
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsDataFilesMissing
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsDiskSpaceLow
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsDiskWillFill
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsCompactionFailing
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsCompactionStuck
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsSpaceAmplification
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsPoolSaturated
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsPoolRejectingWork
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsPoolPanics
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsCpuSaturated
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsConnectionsNearLimit
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsConnectionsExhausted
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsAcceptErrors
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsDescriptorsLow
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsLargeRequestsFillMemory
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsAuthFailures
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsRequestsForbidden
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsHandshakesFailing
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsCertificateExpiresSoon
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsCertificateExpires
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsConfigReloadFailed
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsVersionSkew
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsOperatorTwoLeaders
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsStoreDegraded
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsOperatorReconcileErrors
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsOperatorStoresFailing
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsOperatorWatchErrors
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsBackupFailed
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsBackupStoreReplaced
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsBackupLate
    exp_alerts: []
- name: 'KvsRestarting fires: it has no pod'
  interval: 1m
  input_series:
  - series: process_start_time_seconds{job="kvs-server",instance="a:9090"}
    values: 1x3 2x3 3x3 4x30
  - series: process_start_time_seconds{job="kvs-server",instance="b:9090"}
    values: 1x60
  - series: up{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090"}
    values: 1x5000
  - series: up{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  - series: kvs_operator_leader{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  alert_rule_test:
  - eval_time: 15m
    alertname: KvsRestarting
    exp_alerts:
    - exp_labels:
        instance: a:9090
        severity: critical
      exp_annotations:
        description: a:9090 has started three times within 15 minutes.
        runbook_url: https://kvs.aryavarth.io/docs/runbooks.md#kvsrestarting
        summary: A server or an operator keeps restarting.
  - eval_time: 15m
    alertname: KvsMetricsAbsent
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsStoreUnwatched
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsNoLeader
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsQuorumAtRisk
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsMemberBehind
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsClocksDiffer
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsLatencyBudgetBurn
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsLatencyBudgetSlowBurn
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsRequestsHang
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsFsyncSlow
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsFsyncVerySlow
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsWriteStalls
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsCorruption
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsInternalErrors
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsReadOnly
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsDataFilesMissing
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsDiskSpaceLow
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsDiskWillFill
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsCompactionFailing
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsCompactionStuck
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsSpaceAmplification
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsPoolSaturated
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsPoolRejectingWork
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsPoolPanics
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsCpuSaturated
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsConnectionsNearLimit
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsConnectionsExhausted
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsAcceptErrors
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsDescriptorsLow
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsLargeRequestsFillMemory
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsAuthFailures
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsRequestsForbidden
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsHandshakesFailing
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsCertificateExpiresSoon
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsCertificateExpires
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsConfigReloadFailed
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsVersionSkew
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsOperatorTwoLeaders
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsStoreDegraded
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsOperatorReconcileErrors
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsOperatorStoresFailing
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsOperatorWatchErrors
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsBackupFailed
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsBackupStoreReplaced
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsBackupLate
    exp_alerts: []
- name: 'KvsRestarting stays quiet: servers without pods run beside each other'
  interval: 1m
  input_series:
  - series: process_start_time_seconds{job="kvs-server",instance="a:9090"}
    values: 1x60
  - series: process_start_time_seconds{job="kvs-server",instance="b:9090"}
    values: 1x60
  - series: process_start_time_seconds{job="kvs-server",instance="c:9090"}
    values: 1x60
  - series: process_start_time_seconds{job="kvs-server",instance="d:9090"}
    values: 1x60
  - series: up{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090"}
    values: 1x5000
  - series: up{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  - series: kvs_operator_leader{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  alert_rule_test:
  - eval_time: 15m
    alertname: KvsRestarting
    exp_alerts: []
- name: 'KvsRestarting fires: it is an operator'
  interval: 1m
  input_series:
  - series: process_start_time_seconds{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x3 2x3 3x3 4x30
  - series: up{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090"}
    values: 1x5000
  - series: up{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  - series: kvs_operator_leader{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  alert_rule_test:
  - eval_time: 15m
    alertname: KvsRestarting
    exp_alerts:
    - exp_labels:
        namespace: kvs-system
        pod: kvs-operator-0
        severity: critical
      exp_annotations:
        description: kvs-system/kvs-operator-0 has started three times within 15 minutes.
        runbook_url: https://kvs.aryavarth.io/docs/runbooks.md#kvsrestarting
        summary: A server or an operator keeps restarting.
  - eval_time: 15m
    alertname: KvsMetricsAbsent
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsStoreUnwatched
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsNoLeader
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsQuorumAtRisk
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsMemberBehind
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsClocksDiffer
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsLatencyBudgetBurn
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsLatencyBudgetSlowBurn
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsRequestsHang
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsFsyncSlow
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsFsyncVerySlow
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsWriteStalls
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsCorruption
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsInternalErrors
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsReadOnly
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsDataFilesMissing
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsDiskSpaceLow
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsDiskWillFill
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsCompactionFailing
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsCompactionStuck
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsSpaceAmplification
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsPoolSaturated
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsPoolRejectingWork
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsPoolPanics
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsCpuSaturated
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsConnectionsNearLimit
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsConnectionsExhausted
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsAcceptErrors
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsDescriptorsLow
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsLargeRequestsFillMemory
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsAuthFailures
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsRequestsForbidden
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsHandshakesFailing
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsCertificateExpiresSoon
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsCertificateExpires
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsConfigReloadFailed
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsVersionSkew
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsOperatorTwoLeaders
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsStoreDegraded
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsOperatorReconcileErrors
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsOperatorStoresFailing
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsOperatorWatchErrors
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsBackupFailed
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsBackupStoreReplaced
    exp_alerts: []
  - eval_time: 15m
    alertname: KvsBackupLate
    exp_alerts: []
- name: 'KvsRestarting stays quiet: it is scraped twice, and started twice'
  interval: 1m
  input_series:
  - series: process_start_time_seconds{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090"}
    values: 1x3 2x3 3x60
  - series: process_start_time_seconds{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090",endpoint="admin"}
    values: 1x3 2x3 3x60
  - series: up{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090"}
    values: 1x5000
  - series: up{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  - series: kvs_operator_leader{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  alert_rule_test:
  - eval_time: 15m
    alertname: KvsRestarting
    exp_alerts: []
- name: KvsRestartsOften fires
  interval: 1m
  input_series:
  - series: process_start_time_seconds{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090"}
    values: 1x24 2x24 3x24 4x24 5x24 6x24 7x60
  - series: up{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090"}
    values: 1x5000
  - series: up{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  - series: kvs_operator_leader{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  alert_rule_test:
  - eval_time: 170m
    alertname: KvsRestartsOften
    exp_alerts:
    - exp_labels:
        kvsstore: orders
        namespace: shop
        pod: orders-0
        severity: warning
      exp_annotations:
        description: shop/orders-0 has started six times within 6 hours.
        runbook_url: https://kvs.aryavarth.io/docs/runbooks.md#kvsrestartsoften
        summary: A server or an operator restarts often.
  - eval_time: 170m
    alertname: KvsMetricsAbsent
    exp_alerts: []
  - eval_time: 170m
    alertname: KvsStoreUnwatched
    exp_alerts: []
  - eval_time: 170m
    alertname: KvsNoLeader
    exp_alerts: []
  - eval_time: 170m
    alertname: KvsQuorumAtRisk
    exp_alerts: []
  - eval_time: 170m
    alertname: KvsMemberBehind
    exp_alerts: []
  - eval_time: 170m
    alertname: KvsClocksDiffer
    exp_alerts: []
  - eval_time: 170m
    alertname: KvsLatencyBudgetBurn
    exp_alerts: []
  - eval_time: 170m
    alertname: KvsLatencyBudgetSlowBurn
    exp_alerts: []
  - eval_time: 170m
    alertname: KvsRequestsHang
    exp_alerts: []
  - eval_time: 170m
    alertname: KvsFsyncSlow
    exp_alerts: []
  - eval_time: 170m
    alertname: KvsFsyncVerySlow
    exp_alerts: []
  - eval_time: 170m
    alertname: KvsWriteStalls
    exp_alerts: []
  - eval_time: 170m
    alertname: KvsCorruption
    exp_alerts: []
  - eval_time: 170m
    alertname: KvsInternalErrors
    exp_alerts: []
  - eval_time: 170m
    alertname: KvsReadOnly
    exp_alerts: []
  - eval_time: 170m
    alertname: KvsDataFilesMissing
    exp_alerts: []
  - eval_time: 170m
    alertname: KvsDiskSpaceLow
    exp_alerts: []
  - eval_time: 170m
    alertname: KvsDiskWillFill
    exp_alerts: []
  - eval_time: 170m
    alertname: KvsCompactionFailing
    exp_alerts: []
  - eval_time: 170m
    alertname: KvsCompactionStuck
    exp_alerts: []
  - eval_time: 170m
    alertname: KvsSpaceAmplification
    exp_alerts: []
  - eval_time: 170m
    alertname: KvsPoolSaturated
    exp_alerts: []
  - eval_time: 170m
    alertname: KvsPoolRejectingWork
    exp_alerts: []
  - eval_time: 170m
    alertname: KvsPoolPanics
    exp_alerts: []
  - eval_time: 170m
    alertname: KvsCpuSaturated
    exp_alerts: []
  - eval_time: 170m
    alertname: KvsConnectionsNearLimit
    exp_alerts: []
  - eval_time: 170m
    alertname: KvsConnectionsExhausted
    exp_alerts: []
  - eval_time: 170m
    alertname: KvsAcceptErrors
    exp_alerts: []
  - eval_time: 170m
    alertname: KvsDescriptorsLow
    exp_alerts: []
  - eval_time: 170m
    alertname: KvsLargeRequestsFillMemory
    exp_alerts: []
  - eval_time: 170m
    alertname: KvsAuthFailures
    exp_alerts: []
  - eval_time: 170m
    alertname: KvsRequestsForbidden
    exp_alerts: []
  - eval_time: 170m
    alertname: KvsHandshakesFailing
    exp_alerts: []
  - eval_time: 170m
    alertname: KvsCertificateExpiresSoon
    exp_alerts: []
  - eval_time: 170m
    alertname: KvsCertificateExpires
    exp_alerts: []
  - eval_time: 170m
    alertname: KvsConfigReloadFailed
    exp_alerts: []
  - eval_time: 170m
    alertname: KvsVersionSkew
    exp_alerts: []
  - eval_time: 170m
    alertname: KvsOperatorDown
    exp_alerts: []
  - eval_time: 170m
    alertname: KvsOperatorNoLeader
    exp_alerts: []
  - eval_time: 170m
    alertname: KvsOperatorTwoLeaders
    exp_alerts: []
  - eval_time: 170m
    alertname: KvsStoreDegraded
    exp_alerts: []
  - eval_time: 170m
    alertname: KvsOperatorReconcileErrors
    exp_alerts: []
  - eval_time: 170m
    alertname: KvsOperatorStoresFailing
    exp_alerts: []
  - eval_time: 170m
    alertname: KvsOperatorWatchErrors
    exp_alerts: []
  - eval_time: 170m
    alertname: KvsBackupFailed
    exp_alerts: []
  - eval_time: 170m
    alertname: KvsBackupStoreReplaced
    exp_alerts: []
  - eval_time: 170m
    alertname: KvsBackupLate
    exp_alerts: []
- name: KvsRestartsOften stays quiet
  interval: 1m
  input_series:
  - series: process_start_time_seconds{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090"}
    values: 1x24 2x24 3x24 4x24 5x24 6x90
  - series: up{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090"}
    values: 1x5000
  - series: up{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  - series: kvs_operator_leader{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  alert_rule_test:
  - eval_time: 170m
    alertname: KvsRestartsOften
    exp_alerts: []
- name: KvsScrapesFailing fires
  interval: 1m
  input_series:
  - series: up{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090"}
    values: 1x9 0 1 0 1 0 1 0 1 0 1 0 1 0 1 0 1 0 1 0 1 0 1 0 1 0 1 0 1
  - series: up{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  - series: kvs_operator_leader{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  alert_rule_test:
  - eval_time: 25m
    alertname: KvsScrapesFailing
    exp_alerts:
    - exp_labels:
        instance: 10.0.0.1:9090
        kvsstore: orders
        namespace: shop
        pod: orders-0
        severity: warning
      exp_annotations:
        description: Some scrapes of shop/orders-0 fail, so alerts about it may be late or missing.
        runbook_url: https://kvs.aryavarth.io/docs/runbooks.md#kvsscrapesfailing
        summary: Some scrapes of a server or an operator fail.
  - eval_time: 25m
    alertname: KvsMetricsAbsent
    exp_alerts: []
  - eval_time: 25m
    alertname: KvsStoreUnwatched
    exp_alerts: []
  - eval_time: 25m
    alertname: KvsNoLeader
    exp_alerts: []
  - eval_time: 25m
    alertname: KvsQuorumAtRisk
    exp_alerts: []
  - eval_time: 25m
    alertname: KvsMemberBehind
    exp_alerts: []
  - eval_time: 25m
    alertname: KvsClocksDiffer
    exp_alerts: []
  - eval_time: 25m
    alertname: KvsLatencyBudgetBurn
    exp_alerts: []
  - eval_time: 25m
    alertname: KvsLatencyBudgetSlowBurn
    exp_alerts: []
  - eval_time: 25m
    alertname: KvsFsyncSlow
    exp_alerts: []
  - eval_time: 25m
    alertname: KvsFsyncVerySlow
    exp_alerts: []
  - eval_time: 25m
    alertname: KvsWriteStalls
    exp_alerts: []
  - eval_time: 25m
    alertname: KvsCorruption
    exp_alerts: []
  - eval_time: 25m
    alertname: KvsInternalErrors
    exp_alerts: []
  - eval_time: 25m
    alertname: KvsReadOnly
    exp_alerts: []
  - eval_time: 25m
    alertname: KvsDataFilesMissing
    exp_alerts: []
  - eval_time: 25m
    alertname: KvsDiskSpaceLow
    exp_alerts: []
  - eval_time: 25m
    alertname: KvsDiskWillFill
    exp_alerts: []
  - eval_time: 25m
    alertname: KvsCompactionFailing
    exp_alerts: []
  - eval_time: 25m
    alertname: KvsCompactionStuck
    exp_alerts: []
  - eval_time: 25m
    alertname: KvsSpaceAmplification
    exp_alerts: []
  - eval_time: 25m
    alertname: KvsPoolSaturated
    exp_alerts: []
  - eval_time: 25m
    alertname: KvsPoolRejectingWork
    exp_alerts: []
  - eval_time: 25m
    alertname: KvsPoolPanics
    exp_alerts: []
  - eval_time: 25m
    alertname: KvsConnectionsNearLimit
    exp_alerts: []
  - eval_time: 25m
    alertname: KvsConnectionsExhausted
    exp_alerts: []
  - eval_time: 25m
    alertname: KvsAcceptErrors
    exp_alerts: []
  - eval_time: 25m
    alertname: KvsDescriptorsLow
    exp_alerts: []
  - eval_time: 25m
    alertname: KvsLargeRequestsFillMemory
    exp_alerts: []
  - eval_time: 25m
    alertname: KvsAuthFailures
    exp_alerts: []
  - eval_time: 25m
    alertname: KvsRequestsForbidden
    exp_alerts: []
  - eval_time: 25m
    alertname: KvsHandshakesFailing
    exp_alerts: []
  - eval_time: 25m
    alertname: KvsCertificateExpiresSoon
    exp_alerts: []
  - eval_time: 25m
    alertname: KvsCertificateExpires
    exp_alerts: []
  - eval_time: 25m
    alertname: KvsConfigReloadFailed
    exp_alerts: []
  - eval_time: 25m
    alertname: KvsVersionSkew
    exp_alerts: []
  - eval_time: 25m
    alertname: KvsOperatorDown
    exp_alerts: []
  - eval_time: 25m
    alertname: KvsOperatorNoLeader
    exp_alerts: []
  - eval_time: 25m
    alertname: KvsOperatorTwoLeaders
    exp_alerts: []
  - eval_time: 25m
    alertname: KvsStoreDegraded
    exp_alerts: []
  - eval_time: 25m
    alertname: KvsOperatorReconcileErrors
    exp_alerts: []
  - eval_time: 25m
    alertname: KvsOperatorStoresFailing
    exp_alerts: []
  - eval_time: 25m
    alertname: KvsOperatorWatchErrors
    exp_alerts: []
  - eval_time: 25m
    alertname: KvsBackupFailed
    exp_alerts: []
  - eval_time: 25m
    alertname: KvsBackupStoreReplaced
    exp_alerts: []
  - eval_time: 25m
    alertname: KvsBackupLate
    exp_alerts: []
- name: KvsScrapesFailing stays quiet
  interval: 1m
  input_series:
  - series: up{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090"}
    values: 1x9 0 1 0 1x4 0x3 1x60
  - series: up{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  - series: kvs_operator_leader{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  alert_rule_test:
  - eval_time: 25m
    alertname: KvsScrapesFailing
    exp_alerts: []
- name: KvsVersionSkew fires
  interval: 1m
  input_series:
  - series: kvs_build_info{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090",version="0.1.0"}
    values: 1x200
  - series: kvs_build_info{job="kvs-server",namespace="shop",pod="b-0",version="0.2.0"}
    values: 1x200
  - series: up{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090"}
    values: 1x5000
  - series: up{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  - series: kvs_operator_leader{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  alert_rule_test:
  - eval_time: 80m
    alertname: KvsVersionSkew
    exp_alerts:
    - exp_labels:
        namespace: shop
        severity: warning
      exp_annotations:
        description: An upgrade in the namespace 'shop' has been incomplete for an hour or longer.
        runbook_url: https://kvs.aryavarth.io/docs/runbooks.md#kvsversionskew
        summary: Servers of different versions run in one namespace.
  - eval_time: 80m
    alertname: KvsDown
    exp_alerts: []
  - eval_time: 80m
    alertname: KvsMetricsAbsent
    exp_alerts: []
  - eval_time: 80m
    alertname: KvsStoreUnwatched
    exp_alerts: []
  - eval_time: 80m
    alertname: KvsNotReady
    exp_alerts: []
  - eval_time: 80m
    alertname: KvsNoLeader
    exp_alerts: []
  - eval_time: 80m
    alertname: KvsQuorumAtRisk
    exp_alerts: []
  - eval_time: 80m
    alertname: KvsMemberBehind
    exp_alerts: []
  - eval_time: 80m
    alertname: KvsClocksDiffer
    exp_alerts: []
  - eval_time: 80m
    alertname: KvsErrorBudgetBurn
    exp_alerts: []
  - eval_time: 80m
    alertname: KvsErrorBudgetSlowBurn
    exp_alerts: []
  - eval_time: 80m
    alertname: KvsLatencyBudgetBurn
    exp_alerts: []
  - eval_time: 80m
    alertname: KvsLatencyBudgetSlowBurn
    exp_alerts: []
  - eval_time: 80m
    alertname: KvsRequestsHang
    exp_alerts: []
  - eval_time: 80m
    alertname: KvsFsyncSlow
    exp_alerts: []
  - eval_time: 80m
    alertname: KvsFsyncVerySlow
    exp_alerts: []
  - eval_time: 80m
    alertname: KvsWriteStalls
    exp_alerts: []
  - eval_time: 80m
    alertname: KvsStoreFailed
    exp_alerts: []
  - eval_time: 80m
    alertname: KvsCorruption
    exp_alerts: []
  - eval_time: 80m
    alertname: KvsInternalErrors
    exp_alerts: []
  - eval_time: 80m
    alertname: KvsReadOnly
    exp_alerts: []
  - eval_time: 80m
    alertname: KvsDataFilesMissing
    exp_alerts: []
  - eval_time: 80m
    alertname: KvsDiskSpaceLow
    exp_alerts: []
  - eval_time: 80m
    alertname: KvsDiskWillFill
    exp_alerts: []
  - eval_time: 80m
    alertname: KvsCompactionFailing
    exp_alerts: []
  - eval_time: 80m
    alertname: KvsCompactionStuck
    exp_alerts: []
  - eval_time: 80m
    alertname: KvsSpaceAmplification
    exp_alerts: []
  - eval_time: 80m
    alertname: KvsPoolSaturated
    exp_alerts: []
  - eval_time: 80m
    alertname: KvsPoolRejectingWork
    exp_alerts: []
  - eval_time: 80m
    alertname: KvsPoolPanics
    exp_alerts: []
  - eval_time: 80m
    alertname: KvsCpuSaturated
    exp_alerts: []
  - eval_time: 80m
    alertname: KvsConnectionsNearLimit
    exp_alerts: []
  - eval_time: 80m
    alertname: KvsConnectionsExhausted
    exp_alerts: []
  - eval_time: 80m
    alertname: KvsAcceptErrors
    exp_alerts: []
  - eval_time: 80m
    alertname: KvsDescriptorsLow
    exp_alerts: []
  - eval_time: 80m
    alertname: KvsLargeRequestsFillMemory
    exp_alerts: []
  - eval_time: 80m
    alertname: KvsAuthFailures
    exp_alerts: []
  - eval_time: 80m
    alertname: KvsRequestsForbidden
    exp_alerts: []
  - eval_time: 80m
    alertname: KvsHandshakesFailing
    exp_alerts: []
  - eval_time: 80m
    alertname: KvsCertificateExpiresSoon
    exp_alerts: []
  - eval_time: 80m
    alertname: KvsCertificateExpires
    exp_alerts: []
  - eval_time: 80m
    alertname: KvsConfigReloadFailed
    exp_alerts: []
  - eval_time: 80m
    alertname: KvsRestarting
    exp_alerts: []
  - eval_time: 80m
    alertname: KvsRestartsOften
    exp_alerts: []
  - eval_time: 80m
    alertname: KvsScrapesFailing
    exp_alerts: []
  - eval_time: 80m
    alertname: KvsOperatorDown
    exp_alerts: []
  - eval_time: 80m
    alertname: KvsOperatorNoLeader
    exp_alerts: []
  - eval_time: 80m
    alertname: KvsOperatorTwoLeaders
    exp_alerts: []
  - eval_time: 80m
    alertname: KvsStoreNotReady
    exp_alerts: []
  - eval_time: 80m
    alertname: KvsStoreDegraded
    exp_alerts: []
  - eval_time: 80m
    alertname: KvsOperatorReconcileErrors
    exp_alerts: []
  - eval_time: 80m
    alertname: KvsOperatorStoresFailing
    exp_alerts: []
  - eval_time: 80m
    alertname: KvsOperatorWatchErrors
    exp_alerts: []
  - eval_time: 80m
    alertname: KvsBackupFailed
    exp_alerts: []
  - eval_time: 80m
    alertname: KvsBackupStoreReplaced
    exp_alerts: []
  - eval_time: 80m
    alertname: KvsBackupLate
    exp_alerts: []
- name: KvsVersionSkew stays quiet
  interval: 1m
  input_series:
  - series: kvs_build_info{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090",version="0.1.0"}
    values: 1x50
  - series: kvs_build_info{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090",version="0.2.0"}
    values: _x40 1x200
  - series: up{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090"}
    values: 1x5000
  - series: up{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  - series: kvs_operator_leader{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  alert_rule_test:
  - eval_time: 80m
    alertname: KvsVersionSkew
    exp_alerts: []
- name: KvsOperatorDown fires
  interval: 1m
  input_series:
  - series: up{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: '0x60'
  - series: up{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090"}
    values: 1x5000
  alert_rule_test:
  - eval_time: 10m
    alertname: KvsOperatorDown
    exp_alerts:
    - exp_labels:
        namespace: kvs-system
        severity: critical
      exp_annotations:
        description: All scrapes of the job kvs-operator fail in the namespace 'kvs-system'. Stores keep serving requests, but changes to them are not applied.
        runbook_url: https://kvs.aryavarth.io/docs/runbooks.md#kvsoperatordown
        summary: No operator is running in an installation.
  - eval_time: 10m
    alertname: KvsDown
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsMetricsAbsent
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsStoreUnwatched
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsNotReady
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsNoLeader
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsQuorumAtRisk
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsMemberBehind
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsClocksDiffer
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsErrorBudgetBurn
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsErrorBudgetSlowBurn
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsLatencyBudgetBurn
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsLatencyBudgetSlowBurn
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsRequestsHang
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsFsyncSlow
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsFsyncVerySlow
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsWriteStalls
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsStoreFailed
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsCorruption
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsInternalErrors
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsReadOnly
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsDataFilesMissing
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsDiskSpaceLow
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsDiskWillFill
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsCompactionFailing
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsCompactionStuck
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsSpaceAmplification
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsPoolSaturated
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsPoolRejectingWork
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsPoolPanics
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsCpuSaturated
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsConnectionsNearLimit
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsConnectionsExhausted
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsAcceptErrors
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsDescriptorsLow
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsLargeRequestsFillMemory
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsAuthFailures
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsRequestsForbidden
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsHandshakesFailing
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsCertificateExpiresSoon
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsCertificateExpires
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsConfigReloadFailed
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsRestartsOften
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsScrapesFailing
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsVersionSkew
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsOperatorTwoLeaders
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsStoreNotReady
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsStoreDegraded
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsOperatorReconcileErrors
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsOperatorStoresFailing
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsBackupFailed
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsBackupStoreReplaced
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsBackupLate
    exp_alerts: []
- name: KvsOperatorDown stays quiet
  interval: 1m
  input_series:
  - series: up{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 0x3 1x60
  - series: up{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090"}
    values: 1x5000
  - series: kvs_operator_leader{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  alert_rule_test:
  - eval_time: 10m
    alertname: KvsOperatorDown
    exp_alerts: []
- name: 'KvsOperatorDown fires: the operator of another installation lives'
  interval: 1m
  input_series:
  - series: up{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: '0x60'
  - series: up{job="kvs-operator",namespace="elsewhere",pod="b-1"}
    values: 1x60
  - series: up{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090"}
    values: 1x5000
  alert_rule_test:
  - eval_time: 10m
    alertname: KvsOperatorDown
    exp_alerts:
    - exp_labels:
        namespace: kvs-system
        severity: critical
      exp_annotations:
        description: All scrapes of the job kvs-operator fail in the namespace 'kvs-system'. Stores keep serving requests, but changes to them are not applied.
        runbook_url: https://kvs.aryavarth.io/docs/runbooks.md#kvsoperatordown
        summary: No operator is running in an installation.
  - eval_time: 10m
    alertname: KvsDown
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsMetricsAbsent
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsStoreUnwatched
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsNotReady
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsNoLeader
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsQuorumAtRisk
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsMemberBehind
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsClocksDiffer
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsErrorBudgetBurn
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsErrorBudgetSlowBurn
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsLatencyBudgetBurn
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsLatencyBudgetSlowBurn
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsRequestsHang
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsFsyncSlow
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsFsyncVerySlow
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsWriteStalls
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsStoreFailed
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsCorruption
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsInternalErrors
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsReadOnly
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsDataFilesMissing
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsDiskSpaceLow
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsDiskWillFill
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsCompactionFailing
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsCompactionStuck
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsSpaceAmplification
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsPoolSaturated
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsPoolRejectingWork
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsPoolPanics
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsCpuSaturated
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsConnectionsNearLimit
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsConnectionsExhausted
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsAcceptErrors
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsDescriptorsLow
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsLargeRequestsFillMemory
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsAuthFailures
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsRequestsForbidden
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsHandshakesFailing
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsCertificateExpiresSoon
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsCertificateExpires
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsConfigReloadFailed
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsRestartsOften
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsScrapesFailing
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsVersionSkew
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsOperatorTwoLeaders
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsStoreNotReady
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsStoreDegraded
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsOperatorReconcileErrors
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsOperatorStoresFailing
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsBackupFailed
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsBackupStoreReplaced
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsBackupLate
    exp_alerts: []
- name: 'KvsOperatorDown fires: its pods are gone, and another installation lives'
  interval: 1m
  input_series:
  - series: up{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5 _x60
  - series: kvs_operator_leader{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5 _x60
  - series: up{job="kvs-operator",namespace="elsewhere",pod="b-1"}
    values: 1x60
  - series: up{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090"}
    values: 1x5000
  alert_rule_test:
  - eval_time: 30m
    alertname: KvsOperatorDown
    exp_alerts:
    - exp_labels:
        namespace: kvs-system
        severity: critical
      exp_annotations:
        description: All scrapes of the job kvs-operator fail in the namespace 'kvs-system'. Stores keep serving requests, but changes to them are not applied.
        runbook_url: https://kvs.aryavarth.io/docs/runbooks.md#kvsoperatordown
        summary: No operator is running in an installation.
  - eval_time: 30m
    alertname: KvsDown
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsMetricsAbsent
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsStoreUnwatched
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsNotReady
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsNoLeader
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsQuorumAtRisk
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsMemberBehind
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsClocksDiffer
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsErrorBudgetBurn
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsErrorBudgetSlowBurn
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsLatencyBudgetBurn
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsLatencyBudgetSlowBurn
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsRequestsHang
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsFsyncSlow
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsFsyncVerySlow
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsWriteStalls
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsStoreFailed
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsCorruption
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsInternalErrors
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsReadOnly
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsDataFilesMissing
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsDiskSpaceLow
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsDiskWillFill
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsCompactionFailing
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsCompactionStuck
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsSpaceAmplification
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsPoolSaturated
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsPoolRejectingWork
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsPoolPanics
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsCpuSaturated
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsConnectionsNearLimit
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsConnectionsExhausted
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsAcceptErrors
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsDescriptorsLow
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsLargeRequestsFillMemory
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsAuthFailures
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsRequestsForbidden
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsHandshakesFailing
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsCertificateExpiresSoon
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsCertificateExpires
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsConfigReloadFailed
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsRestartsOften
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsScrapesFailing
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsVersionSkew
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsOperatorTwoLeaders
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsStoreNotReady
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsStoreDegraded
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsOperatorReconcileErrors
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsOperatorStoresFailing
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsBackupFailed
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsBackupStoreReplaced
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsBackupLate
    exp_alerts: []
- name: 'KvsOperatorDown stays quiet: there never was one'
  interval: 1m
  input_series:
  - series: up{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090"}
    values: 1x5000
  alert_rule_test:
  - eval_time: 10m
    alertname: KvsOperatorDown
    exp_alerts: []
- name: 'KvsOperatorDown stays quiet: one of two is down'
  interval: 1m
  input_series:
  - series: up{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: '0x60'
  - series: up{job="kvs-operator",namespace="kvs-system",pod="b-1"}
    values: 1x60
  - series: up{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090"}
    values: 1x5000
  - series: kvs_operator_leader{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  alert_rule_test:
  - eval_time: 10m
    alertname: KvsOperatorDown
    exp_alerts: []
- name: KvsOperatorNoLeader fires
  interval: 1m
  input_series:
  - series: kvs_operator_leader{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: '0x60'
  - series: kvs_operator_leader{job="kvs-operator",namespace="elsewhere",pod="b-1"}
    values: 1x60
  - series: up{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090"}
    values: 1x5000
  - series: up{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  alert_rule_test:
  - eval_time: 10m
    alertname: KvsOperatorNoLeader
    exp_alerts:
    - exp_labels:
        namespace: kvs-system
        severity: critical
      exp_annotations:
        description: No operator in kvs-system holds the lease. Stores keep serving requests, but changes to them are not applied.
        runbook_url: https://kvs.aryavarth.io/docs/runbooks.md#kvsoperatornoleader
        summary: Operators are running without a leader.
  - eval_time: 10m
    alertname: KvsDown
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsMetricsAbsent
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsStoreUnwatched
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsNotReady
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsNoLeader
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsQuorumAtRisk
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsMemberBehind
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsClocksDiffer
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsErrorBudgetBurn
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsErrorBudgetSlowBurn
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsLatencyBudgetBurn
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsLatencyBudgetSlowBurn
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsRequestsHang
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsFsyncSlow
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsFsyncVerySlow
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsWriteStalls
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsStoreFailed
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsCorruption
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsInternalErrors
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsReadOnly
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsDataFilesMissing
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsDiskSpaceLow
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsDiskWillFill
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsCompactionFailing
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsCompactionStuck
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsSpaceAmplification
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsPoolSaturated
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsPoolRejectingWork
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsPoolPanics
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsCpuSaturated
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsConnectionsNearLimit
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsConnectionsExhausted
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsAcceptErrors
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsDescriptorsLow
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsLargeRequestsFillMemory
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsAuthFailures
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsRequestsForbidden
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsHandshakesFailing
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsCertificateExpiresSoon
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsCertificateExpires
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsConfigReloadFailed
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsRestartsOften
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsScrapesFailing
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsVersionSkew
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsOperatorTwoLeaders
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsStoreDegraded
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsBackupFailed
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsBackupStoreReplaced
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsBackupLate
    exp_alerts: []
- name: KvsOperatorNoLeader stays quiet
  interval: 1m
  input_series:
  - series: kvs_operator_leader{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: '0x60'
  - series: kvs_operator_leader{job="kvs-operator",namespace="kvs-system",pod="b-1"}
    values: 1x60
  - series: up{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090"}
    values: 1x5000
  - series: up{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  alert_rule_test:
  - eval_time: 10m
    alertname: KvsOperatorNoLeader
    exp_alerts: []
- name: KvsOperatorTwoLeaders fires
  interval: 1m
  input_series:
  - series: kvs_operator_leader{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x60
  - series: kvs_operator_leader{job="kvs-operator",namespace="kvs-system",pod="b-1"}
    values: 1x60
  - series: up{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090"}
    values: 1x5000
  - series: up{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  alert_rule_test:
  - eval_time: 10m
    alertname: KvsOperatorTwoLeaders
    exp_alerts:
    - exp_labels:
        namespace: kvs-system
        severity: critical
      exp_annotations:
        description: More than one operator in kvs-system reports that it holds the lease. They may overwrite each other's changes.
        runbook_url: https://kvs.aryavarth.io/docs/runbooks.md#kvsoperatortwoleaders
        summary: Two operators act as leader.
  - eval_time: 10m
    alertname: KvsDown
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsMetricsAbsent
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsStoreUnwatched
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsNotReady
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsNoLeader
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsQuorumAtRisk
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsMemberBehind
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsClocksDiffer
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsErrorBudgetBurn
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsErrorBudgetSlowBurn
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsLatencyBudgetBurn
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsLatencyBudgetSlowBurn
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsRequestsHang
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsFsyncSlow
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsFsyncVerySlow
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsWriteStalls
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsStoreFailed
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsCorruption
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsInternalErrors
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsReadOnly
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsDataFilesMissing
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsDiskSpaceLow
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsDiskWillFill
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsCompactionFailing
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsCompactionStuck
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsSpaceAmplification
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsPoolSaturated
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsPoolRejectingWork
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsPoolPanics
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsCpuSaturated
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsConnectionsNearLimit
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsConnectionsExhausted
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsAcceptErrors
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsDescriptorsLow
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsLargeRequestsFillMemory
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsAuthFailures
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsRequestsForbidden
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsHandshakesFailing
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsCertificateExpiresSoon
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsCertificateExpires
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsConfigReloadFailed
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsRestarting
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsRestartsOften
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsScrapesFailing
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsVersionSkew
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsOperatorDown
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsOperatorNoLeader
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsStoreNotReady
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsStoreDegraded
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsOperatorReconcileErrors
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsOperatorStoresFailing
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsOperatorWatchErrors
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsBackupFailed
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsBackupStoreReplaced
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsBackupLate
    exp_alerts: []
- name: KvsOperatorTwoLeaders stays quiet
  interval: 1m
  input_series:
  - series: kvs_operator_leader{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x60
  - series: kvs_operator_leader{job="kvs-operator",namespace="elsewhere",pod="b-1"}
    values: 1x60
  - series: up{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090"}
    values: 1x5000
  - series: up{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  alert_rule_test:
  - eval_time: 10m
    alertname: KvsOperatorTwoLeaders
    exp_alerts: []
- name: 'KvsOperatorTwoLeaders stays quiet: one is scraped twice'
  interval: 1m
  input_series:
  - series: kvs_operator_leader{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x60
  - series: kvs_operator_leader{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090",endpoint="admin"}
    values: 1x60
  - series: up{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090"}
    values: 1x5000
  - series: up{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  alert_rule_test:
  - eval_time: 10m
    alertname: KvsOperatorTwoLeaders
    exp_alerts: []
- name: 'KvsOperatorTwoLeaders stays quiet: each is of another cluster'
  interval: 1m
  input_series:
  - series: kvs_operator_leader{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x60
  - series: kvs_operator_leader{job="kvs-operator",cluster="b",namespace="kvs-system",pod="b-1"}
    values: 1x60
  - series: up{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090"}
    values: 1x5000
  - series: up{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  alert_rule_test:
  - eval_time: 10m
    alertname: KvsOperatorTwoLeaders
    exp_alerts: []
- name: KvsStoreNotReady fires
  interval: 1m
  input_series:
  - series: kvs_operator_store_not_ready_seconds{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090",store_namespace="shop",store="orders"}
    values: 0+60x60
  - series: kvs_operator_store_not_ready_seconds{job="kvs-operator",namespace="kvs-system",pod="b-1",store_namespace="shop",store="orders"}
    values: 0+60x60
  - series: up{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090"}
    values: 1x5000
  - series: up{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  - series: kvs_operator_leader{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  alert_rule_test:
  - eval_time: 14m
    alertname: KvsStoreNotReady
    exp_alerts:
    - exp_labels:
        severity: critical
        store: orders
        store_namespace: shop
      exp_annotations:
        description: shop/orders has not served requests for 10 minutes. Run kubectl describe kvsstore for the reason.
        runbook_url: https://kvs.aryavarth.io/docs/runbooks.md#kvsstorenotready
        summary: A store is unavailable.
  - eval_time: 14m
    alertname: KvsMetricsAbsent
    exp_alerts: []
  - eval_time: 14m
    alertname: KvsStoreUnwatched
    exp_alerts: []
  - eval_time: 14m
    alertname: KvsQuorumAtRisk
    exp_alerts: []
  - eval_time: 14m
    alertname: KvsMemberBehind
    exp_alerts: []
  - eval_time: 14m
    alertname: KvsClocksDiffer
    exp_alerts: []
  - eval_time: 14m
    alertname: KvsErrorBudgetBurn
    exp_alerts: []
  - eval_time: 14m
    alertname: KvsErrorBudgetSlowBurn
    exp_alerts: []
  - eval_time: 14m
    alertname: KvsLatencyBudgetBurn
    exp_alerts: []
  - eval_time: 14m
    alertname: KvsLatencyBudgetSlowBurn
    exp_alerts: []
  - eval_time: 14m
    alertname: KvsRequestsHang
    exp_alerts: []
  - eval_time: 14m
    alertname: KvsFsyncSlow
    exp_alerts: []
  - eval_time: 14m
    alertname: KvsFsyncVerySlow
    exp_alerts: []
  - eval_time: 14m
    alertname: KvsWriteStalls
    exp_alerts: []
  - eval_time: 14m
    alertname: KvsCorruption
    exp_alerts: []
  - eval_time: 14m
    alertname: KvsInternalErrors
    exp_alerts: []
  - eval_time: 14m
    alertname: KvsDiskSpaceLow
    exp_alerts: []
  - eval_time: 14m
    alertname: KvsDiskWillFill
    exp_alerts: []
  - eval_time: 14m
    alertname: KvsCompactionFailing
    exp_alerts: []
  - eval_time: 14m
    alertname: KvsCompactionStuck
    exp_alerts: []
  - eval_time: 14m
    alertname: KvsSpaceAmplification
    exp_alerts: []
  - eval_time: 14m
    alertname: KvsPoolSaturated
    exp_alerts: []
  - eval_time: 14m
    alertname: KvsPoolRejectingWork
    exp_alerts: []
  - eval_time: 14m
    alertname: KvsPoolPanics
    exp_alerts: []
  - eval_time: 14m
    alertname: KvsCpuSaturated
    exp_alerts: []
  - eval_time: 14m
    alertname: KvsConnectionsNearLimit
    exp_alerts: []
  - eval_time: 14m
    alertname: KvsConnectionsExhausted
    exp_alerts: []
  - eval_time: 14m
    alertname: KvsAcceptErrors
    exp_alerts: []
  - eval_time: 14m
    alertname: KvsDescriptorsLow
    exp_alerts: []
  - eval_time: 14m
    alertname: KvsLargeRequestsFillMemory
    exp_alerts: []
  - eval_time: 14m
    alertname: KvsAuthFailures
    exp_alerts: []
  - eval_time: 14m
    alertname: KvsRequestsForbidden
    exp_alerts: []
  - eval_time: 14m
    alertname: KvsHandshakesFailing
    exp_alerts: []
  - eval_time: 14m
    alertname: KvsCertificateExpiresSoon
    exp_alerts: []
  - eval_time: 14m
    alertname: KvsCertificateExpires
    exp_alerts: []
  - eval_time: 14m
    alertname: KvsConfigReloadFailed
    exp_alerts: []
  - eval_time: 14m
    alertname: KvsVersionSkew
    exp_alerts: []
  - eval_time: 14m
    alertname: KvsOperatorDown
    exp_alerts: []
  - eval_time: 14m
    alertname: KvsOperatorTwoLeaders
    exp_alerts: []
  - eval_time: 14m
    alertname: KvsOperatorWatchErrors
    exp_alerts: []
  - eval_time: 14m
    alertname: KvsBackupFailed
    exp_alerts: []
  - eval_time: 14m
    alertname: KvsBackupStoreReplaced
    exp_alerts: []
  - eval_time: 14m
    alertname: KvsBackupLate
    exp_alerts: []
- name: KvsStoreNotReady stays quiet
  interval: 1m
  input_series:
  - series: kvs_operator_store_not_ready_seconds{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090",store_namespace="shop",store="orders"}
    values: 0 60 120 180 240 300 360 420 480 540 600 _x60
  - series: kvs_operator_stores{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090",state="hibernated"}
    values: 1x60
  - series: kvs_operator_stores{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090",state="paused"}
    values: 1x60
  - series: up{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090"}
    values: 1x5000
  - series: up{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  - series: kvs_operator_leader{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  alert_rule_test:
  - eval_time: 14m
    alertname: KvsStoreNotReady
    exp_alerts: []
- name: 'KvsStoreNotReady stays quiet: stores roll one after another'
  interval: 1m
  input_series:
  - series: kvs_operator_stores{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090",state="not_ready"}
    values: 1x60
  - series: kvs_operator_store_not_ready_seconds{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090",store="a"}
    values: 0+60x8 _x60
  - series: kvs_operator_store_not_ready_seconds{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090",store="b"}
    values: _x9 0+60x8 _x60
  - series: kvs_operator_store_not_ready_seconds{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090",store="c"}
    values: _x18 0+60x8 _x60
  - series: up{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090"}
    values: 1x5000
  - series: up{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  - series: kvs_operator_leader{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  alert_rule_test:
  - eval_time: 30m
    alertname: KvsStoreNotReady
    exp_alerts: []
- name: KvsStoreDegraded fires
  interval: 1m
  input_series:
  - series: kvs_operator_stores{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090",state="degraded"}
    values: 0x5 1x60
  - series: up{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090"}
    values: 1x5000
  - series: up{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  - series: kvs_operator_leader{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  alert_rule_test:
  - eval_time: 30m
    alertname: KvsStoreDegraded
    exp_alerts:
    - exp_labels:
        namespace: kvs-system
        severity: warning
      exp_annotations:
        description: The operator in kvs-system can't apply a part of a store's spec. Run kubectl get kvsstores -A to find the store.
        runbook_url: https://kvs.aryavarth.io/docs/runbooks.md#kvsstoredegraded
        summary: A store serves requests but differs from its spec.
  - eval_time: 30m
    alertname: KvsDown
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsMetricsAbsent
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsStoreUnwatched
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsNotReady
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsClocksDiffer
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsErrorBudgetBurn
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsErrorBudgetSlowBurn
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsLatencyBudgetBurn
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsLatencyBudgetSlowBurn
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsRequestsHang
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsFsyncSlow
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsFsyncVerySlow
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsWriteStalls
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsStoreFailed
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsCorruption
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsInternalErrors
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsCompactionFailing
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsCompactionStuck
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsSpaceAmplification
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsPoolSaturated
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsPoolRejectingWork
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsPoolPanics
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsCpuSaturated
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsConnectionsNearLimit
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsConnectionsExhausted
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsAcceptErrors
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsDescriptorsLow
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsLargeRequestsFillMemory
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsAuthFailures
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsRequestsForbidden
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsHandshakesFailing
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsCertificateExpiresSoon
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsCertificateExpires
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsConfigReloadFailed
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsRestarting
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsRestartsOften
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsScrapesFailing
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsVersionSkew
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsOperatorDown
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsOperatorNoLeader
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsOperatorTwoLeaders
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsOperatorWatchErrors
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsBackupFailed
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsBackupStoreReplaced
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsBackupLate
    exp_alerts: []
- name: KvsStoreDegraded stays quiet
  interval: 1m
  input_series:
  - series: kvs_operator_stores{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090",state="degraded"}
    values: 0x5 2x13 0x60
  - series: up{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090"}
    values: 1x5000
  - series: up{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  - series: kvs_operator_leader{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  alert_rule_test:
  - eval_time: 30m
    alertname: KvsStoreDegraded
    exp_alerts: []
- name: KvsOperatorReconcileErrors fires
  interval: 1m
  input_series:
  - series: kvs_operator_reconcile_errors_total{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090",reason="forbidden"}
    values: 0+2x60
  - series: up{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090"}
    values: 1x5000
  - series: up{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  - series: kvs_operator_leader{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  alert_rule_test:
  - eval_time: 30m
    alertname: KvsOperatorReconcileErrors
    exp_alerts:
    - exp_labels:
        namespace: kvs-system
        pod: kvs-operator-0
        severity: warning
      exp_annotations:
        description: Reconciles of the operator kvs-system/kvs-operator-0 keep failing. Its log and the conditions of the stores have the reason.
        runbook_url: https://kvs.aryavarth.io/docs/runbooks.md#kvsoperatorreconcileerrors
        summary: Reconciles of an operator keep failing.
  - eval_time: 30m
    alertname: KvsDown
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsMetricsAbsent
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsStoreUnwatched
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsNotReady
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsNoLeader
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsQuorumAtRisk
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsMemberBehind
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsClocksDiffer
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsErrorBudgetBurn
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsErrorBudgetSlowBurn
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsLatencyBudgetBurn
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsLatencyBudgetSlowBurn
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsRequestsHang
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsFsyncSlow
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsFsyncVerySlow
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsWriteStalls
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsStoreFailed
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsCorruption
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsInternalErrors
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsReadOnly
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsDataFilesMissing
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsDiskSpaceLow
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsDiskWillFill
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsCompactionFailing
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsCompactionStuck
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsSpaceAmplification
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsPoolSaturated
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsPoolRejectingWork
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsPoolPanics
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsCpuSaturated
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsConnectionsNearLimit
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsConnectionsExhausted
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsAcceptErrors
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsDescriptorsLow
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsLargeRequestsFillMemory
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsAuthFailures
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsRequestsForbidden
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsHandshakesFailing
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsCertificateExpiresSoon
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsCertificateExpires
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsConfigReloadFailed
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsRestarting
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsRestartsOften
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsScrapesFailing
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsVersionSkew
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsOperatorDown
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsOperatorTwoLeaders
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsBackupStoreReplaced
    exp_alerts: []
- name: KvsOperatorReconcileErrors stays quiet
  interval: 1m
  input_series:
  - series: kvs_operator_reconcile_errors_total{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090",reason="conflict"}
    values: 0+2x60
  - series: up{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090"}
    values: 1x5000
  - series: up{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  - series: kvs_operator_leader{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  alert_rule_test:
  - eval_time: 30m
    alertname: KvsOperatorReconcileErrors
    exp_alerts: []
- name: KvsOperatorStoresFailing fires
  interval: 1m
  input_series:
  - series: kvs_operator_objects_in_backoff{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x60
  - series: up{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090"}
    values: 1x5000
  - series: up{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  - series: kvs_operator_leader{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  alert_rule_test:
  - eval_time: 30m
    alertname: KvsOperatorStoresFailing
    exp_alerts:
    - exp_labels:
        namespace: kvs-system
        pod: kvs-operator-0
        severity: warning
      exp_annotations:
        description: The operator kvs-system/kvs-operator-0 keeps retrying resources that it can't reconcile. Run kubectl get kvsstores,kvsbackups,kvsbackupschedules -A to find them.
        runbook_url: https://kvs.aryavarth.io/docs/runbooks.md#kvsoperatorstoresfailing
        summary: The operator can't reconcile a resource.
  - eval_time: 30m
    alertname: KvsDown
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsMetricsAbsent
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsStoreUnwatched
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsNotReady
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsNoLeader
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsQuorumAtRisk
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsMemberBehind
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsClocksDiffer
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsErrorBudgetBurn
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsErrorBudgetSlowBurn
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsLatencyBudgetBurn
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsLatencyBudgetSlowBurn
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsRequestsHang
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsFsyncSlow
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsFsyncVerySlow
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsWriteStalls
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsStoreFailed
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsCorruption
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsInternalErrors
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsReadOnly
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsDataFilesMissing
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsDiskSpaceLow
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsDiskWillFill
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsCompactionFailing
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsCompactionStuck
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsSpaceAmplification
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsPoolSaturated
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsPoolRejectingWork
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsPoolPanics
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsCpuSaturated
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsConnectionsNearLimit
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsConnectionsExhausted
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsAcceptErrors
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsDescriptorsLow
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsLargeRequestsFillMemory
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsAuthFailures
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsRequestsForbidden
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsHandshakesFailing
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsCertificateExpiresSoon
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsCertificateExpires
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsConfigReloadFailed
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsRestarting
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsRestartsOften
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsScrapesFailing
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsVersionSkew
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsOperatorDown
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsOperatorTwoLeaders
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsOperatorWatchErrors
    exp_alerts: []
  - eval_time: 30m
    alertname: KvsBackupStoreReplaced
    exp_alerts: []
- name: KvsOperatorStoresFailing stays quiet
  interval: 1m
  input_series:
  - series: kvs_operator_objects_in_backoff{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5 0x3 1x5 0x60
  - series: up{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090"}
    values: 1x5000
  - series: up{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  - series: kvs_operator_leader{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  alert_rule_test:
  - eval_time: 30m
    alertname: KvsOperatorStoresFailing
    exp_alerts: []
- name: KvsOperatorWatchErrors fires
  interval: 1m
  input_series:
  - series: kvs_operator_watch_errors_total{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090",kind="Pod"}
    values: 0x4 2+2x60
  - series: up{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090"}
    values: 1x5000
  - series: up{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  - series: kvs_operator_leader{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  alert_rule_test:
  - eval_time: 40m
    alertname: KvsOperatorWatchErrors
    exp_alerts:
    - exp_labels:
        namespace: kvs-system
        pod: kvs-operator-0
        severity: warning
      exp_annotations:
        description: Watches of the operator kvs-system/kvs-operator-0 have kept failing for 15 minutes. Its log has the kinds of resources and the reason.
        runbook_url: https://kvs.aryavarth.io/docs/runbooks.md#kvsoperatorwatcherrors
        summary: The operator does not receive changes from the API server.
  - eval_time: 40m
    alertname: KvsDown
    exp_alerts: []
  - eval_time: 40m
    alertname: KvsMetricsAbsent
    exp_alerts: []
  - eval_time: 40m
    alertname: KvsStoreUnwatched
    exp_alerts: []
  - eval_time: 40m
    alertname: KvsNotReady
    exp_alerts: []
  - eval_time: 40m
    alertname: KvsNoLeader
    exp_alerts: []
  - eval_time: 40m
    alertname: KvsQuorumAtRisk
    exp_alerts: []
  - eval_time: 40m
    alertname: KvsMemberBehind
    exp_alerts: []
  - eval_time: 40m
    alertname: KvsClocksDiffer
    exp_alerts: []
  - eval_time: 40m
    alertname: KvsErrorBudgetBurn
    exp_alerts: []
  - eval_time: 40m
    alertname: KvsErrorBudgetSlowBurn
    exp_alerts: []
  - eval_time: 40m
    alertname: KvsLatencyBudgetBurn
    exp_alerts: []
  - eval_time: 40m
    alertname: KvsLatencyBudgetSlowBurn
    exp_alerts: []
  - eval_time: 40m
    alertname: KvsRequestsHang
    exp_alerts: []
  - eval_time: 40m
    alertname: KvsFsyncSlow
    exp_alerts: []
  - eval_time: 40m
    alertname: KvsFsyncVerySlow
    exp_alerts: []
  - eval_time: 40m
    alertname: KvsWriteStalls
    exp_alerts: []
  - eval_time: 40m
    alertname: KvsStoreFailed
    exp_alerts: []
  - eval_time: 40m
    alertname: KvsCorruption
    exp_alerts: []
  - eval_time: 40m
    alertname: KvsInternalErrors
    exp_alerts: []
  - eval_time: 40m
    alertname: KvsReadOnly
    exp_alerts: []
  - eval_time: 40m
    alertname: KvsDataFilesMissing
    exp_alerts: []
  - eval_time: 40m
    alertname: KvsDiskSpaceLow
    exp_alerts: []
  - eval_time: 40m
    alertname: KvsDiskWillFill
    exp_alerts: []
  - eval_time: 40m
    alertname: KvsCompactionFailing
    exp_alerts: []
  - eval_time: 40m
    alertname: KvsCompactionStuck
    exp_alerts: []
  - eval_time: 40m
    alertname: KvsSpaceAmplification
    exp_alerts: []
  - eval_time: 40m
    alertname: KvsPoolSaturated
    exp_alerts: []
  - eval_time: 40m
    alertname: KvsPoolRejectingWork
    exp_alerts: []
  - eval_time: 40m
    alertname: KvsPoolPanics
    exp_alerts: []
  - eval_time: 40m
    alertname: KvsCpuSaturated
    exp_alerts: []
  - eval_time: 40m
    alertname: KvsConnectionsNearLimit
    exp_alerts: []
  - eval_time: 40m
    alertname: KvsConnectionsExhausted
    exp_alerts: []
  - eval_time: 40m
    alertname: KvsAcceptErrors
    exp_alerts: []
  - eval_time: 40m
    alertname: KvsDescriptorsLow
    exp_alerts: []
  - eval_time: 40m
    alertname: KvsLargeRequestsFillMemory
    exp_alerts: []
  - eval_time: 40m
    alertname: KvsAuthFailures
    exp_alerts: []
  - eval_time: 40m
    alertname: KvsRequestsForbidden
    exp_alerts: []
  - eval_time: 40m
    alertname: KvsHandshakesFailing
    exp_alerts: []
  - eval_time: 40m
    alertname: KvsCertificateExpiresSoon
    exp_alerts: []
  - eval_time: 40m
    alertname: KvsCertificateExpires
    exp_alerts: []
  - eval_time: 40m
    alertname: KvsConfigReloadFailed
    exp_alerts: []
  - eval_time: 40m
    alertname: KvsRestarting
    exp_alerts: []
  - eval_time: 40m
    alertname: KvsRestartsOften
    exp_alerts: []
  - eval_time: 40m
    alertname: KvsScrapesFailing
    exp_alerts: []
  - eval_time: 40m
    alertname: KvsVersionSkew
    exp_alerts: []
  - eval_time: 40m
    alertname: KvsOperatorTwoLeaders
    exp_alerts: []
  - eval_time: 40m
    alertname: KvsStoreNotReady
    exp_alerts: []
  - eval_time: 40m
    alertname: KvsStoreDegraded
    exp_alerts: []
  - eval_time: 40m
    alertname: KvsOperatorStoresFailing
    exp_alerts: []
  - eval_time: 40m
    alertname: KvsBackupFailed
    exp_alerts: []
  - eval_time: 40m
    alertname: KvsBackupStoreReplaced
    exp_alerts: []
  - eval_time: 40m
    alertname: KvsBackupLate
    exp_alerts: []
- name: KvsOperatorWatchErrors stays quiet
  interval: 1m
  input_series:
  - series: kvs_operator_watch_errors_total{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090",kind="Pod"}
    values: 0x4 2 5 7x60
  - series: up{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090"}
    values: 1x5000
  - series: up{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  - series: kvs_operator_leader{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  alert_rule_test:
  - eval_time: 20m
    alertname: KvsOperatorWatchErrors
    exp_alerts: []
- name: 'KvsOperatorWatchErrors stays quiet: the API server starts anew each half an hour'
  interval: 1m
  input_series:
  - series: kvs_operator_watch_errors_total{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090",kind="Pod"}
    values: 0x9 5 9x29 14 18x29
  - series: up{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090"}
    values: 1x5000
  - series: up{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  - series: kvs_operator_leader{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  alert_rule_test:
  - eval_time: 55m
    alertname: KvsOperatorWatchErrors
    exp_alerts: []
- name: KvsBackupFailed fires
  interval: 1m
  input_series:
  - series: kvs_operator_backups{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090",state="failed"}
    values: 0x3 1x60
  - series: kvs_operator_backups{job="kvs-operator",namespace="kvs-system",pod="b-1",state="failed"}
    values: 0x3 1x60
  - series: up{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090"}
    values: 1x5000
  - series: up{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  - series: kvs_operator_leader{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  alert_rule_test:
  - eval_time: 10m
    alertname: KvsBackupFailed
    exp_alerts:
    - exp_labels:
        namespace: kvs-system
        severity: warning
      exp_annotations:
        description: A KvsBackup managed by the operator in kvs-system has failed. Run kubectl get kvsbackups -A to find it and the reason.
        runbook_url: https://kvs.aryavarth.io/docs/runbooks.md#kvsbackupfailed
        summary: A backup failed, and the store has no newer complete backup.
  - eval_time: 10m
    alertname: KvsDown
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsMetricsAbsent
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsStoreUnwatched
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsNotReady
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsNoLeader
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsQuorumAtRisk
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsMemberBehind
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsClocksDiffer
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsErrorBudgetBurn
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsErrorBudgetSlowBurn
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsLatencyBudgetBurn
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsLatencyBudgetSlowBurn
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsRequestsHang
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsFsyncSlow
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsFsyncVerySlow
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsWriteStalls
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsStoreFailed
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsCorruption
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsInternalErrors
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsReadOnly
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsDataFilesMissing
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsDiskSpaceLow
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsDiskWillFill
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsCompactionFailing
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsCompactionStuck
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsSpaceAmplification
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsPoolSaturated
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsPoolRejectingWork
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsPoolPanics
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsCpuSaturated
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsConnectionsNearLimit
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsConnectionsExhausted
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsAcceptErrors
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsDescriptorsLow
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsLargeRequestsFillMemory
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsAuthFailures
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsRequestsForbidden
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsHandshakesFailing
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsCertificateExpiresSoon
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsCertificateExpires
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsConfigReloadFailed
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsRestarting
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsRestartsOften
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsScrapesFailing
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsVersionSkew
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsOperatorDown
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsOperatorNoLeader
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsOperatorTwoLeaders
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsStoreNotReady
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsStoreDegraded
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsOperatorWatchErrors
    exp_alerts: []
- name: KvsBackupFailed stays quiet
  interval: 1m
  input_series:
  - series: kvs_operator_backups{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090",state="failed"}
    values: 1x5 0x60
  - series: kvs_operator_backups{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090",state="superseded"}
    values: 0x5 1x60
  - series: kvs_operator_backups{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090",state="running"}
    values: 3x60
  - series: up{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090"}
    values: 1x5000
  - series: up{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  - series: kvs_operator_leader{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  alert_rule_test:
  - eval_time: 10m
    alertname: KvsBackupFailed
    exp_alerts: []
- name: KvsBackupStoreReplaced fires
  interval: 1m
  input_series:
  - series: kvs_operator_backups{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090",state="former_store"}
    values: 0x3 7x60
  - series: up{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090"}
    values: 1x5000
  - series: up{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  - series: kvs_operator_leader{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  alert_rule_test:
  - eval_time: 10m
    alertname: KvsBackupStoreReplaced
    exp_alerts:
    - exp_labels:
        namespace: kvs-system
        severity: warning
      exp_annotations:
        description: A KvsBackupSchedule managed by the operator in kvs-system keeps backups with another storeId. Run kubectl describe kvsbackupschedules -A to find them.
        runbook_url: https://kvs.aryavarth.io/docs/runbooks.md#kvsbackupstorereplaced
        summary: A store was lost, replaced or restored, and backups of the former store are kept.
  - eval_time: 10m
    alertname: KvsDown
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsMetricsAbsent
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsStoreUnwatched
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsNotReady
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsNoLeader
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsQuorumAtRisk
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsMemberBehind
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsClocksDiffer
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsErrorBudgetBurn
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsErrorBudgetSlowBurn
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsLatencyBudgetBurn
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsLatencyBudgetSlowBurn
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsRequestsHang
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsFsyncSlow
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsFsyncVerySlow
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsWriteStalls
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsStoreFailed
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsCorruption
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsInternalErrors
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsReadOnly
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsDataFilesMissing
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsDiskSpaceLow
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsDiskWillFill
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsCompactionFailing
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsCompactionStuck
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsSpaceAmplification
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsPoolSaturated
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsPoolRejectingWork
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsPoolPanics
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsCpuSaturated
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsConnectionsNearLimit
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsConnectionsExhausted
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsAcceptErrors
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsDescriptorsLow
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsLargeRequestsFillMemory
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsAuthFailures
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsRequestsForbidden
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsHandshakesFailing
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsCertificateExpiresSoon
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsCertificateExpires
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsConfigReloadFailed
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsRestarting
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsRestartsOften
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsScrapesFailing
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsVersionSkew
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsOperatorDown
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsOperatorNoLeader
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsOperatorTwoLeaders
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsStoreNotReady
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsStoreDegraded
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsOperatorReconcileErrors
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsOperatorStoresFailing
    exp_alerts: []
  - eval_time: 10m
    alertname: KvsOperatorWatchErrors
    exp_alerts: []
- name: KvsBackupStoreReplaced stays quiet
  interval: 1m
  input_series:
  - series: kvs_operator_backups{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090",state="former_store"}
    values: '0x60'
  - series: kvs_operator_backups{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090",state="complete"}
    values: 7x60
  - series: up{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090"}
    values: 1x5000
  - series: up{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  - series: kvs_operator_leader{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  alert_rule_test:
  - eval_time: 10m
    alertname: KvsBackupStoreReplaced
    exp_alerts: []
- name: KvsBackupLate fires
  interval: 1m
  input_series:
  - series: kvs_operator_backup_schedules{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090",state="late"}
    values: 0x5 1x100
  - series: up{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090"}
    values: 1x5000
  - series: up{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  - series: kvs_operator_leader{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  alert_rule_test:
  - eval_time: 70m
    alertname: KvsBackupLate
    exp_alerts:
    - exp_labels:
        namespace: kvs-system
        severity: warning
      exp_annotations:
        description: A KvsBackupSchedule managed by the operator in kvs-system has missed two scheduled times, or its schedule is invalid. Run kubectl get kvsbackupschedules -A to find it.
        runbook_url: https://kvs.aryavarth.io/docs/runbooks.md#kvsbackuplate
        summary: The last complete backup of a store is older than its schedule allows.
  - eval_time: 70m
    alertname: KvsDown
    exp_alerts: []
  - eval_time: 70m
    alertname: KvsMetricsAbsent
    exp_alerts: []
  - eval_time: 70m
    alertname: KvsStoreUnwatched
    exp_alerts: []
  - eval_time: 70m
    alertname: KvsNotReady
    exp_alerts: []
  - eval_time: 70m
    alertname: KvsNoLeader
    exp_alerts: []
  - eval_time: 70m
    alertname: KvsQuorumAtRisk
    exp_alerts: []
  - eval_time: 70m
    alertname: KvsMemberBehind
    exp_alerts: []
  - eval_time: 70m
    alertname: KvsClocksDiffer
    exp_alerts: []
  - eval_time: 70m
    alertname: KvsErrorBudgetBurn
    exp_alerts: []
  - eval_time: 70m
    alertname: KvsErrorBudgetSlowBurn
    exp_alerts: []
  - eval_time: 70m
    alertname: KvsLatencyBudgetBurn
    exp_alerts: []
  - eval_time: 70m
    alertname: KvsLatencyBudgetSlowBurn
    exp_alerts: []
  - eval_time: 70m
    alertname: KvsRequestsHang
    exp_alerts: []
  - eval_time: 70m
    alertname: KvsFsyncSlow
    exp_alerts: []
  - eval_time: 70m
    alertname: KvsFsyncVerySlow
    exp_alerts: []
  - eval_time: 70m
    alertname: KvsWriteStalls
    exp_alerts: []
  - eval_time: 70m
    alertname: KvsStoreFailed
    exp_alerts: []
  - eval_time: 70m
    alertname: KvsCorruption
    exp_alerts: []
  - eval_time: 70m
    alertname: KvsInternalErrors
    exp_alerts: []
  - eval_time: 70m
    alertname: KvsReadOnly
    exp_alerts: []
  - eval_time: 70m
    alertname: KvsDataFilesMissing
    exp_alerts: []
  - eval_time: 70m
    alertname: KvsDiskSpaceLow
    exp_alerts: []
  - eval_time: 70m
    alertname: KvsDiskWillFill
    exp_alerts: []
  - eval_time: 70m
    alertname: KvsCompactionFailing
    exp_alerts: []
  - eval_time: 70m
    alertname: KvsCompactionStuck
    exp_alerts: []
  - eval_time: 70m
    alertname: KvsSpaceAmplification
    exp_alerts: []
  - eval_time: 70m
    alertname: KvsPoolSaturated
    exp_alerts: []
  - eval_time: 70m
    alertname: KvsPoolRejectingWork
    exp_alerts: []
  - eval_time: 70m
    alertname: KvsPoolPanics
    exp_alerts: []
  - eval_time: 70m
    alertname: KvsCpuSaturated
    exp_alerts: []
  - eval_time: 70m
    alertname: KvsConnectionsNearLimit
    exp_alerts: []
  - eval_time: 70m
    alertname: KvsConnectionsExhausted
    exp_alerts: []
  - eval_time: 70m
    alertname: KvsAcceptErrors
    exp_alerts: []
  - eval_time: 70m
    alertname: KvsDescriptorsLow
    exp_alerts: []
  - eval_time: 70m
    alertname: KvsLargeRequestsFillMemory
    exp_alerts: []
  - eval_time: 70m
    alertname: KvsAuthFailures
    exp_alerts: []
  - eval_time: 70m
    alertname: KvsRequestsForbidden
    exp_alerts: []
  - eval_time: 70m
    alertname: KvsHandshakesFailing
    exp_alerts: []
  - eval_time: 70m
    alertname: KvsCertificateExpiresSoon
    exp_alerts: []
  - eval_time: 70m
    alertname: KvsCertificateExpires
    exp_alerts: []
  - eval_time: 70m
    alertname: KvsConfigReloadFailed
    exp_alerts: []
  - eval_time: 70m
    alertname: KvsRestarting
    exp_alerts: []
  - eval_time: 70m
    alertname: KvsRestartsOften
    exp_alerts: []
  - eval_time: 70m
    alertname: KvsScrapesFailing
    exp_alerts: []
  - eval_time: 70m
    alertname: KvsVersionSkew
    exp_alerts: []
  - eval_time: 70m
    alertname: KvsOperatorDown
    exp_alerts: []
  - eval_time: 70m
    alertname: KvsOperatorNoLeader
    exp_alerts: []
  - eval_time: 70m
    alertname: KvsOperatorTwoLeaders
    exp_alerts: []
  - eval_time: 70m
    alertname: KvsStoreNotReady
    exp_alerts: []
  - eval_time: 70m
    alertname: KvsStoreDegraded
    exp_alerts: []
  - eval_time: 70m
    alertname: KvsOperatorWatchErrors
    exp_alerts: []
- name: KvsBackupLate stays quiet
  interval: 1m
  input_series:
  - series: kvs_operator_backup_schedules{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090",state="late"}
    values: 0x5 1x30 0x100
  - series: kvs_operator_backup_schedules{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090",state="suspended"}
    values: 1x100
  - series: up{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090"}
    values: 1x5000
  - series: up{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  - series: kvs_operator_leader{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  alert_rule_test:
  - eval_time: 70m
    alertname: KvsBackupLate
    exp_alerts: []
- name: 'KvsBackupLate fires: a schedule can''t be understood'
  interval: 1m
  input_series:
  - series: kvs_operator_backup_schedules{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090",state="refused"}
    values: 0x5 1x100
  - series: up{job="kvs-server",namespace="shop",kvsstore="orders",pod="orders-0",instance="10.0.0.1:9090"}
    values: 1x5000
  - series: up{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  - series: kvs_operator_leader{job="kvs-operator",namespace="kvs-system",pod="kvs-operator-0",instance="10.0.0.2:9090"}
    values: 1x5000
  alert_rule_test:
  - eval_time: 70m
    alertname: KvsBackupLate
    exp_alerts:
    - exp_labels:
        namespace: kvs-system
        severity: warning
      exp_annotations:
        description: A KvsBackupSchedule managed by the operator in kvs-system has missed two scheduled times, or its schedule is invalid. Run kubectl get kvsbackupschedules -A to find it.
        runbook_url: https://kvs.aryavarth.io/docs/runbooks.md#kvsbackuplate
        summary: The last complete backup of a store is older than its schedule allows.
  - eval_time: 70m
    alertname: KvsDown
    exp_alerts: []
  - eval_time: 70m
    alertname: KvsMetricsAbsent
    exp_alerts: []
  - eval_time: 70m
    alertname: KvsStoreUnwatched
    exp_alerts: []
  - eval_time: 70m
    alertname: KvsNotReady
    exp_alerts: []
  - eval_time: 70m
    alertname: KvsNoLeader
    exp_alerts: []
  - eval_time: 70m
    alertname: KvsQuorumAtRisk
    exp_alerts: []
  - eval_time: 70m
    alertname: KvsMemberBehind
    exp_alerts: []
  - eval_time: 70m
    alertname: KvsClocksDiffer
    exp_alerts: []
  - eval_time: 70m
    alertname: KvsErrorBudgetBurn
    exp_alerts: []
  - eval_time: 70m
    alertname: KvsErrorBudgetSlowBurn
    exp_alerts: []
  - eval_time: 70m
    alertname: KvsLatencyBudgetBurn
    exp_alerts: []
  - eval_time: 70m
    alertname: KvsLatencyBudgetSlowBurn
    exp_alerts: []
  - eval_time: 70m
    alertname: KvsRequestsHang
    exp_alerts: []
  - eval_time: 70m
    alertname: KvsFsyncSlow
    exp_alerts: []
  - eval_time: 70m
    alertname: KvsFsyncVerySlow
    exp_alerts: []
  - eval_time: 70m
    alertname: KvsWriteStalls
    exp_alerts: []
  - eval_time: 70m
    alertname: KvsStoreFailed
    exp_alerts: []
  - eval_time: 70m
    alertname: KvsCorruption
    exp_alerts: []
  - eval_time: 70m
    alertname: KvsInternalErrors
    exp_alerts: []
  - eval_time: 70m
    alertname: KvsReadOnly
    exp_alerts: []
  - eval_time: 70m
    alertname: KvsDataFilesMissing
    exp_alerts: []
  - eval_time: 70m
    alertname: KvsDiskSpaceLow
    exp_alerts: []
  - eval_time: 70m
    alertname: KvsDiskWillFill
    exp_alerts: []
  - eval_time: 70m
    alertname: KvsCompactionFailing
    exp_alerts: []
  - eval_time: 70m
    alertname: KvsCompactionStuck
    exp_alerts: []
  - eval_time: 70m
    alertname: KvsSpaceAmplification
    exp_alerts: []
  - eval_time: 70m
    alertname: KvsPoolSaturated
    exp_alerts: []
  - eval_time: 70m
    alertname: KvsPoolRejectingWork
    exp_alerts: []
  - eval_time: 70m
    alertname: KvsPoolPanics
    exp_alerts: []
  - eval_time: 70m
    alertname: KvsCpuSaturated
    exp_alerts: []
  - eval_time: 70m
    alertname: KvsConnectionsNearLimit
    exp_alerts: []
  - eval_time: 70m
    alertname: KvsConnectionsExhausted
    exp_alerts: []
  - eval_time: 70m
    alertname: KvsAcceptErrors
    exp_alerts: []
  - eval_time: 70m
    alertname: KvsDescriptorsLow
    exp_alerts: []
  - eval_time: 70m
    alertname: KvsLargeRequestsFillMemory
    exp_alerts: []
  - eval_time: 70m
    alertname: KvsAuthFailures
    exp_alerts: []
  - eval_time: 70m
    alertname: KvsRequestsForbidden
    exp_alerts: []
  - eval_time: 70m
    alertname: KvsHandshakesFailing
    exp_alerts: []
  - eval_time: 70m
    alertname: KvsCertificateExpiresSoon
    exp_alerts: []
  - eval_time: 70m
    alertname: KvsCertificateExpires
    exp_alerts: []
  - eval_time: 70m
    alertname: KvsConfigReloadFailed
    exp_alerts: []
  - eval_time: 70m
    alertname: KvsRestarting
    exp_alerts: []
  - eval_time: 70m
    alertname: KvsRestartsOften
    exp_alerts: []
  - eval_time: 70m
    alertname: KvsScrapesFailing
    exp_alerts: []
  - eval_time: 70m
    alertname: KvsVersionSkew
    exp_alerts: []
  - eval_time: 70m
    alertname: KvsOperatorDown
    exp_alerts: []
  - eval_time: 70m
    alertname: KvsOperatorNoLeader
    exp_alerts: []
  - eval_time: 70m
    alertname: KvsOperatorTwoLeaders
    exp_alerts: []
  - eval_time: 70m
    alertname: KvsStoreNotReady
    exp_alerts: []
  - eval_time: 70m
    alertname: KvsStoreDegraded
    exp_alerts: []
  - eval_time: 70m
    alertname: KvsOperatorWatchErrors
    exp_alerts: []
