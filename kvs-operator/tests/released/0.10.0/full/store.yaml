apiVersion: kvs.aryavarth.io/v1alpha1
kind: KvsStore
metadata:
  name: orders
spec:
  engine: kvs
  engineConfig:
    compactionThreshold: 8Mi
    syncPolicy: {mode: interval, intervalMilliseconds: 100}
  threadPool: {strategy: rayon, size: 8}
  replicas: 1
  image: registry.example/kvs-server:0.1.0@sha256:0000000000000000000000000000000000000000000000000000000000000000
  imagePullPolicy: Always
  imagePullSecrets: [{name: registry}]
  storage:
    size: 20Gi
    storageClassName: fast
    retentionPolicy: {whenDeleted: Delete}
  resources:
    requests: {cpu: 500m, memory: 512Mi}
    limits: {cpu: 2, memory: 1Gi}
  auth: {mode: None}
  tls: {mode: Disabled}
  service:
    type: LoadBalancer
    annotations: {example.com/internal: "true"}
  logging: {level: debug, format: text}
