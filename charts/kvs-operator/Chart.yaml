apiVersion: v2
name: kvs-operator
description: The operator of Aryavarth KVS, a persistent key-value store that runs as a Kubernetes-native service
type: application
version: 0.10.0
appVersion: "0.10.0"
# The CRD of KvsStore uses selectable fields, which Kubernetes enables by default since 1.31.
kubeVersion: ">=1.31.0-0"
keywords: [key-value, database, operator, log-structured, rust]
maintainers:
  - {name: Aryavarth}
# charts/check compares the annotations with the chart's resources.
annotations:
  artifacthub.io/category: database
  artifacthub.io/license: Apache-2.0
  artifacthub.io/operator: "true"
  artifacthub.io/operatorCapabilities: Seamless Upgrades
  artifacthub.io/prerelease: "true"
  artifacthub.io/images: |
    - name: kvs-operator
      image: localhost/aryavarth/kvs-operator:0.10.0
    - name: kvs-server
      image: localhost/aryavarth/kvs-server:0.10.0
  artifacthub.io/crds: |
    - kind: KvsStore
      version: v1alpha1
      name: kvsstores.kvs.aryavarth.io
      displayName: Key-value store
      description: A persistent key-value store with a storage engine, a thread pool and a volume
    - kind: KvsBackup
      version: v1alpha1
      name: kvsbackups.kvs.aryavarth.io
      displayName: Backup
      description: A backup of a store on a volume
    - kind: KvsBackupSchedule
      version: v1alpha1
      name: kvsbackupschedules.kvs.aryavarth.io
      displayName: Backup schedule
      description: Regular backups of a store, of which the latest ones are kept
  artifacthub.io/crdsExamples: |
    - apiVersion: kvs.aryavarth.io/v1alpha1
      kind: KvsStore
      metadata: {name: quickstart}
      spec:
        engine: kvs
        threadPool: {strategy: inline}
        storage: {size: 64Mi}
    - apiVersion: kvs.aryavarth.io/v1alpha1
      kind: KvsBackup
      metadata: {name: quickstart-before-the-move}
      spec:
        storeRef: {name: quickstart}
        target: {persistentVolumeClaim: {claimName: backups}}
    - apiVersion: kvs.aryavarth.io/v1alpha1
      kind: KvsBackupSchedule
      metadata: {name: quickstart-nightly}
      spec:
        storeRef: {name: quickstart}
        target: {persistentVolumeClaim: {claimName: backups}}
        schedule: 0 2 * * *
        timeZone: Asia/Kolkata
        keep: {last: 7}
