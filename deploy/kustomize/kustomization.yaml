# Tells kustomize which fields of a KvsStore, a KvsBackup and a KvsBackupSchedule name other objects, so that namePrefix,
# nameSuffix and the hashes of secretGenerator reach them. List this directory under `components`.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
configurations: [references.yaml]
