apiVersion: v1
data:
  d01ff7ac0b4381da.config.yaml: |
    addr: 0.0.0.0:4000
    adminAddr: 0.0.0.0:9090
    engine: kvs
    dataDir: /var/lib/kvs/data
    pool: rayon
    threads: 8
    sync: interval
    syncIntervalMs: 100
    compactionThresholdBytes: 8388608
    store: shop/orders
    terminationLog: /dev/termination-log
    log:
      level: debug
      format: text
kind: ConfigMap
metadata:
  annotations:
    kvs.aryavarth.io/applied-hash: b154398046526e90
  labels:
    app.kubernetes.io/component: server
    app.kubernetes.io/instance: orders
    app.kubernetes.io/managed-by: kvs-operator
    app.kubernetes.io/name: kvs-store
    app.kubernetes.io/part-of: aryavarth-kvs
  name: orders-config
  namespace: shop
  ownerReferences:
  - apiVersion: kvs.aryavarth.io/v1alpha1
    blockOwnerDeletion: false
    controller: true
    kind: KvsStore
    name: orders
    uid: 11111111-2222-3333-4444-555555555555
