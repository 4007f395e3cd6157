# A nightly backup of the store `orders` to a separate volume, which keeps the last seven backups, and a store that is
# restored from a backup. docs/reference/backups.md explains it.
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: orders-backups
spec:
  accessModes: [ReadWriteOnce]
  resources:
    requests:
      storage: 1Gi
---
apiVersion: kvs.aryavarth.io/v1alpha1
kind: KvsBackupSchedule
metadata:
  name: orders-nightly
spec:
  storeRef:
    name: orders
  target:
    persistentVolumeClaim:
      claimName: orders-backups
  schedule: 0 2 * * *
  timeZone: Asia/Kolkata
  keep:
    last: 7
---
# A single backup.
apiVersion: kvs.aryavarth.io/v1alpha1
kind: KvsBackup
metadata:
  name: orders-before-the-move
spec:
  storeRef:
    name: orders
  target:
    persistentVolumeClaim:
      claimName: orders-backups
---
apiVersion: kvs.aryavarth.io/v1alpha1
kind: KvsStore
metadata:
  name: orders-restored
spec:
  bootstrap:
    backupRef:
      name: orders-before-the-move
