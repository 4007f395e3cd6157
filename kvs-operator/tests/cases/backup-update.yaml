# The API server's validation of a changed KvsBackup. The format is that of update.yaml.
- {title: nothing changes, before: &monday {storeRef: {name: orders}, target: {persistentVolumeClaim: {claimName: backups}}}, spec: *monday, accept: true}
- title: another store
  before: *monday
  spec: {storeRef: {name: invoices}, target: {persistentVolumeClaim: {claimName: backups}}}
  reject: a KvsBackup is one run and can't be changed; create another one
- title: another volume
  before: *monday
  spec: {storeRef: {name: orders}, target: {persistentVolumeClaim: {claimName: elsewhere}}}
  reject: a KvsBackup is one run and can't be changed; create another one
- title: a directory is added
  before: *monday
  spec: {storeRef: {name: orders}, target: {persistentVolumeClaim: {claimName: backups, path: orders}}}
  reject: a KvsBackup is one run and can't be changed; create another one
- title: backups to replace are added
  before: *monday
  spec: {storeRef: {name: orders}, target: {persistentVolumeClaim: {claimName: backups}}, replaces: [sunday]}
  reject: a KvsBackup is one run and can't be changed; create another one
