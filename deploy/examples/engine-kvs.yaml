# Engine kvs, the default: an append-only log of JSON records with an index in memory. With these settings, a power
# failure may lose 50 ms of acknowledged writes, and a compaction starts when 4 MiB are reclaimable.
apiVersion: kvs.aryavarth.io/v1alpha1
kind: KvsStore
metadata:
  name: engine-kvs
spec:
  engine: kvs
  engineConfig:
    compactionThreshold: 4Mi
    syncPolicy:
      mode: interval
      intervalMilliseconds: 50
  storage:
    size: 64Mi
