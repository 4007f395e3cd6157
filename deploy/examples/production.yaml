# A store for data that you can't afford to lose. Copy it, and name your bucket, your queues and your cache.
# docs/production.md has the steps, and the ways back.
apiVersion: kvs.aryavarth.io/v1alpha1
kind: KvsStore
metadata:
  name: orders
  labels:
    app.kubernetes.io/part-of: shop
spec:
  # The store survives the loss of any one member, and of its node.
  replicas: 3
  # Every write goes to a bucket outside the cluster, so that you can restore any second.
  # After a lost namespace, this manifest brings the store back with its data.
  archive:
    keep: 7d
    target:
      objectStorage:
        bucket: shop-backups
        # For Amazon S3, set region instead.
        endpoint: https://s3.example
        credentialsSecretRef:
          name: s3-keys
  # Refuses FLUSHALL, FLUSHDB and clear.
  allowFlush: false
  # Applications find the token and their URL in the Secret orders-token.
  auth:
    mode: Token
    generateToken: true
  # With cert-manager, replace secretName by issuerRef: {name: ISSUER}.
  tls:
    mode: Server
    secretName: orders-tls
  # Only the operator and the namespace of your Prometheus reach the admin port.
  networkPolicy:
    monitoring:
      - namespaceSelector:
          matchLabels:
            kubernetes.io/metadata.name: monitoring
  # Prometheus gets the depth of these queues.
  queues: ["queue:default"]
  # Only these keys are ever evicted. Without maxDataBytes, they would make the volumes grow to growUpTo.
  cache:
    prefixes: ["cache:"]
    maxDataBytes: 2Gi
  storage:
    size: 10Gi
    # Needs a StorageClass with allowVolumeExpansion.
    growUpTo: 50Gi
    retentionPolicy:
      # Deleting the store keeps its PVCs. Deleting the namespace does not.
      whenDeleted: Retain
  engineConfig:
    compactionThreshold: 64Mi
  resources:
    requests:
      cpu: 500m
      memory: 256Mi
    limits:
      memory: 1Gi
