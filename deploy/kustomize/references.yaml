# For each kind of object, the fields of our resources that hold its name.
nameReference:
  - kind: Secret
    fieldSpecs:
      - {group: kvs.aryavarth.io, kind: KvsStore, path: spec/auth/tokenSecretRef/name}
      - {group: kvs.aryavarth.io, kind: KvsStore, path: spec/tls/secretName}
      - {group: kvs.aryavarth.io, kind: KvsStore, path: spec/imagePullSecrets/name}
      - {group: kvs.aryavarth.io, kind: KvsStore, path: spec/podTemplate/spec/volumes/secret/secretName}
      - {group: kvs.aryavarth.io, kind: KvsStore, path: spec/podTemplate/spec/containers/env/valueFrom/secretKeyRef/name}
      - {group: kvs.aryavarth.io, kind: KvsStore, path: spec/podTemplate/spec/containers/envFrom/secretRef/name}
      - {group: kvs.aryavarth.io, kind: KvsStore, path: spec/podTemplate/spec/initContainers/env/valueFrom/secretKeyRef/name}
      - {group: kvs.aryavarth.io, kind: KvsStore, path: spec/podTemplate/spec/initContainers/envFrom/secretRef/name}
      - {group: kvs.aryavarth.io, kind: KvsStore, path: spec/bootstrap/objectStorage/credentialsSecretRef/name}
      - {group: kvs.aryavarth.io, kind: KvsStore, path: spec/archive/target/objectStorage/credentialsSecretRef/name}
      - {group: kvs.aryavarth.io, kind: KvsBackup, path: spec/target/objectStorage/credentialsSecretRef/name}
      - {group: kvs.aryavarth.io, kind: KvsBackupSchedule, path: spec/target/objectStorage/credentialsSecretRef/name}
      - {group: kvs.aryavarth.io, kind: KvsStore, path: spec/bootstrap/objectStorage/caSecretRef/name}
      - {group: kvs.aryavarth.io, kind: KvsStore, path: spec/archive/target/objectStorage/caSecretRef/name}
      - {group: kvs.aryavarth.io, kind: KvsBackup, path: spec/target/objectStorage/caSecretRef/name}
      - {group: kvs.aryavarth.io, kind: KvsBackupSchedule, path: spec/target/objectStorage/caSecretRef/name}
  - kind: ConfigMap
    fieldSpecs:
      - {group: kvs.aryavarth.io, kind: KvsStore, path: spec/podTemplate/spec/volumes/configMap/name}
      - {group: kvs.aryavarth.io, kind: KvsStore, path: spec/podTemplate/spec/containers/env/valueFrom/configMapKeyRef/name}
      - {group: kvs.aryavarth.io, kind: KvsStore, path: spec/podTemplate/spec/containers/envFrom/configMapRef/name}
      - {group: kvs.aryavarth.io, kind: KvsStore, path: spec/podTemplate/spec/initContainers/env/valueFrom/configMapKeyRef/name}
      - {group: kvs.aryavarth.io, kind: KvsStore, path: spec/podTemplate/spec/initContainers/envFrom/configMapRef/name}
  - kind: ServiceAccount
    fieldSpecs:
      - {group: kvs.aryavarth.io, kind: KvsStore, path: spec/podTemplate/spec/serviceAccountName}
      - {group: kvs.aryavarth.io, kind: KvsStore, path: spec/bootstrap/objectStorage/serviceAccountName}
      - {group: kvs.aryavarth.io, kind: KvsStore, path: spec/archive/target/objectStorage/serviceAccountName}
      - {group: kvs.aryavarth.io, kind: KvsBackup, path: spec/target/objectStorage/serviceAccountName}
      - {group: kvs.aryavarth.io, kind: KvsBackupSchedule, path: spec/target/objectStorage/serviceAccountName}
  - kind: PersistentVolumeClaim
    fieldSpecs:
      - {group: kvs.aryavarth.io, kind: KvsStore, path: spec/bootstrap/persistentVolumeClaim/claimName}
      - {group: kvs.aryavarth.io, kind: KvsStore, path: spec/archive/target/persistentVolumeClaim/claimName}
      - {group: kvs.aryavarth.io, kind: KvsStore, path: spec/podTemplate/spec/volumes/persistentVolumeClaim/claimName}
      - {group: kvs.aryavarth.io, kind: KvsBackup, path: spec/target/persistentVolumeClaim/claimName}
      - {group: kvs.aryavarth.io, kind: KvsBackupSchedule, path: spec/target/persistentVolumeClaim/claimName}
  - kind: StorageClass
    group: storage.k8s.io
    fieldSpecs:
      - {group: kvs.aryavarth.io, kind: KvsStore, path: spec/storage/storageClassName}
  - kind: PriorityClass
    group: scheduling.k8s.io
    fieldSpecs:
      - {group: kvs.aryavarth.io, kind: KvsStore, path: spec/scheduling/priorityClassName}
  - kind: Issuer
    group: cert-manager.io
    fieldSpecs:
      - {group: kvs.aryavarth.io, kind: KvsStore, path: spec/tls/issuerRef/name}
  - kind: ClusterIssuer
    group: cert-manager.io
    fieldSpecs:
      - {group: kvs.aryavarth.io, kind: KvsStore, path: spec/tls/issuerRef/name}
  - kind: KvsStore
    group: kvs.aryavarth.io
    fieldSpecs:
      - {group: kvs.aryavarth.io, kind: KvsBackup, path: spec/storeRef/name}
      - {group: kvs.aryavarth.io, kind: KvsBackupSchedule, path: spec/storeRef/name}
  - kind: KvsBackup
    group: kvs.aryavarth.io
    fieldSpecs:
      - {group: kvs.aryavarth.io, kind: KvsStore, path: spec/bootstrap/backupRef/name}
