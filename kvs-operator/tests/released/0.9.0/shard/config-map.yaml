apiVersion: v1
data:
  config.yaml: |
    addr: 0.0.0.0:4000
    adminAddr: 0.0.0.0:9090
    engine: kvs
    dataDir: /var/lib/kvs/data
    pool: inline
    store: shop/orders-s1
    terminationLog: /dev/termination-log
    log:
      level: info
      format: auto
  shard.yaml: |
    addr: 0.0.0.0:4000
    adminAddr: 0.0.0.0:9090
    engine: kvs
    dataDir: /var/lib/kvs/data
    pool: inline
    store: shop/orders-s1
    terminationLog: /dev/termination-log
    shards:
      number: 1
      secretFile: /etc/kvs-shards/key
    log:
      level: info
      format: auto
kind: ConfigMap
metadata:
  annotations:
    kvs.aryavarth.io/applied-hash: 0222b51f0146f8bf
  labels:
    app.kubernetes.io/component: server
    app.kubernetes.io/instance: orders-s1
    app.kubernetes.io/managed-by: kvs-operator
    app.kubernetes.io/name: kvs-store
    app.kubernetes.io/part-of: aryavarth-kvs
  name: orders-s1-config
  namespace: shop
  ownerReferences:
  - apiVersion: kvs.aryavarth.io/v1alpha1
    blockOwnerDeletion: false
    controller: true
    kind: KvsStore
    name: orders-s1
    uid: 11111111-2222-3333-4444-555555555555
