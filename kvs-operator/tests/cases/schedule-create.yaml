# The API server's validation of a new KvsBackupSchedule. The format is that of create.yaml.
- {title: each night, spec: {storeRef: {name: orders}, target: {persistentVolumeClaim: {claimName: backups}}, schedule: 0 2 * * *}, accept: true}
- title: every field
  spec: {storeRef: {name: orders}, target: {persistentVolumeClaim: {claimName: backups, path: orders}}, schedule: "*/15 0-6,22 1 jan-mar mon", timeZone: Asia/Kolkata, concurrencyPolicy: Forbid, keep: {last: 1000}, suspend: true}
  accept: true
- title: a name that is too long for its backups
  name: a-name-of-36-characters-is-one-longer
  spec: {storeRef: {name: orders}, target: {persistentVolumeClaim: {claimName: backups}}, schedule: 0 2 * * *}
  reject: metadata.name must be at most 35 characters, because the names of its backups are made from it
- title: a name with a dot
  name: each.night
  spec: {storeRef: {name: orders}, target: {persistentVolumeClaim: {claimName: backups}}, schedule: 0 2 * * *}
  reject: metadata.name must hold only a-z, 0-9 and '-'
- {title: no schedule, spec: {storeRef: {name: orders}, target: {persistentVolumeClaim: {claimName: backups}}}, reject: schedule, by: schema}
- {title: a schedule that is too short, spec: {storeRef: {name: orders}, target: {persistentVolumeClaim: {claimName: backups}}, schedule: 0 2}, reject: schedule, by: schema}
- {title: no backup is kept, spec: {storeRef: {name: orders}, target: {persistentVolumeClaim: {claimName: backups}}, schedule: 0 2 * * *, keep: {last: 0}}, reject: last, by: schema}
- {title: concurrent backups, spec: {storeRef: {name: orders}, target: {persistentVolumeClaim: {claimName: backups}}, schedule: 0 2 * * *, concurrencyPolicy: Allow}, reject: concurrencyPolicy, by: schema}
- {title: a macro and a bucket, spec: {storeRef: {name: orders}, target: {objectStorage: {bucket: shop, credentialsSecretRef: {name: keys}}}, schedule: "@daily"}, accept: true}
