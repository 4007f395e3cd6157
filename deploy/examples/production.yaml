# A larger store. docs/production.md explains its size.
apiVersion: kvs.aryavarth.io/v1alpha1
kind: KvsStore
metadata:
  name: orders
  labels:
    app.kubernetes.io/part-of: shop
spec:
  engine: kvs
  engineConfig:
    compactionThreshold: 64Mi
    syncPolicy:
      mode: always
  # The store survives the loss of any one member, and of its node.
  replicas: 3
  storage:
    # The volume can be expanded later if its StorageClass allows that.
    size: 10Gi
    retentionPolicy:
      # Deleting the store keeps its data, and a new store of the same name adopts it.
      whenDeleted: Retain
  resources:
    requests:
      cpu: 500m
      memory: 256Mi
    limits:
      memory: 1Gi
  service:
    type: ClusterIP
  logging:
    level: info
    format: json
