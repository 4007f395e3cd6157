{{- if ne (.Values.crds).enabled false }}
# Made by deploy/generate; change its source instead.
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  {{- if ne (.Values.crds).keep false }}
  annotations:
    helm.sh/resource-policy: keep
  {{- end }}
  labels:
    app.kubernetes.io/name: kvs-operator
    app.kubernetes.io/part-of: aryavarth-kvs
  name: kvsstores.kvs.aryavarth.io
spec:
  group: kvs.aryavarth.io
  names:
    categories:
    - aryavarth
    kind: KvsStore
    plural: kvsstores
    shortNames:
    - kvs
    singular: kvsstore
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .spec.engine
      name: Engine
      type: string
    - jsonPath: .spec.threadPool.strategy
      name: Pool
      type: string
    - jsonPath: .spec.replicas
      name: Desired
      type: integer
    - jsonPath: .status.readyReplicas
      name: Ready
      type: integer
    - jsonPath: .status.conditions[?(@.type=="Ready")].reason
      name: Status
      type: string
    - jsonPath: .spec.shards
      name: Shards
      priority: 1
      type: integer
    - jsonPath: .status.conditions[?(@.type=="Progressing")].reason
      name: Progress
      priority: 1
      type: string
    - jsonPath: .status.storage.capacity
      name: Storage
      priority: 1
      type: string
    - jsonPath: .status.version
      name: Version
      priority: 1
      type: string
    - jsonPath: .status.conditions[?(@.type=="Ready")].message
      name: Message
      priority: 1
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    - jsonPath: .status.conditions[?(@.type=="Archiving")].reason
      name: Archive
      type: string
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: A persistent key-value store served by kvs-server and managed by the Aryavarth KVS operator.
        properties:
          spec:
            description: Desired state of the KvsStore. All fields are optional.
            properties:
              allowFlush:
                description: If false, the servers refuse FLUSHALL, FLUSHDB and clear for all clients. A change restarts the server.
                type: boolean
              archive:
                description: |-
                  Archive of all writes, from which the store can be restored to any second. Adding or removing the field
                  restarts the servers once.
                properties:
                  keep:
                    description: |-
                      How far back a restore must be possible, in minutes (min), hours (h), days (d) or weeks (w), such as 36h.
                      Defaults to 7d.
                    maxLength: 32
                    type: string
                    x-kubernetes-validations:
                    - message: keep must be a number from 1 to 9999 with the unit min (minutes), h (hours), d (days) or w (weeks), such as 36h, 30d or 2w
                      rule: self.matches('^[1-9][0-9]{0,3}(min|[mhdw])$')
                    - message: keep has the ambiguous unit m; write min for minutes, such as 3min, or days for months, such as 90d
                      optionalOldSelf: true
                      rule: '!self.endsWith(''m'') || oldSelf == optional.of(self)'
                  restoreIfEmpty:
                    description: |-
                      Whether a store without volumes first restores latest from this archive. Defaults to true. The store then starts
                      empty only if the archive is empty, and otherwise waits and says why. spec.bootstrap takes precedence. A change
                      restarts no pod.
                    type: boolean
                  target:
                    description: |-
                      Where the archive is written to. A bucket can also hold the store's backups. A PVC with ReadWriteOnce can't,
                      because the archiver keeps it mounted.
                    properties:
                      objectStorage:
                        description: A bucket.
                        properties:
                          bucket:
                            description: Name of an existing bucket, without s3://. With Azure, the name of a container.
                            maxLength: 255
                            minLength: 1
                            type: string
                          caSecretRef:
                            description: The CA certificates (PEM) of an endpoint whose certificate no public CA has signed.
                            properties:
                              key:
                                description: Key in the data of the Secret.
                                maxLength: 253
                                minLength: 1
                                pattern: ^[-._a-zA-Z0-9]+$
                                type: string
                                x-kubernetes-validations:
                                - message: key needs a value such as token or ca.crt
                                  rule: self.matches(r'^[-._a-zA-Z0-9]+$')
                              name:
                                description: Name of the Secret.
                                maxLength: 253
                                minLength: 1
                                pattern: ^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$
                                type: string
                                x-kubernetes-validations:
                                - message: name needs a value such as orders, in the same namespace
                                  rule: self.matches(r'^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$')
                            required:
                            - key
                            - name
                            type: object
                          credentialsSecretRef:
                            description: |-
                              A Secret with the keys AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, and optionally AWS_SESSION_TOKEN. With Azure,
                              it has AZURE_STORAGE_ACCOUNT_KEY instead, and with Google GOOGLE_SERVICE_ACCOUNT_KEY.
                            properties:
                              name:
                                description: Name of the Secret.
                                maxLength: 253
                                minLength: 1
                                pattern: ^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$
                                type: string
                                x-kubernetes-validations:
                                - message: name needs a value such as orders, in the same namespace
                                  rule: self.matches(r'^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$')
                            required:
                            - name
                            type: object
                          endpoint:
                            description: URL of the service, beginning with https:// or http://. Defaults to the public cloud of the provider.
                            maxLength: 300
                            type: string
                          path:
                            description: |-
                              Directory in the bucket. In a target, and in a bootstrap with newest, it contains the backups and defaults to
                              the name of the store. In any other bootstrap, it is the directory of one backup.
                            maxLength: 300
                            minLength: 1
                            pattern: ^[-._a-zA-Z0-9]+(/[-._a-zA-Z0-9]+)*$
                            type: string
                            x-kubernetes-validations:
                            - message: path must be a directory inside of the bucket, without '.' and '..'
                              rule: '!self.matches(''(^|/)[.][.]?(/|$)'')'
                            - message: path needs a value such as shop/orders, without a slash at its start or its end
                              rule: self.matches(r'^[-._a-zA-Z0-9]+(/[-._a-zA-Z0-9]+)*$')
                          provider:
                            description: The API of an object storage.
                            enum:
                            - S3
                            - Azure
                            - Google
                            type: string
                          region:
                            description: Region of the bucket. Defaults to us-east-1.
                            maxLength: 64
                            minLength: 1
                            pattern: ^[-_a-zA-Z0-9]+$
                            type: string
                            x-kubernetes-validations:
                            - message: region needs a value such as eu-central-1
                              rule: self.matches(r'^[-_a-zA-Z0-9]+$')
                          serviceAccountName:
                            description: |-
                              A service account in the same namespace. The pod runs as this account, and uses the identity that the cloud
                              provider gives it.
                            maxLength: 253
                            minLength: 1
                            pattern: ^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$
                            type: string
                            x-kubernetes-validations:
                            - message: serviceAccountName needs a value such as backups
                              rule: self.matches(r'^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$')
                          storageAccount:
                            description: With Azure, the storage account of the container.
                            maxLength: 24
                            minLength: 3
                            pattern: ^[a-z0-9]+$
                            type: string
                            x-kubernetes-validations:
                            - message: storageAccount needs a value such as shopbackups
                              rule: self.matches(r'^[a-z0-9]+$')
                        required:
                        - bucket
                        type: object
                        x-kubernetes-validations:
                        - message: objectStorage must have either credentialsSecretRef or serviceAccountName
                          rule: has(self.credentialsSecretRef) != has(self.serviceAccountName)
                        - message: objectStorage must have storageAccount if its provider is Azure, and only then
                          rule: has(self.storageAccount) == (has(self.provider) && self.provider == 'Azure')
                        - message: objectStorage can have a region only if its provider is S3
                          rule: '!has(self.region) || !has(self.provider) || self.provider == ''S3'''
                        - message: bucket needs a value such as shop-backups, without s3://
                          rule: '!has(self.bucket) || self.bucket.matches(r''^[a-zA-Z0-9][-._a-zA-Z0-9]*$'')'
                        - message: endpoint needs a value such as https://s3.example:9000, without a user or a password
                          rule: '!has(self.endpoint) || self.endpoint.matches(r''^https?://[-._:a-zA-Z0-9\[\]]+(/[-._~/a-zA-Z0-9]*)?$'')'
                      persistentVolumeClaim:
                        description: A PVC in the same namespace.
                        properties:
                          claimName:
                            description: Name of an existing PVC. The operator never creates, expands or deletes it.
                            maxLength: 253
                            minLength: 1
                            pattern: ^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$
                            type: string
                            x-kubernetes-validations:
                            - message: claimName needs a value such as orders-backups
                              rule: self.matches(r'^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$')
                          path:
                            description: |-
                              Directory on the volume, in which each backup gets its own directory. Created if it does not exist. Defaults to
                              the name of the store.
                            maxLength: 200
                            minLength: 1
                            pattern: ^[-._a-zA-Z0-9]+(/[-._a-zA-Z0-9]+)*$
                            type: string
                            x-kubernetes-validations:
                            - message: path must be a directory inside of the volume, without '.' and '..'
                              rule: '!self.matches(''(^|/)[.][.]?(/|$)'')'
                            - message: path needs a value such as shop/orders, without a slash at its start or its end
                              rule: self.matches(r'^[-._a-zA-Z0-9]+(/[-._a-zA-Z0-9]+)*$')
                        required:
                        - claimName
                        type: object
                    type: object
                    x-kubernetes-validations:
                    - message: target must have either persistentVolumeClaim or objectStorage
                      rule: has(self.persistentVolumeClaim) != has(self.objectStorage)
                required:
                - target
                type: object
              auth:
                description: |-
                  Authentication of clients. If a new store has neither this field nor tls.mode Mutual, the operator writes
                  {mode: Token, generateToken: true} here. {mode: None} admits every client that can reach the store.
                properties:
                  extraTokenKeys:
                    description: |-
                      Further keys under which the generated Secret has the token, such as redis-password, for the charts of
                      applications. The operator never changes a Secret that exists.
                    items:
                      maxLength: 253
                      pattern: ^[A-Za-z0-9][-._A-Za-z0-9]*$
                      type: string
                      x-kubernetes-validations:
                      - message: extraTokenKeys needs a value such as redis-password
                        rule: self.matches(r'^[A-Za-z0-9][-._A-Za-z0-9]*$')
                    maxItems: 16
                    type: array
                  generateToken:
                    description: |-
                      If true, the operator creates the Secret NAME-token with a random token, and with the keys token, url, host and
                      port for applications. It does so in mode None too, so that applications can get the token before the store
                      requires it. tokenSecretRef takes precedence.
                    type: boolean
                  mode:
                    description: How clients authenticate.
                    enum:
                    - None
                    - Token
                    type: string
                  tokenSecretRef:
                    description: |-
                      The Secret with the token, or with the server's list of tokens and their roles. The server reloads a changed
                      Secret without a restart.
                    properties:
                      key:
                        description: Key in the data of the Secret.
                        maxLength: 253
                        minLength: 1
                        pattern: ^[-._a-zA-Z0-9]+$
                        type: string
                        x-kubernetes-validations:
                        - message: key needs a value such as token or ca.crt
                          rule: self.matches(r'^[-._a-zA-Z0-9]+$')
                      name:
                        description: Name of the Secret.
                        maxLength: 253
                        minLength: 1
                        pattern: ^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$
                        type: string
                        x-kubernetes-validations:
                        - message: name needs a value such as orders, in the same namespace
                          rule: self.matches(r'^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$')
                    required:
                    - key
                    - name
                    type: object
                type: object
                x-kubernetes-validations:
                - message: 'auth.tokenSecretRef is required when auth.mode is Token: name a Secret of this namespace and a key of it, or set auth.generateToken'
                  rule: '!has(self.mode) || self.mode != ''Token'' || has(self.tokenSecretRef) || (has(self.generateToken) && self.generateToken)'
                - message: 'auth.mode is required; add it, such as mode: Token'
                  rule: has(self.mode) || !(has(self.extraTokenKeys) || has(self.generateToken) || has(self.tokenSecretRef))
              bootstrap:
                description: Backup to restore into a new store. It can't be added or changed, but it can be removed after the restore.
                properties:
                  backupRef:
                    description: A KvsBackup in the same namespace. The store starts when the backup is complete and restored.
                    properties:
                      name:
                        description: Name of the object.
                        maxLength: 48
                        minLength: 1
                        pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?$
                        type: string
                        x-kubernetes-validations:
                        - message: name needs a value such as orders, in the same namespace
                          rule: self.matches(r'^[a-z0-9]([-a-z0-9]*[a-z0-9])?$')
                    required:
                    - name
                    type: object
                  fromStore:
                    description: |-
                      With newest, until or standby, the store whose backup is restored, as namespace/name. Needed if the directory has backups of
                      several other stores, or of a store with this name in another namespace.
                    maxLength: 127
                    minLength: 3
                    pattern: ^[a-z0-9][-a-z0-9]*/[a-z0-9][-a-z0-9]*$
                    type: string
                    x-kubernetes-validations:
                    - message: fromStore needs a value such as shop/orders
                      rule: self.matches(r'^[a-z0-9][-a-z0-9]*/[a-z0-9][-a-z0-9]*$')
                  newest:
                    description: |-
                      If true, the path of persistentVolumeClaim or objectStorage is a directory that contains backups, and the
                      newest complete one of this store is restored.
                    type: boolean
                  objectStorage:
                    description: |-
                      The directory of a backup in a bucket. No KvsBackup is needed. Each file is verified against the checksums of
                      the backup.
                    properties:
                      bucket:
                        description: Name of an existing bucket, without s3://. With Azure, the name of a container.
                        maxLength: 255
                        minLength: 1
                        type: string
                      caSecretRef:
                        description: The CA certificates (PEM) of an endpoint whose certificate no public CA has signed.
                        properties:
                          key:
                            description: Key in the data of the Secret.
                            maxLength: 253
                            minLength: 1
                            pattern: ^[-._a-zA-Z0-9]+$
                            type: string
                            x-kubernetes-validations:
                            - message: key needs a value such as token or ca.crt
                              rule: self.matches(r'^[-._a-zA-Z0-9]+$')
                          name:
                            description: Name of the Secret.
                            maxLength: 253
                            minLength: 1
                            pattern: ^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$
                            type: string
                            x-kubernetes-validations:
                            - message: name needs a value such as orders, in the same namespace
                              rule: self.matches(r'^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$')
                        required:
                        - key
                        - name
                        type: object
                      credentialsSecretRef:
                        description: |-
                          A Secret with the keys AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, and optionally AWS_SESSION_TOKEN. With Azure,
                          it has AZURE_STORAGE_ACCOUNT_KEY instead, and with Google GOOGLE_SERVICE_ACCOUNT_KEY.
                        properties:
                          name:
                            description: Name of the Secret.
                            maxLength: 253
                            minLength: 1
                            pattern: ^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$
                            type: string
                            x-kubernetes-validations:
                            - message: name needs a value such as orders, in the same namespace
                              rule: self.matches(r'^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$')
                        required:
                        - name
                        type: object
                      endpoint:
                        description: URL of the service, beginning with https:// or http://. Defaults to the public cloud of the provider.
                        maxLength: 300
                        type: string
                      path:
                        description: |-
                          Directory in the bucket. In a target, and in a bootstrap with newest, it contains the backups and defaults to
                          the name of the store. In any other bootstrap, it is the directory of one backup.
                        maxLength: 300
                        minLength: 1
                        pattern: ^[-._a-zA-Z0-9]+(/[-._a-zA-Z0-9]+)*$
                        type: string
                        x-kubernetes-validations:
                        - message: path must be a directory inside of the bucket, without '.' and '..'
                          rule: '!self.matches(''(^|/)[.][.]?(/|$)'')'
                        - message: path needs a value such as shop/orders, without a slash at its start or its end
                          rule: self.matches(r'^[-._a-zA-Z0-9]+(/[-._a-zA-Z0-9]+)*$')
                      provider:
                        description: The API of an object storage.
                        enum:
                        - S3
                        - Azure
                        - Google
                        type: string
                      region:
                        description: Region of the bucket. Defaults to us-east-1.
                        maxLength: 64
                        minLength: 1
                        pattern: ^[-_a-zA-Z0-9]+$
                        type: string
                        x-kubernetes-validations:
                        - message: region needs a value such as eu-central-1
                          rule: self.matches(r'^[-_a-zA-Z0-9]+$')
                      serviceAccountName:
                        description: |-
                          A service account in the same namespace. The pod runs as this account, and uses the identity that the cloud
                          provider gives it.
                        maxLength: 253
                        minLength: 1
                        pattern: ^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$
                        type: string
                        x-kubernetes-validations:
                        - message: serviceAccountName needs a value such as backups
                          rule: self.matches(r'^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$')
                      storageAccount:
                        description: With Azure, the storage account of the container.
                        maxLength: 24
                        minLength: 3
                        pattern: ^[a-z0-9]+$
                        type: string
                        x-kubernetes-validations:
                        - message: storageAccount needs a value such as shopbackups
                          rule: self.matches(r'^[a-z0-9]+$')
                    required:
                    - bucket
                    type: object
                    x-kubernetes-validations:
                    - message: objectStorage must have either credentialsSecretRef or serviceAccountName
                      rule: has(self.credentialsSecretRef) != has(self.serviceAccountName)
                    - message: objectStorage must have storageAccount if its provider is Azure, and only then
                      rule: has(self.storageAccount) == (has(self.provider) && self.provider == 'Azure')
                    - message: objectStorage can have a region only if its provider is S3
                      rule: '!has(self.region) || !has(self.provider) || self.provider == ''S3'''
                    - message: bucket needs a value such as shop-backups, without s3://
                      rule: '!has(self.bucket) || self.bucket.matches(r''^[a-zA-Z0-9][-._a-zA-Z0-9]*$'')'
                    - message: endpoint needs a value such as https://s3.example:9000, without a user or a password
                      rule: '!has(self.endpoint) || self.endpoint.matches(r''^https?://[-._:a-zA-Z0-9\[\]]+(/[-._~/a-zA-Z0-9]*)?$'')'
                  persistentVolumeClaim:
                    description: |-
                      The directory of a backup on a PVC in the same namespace. No KvsBackup is needed. Each file is verified against
                      the checksums of the backup.
                    properties:
                      claimName:
                        description: Name of the PVC.
                        maxLength: 253
                        minLength: 1
                        pattern: ^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$
                        type: string
                        x-kubernetes-validations:
                        - message: claimName needs a value such as orders-backups
                          rule: self.matches(r'^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$')
                      path:
                        description: |-
                          Directory of the backup on the volume, as in status.path of its KvsBackup, for example
                          orders/nightly-202612010200-1a2b3c4d.
                        maxLength: 300
                        minLength: 1
                        pattern: ^[-._a-zA-Z0-9]+(/[-._a-zA-Z0-9]+)*$
                        type: string
                        x-kubernetes-validations:
                        - message: path must be a directory inside of the volume, without '.' and '..'
                          rule: '!self.matches(''(^|/)[.][.]?(/|$)'')'
                        - message: path needs a value such as shop/orders, without a slash at its start or its end
                          rule: self.matches(r'^[-._a-zA-Z0-9]+(/[-._a-zA-Z0-9]+)*$')
                    required:
                    - claimName
                    - path
                    type: object
                  standby:
                    description: |-
                      If set, the store is a standby with this name, such as west. It follows the archive in objectStorage, and starts
                      when kubectl kvs hand-over names it.
                    maxLength: 32
                    minLength: 1
                    pattern: ^[a-z0-9][-a-z0-9]*$
                    type: string
                    x-kubernetes-validations:
                    - message: standby needs a value such as west
                      rule: self.matches(r'^[a-z0-9][-a-z0-9]*$')
                  until:
                    description: |-
                      If set, the path of persistentVolumeClaim or objectStorage is the target of an archive, and the store is
                      restored to this point: latest, before-flush, or a time with its zone, such as 2026-03-01T14:02:00+05:30.
                    maxLength: 60
                    type: string
                    x-kubernetes-validations:
                    - message: until must be latest, before-flush, or a date and a time with its zone, such as 2026-03-01T14:02:00Z
                      rule: self.matches('^(latest|before-flush|(latest@|before-flush@)?[0-9]{4}-[0-9]{2}-[0-9]{2}[T ][0-9]{2}:[0-9]{2}(:[0-9]{2}([.][0-9]+)?)?(Z| UTC| ?[-+][0-9]{2}:[0-9]{2}))$')
                type: object
                x-kubernetes-validations:
                - message: bootstrap must have either backupRef or persistentVolumeClaim or objectStorage
                  rule: '[has(self.backupRef), has(self.persistentVolumeClaim), has(self.objectStorage)].exists_one(isSet, isSet)'
                - message: bootstrap.newest needs persistentVolumeClaim or objectStorage; backupRef names one backup
                  rule: '!has(self.backupRef) || !has(self.newest) || !self.newest'
                - message: set bootstrap.objectStorage.path to the directory of a backup, or set bootstrap.newest to true
                  rule: '!has(self.objectStorage) || has(self.objectStorage.path) || has(self.until) || has(self.standby) || (has(self.newest) && self.newest)'
                - message: bootstrap.fromStore needs bootstrap.newest or bootstrap.until or bootstrap.standby
                  rule: '!has(self.fromStore) || has(self.until) || has(self.standby) || (has(self.newest) && self.newest)'
                - message: bootstrap.until reads an archive in persistentVolumeClaim or objectStorage; remove backupRef and newest
                  rule: '!has(self.until) || !has(self.backupRef) && !(has(self.newest) && self.newest)'
                - message: bootstrap.standby follows an archive in objectStorage; set that, and remove until and newest
                  rule: '!has(self.standby) || has(self.objectStorage) && !has(self.until) && !(has(self.newest) && self.newest)'
              cache:
                description: |-
                  The keys that are evicted, roughly the oldest first, when the volume or the memory runs short. No other key is
                  ever evicted. Needs the engine kvs. A change restarts the server.
                properties:
                  databases:
                    description: The databases, 0 to 15, whose keys are all cache.
                    items:
                      format: int32
                      maximum: 15
                      minimum: 0
                      type: integer
                    maxItems: 16
                    type: array
                  maxDataBytes:
                    description: |-
                      Size of all data of a shard, cache or not, above which the cache is evicted; at least 32Mi. By default, a quarter
                      of the volume stays free.
                    maxLength: 20
                    x-kubernetes-int-or-string: true
                    x-kubernetes-validations:
                    - message: cache.maxDataBytes must be a quantity of 32Mi to 1Pi, such as 2Gi
                      rule: '(self != string(self) || isQuantity(self)) && (self == string(self) ? quantity(self) : quantity(''0'').add(self)).compareTo(quantity(''32Mi'')) >= 0 && (self == string(self) ? quantity(self) : quantity(''0'').add(self)).compareTo(quantity(''1Pi'')) <= 0'
                  onlyExpiring:
                    description: |-
                      If true, only keys with an expiry are evicted. If false, all keys of the cache are, also jobs and tags. If unset,
                      a key without an expiry is evicted only if it is a string under prefixes.
                    type: boolean
                  prefixes:
                    description: The prefixes of the keys that are cache, in any database. A prefix has no comma, no white space and no final *.
                    items:
                      maxLength: 256
                      minLength: 1
                      pattern: ^[^,\s]*[^,\s*]$
                      type: string
                      x-kubernetes-validations:
                      - message: prefixes needs a value such as cache:, without a comma or a final *
                        rule: self.matches(r'^[^,\s]*[^,\s*]$')
                    maxItems: 64
                    type: array
                type: object
              commonMetadata:
                description: Labels and annotations of all objects that the operator creates for the store. A change restarts the server.
                properties:
                  annotations:
                    additionalProperties:
                      type: string
                    description: Annotations of all objects.
                    maxProperties: 64
                    type: object
                  labels:
                    additionalProperties:
                      type: string
                    description: Labels of all objects. You can't set the operator's own labels.
                    maxProperties: 64
                    type: object
                type: object
              desiredState:
                default: Running
                description: Running, or Hibernated to delete the pods and keep the data.
                enum:
                - Running
                - Hibernated
                type: string
              disruption:
                default:
                  budget: Managed
                description: Availability of the store while nodes are drained.
                properties:
                  budget:
                    default: Managed
                    description: |-
                      Managed: the operator creates a PodDisruptionBudget that allows one eviction at a time. Disabled: no
                      PodDisruptionBudget. A store with one member never gets a budget, because the budget would block the drain of
                      the member's node.
                    enum:
                    - Managed
                    - Disabled
                    type: string
                type: object
              engine:
                default: kvs
                description: 'Storage engine: kvs or sled. Immutable.'
                enum:
                - kvs
                - sled
                type: string
                x-kubernetes-validations:
                - message: engine is immutable, because the formats on disk differ; create a new store and import the data
                  rule: self == oldSelf
              engineConfig:
                description: Settings of the storage engine. Unset fields have the server's defaults. A change restarts the server.
                properties:
                  cacheCapacity:
                    description: Size of the page cache, for example 256Mi. Only for engine sled. Defaults to 64Mi.
                    maxLength: 20
                    x-kubernetes-int-or-string: true
                    x-kubernetes-validations:
                    - message: engineConfig.cacheCapacity must be a quantity of 1Mi to 1Ti, such as 256Mi
                      rule: '(self != string(self) || isQuantity(self)) && (self == string(self) ? quantity(self) : quantity(''0'').add(self)).compareTo(quantity(''1Mi'')) >= 0 && (self == string(self) ? quantity(self) : quantity(''0'').add(self)).compareTo(quantity(''1Ti'')) <= 0'
                  compactionThreshold:
                    description: Reclaimable space in the log that triggers a compaction, for example 1Mi. Only for engine kvs.
                    maxLength: 20
                    x-kubernetes-int-or-string: true
                    x-kubernetes-validations:
                    - message: engineConfig.compactionThreshold must be a positive quantity of bytes, such as 1Mi
                      rule: '(self != string(self) || isQuantity(self)) && (self == string(self) ? quantity(self) : quantity(''0'').add(self)).isGreaterThan(quantity(''0''))'
                  syncPolicy:
                    description: Controls how soon writes become durable.
                    properties:
                      intervalMilliseconds:
                        description: |-
                          Time between two fsyncs, 1 to 60000. A power failure can lose the writes that were acknowledged after the last
                          fsync.
                        format: int32
                        maximum: 60000
                        minimum: 1
                        type: integer
                      mode:
                        default: always
                        description: |-
                          `always`: fsync before each acknowledgement. `interval`: fsync every intervalMilliseconds. `os`: the operating
                          system decides.
                        enum:
                        - always
                        - interval
                        - os
                        type: string
                    type: object
                    x-kubernetes-validations:
                    - message: syncPolicy.intervalMilliseconds is required if mode is interval, and forbidden otherwise
                      rule: (self.mode == 'interval') == has(self.intervalMilliseconds)
                type: object
              image:
                description: Server image with a tag or a digest. Defaults to the image of the operator's version.
                maxLength: 512
                type: string
              imagePullPolicy:
                description: Image pull policy. Defaults to Always for the tag `latest` or no tag, otherwise to IfNotPresent.
                enum:
                - Always
                - IfNotPresent
                - Never
                type: string
              imagePullSecrets:
                description: Secrets in the same namespace with the credentials for the image registry.
                items:
                  properties:
                    name:
                      maxLength: 253
                      minLength: 1
                      type: string
                  required:
                  - name
                  type: object
                maxItems: 16
                type: array
                x-kubernetes-list-map-keys:
                - name
                x-kubernetes-list-type: map
              jobResources:
                description: |-
                  Resource requests and limits of the pods beside the members: the archiver, backups, and the Jobs and scratch
                  stores of kubectl kvs. By default, they request 10m of CPU and 32Mi of memory, and have at most the limits of a member.
                properties:
                  limits:
                    additionalProperties:
                      maxLength: 32
                      not:
                        maxLength: 0
                        maximum: 0
                        minLength: 1
                        minimum: 1
                      pattern: ^([0-9]*\.)?[0-9]+(m|k|M|G|T|P|E|Ki|Mi|Gi|Ti|Pi|Ei|[eE][0-9]{1,2})?$
                      x-kubernetes-preserve-unknown-fields: true
                    description: Resource limits.
                    maxProperties: 16
                    type: object
                  requests:
                    additionalProperties:
                      maxLength: 32
                      not:
                        maxLength: 0
                        maximum: 0
                        minLength: 1
                        minimum: 1
                      pattern: ^([0-9]*\.)?[0-9]+(m|k|M|G|T|P|E|Ki|Mi|Gi|Ti|Pi|Ei|[eE][0-9]{1,2})?$
                      x-kubernetes-preserve-unknown-fields: true
                    description: 'Resource requests, for example {cpu: 500m, memory: 512Mi}.'
                    maxProperties: 16
                    type: object
                type: object
              journals:
                description: |-
                  If false, busy collections log whole pages, and long strings whole values. That is slower. A change restarts
                  the server.
                type: boolean
              limits:
                description: Limits for clients. Unset fields have the server's defaults. A change restarts the server.
                properties:
                  authDeadlineMs:
                    description: Maximum time for a client to authenticate, in milliseconds.
                    format: int32
                    maximum: 3600000
                    minimum: 100
                    type: integer
                  connections:
                    description: Maximum number of client connections of each member.
                    format: int32
                    maximum: 1048576
                    minimum: 1
                    type: integer
                  drainDeadlineMs:
                    description: Maximum time to wait for pending requests at shutdown, in milliseconds. The pod's grace period is 60 s.
                    format: int32
                    maximum: 3600000
                    minimum: 100
                    type: integer
                  frameDeadlineMs:
                    description: Maximum time between the first and the last byte of a request, in milliseconds.
                    format: int32
                    maximum: 3600000
                    minimum: 100
                    type: integer
                  handshakeDeadlineMs:
                    description: Maximum time for a TLS handshake, in milliseconds.
                    format: int32
                    maximum: 3600000
                    minimum: 100
                    type: integer
                  idleDeadlineMs:
                    description: 'Time after which an idle client is disconnected, in milliseconds: at least 100, or 0 for no limit.'
                    format: int32
                    maximum: 604800000
                    minimum: 0
                    type: integer
                  inFlightBytes:
                    description: Memory for large requests and responses of all connections. The largest request must fit.
                    maxLength: 20
                    x-kubernetes-int-or-string: true
                    x-kubernetes-validations:
                    - message: limits.inFlightBytes must be a quantity of 1 to 1Ti, such as 256Mi
                      rule: '(self != string(self) || isQuantity(self)) && (self == string(self) ? quantity(self) : quantity(''0'').add(self)).compareTo(quantity(''1'')) >= 0 && (self == string(self) ? quantity(self) : quantity(''0'').add(self)).compareTo(quantity(''1Ti'')) <= 0'
                  outputBytes:
                    description: Size of a connection's unread responses above which its further requests wait, 4Ki to 1Gi.
                    maxLength: 20
                    x-kubernetes-int-or-string: true
                    x-kubernetes-validations:
                    - message: limits.outputBytes must be a quantity of 4Ki to 1Gi, such as 4Mi
                      rule: '(self != string(self) || isQuantity(self)) && (self == string(self) ? quantity(self) : quantity(''0'').add(self)).compareTo(quantity(''4Ki'')) >= 0 && (self == string(self) ? quantity(self) : quantity(''0'').add(self)).compareTo(quantity(''1Gi'')) <= 0'
                  pipelineBytes:
                    description: Maximum size of the keys and values in a connection's pending requests, 4Ki to 1Gi.
                    maxLength: 20
                    x-kubernetes-int-or-string: true
                    x-kubernetes-validations:
                    - message: limits.pipelineBytes must be a quantity of 4Ki to 1Gi, such as 4Mi
                      rule: '(self != string(self) || isQuantity(self)) && (self == string(self) ? quantity(self) : quantity(''0'').add(self)).compareTo(quantity(''4Ki'')) >= 0 && (self == string(self) ? quantity(self) : quantity(''0'').add(self)).compareTo(quantity(''1Gi'')) <= 0'
                  pipelineRequests:
                    description: Maximum number of pending requests per connection.
                    format: int32
                    maximum: 1048576
                    minimum: 1
                    type: integer
                  queueJobs:
                    description: Maximum number of jobs that wait for a worker of the thread pool.
                    format: int32
                    maximum: 1048576
                    minimum: 1
                    type: integer
                  slowRequestMs:
                    description: Duration above which a request is listed in the slow log, in milliseconds.
                    format: int32
                    maximum: 3600000
                    minimum: 1
                    type: integer
                  writeDeadlineMs:
                    description: Maximum time for a client to read its responses, in milliseconds.
                    format: int32
                    maximum: 3600000
                    minimum: 100
                    type: integer
                type: object
              logging:
                default:
                  format: auto
                  level: info
                description: Settings of the server's log.
                properties:
                  format:
                    default: auto
                    description: 'Format of the log lines: `json`, `text`, or `auto` for JSON unless the server runs in a terminal.'
                    enum:
                    - auto
                    - text
                    - json
                    type: string
                  level:
                    default: info
                    description: Minimum level of the log lines.
                    enum:
                    - error
                    - warn
                    - info
                    - debug
                    - trace
                    type: string
                type: object
              maxChangeBytes:
                description: |-
                  Maximum size of the changes of one Redis command, transaction or script, 1Mi to 128Mi. Defaults to an eighth of
                  the memory limit, or a sixteenth with several replicas, from 16Mi to 64Mi. A change restarts the server.
                maxLength: 20
                x-kubernetes-int-or-string: true
                x-kubernetes-validations:
                - message: maxChangeBytes must be a quantity of 1Mi to 128Mi, such as 64Mi
                  rule: '(self != string(self) || isQuantity(self)) && (self == string(self) ? quantity(self) : quantity(''0'').add(self)).compareTo(quantity(''1Mi'')) >= 0 && (self == string(self) ? quantity(self) : quantity(''0'').add(self)).compareTo(quantity(''128Mi'')) <= 0'
              maxScriptMs:
                description: Maximum time of a script, in milliseconds. Defaults to 5000. A change restarts the server.
                format: int32
                maximum: 60000
                minimum: 100
                type: integer
              maxValueBytes:
                description: |-
                  Maximum size of a value, up to 64Mi. Defaults to a sixteenth of the memory limit, or a thirty-second with several
                  replicas, and to at least 5Mi. A change restarts the server.
                maxLength: 20
                x-kubernetes-int-or-string: true
                x-kubernetes-validations:
                - message: maxValueBytes must be a quantity of 1 to 64Mi, such as 8Mi
                  rule: '(self != string(self) || isQuantity(self)) && (self == string(self) ? quantity(self) : quantity(''0'').add(self)).compareTo(quantity(''1'')) >= 0 && (self == string(self) ? quantity(self) : quantity(''0'').add(self)).compareTo(quantity(''64Mi'')) <= 0'
              monitoring:
                default:
                  podMonitor: Auto
                description: How Prometheus finds the store.
                properties:
                  labels:
                    additionalProperties:
                      type: string
                    description: |-
                      Additional labels of the PodMonitor, for the podMonitorSelector of a Prometheus. Defaults to the labels of the
                      monitor in the chart of the operator.
                    maxProperties: 32
                    type: object
                  podMonitor:
                    default: Auto
                    description: |-
                      Auto: create a PodMonitor if the PodMonitor CRD is installed. Enabled: create a PodMonitor, and warn if the CRD
                      is missing. Disabled: no PodMonitor.
                    enum:
                    - Auto
                    - Enabled
                    - Disabled
                    type: string
                type: object
              networkPolicy:
                default:
                  mode: Managed
                description: Network access to the pods. Needs a cluster network that enforces NetworkPolicies.
                properties:
                  clients:
                    description: |-
                      Sources that can connect to the client port. If empty: all pods in the same namespace, or everyone for a Service
                      of type NodePort or LoadBalancer.
                    items:
                      description: Pods, namespaces or IP addresses that can connect to a port.
                      properties:
                        ipBlock:
                          description: A range of IP addresses.
                          properties:
                            cidr:
                              description: The range in CIDR notation, for example 192.168.1.0/24.
                              maxLength: 64
                              minLength: 1
                              type: string
                            except:
                              description: Ranges inside cidr to exclude.
                              items:
                                maxLength: 64
                                minLength: 1
                                type: string
                              maxItems: 16
                              type: array
                          required:
                          - cidr
                          type: object
                        namespaceSelector:
                          description: Selects namespaces. {} selects all.
                          properties:
                            matchExpressions:
                              items:
                                properties:
                                  key:
                                    maxLength: 317
                                    minLength: 1
                                    type: string
                                  operator:
                                    enum:
                                    - In
                                    - NotIn
                                    - Exists
                                    - DoesNotExist
                                    type: string
                                  values:
                                    items:
                                      maxLength: 63
                                      type: string
                                    maxItems: 64
                                    type: array
                                required:
                                - key
                                - operator
                                type: object
                              maxItems: 32
                              type: array
                            matchLabels:
                              additionalProperties:
                                type: string
                              maxProperties: 32
                              type: object
                          type: object
                        podSelector:
                          description: Selects pods, in the same namespace unless namespaceSelector is set. {} selects all.
                          properties:
                            matchExpressions:
                              items:
                                properties:
                                  key:
                                    maxLength: 317
                                    minLength: 1
                                    type: string
                                  operator:
                                    enum:
                                    - In
                                    - NotIn
                                    - Exists
                                    - DoesNotExist
                                    type: string
                                  values:
                                    items:
                                      maxLength: 63
                                      type: string
                                    maxItems: 64
                                    type: array
                                required:
                                - key
                                - operator
                                type: object
                              maxItems: 32
                              type: array
                            matchLabels:
                              additionalProperties:
                                type: string
                              maxProperties: 32
                              type: object
                          type: object
                      type: object
                      x-kubernetes-validations:
                      - message: each source in networkPolicy needs either ipBlock, or podSelector, namespaceSelector or both
                        rule: has(self.ipBlock) != (has(self.podSelector) || has(self.namespaceSelector))
                    maxItems: 32
                    type: array
                  mode:
                    default: Managed
                    description: 'Managed: the operator creates a NetworkPolicy for the pods. Disabled: no NetworkPolicy.'
                    enum:
                    - Managed
                    - Disabled
                    type: string
                  monitoring:
                    description: 'Sources that can connect to the admin port, besides the operator. If empty: only the operator. If unset: everyone.'
                    items:
                      description: Pods, namespaces or IP addresses that can connect to a port.
                      properties:
                        ipBlock:
                          description: A range of IP addresses.
                          properties:
                            cidr:
                              description: The range in CIDR notation, for example 192.168.1.0/24.
                              maxLength: 64
                              minLength: 1
                              type: string
                            except:
                              description: Ranges inside cidr to exclude.
                              items:
                                maxLength: 64
                                minLength: 1
                                type: string
                              maxItems: 16
                              type: array
                          required:
                          - cidr
                          type: object
                        namespaceSelector:
                          description: Selects namespaces. {} selects all.
                          properties:
                            matchExpressions:
                              items:
                                properties:
                                  key:
                                    maxLength: 317
                                    minLength: 1
                                    type: string
                                  operator:
                                    enum:
                                    - In
                                    - NotIn
                                    - Exists
                                    - DoesNotExist
                                    type: string
                                  values:
                                    items:
                                      maxLength: 63
                                      type: string
                                    maxItems: 64
                                    type: array
                                required:
                                - key
                                - operator
                                type: object
                              maxItems: 32
                              type: array
                            matchLabels:
                              additionalProperties:
                                type: string
                              maxProperties: 32
                              type: object
                          type: object
                        podSelector:
                          description: Selects pods, in the same namespace unless namespaceSelector is set. {} selects all.
                          properties:
                            matchExpressions:
                              items:
                                properties:
                                  key:
                                    maxLength: 317
                                    minLength: 1
                                    type: string
                                  operator:
                                    enum:
                                    - In
                                    - NotIn
                                    - Exists
                                    - DoesNotExist
                                    type: string
                                  values:
                                    items:
                                      maxLength: 63
                                      type: string
                                    maxItems: 64
                                    type: array
                                required:
                                - key
                                - operator
                                type: object
                              maxItems: 32
                              type: array
                            matchLabels:
                              additionalProperties:
                                type: string
                              maxProperties: 32
                              type: object
                          type: object
                      type: object
                      x-kubernetes-validations:
                      - message: each source in networkPolicy needs either ipBlock, or podSelector, namespaceSelector or both
                        rule: has(self.ipBlock) != (has(self.podSelector) || has(self.namespaceSelector))
                    maxItems: 32
                    type: array
                type: object
              notifyKeyspaceEvents:
                description: The classes of keyspace notifications that are always on, as in Redis, such as KEA. A change restarts the server.
                pattern: ^[Ag$lshzxeKEtdn]{1,14}$
                type: string
                x-kubernetes-validations:
                - message: notifyKeyspaceEvents needs a value such as Ex or KEA
                  rule: self.matches(r'^[Ag$lshzxeKEtdn]{1,14}$')
              podTemplate:
                description: |-
                  Overrides for the pod template. The archiver, backups and the Jobs of kubectl kvs get its labels, annotations,
                  placement, name resolution and security settings, and the environment variables of the container kvs-server.
                properties:
                  metadata:
                    description: Labels and annotations of the pods.
                    properties:
                      annotations:
                        additionalProperties:
                          type: string
                        description: Annotations.
                        maxProperties: 64
                        type: object
                      labels:
                        additionalProperties:
                          type: string
                        description: Labels.
                        maxProperties: 64
                        type: object
                    type: object
                  spec:
                    description: Fields of a PodSpec. The operator rejects unknown fields.
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                type: object
              queues:
                description: |-
                  The keys whose lengths are metrics, such as queue:default, or db1=celery for database 1. A key has no comma, no
                  white space and no *. A change restarts the server.
                items:
                  maxLength: 256
                  pattern: ^(db([0-9]|1[0-5])=[^,\s*\x00]+|[^,\s*=\x00]+)$
                  type: string
                  x-kubernetes-validations:
                  - message: queues needs a value such as queue:default or db1=celery
                    rule: self.matches(r'^(db([0-9]|1[0-5])=[^,\s*\x00]+|[^,\s*=\x00]+)$')
                maxItems: 64
                type: array
              readyWhenHibernated:
                description: |-
                  Whether the condition Ready is True while the store is hibernated. Helm and Flux wait for that condition, so the
                  default is true for a store with their labels, and false otherwise.
                type: boolean
              reconcilePolicy:
                default: Managed
                description: Managed, or Paused to stop the operator from changing the store's objects. The status stays current.
                enum:
                - Managed
                - Paused
                type: string
              redeliver:
                description: |-
                  Further queues whose popped jobs return unless they reach a worker, written as in `queues`. A trailing * names a
                  prefix. With at most one shard, the jobs of the known libraries return by default; the item none turns that off.
                  A change restarts the server.
                items:
                  maxLength: 256
                  pattern: ^(db([0-9]|1[0-5])=[^,\s*\x00]*[^,\s\x00]|[^,\s*=\x00]*[^,\s=\x00])$
                  type: string
                  x-kubernetes-validations:
                  - message: redeliver needs a value such as schedule or queue:*
                    rule: self.matches(r'^(db([0-9]|1[0-5])=[^,\s*\x00]*[^,\s\x00]|[^,\s*=\x00]*[^,\s=\x00])$')
                maxItems: 64
                type: array
              replicas:
                default: 1
                description: |-
                  Number of members, each with a full copy of the data: 1, 3 or 5. Three members tolerate the loss of one member,
                  five members the loss of two.
                format: int32
                type: integer
                x-kubernetes-validations:
                - message: 'replicas must be 1, 3 or 5; to stop a store and keep its data, set desiredState: Hibernated'
                  rule: self >= 1
                - message: replicas must be 1, 3 or 5; an even number is no safer than the odd number below it
                  rule: self < 1 || self in [1, 3, 5]
              replication:
                description: Replication between the members. Has no effect on a store that never had several members.
                properties:
                  roundTripMilliseconds:
                    description: |-
                      Longest usual round trip between two members, 1 to 1000. Defaults to 50. A higher value prevents needless
                      elections on a slow network, and makes a failover slower. A change restarts the servers.
                    format: int32
                    maximum: 1000
                    minimum: 1
                    type: integer
                type: object
              resources:
                description: Resource requests and limits of the server container. A memory limit must be at least 32Mi.
                properties:
                  limits:
                    additionalProperties:
                      maxLength: 32
                      not:
                        maxLength: 0
                        maximum: 0
                        minLength: 1
                        minimum: 1
                      pattern: ^([0-9]*\.)?[0-9]+(m|k|M|G|T|P|E|Ki|Mi|Gi|Ti|Pi|Ei|[eE][0-9]{1,2})?$
                      x-kubernetes-preserve-unknown-fields: true
                    description: Resource limits.
                    maxProperties: 16
                    type: object
                  requests:
                    additionalProperties:
                      maxLength: 32
                      not:
                        maxLength: 0
                        maximum: 0
                        minLength: 1
                        minimum: 1
                      pattern: ^([0-9]*\.)?[0-9]+(m|k|M|G|T|P|E|Ki|Mi|Gi|Ti|Pi|Ei|[eE][0-9]{1,2})?$
                      x-kubernetes-preserve-unknown-fields: true
                    description: 'Resource requests, for example {cpu: 500m, memory: 512Mi}.'
                    maxProperties: 16
                    type: object
                type: object
              scheduling:
                default:
                  spread: Preferred
                  topologyKey: kubernetes.io/hostname
                description: Scheduling of the pods.
                properties:
                  affinity:
                    description: Affinity of the pods. The operator rejects unknown fields.
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                  nodeSelector:
                    additionalProperties:
                      type: string
                    description: Node selector of the pods.
                    maxProperties: 32
                    type: object
                  priorityClassName:
                    description: Priority class of the pods.
                    maxLength: 253
                    type: string
                  spread:
                    default: Preferred
                    description: 'Whether several members run on different nodes: Preferred, Required or Disabled. Has no effect with one member.'
                    enum:
                    - Preferred
                    - Required
                    - Disabled
                    type: string
                  tolerations:
                    description: Tolerations of the pods.
                    items:
                      properties:
                        effect:
                          enum:
                          - NoSchedule
                          - PreferNoSchedule
                          - NoExecute
                          type: string
                        key:
                          maxLength: 317
                          type: string
                        operator:
                          enum:
                          - Exists
                          - Equal
                          - Lt
                          - Gt
                          type: string
                        tolerationSeconds:
                          format: int64
                          type: integer
                        value:
                          maxLength: 63
                          type: string
                      type: object
                    maxItems: 32
                    type: array
                  topologyKey:
                    default: kubernetes.io/hostname
                    description: Node label across whose values the members are spread.
                    maxLength: 317
                    minLength: 1
                    type: string
                  topologySpreadConstraints:
                    description: |-
                      Additional topology spread constraints of the pods. A constraint with the same topologyKey and whenUnsatisfiable
                      replaces the constraint that `spread` creates.
                    items:
                      properties:
                        labelSelector:
                          properties:
                            matchExpressions:
                              items:
                                properties:
                                  key:
                                    maxLength: 317
                                    minLength: 1
                                    type: string
                                  operator:
                                    enum:
                                    - In
                                    - NotIn
                                    - Exists
                                    - DoesNotExist
                                    type: string
                                  values:
                                    items:
                                      maxLength: 63
                                      type: string
                                    maxItems: 64
                                    type: array
                                required:
                                - key
                                - operator
                                type: object
                              maxItems: 32
                              type: array
                            matchLabels:
                              additionalProperties:
                                type: string
                              maxProperties: 32
                              type: object
                          type: object
                        matchLabelKeys:
                          items:
                            maxLength: 317
                            type: string
                          maxItems: 16
                          type: array
                        maxSkew:
                          format: int32
                          minimum: 1
                          type: integer
                        minDomains:
                          format: int32
                          minimum: 1
                          type: integer
                        nodeAffinityPolicy:
                          enum:
                          - Honor
                          - Ignore
                          type: string
                        nodeTaintsPolicy:
                          enum:
                          - Honor
                          - Ignore
                          type: string
                        topologyKey:
                          maxLength: 317
                          minLength: 1
                          type: string
                        whenUnsatisfiable:
                          enum:
                          - DoNotSchedule
                          - ScheduleAnyway
                          type: string
                      required:
                      - maxSkew
                      - topologyKey
                      - whenUnsatisfiable
                      type: object
                    maxItems: 16
                    type: array
                type: object
              service:
                default:
                  type: ClusterIP
                description: The Service for clients. It has the name of the store.
                properties:
                  annotations:
                    additionalProperties:
                      type: string
                    description: Annotations of the Service, for example for the load balancer of a cloud provider.
                    maxProperties: 64
                    type: object
                  externalTrafficPolicy:
                    description: 'Cluster: route traffic to every member. Local: route traffic only to members on the same node. Defaults to Cluster.'
                    enum:
                    - Cluster
                    - Local
                    type: string
                  internalTrafficPolicy:
                    description: 'Cluster: route traffic to every member. Local: route traffic only to members on the same node. Defaults to Cluster.'
                    enum:
                    - Cluster
                    - Local
                    type: string
                  ipFamilyPolicy:
                    description: ipFamilyPolicy of the Service. Defaults to SingleStack.
                    enum:
                    - SingleStack
                    - PreferDualStack
                    - RequireDualStack
                    type: string
                  labels:
                    additionalProperties:
                      type: string
                    description: Labels of the Service.
                    maxProperties: 64
                    type: object
                  loadBalancerClass:
                    description: loadBalancerClass of the Service. Kubernetes allows a change only together with a change of the type.
                    maxLength: 317
                    minLength: 1
                    type: string
                  loadBalancerSourceRanges:
                    description: Client addresses that the load balancer accepts, for example 192.168.0.0/16. Defaults to all.
                    items:
                      maxLength: 64
                      minLength: 1
                      type: string
                    maxItems: 64
                    type: array
                  nodePort:
                    description: Port of the store on each node. By default, Kubernetes chooses a free port.
                    format: int32
                    maximum: 65535
                    minimum: 1
                    type: integer
                  port:
                    description: Port of the Service. Defaults to 4000. The pods always listen on port 4000.
                    format: int32
                    maximum: 65535
                    minimum: 1
                    type: integer
                  type:
                    default: ClusterIP
                    description: Type of the Service. NodePort and LoadBalancer need auth.mode and tls.mode.
                    enum:
                    - ClusterIP
                    - NodePort
                    - LoadBalancer
                    type: string
                type: object
                x-kubernetes-validations:
                - message: service.externalTrafficPolicy needs service.type NodePort or LoadBalancer, because a ClusterIP Service receives no external traffic
                  rule: '!has(self.externalTrafficPolicy) || has(self.type) && self.type != ''ClusterIP'''
                - message: service.loadBalancerSourceRanges needs service.type LoadBalancer
                  rule: '!has(self.loadBalancerSourceRanges) || has(self.type) && self.type == ''LoadBalancer'''
                - message: service.loadBalancerClass needs service.type LoadBalancer
                  rule: '!has(self.loadBalancerClass) || has(self.type) && self.type == ''LoadBalancer'''
                - message: service.nodePort needs service.type NodePort or LoadBalancer
                  rule: '!has(self.nodePort) || has(self.type) && self.type != ''ClusterIP'''
              shardOf:
                description: Set by the operator in the KvsStores that it creates for the further shards of a store.
                properties:
                  name:
                    description: Name of the KvsStore with spec.shards, which is shard 0.
                    maxLength: 44
                    minLength: 1
                    type: string
                  number:
                    description: Number of this shard.
                    format: int32
                    maximum: 31
                    minimum: 1
                    type: integer
                  secretName:
                    description: The Secret with which the shards authenticate each other.
                    maxLength: 253
                    minLength: 1
                    pattern: ^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$
                    type: string
                    x-kubernetes-validations:
                    - message: secretName needs a value such as orders-tls, in the same namespace
                      rule: self.matches(r'^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$')
                required:
                - name
                - number
                - secretName
                type: object
              shards:
                description: |-
                  Number of shards, 1 to 32, for clients of Redis Cluster. Each shard has `replicas` members and a part of the
                  keys. Setting the field restarts the servers once; changing the number moves keys while the store serves.
                format: int32
                maximum: 32
                minimum: 1
                type: integer
              storage:
                default:
                  retentionPolicy:
                    whenDeleted: Retain
                  size: 1Gi
                description: Storage of the data.
                properties:
                  growUpTo:
                    description: |-
                      If set, the volumes grow by half whenever one of them is 80% full, up to this size. With a cache, they grow
                      when two thirds are used, before any key is evicted. Their storage class must allow volume expansion.
                    maxLength: 20
                    x-kubernetes-int-or-string: true
                    x-kubernetes-validations:
                    - message: storage.growUpTo must be a positive quantity, such as 20Gi
                      rule: '(self != string(self) || isQuantity(self)) && (self == string(self) ? quantity(self) : quantity(''0'').add(self)).isGreaterThan(quantity(''0''))'
                  movedFromNamespace:
                    description: |-
                      The namespace in which the volumes were created, if they were moved or restored from there. Without this field,
                      the servers refuse the volumes of another namespace. Keep it for as long as the store has this data.
                    maxLength: 63
                    minLength: 1
                    pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?$
                    type: string
                    x-kubernetes-validations:
                    - message: movedFromNamespace needs a value such as shop
                      rule: self.matches(r'^[a-z0-9]([-a-z0-9]*[a-z0-9])?$')
                  retentionPolicy:
                    default:
                      whenDeleted: Retain
                    description: Whether the PVC is kept after the store is deleted.
                    properties:
                      whenDeleted:
                        default: Retain
                        description: |-
                          What happens to the PVC when the store is deleted. Retain: the PVC stays, and a new store with the same name
                          uses its data. Delete: the PVC and its data are deleted.
                        enum:
                        - Retain
                        - Delete
                        type: string
                    type: object
                  size:
                    default: 1Gi
                    description: |-
                      Size of the volume, for example 1Gi. A larger value expands the PVC, if its storage class allows volume
                      expansion. A smaller value takes effect with kubectl kvs replace-volumes.
                    maxLength: 20
                    x-kubernetes-int-or-string: true
                    x-kubernetes-validations:
                    - message: storage.size must be a positive quantity, such as 1Gi
                      rule: '(self != string(self) || isQuantity(self)) && (self == string(self) ? quantity(self) : quantity(''0'').add(self)).isGreaterThan(quantity(''0''))'
                  storageClassName:
                    description: |-
                      Storage class of the PVC. Defaults to the default storage class of the cluster. As in a PVC, an empty name
                      selects volumes without a class. A change takes effect with kubectl kvs replace-volumes.
                    maxLength: 253
                    type: string
                type: object
              threadPool:
                default:
                  strategy: inline
                description: Thread pool of the server. A change restarts the server.
                properties:
                  size:
                    description: Number of worker threads, 1 to 1024. Defaults to the number of CPU cores of the container.
                    format: int32
                    maximum: 1024
                    minimum: 1
                    type: integer
                  strategy:
                    default: inline
                    description: 'Strategy of the thread pool: `naive`, `sharedQueue`, `rayon` or `inline`.'
                    enum:
                    - naive
                    - sharedQueue
                    - rayon
                    - inline
                    type: string
                type: object
                x-kubernetes-validations:
                - message: threadPool.size has no meaning for naive (a thread for each job) or inline (the connection's own task); leave it out
                  rule: '!(self.strategy in [''naive'', ''inline'']) || !has(self.size)'
              tls:
                description: 'TLS for client connections. Unset: plain TCP, with a warning if clients send a token.'
                properties:
                  allowPlain:
                    description: |-
                      With mode Server, also serve clients without TLS, so that a running store gets TLS without an outage.
                      Remove it when all clients use TLS. Default: false.
                    type: boolean
                  issuerRef:
                    description: The cert-manager issuer of the certificate. The certificate is stored in the Secret NAME-tls.
                    properties:
                      externalKind:
                        description: Kind of an external issuer, for example AWSPCAClusterIssuer. It replaces kind, and needs group.
                        maxLength: 63
                        minLength: 1
                        type: string
                      group:
                        default: cert-manager.io
                        description: API group of the issuer.
                        maxLength: 253
                        minLength: 1
                        type: string
                      kind:
                        default: Issuer
                        description: 'Kind of the issuer: Issuer or ClusterIssuer. For other kinds, see externalKind.'
                        enum:
                        - Issuer
                        - ClusterIssuer
                        type: string
                      name:
                        description: Name of the object.
                        maxLength: 253
                        minLength: 1
                        type: string
                    required:
                    - name
                    type: object
                  mode:
                    description: Mode of TLS.
                    enum:
                    - Disabled
                    - Server
                    - Mutual
                    type: string
                  secretName:
                    description: |-
                      A Secret in the same namespace with tls.crt and tls.key. Mode Mutual also needs ca.crt.
                      The server reloads a changed Secret without a restart.
                    maxLength: 253
                    minLength: 1
                    pattern: ^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$
                    type: string
                    x-kubernetes-validations:
                    - message: secretName needs a value such as orders-tls, in the same namespace
                      rule: self.matches(r'^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$')
                type: object
                x-kubernetes-validations:
                - message: tls needs exactly one of secretName (a Secret with tls.crt and tls.key) and issuerRef (of cert-manager) while tls.mode is not Disabled
                  rule: '!has(self.mode) || self.mode == ''Disabled'' || has(self.secretName) != has(self.issuerRef)'
                - message: tls.allowPlain would admit clients without a certificate; use tls.mode Server until all clients use TLS
                  rule: '!has(self.allowPlain) || !self.allowPlain || !has(self.mode) || self.mode != ''Mutual'''
                - message: 'tls.mode is required; add it, such as mode: Server'
                  rule: has(self.mode) || !(has(self.allowPlain) || has(self.issuerRef) || has(self.secretName))
              update:
                default:
                  rollout: Active
                  strategy: LeaderLast
                description: How changes are rolled out to the pods.
                properties:
                  minReadySeconds:
                    description: |-
                      How long a pod with a new template must be ready, without a restart of a container, before the next pod is
                      replaced. Each restart doubles the time, up to 8 times this value. 0: don't wait. Default: 30.
                    format: int32
                    maximum: 86400
                    minimum: 0
                    type: integer
                  rollout:
                    default: Active
                    description: 'Paused: keep the current pod template and configuration. Active: resume the rollout.'
                    enum:
                    - Active
                    - Paused
                    type: string
                  strategy:
                    default: LeaderLast
                    description: 'LeaderLast: replace the pods one after the other, the leader last. OnDelete: replace a pod when you delete it.'
                    enum:
                    - LeaderLast
                    - OnDelete
                    type: string
                type: object
              userIds:
                description: The source of the user and group ids of the pods.
                enum:
                - Fixed
                - Platform
                type: string
            type: object
            x-kubernetes-validations:
            - message: engineConfig.compactionThreshold may be set only when engine is kvs; sled compacts by itself
              rule: '!has(self.engineConfig) || !has(self.engineConfig.compactionThreshold) || self.engine == ''kvs'''
            - message: engineConfig.cacheCapacity may be set only when engine is sled; kvs leaves its cache to the system
              rule: '!has(self.engineConfig) || !has(self.engineConfig.cacheCapacity) || self.engine == ''sled'''
            - message: cache may be set only when engine is kvs
              rule: '!has(self.cache) || self.engine == ''kvs'''
            - message: bootstrap may be set only when engine is kvs; sled has no backup
              rule: '!has(self.bootstrap) || self.engine == ''kvs'''
            - message: archive may be set only when engine is kvs and engineConfig.syncPolicy.mode is always, because it copies the Raft log
              rule: '!has(self.archive) || self.engine == ''kvs'' && (!has(self.engineConfig) || !has(self.engineConfig.syncPolicy) || self.engineConfig.syncPolicy.mode == ''always'')'
            - message: replicas may be above 1 only when engine is kvs; sled has no replication
              rule: self.replicas <= 1 || self.engine == 'kvs'
            - message: replicas may be above 1 only when engineConfig.syncPolicy.mode is always, so that no member forgets an acknowledged write
              rule: self.replicas <= 1 || !has(self.engineConfig) || !has(self.engineConfig.syncPolicy) || self.engineConfig.syncPolicy.mode == 'always'
            - message: shards needs service.type ClusterIP, because cluster clients are sent to the Service's name in the cluster
              rule: '!has(self.shards) || !has(self.service) || !has(self.service.type) || self.service.type == ''ClusterIP'''
            - message: shards may be set only when engine is kvs; sled has no replication
              rule: '!has(self.shards) || self.engine == ''kvs'''
            - message: shards may be set only when engineConfig.syncPolicy.mode is always, so that no shard forgets which slots it owns
              rule: '!has(self.shards) || !has(self.engineConfig) || !has(self.engineConfig.syncPolicy) || self.engineConfig.syncPolicy.mode == ''always'''
            - message: redeliver does not work in a store with shards; remove it, or give the jobs their own store
              rule: '!has(self.shards) || !has(self.redeliver) || size(self.redeliver) == 0'
            - message: shardOf can't be added, removed or renumbered; change shards in the store that owns the shards
              rule: has(self.shardOf) == has(oldSelf.shardOf) && (!has(self.shardOf) || self.shardOf.number == oldSelf.shardOf.number)
            - message: bootstrap is immutable; set it when you create the store
              rule: '!has(self.bootstrap) || has(oldSelf.bootstrap) && self.bootstrap == oldSelf.bootstrap'
            - message: 'a NodePort or LoadBalancer is reachable from outside the cluster, so write both auth.mode and tls.mode, such as Token and Server; auth: {mode: None} admits everyone, and tls: {mode: Disabled} sends tokens and data unencrypted'
              optionalOldSelf: true
              rule: '!(has(self.service) && has(self.service.type) && self.service.type != ''ClusterIP'') || has(self.auth) && has(self.auth.mode) && has(self.tls) && has(self.tls.mode) || has(oldSelf.service) && has(oldSelf.service.type) && oldSelf.service.type == optional.of(self.service.type) && !(has(oldSelf.auth) && has(oldSelf.auth.mode) && has(oldSelf.tls) && has(oldSelf.tls.mode)) || has(self.bootstrap) && !has(oldSelf.engine)'
          status:
            default:
              observedGeneration: 0
            description: Observed state of the KvsStore.
            properties:
              conditions:
                description: |-
                  Conditions of the store: Ready, Available, Progressing, Degraded, SpecAccepted, StorageResized,
                  ConfigurationWarning, Paused, with TLS also TLSReady, with a token also TokensLoaded, with an archive also Archiving,
                  and as a standby also Following.
                items:
                  properties:
                    lastTransitionTime:
                      format: date-time
                      type: string
                    message:
                      maxLength: 32768
                      type: string
                    observedGeneration:
                      format: int64
                      minimum: 0
                      type: integer
                    reason:
                      maxLength: 1024
                      minLength: 1
                      pattern: ^[A-Z][A-Za-z0-9]*$
                      type: string
                    status:
                      enum:
                      - 'True'
                      - 'False'
                      - Unknown
                      type: string
                    type:
                      maxLength: 316
                      pattern: ^[A-Z][A-Za-z0-9]*$
                      type: string
                  required:
                  - lastTransitionTime
                  - message
                  - reason
                  - status
                  - type
                  type: object
                maxItems: 16
                type: array
                x-kubernetes-list-map-keys:
                - type
                x-kubernetes-list-type: map
              endpoints:
                description: Addresses of the store.
                properties:
                  client:
                    description: Host and port for clients.
                    type: string
                  peers:
                    description: Host name of the headless Service, which resolves to all members.
                    type: string
                required:
                - client
                - peers
                type: object
              followedUntil:
                description: Time of the last entry that a standby has applied.
                format: date-time
                type: string
              image:
                description: Server image.
                type: string
              members:
                description: The members of the store.
                items:
                  description: A member of a store.
                  properties:
                    name:
                      description: Name of the pod.
                      type: string
                    node:
                      description: Node of the pod.
                      type: string
                    ready:
                      description: Whether the pod is ready.
                      type: boolean
                    role:
                      description: Role of a member.
                      enum:
                      - Leader
                      - Follower
                      - Learner
                      type: string
                    volumeCapacity:
                      description: Size of the volume.
                      type: string
                    volumeClaim:
                      description: Name of the PVC.
                      type: string
                  required:
                  - name
                  type: object
                maxItems: 9
                type: array
                x-kubernetes-list-map-keys:
                - name
                x-kubernetes-list-type: map
              observedGeneration:
                description: Generation of the spec that this status is based on.
                format: int64
                type: integer
              readyReplicas:
                description: Number of ready pods.
                format: int32
                type: integer
              replicas:
                description: Number of pods.
                format: int32
                type: integer
              restorableFrom:
                description: Earliest time that the archive of a running store can restore.
                format: date-time
                type: string
              restorableUntil:
                description: |-
                  Latest time that the archive can restore, if the archive is late, halted or handed over. While the condition
                  Archiving is True, the archive reaches the present, and the field is missing.
                format: date-time
                type: string
              restoreInPlace:
                description: The latest restore in place.
                properties:
                  plan:
                    description: Copy of the annotation from which kubectl kvs continues the restore. Its format is internal.
                    type: string
                  state:
                    description: Unfinished, AnnotationLost, Finished or Cancelled.
                    type: string
                required:
                - plan
                - state
                type: object
              restored:
                description: The backup from which the store was restored.
                properties:
                  backup:
                    description: Name of the KvsBackup. Unset if spec.bootstrap names a directory.
                    type: string
                  claimName:
                    description: Name of the PVC with the backup. Unset if the backup is in a bucket.
                    type: string
                  newest:
                    description: True if path contains several backups, and the newest one was restored.
                    type: boolean
                  newestPath:
                    description: With newest, the directory of the backup that was restored.
                    type: string
                  objectStorage:
                    description: The bucket with the backup.
                    properties:
                      bucket:
                        description: Name of an existing bucket, without s3://. With Azure, the name of a container.
                        maxLength: 255
                        minLength: 1
                        pattern: ^[a-zA-Z0-9][-._a-zA-Z0-9]*$
                        type: string
                      caSecretRef:
                        description: The CA certificates (PEM) of an endpoint whose certificate no public CA has signed.
                        properties:
                          key:
                            description: Key in the data of the Secret.
                            maxLength: 253
                            minLength: 1
                            pattern: ^[-._a-zA-Z0-9]+$
                            type: string
                          name:
                            description: Name of the Secret.
                            maxLength: 253
                            minLength: 1
                            pattern: ^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$
                            type: string
                        required:
                        - key
                        - name
                        type: object
                      credentialsSecretRef:
                        description: |-
                          A Secret with the keys AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, and optionally AWS_SESSION_TOKEN. With Azure,
                          it has AZURE_STORAGE_ACCOUNT_KEY instead, and with Google GOOGLE_SERVICE_ACCOUNT_KEY.
                        properties:
                          name:
                            description: Name of the Secret.
                            maxLength: 253
                            minLength: 1
                            pattern: ^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$
                            type: string
                        required:
                        - name
                        type: object
                      endpoint:
                        description: URL of the service, beginning with https:// or http://. Defaults to the public cloud of the provider.
                        maxLength: 300
                        pattern: ^https?://[-._:a-zA-Z0-9\[\]]+(/[-._~/a-zA-Z0-9]*)?$
                        type: string
                      path:
                        description: |-
                          Directory in the bucket. In a target, and in a bootstrap with newest, it contains the backups and defaults to
                          the name of the store. In any other bootstrap, it is the directory of one backup.
                        maxLength: 300
                        minLength: 1
                        pattern: ^[-._a-zA-Z0-9]+(/[-._a-zA-Z0-9]+)*$
                        type: string
                        x-kubernetes-validations:
                        - message: path must be a directory inside of the bucket, without '.' and '..'
                          rule: '!self.matches(''(^|/)[.][.]?(/|$)'')'
                      provider:
                        description: The API of an object storage.
                        enum:
                        - S3
                        - Azure
                        - Google
                        type: string
                      region:
                        description: Region of the bucket. Defaults to us-east-1.
                        maxLength: 64
                        minLength: 1
                        pattern: ^[-_a-zA-Z0-9]+$
                        type: string
                      serviceAccountName:
                        description: |-
                          A service account in the same namespace. The pod runs as this account, and uses the identity that the cloud
                          provider gives it.
                        maxLength: 253
                        minLength: 1
                        pattern: ^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$
                        type: string
                      storageAccount:
                        description: With Azure, the storage account of the container.
                        maxLength: 24
                        minLength: 3
                        pattern: ^[a-z0-9]+$
                        type: string
                    required:
                    - bucket
                    type: object
                    x-kubernetes-validations:
                    - message: objectStorage must have either credentialsSecretRef or serviceAccountName
                      rule: has(self.credentialsSecretRef) != has(self.serviceAccountName)
                    - message: objectStorage must have storageAccount if its provider is Azure, and only then
                      rule: has(self.storageAccount) == (has(self.provider) && self.provider == 'Azure')
                    - message: objectStorage can have a region only if its provider is S3
                      rule: '!has(self.region) || !has(self.provider) || self.provider == ''S3'''
                  path:
                    description: Directory of the backup on the volume or in the bucket.
                    type: string
                  point:
                    description: With until or standby, the point that was restored.
                    type: string
                  sha256:
                    description: Verified SHA-256 of the backup. Unset if spec.bootstrap names a directory.
                    type: string
                  shards:
                    description: Number of shards in the backup. Unset for a backup without shards.
                    format: int32
                    type: integer
                  standby:
                    description: The value of spec.bootstrap.standby, if the store was handed over.
                    type: string
                  until:
                    description: The value of spec.bootstrap.until, if path is the target of an archive.
                    type: string
                required:
                - path
                type: object
              selector:
                description: Label selector of the pods, for the scale subresource.
                type: string
              shards:
                description: The shards of a store with spec.shards. The fields about pods and storage describe shard 0.
                properties:
                  active:
                    description: Number of shards that run while the store runs, including emptied shards that still redirect clients.
                    format: int32
                    type: integer
                  count:
                    description: Number of shards that get slots. It stays below spec.shards while a new shard can't be used.
                    format: int32
                    type: integer
                  emptiedAt:
                    description: When the shards beyond count gave away their last slots. They are hibernated ten minutes later.
                    format: date-time
                    type: string
                  restoring:
                    description: True until the shards from the backup in spec.bootstrap serve all slots.
                    type: boolean
                  slotsToMove:
                    description: Number of slots, of 16384, that still need another owner.
                    format: int32
                    type: integer
                  stores:
                    description: The KvsStores of the shards, in the order of their numbers.
                    items:
                      description: One shard of a store.
                      properties:
                        name:
                          description: Name of its KvsStore.
                          type: string
                        number:
                          description: Number of the shard.
                          format: int32
                          type: integer
                        ready:
                          description: Whether all its members are ready and up to date.
                          type: boolean
                        slots:
                          description: Number of slots that it owns, by the last report of shard 0.
                          format: int32
                          type: integer
                      required:
                      - name
                      - number
                      - ready
                      - slots
                      type: object
                    maxItems: 32
                    type: array
                required:
                - active
                - count
                type: object
              storage:
                description: Storage of the members.
                properties:
                  capacity:
                    description: Size of the smallest volume. Unset until a PVC is bound.
                    type: string
                  requested:
                    description: Requested size of each volume.
                    type: string
                  storageClassName:
                    description: Storage class of the volumes.
                    type: string
                required:
                - requested
                type: object
              tls:
                description: TLS certificate of the server.
                properties:
                  notAfter:
                    description: When the certificate expires. Unset if the certificate can't be read.
                    format: date-time
                    type: string
                  secretName:
                    description: Name of the Secret with the certificate.
                    type: string
                required:
                - secretName
                type: object
              updatedReplicas:
                description: Number of pods that run the current pod template.
                format: int32
                type: integer
              version:
                description: Tag of the server image.
                type: string
              warnings:
                description: Each warning of the condition ConfigurationWarning, with its own reason.
                items:
                  description: A setting that is valid, but may be unintended.
                  properties:
                    message:
                      description: The setting, and how to change it.
                      type: string
                    reason:
                      description: The kind of the warning, in one word.
                      type: string
                  required:
                  - message
                  - reason
                  type: object
                maxItems: 32
                type: array
                x-kubernetes-list-type: atomic
            type: object
        required:
        - spec
        title: KvsStore
        type: object
        x-kubernetes-validations:
        - message: metadata.name must be at most 48 characters, because the names of its pods and Services are made from it
          rule: size(self.metadata.name) <= 48
        - message: metadata.name must begin with a letter and hold only a-z, 0-9 and '-', because a Service has this name
          rule: self.metadata.name.matches('^[a-z]([-a-z0-9]*[a-z0-9])?$')
        - message: shards needs a metadata.name of at most 44 characters, because the names of the shards are made from it
          rule: '!has(self.spec.shards) || size(self.metadata.name) <= 44'
        - message: shardOf is set by the operator; to get shards, set shards in the store itself
          rule: '!has(self.spec.shardOf) || !has(self.spec.shards) && self.metadata.name.startsWith(self.spec.shardOf.name)'
        - message: shards can't be removed while other shards may have keys; set it to 1, and wait until status.shards.active is 1
          rule: has(self.spec.shards) || !has(oldSelf.spec.shards) || oldSelf.spec.shards == 1 && (!has(oldSelf.status) || !has(oldSelf.status.shards) || oldSelf.status.shards.active <= 1)
        - message: bootstrap.standby can't be combined with shards; move a store with shards with bootstrap.until
          rule: '!has(self.spec.bootstrap) || !has(self.spec.bootstrap.standby) || !has(self.spec.shards)'
        - message: bootstrap.standby needs archive.target.objectStorage with the bucket and the path of bootstrap.objectStorage
          rule: '!has(self.spec.bootstrap) || !has(self.spec.bootstrap.standby) || !has(self.spec.bootstrap.objectStorage) || has(self.spec.archive) && has(self.spec.archive.target.objectStorage) && self.spec.bootstrap.objectStorage.bucket == self.spec.archive.target.objectStorage.bucket && (has(self.spec.bootstrap.objectStorage.path) ? self.spec.bootstrap.objectStorage.path : self.metadata.name) == (has(self.spec.archive.target.objectStorage.path) ? self.spec.archive.target.objectStorage.path : self.metadata.name)'
        - message: bootstrap can't be removed before the restore is complete; wait until status.restored is set
          rule: has(self.spec.bootstrap) || !has(oldSelf.spec.bootstrap) || has(oldSelf.status) && has(oldSelf.status.restored)
    selectableFields:
    - jsonPath: .spec.engine
    served: true
    storage: true
    subresources:
      scale:
        labelSelectorPath: .status.selector
        specReplicasPath: .spec.replicas
        statusReplicasPath: .status.replicas
      status: {}
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  {{- if ne (.Values.crds).keep false }}
  annotations:
    helm.sh/resource-policy: keep
  {{- end }}
  labels:
    app.kubernetes.io/name: kvs-operator
    app.kubernetes.io/part-of: aryavarth-kvs
  name: kvsbackups.kvs.aryavarth.io
spec:
  group: kvs.aryavarth.io
  names:
    categories:
    - aryavarth
    kind: KvsBackup
    plural: kvsbackups
    shortNames:
    - kvsb
    singular: kvsbackup
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .spec.storeRef.name
      name: Store
      type: string
    - jsonPath: .status.conditions[?(@.type=="Complete")].reason
      name: Status
      type: string
    - jsonPath: .status.sizeBytes
      name: Bytes
      type: integer
    - jsonPath: .status.completedAt
      name: Completed
      type: date
    - jsonPath: .status.conditions[?(@.type=="Complete")].message
      name: Message
      priority: 1
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    - jsonPath: .status.startedAt
      name: Started
      type: string
    - jsonPath: .status.keys
      name: Keys
      type: integer
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: One backup of a KvsStore, made by a Job onto a volume of the same namespace or into a bucket.
        properties:
          spec:
            description: Desired state of the KvsBackup.
            properties:
              replaces:
                description: |-
                  Older backups in the same directory, by the last part of their status.path. Their data is deleted when this
                  backup is complete. A KvsBackupSchedule sets this field.
                items:
                  maxLength: 57
                  minLength: 1
                  pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?$
                  type: string
                  x-kubernetes-validations:
                  - message: replaces needs a value such as monday-1a2b3c4d
                    rule: self.matches(r'^[a-z0-9]([-a-z0-9]*[a-z0-9])?$')
                maxItems: 32
                type: array
                x-kubernetes-list-type: atomic
              storeRef:
                description: The KvsStore to back up, in the same namespace. Its engine must be kvs.
                properties:
                  name:
                    description: Name of the object.
                    maxLength: 48
                    minLength: 1
                    pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?$
                    type: string
                    x-kubernetes-validations:
                    - message: name needs a value such as orders, in the same namespace
                      rule: self.matches(r'^[a-z0-9]([-a-z0-9]*[a-z0-9])?$')
                required:
                - name
                type: object
              target:
                description: Where the backup is written to.
                properties:
                  objectStorage:
                    description: A bucket.
                    properties:
                      bucket:
                        description: Name of an existing bucket, without s3://. With Azure, the name of a container.
                        maxLength: 255
                        minLength: 1
                        type: string
                      caSecretRef:
                        description: The CA certificates (PEM) of an endpoint whose certificate no public CA has signed.
                        properties:
                          key:
                            description: Key in the data of the Secret.
                            maxLength: 253
                            minLength: 1
                            pattern: ^[-._a-zA-Z0-9]+$
                            type: string
                            x-kubernetes-validations:
                            - message: key needs a value such as token or ca.crt
                              rule: self.matches(r'^[-._a-zA-Z0-9]+$')
                          name:
                            description: Name of the Secret.
                            maxLength: 253
                            minLength: 1
                            pattern: ^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$
                            type: string
                            x-kubernetes-validations:
                            - message: name needs a value such as orders, in the same namespace
                              rule: self.matches(r'^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$')
                        required:
                        - key
                        - name
                        type: object
                      credentialsSecretRef:
                        description: |-
                          A Secret with the keys AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, and optionally AWS_SESSION_TOKEN. With Azure,
                          it has AZURE_STORAGE_ACCOUNT_KEY instead, and with Google GOOGLE_SERVICE_ACCOUNT_KEY.
                        properties:
                          name:
                            description: Name of the Secret.
                            maxLength: 253
                            minLength: 1
                            pattern: ^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$
                            type: string
                            x-kubernetes-validations:
                            - message: name needs a value such as orders, in the same namespace
                              rule: self.matches(r'^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$')
                        required:
                        - name
                        type: object
                      endpoint:
                        description: URL of the service, beginning with https:// or http://. Defaults to the public cloud of the provider.
                        maxLength: 300
                        type: string
                      path:
                        description: |-
                          Directory in the bucket. In a target, and in a bootstrap with newest, it contains the backups and defaults to
                          the name of the store. In any other bootstrap, it is the directory of one backup.
                        maxLength: 300
                        minLength: 1
                        pattern: ^[-._a-zA-Z0-9]+(/[-._a-zA-Z0-9]+)*$
                        type: string
                        x-kubernetes-validations:
                        - message: path must be a directory inside of the bucket, without '.' and '..'
                          rule: '!self.matches(''(^|/)[.][.]?(/|$)'')'
                        - message: path needs a value such as shop/orders, without a slash at its start or its end
                          rule: self.matches(r'^[-._a-zA-Z0-9]+(/[-._a-zA-Z0-9]+)*$')
                      provider:
                        description: The API of an object storage.
                        enum:
                        - S3
                        - Azure
                        - Google
                        type: string
                      region:
                        description: Region of the bucket. Defaults to us-east-1.
                        maxLength: 64
                        minLength: 1
                        pattern: ^[-_a-zA-Z0-9]+$
                        type: string
                        x-kubernetes-validations:
                        - message: region needs a value such as eu-central-1
                          rule: self.matches(r'^[-_a-zA-Z0-9]+$')
                      serviceAccountName:
                        description: |-
                          A service account in the same namespace. The pod runs as this account, and uses the identity that the cloud
                          provider gives it.
                        maxLength: 253
                        minLength: 1
                        pattern: ^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$
                        type: string
                        x-kubernetes-validations:
                        - message: serviceAccountName needs a value such as backups
                          rule: self.matches(r'^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$')
                      storageAccount:
                        description: With Azure, the storage account of the container.
                        maxLength: 24
                        minLength: 3
                        pattern: ^[a-z0-9]+$
                        type: string
                        x-kubernetes-validations:
                        - message: storageAccount needs a value such as shopbackups
                          rule: self.matches(r'^[a-z0-9]+$')
                    required:
                    - bucket
                    type: object
                    x-kubernetes-validations:
                    - message: objectStorage must have either credentialsSecretRef or serviceAccountName
                      rule: has(self.credentialsSecretRef) != has(self.serviceAccountName)
                    - message: objectStorage must have storageAccount if its provider is Azure, and only then
                      rule: has(self.storageAccount) == (has(self.provider) && self.provider == 'Azure')
                    - message: objectStorage can have a region only if its provider is S3
                      rule: '!has(self.region) || !has(self.provider) || self.provider == ''S3'''
                    - message: bucket needs a value such as shop-backups, without s3://
                      rule: '!has(self.bucket) || self.bucket.matches(r''^[a-zA-Z0-9][-._a-zA-Z0-9]*$'')'
                    - message: endpoint needs a value such as https://s3.example:9000, without a user or a password
                      rule: '!has(self.endpoint) || self.endpoint.matches(r''^https?://[-._:a-zA-Z0-9\[\]]+(/[-._~/a-zA-Z0-9]*)?$'')'
                  persistentVolumeClaim:
                    description: A PVC in the same namespace.
                    properties:
                      claimName:
                        description: Name of an existing PVC. The operator never creates, expands or deletes it.
                        maxLength: 253
                        minLength: 1
                        pattern: ^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$
                        type: string
                        x-kubernetes-validations:
                        - message: claimName needs a value such as orders-backups
                          rule: self.matches(r'^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$')
                      path:
                        description: |-
                          Directory on the volume, in which each backup gets its own directory. Created if it does not exist. Defaults to
                          the name of the store.
                        maxLength: 200
                        minLength: 1
                        pattern: ^[-._a-zA-Z0-9]+(/[-._a-zA-Z0-9]+)*$
                        type: string
                        x-kubernetes-validations:
                        - message: path must be a directory inside of the volume, without '.' and '..'
                          rule: '!self.matches(''(^|/)[.][.]?(/|$)'')'
                        - message: path needs a value such as shop/orders, without a slash at its start or its end
                          rule: self.matches(r'^[-._a-zA-Z0-9]+(/[-._a-zA-Z0-9]+)*$')
                    required:
                    - claimName
                    type: object
                type: object
                x-kubernetes-validations:
                - message: target must have either persistentVolumeClaim or objectStorage
                  rule: has(self.persistentVolumeClaim) != has(self.objectStorage)
            required:
            - storeRef
            - target
            type: object
            x-kubernetes-validations:
            - message: a KvsBackup is one run and can't be changed; create another one
              rule: self == oldSelf
          status:
            description: Observed state of the KvsBackup.
            properties:
              completedAt:
                description: When the backup completed or failed. Also set if the Job completed but did not report the backup's result.
                format: date-time
                type: string
              conditions:
                description: The conditions Complete and Failed. A finished backup has one of them set to True.
                items:
                  properties:
                    lastTransitionTime:
                      format: date-time
                      type: string
                    message:
                      maxLength: 32768
                      type: string
                    observedGeneration:
                      format: int64
                      minimum: 0
                      type: integer
                    reason:
                      maxLength: 1024
                      minLength: 1
                      pattern: ^[A-Z][A-Za-z0-9]*$
                      type: string
                    status:
                      enum:
                      - 'True'
                      - 'False'
                      - Unknown
                      type: string
                    type:
                      maxLength: 316
                      pattern: ^[A-Z][A-Za-z0-9]*$
                      type: string
                  required:
                  - lastTransitionTime
                  - message
                  - reason
                  - status
                  - type
                  type: object
                maxItems: 16
                type: array
                x-kubernetes-list-map-keys:
                - type
                x-kubernetes-list-type: map
              kept:
                description: Backups in spec.replaces whose data was not deleted, because they have another storeId.
                items:
                  type: string
                maxItems: 32
                type: array
                x-kubernetes-list-type: atomic
              keys:
                description: Number of keys in the store when the backup ended.
                format: int64
                type: integer
              path:
                description: Directory of the backup on the volume or in the bucket.
                type: string
              sequence:
                description: The backup contains every write up to this sequence number of the store's log.
                format: int64
                type: integer
              sha256:
                description: SHA-256 of the backup's list of checksums. A restore verifies it.
                type: string
              sizeBytes:
                description: Total size of the backup in bytes.
                format: int64
                type: integer
              startedAt:
                description: When the backup's Job was created.
                format: date-time
                type: string
              storeId:
                description: ID of the store that was backed up. A store that was restored, or lost its data, has a new ID.
                type: string
            type: object
        required:
        - spec
        title: KvsBackup
        type: object
        x-kubernetes-validations:
        - message: metadata.name must be at most 48 characters, because the names of its Job and pods are made from it
          rule: size(self.metadata.name) <= 48
        - message: metadata.name must hold only a-z, 0-9 and '-', because the backup's directory and its Job have this name
          rule: self.metadata.name.matches('^[a-z0-9]([-a-z0-9]*[a-z0-9])?$')
    served: true
    storage: true
    subresources:
      status: {}
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  {{- if ne (.Values.crds).keep false }}
  annotations:
    helm.sh/resource-policy: keep
  {{- end }}
  labels:
    app.kubernetes.io/name: kvs-operator
    app.kubernetes.io/part-of: aryavarth-kvs
  name: kvsbackupschedules.kvs.aryavarth.io
spec:
  group: kvs.aryavarth.io
  names:
    categories:
    - aryavarth
    kind: KvsBackupSchedule
    plural: kvsbackupschedules
    singular: kvsbackupschedule
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .spec.storeRef.name
      name: Store
      type: string
    - jsonPath: .spec.schedule
      name: Schedule
      type: string
    - jsonPath: .spec.timeZone
      name: Time Zone
      type: string
    - jsonPath: .spec.suspend
      name: Suspend
      type: boolean
    - jsonPath: .status.active
      name: Active
      type: string
    - jsonPath: .status.lastSuccessfulTime
      name: Last Success
      type: date
    - jsonPath: .status.conditions[?(@.type=="Healthy")].reason
      name: Status
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: Periodic backups of a KvsStore. The most recent backups are kept.
        properties:
          spec:
            description: Desired state of the KvsBackupSchedule.
            properties:
              concurrencyPolicy:
                default: Forbid
                description: |-
                  What happens if a backup still runs at the next scheduled time. Forbid: the next backup starts when the current
                  one has finished.
                enum:
                - Forbid
                type: string
              keep:
                default:
                  last: 7
                description: Retention of the backups.
                properties:
                  last:
                    default: 7
                    description: |-
                      Number of complete backups to keep. When a new backup is complete, the oldest ones are deleted with their data.
                      Backups with another storeId are not counted and not deleted.
                    format: int32
                    maximum: 1000
                    minimum: 1
                    type: integer
                type: object
              schedule:
                description: |-
                  Schedule in cron format: minute, hour, day of the month, month, day of the week. `0 2 * * *` runs every day at
                  02:00. @hourly, @daily, @weekly, @monthly and @yearly are also accepted.
                maxLength: 200
                minLength: 6
                type: string
              storeRef:
                description: The KvsStore to back up, in the same namespace. Its engine must be kvs.
                properties:
                  name:
                    description: Name of the object.
                    maxLength: 48
                    minLength: 1
                    pattern: ^[a-z0-9]([-a-z0-9]*[a-z0-9])?$
                    type: string
                    x-kubernetes-validations:
                    - message: name needs a value such as orders, in the same namespace
                      rule: self.matches(r'^[a-z0-9]([-a-z0-9]*[a-z0-9])?$')
                required:
                - name
                type: object
              suspend:
                default: false
                description: Suspends the schedule. When it is resumed, one backup is made for the last missed time.
                type: boolean
              target:
                description: Where the backups are written to. After a change, backups in the old place are kept.
                properties:
                  objectStorage:
                    description: A bucket.
                    properties:
                      bucket:
                        description: Name of an existing bucket, without s3://. With Azure, the name of a container.
                        maxLength: 255
                        minLength: 1
                        type: string
                      caSecretRef:
                        description: The CA certificates (PEM) of an endpoint whose certificate no public CA has signed.
                        properties:
                          key:
                            description: Key in the data of the Secret.
                            maxLength: 253
                            minLength: 1
                            pattern: ^[-._a-zA-Z0-9]+$
                            type: string
                            x-kubernetes-validations:
                            - message: key needs a value such as token or ca.crt
                              rule: self.matches(r'^[-._a-zA-Z0-9]+$')
                          name:
                            description: Name of the Secret.
                            maxLength: 253
                            minLength: 1
                            pattern: ^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$
                            type: string
                            x-kubernetes-validations:
                            - message: name needs a value such as orders, in the same namespace
                              rule: self.matches(r'^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$')
                        required:
                        - key
                        - name
                        type: object
                      credentialsSecretRef:
                        description: |-
                          A Secret with the keys AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, and optionally AWS_SESSION_TOKEN. With Azure,
                          it has AZURE_STORAGE_ACCOUNT_KEY instead, and with Google GOOGLE_SERVICE_ACCOUNT_KEY.
                        properties:
                          name:
                            description: Name of the Secret.
                            maxLength: 253
                            minLength: 1
                            pattern: ^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$
                            type: string
                            x-kubernetes-validations:
                            - message: name needs a value such as orders, in the same namespace
                              rule: self.matches(r'^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$')
                        required:
                        - name
                        type: object
                      endpoint:
                        description: URL of the service, beginning with https:// or http://. Defaults to the public cloud of the provider.
                        maxLength: 300
                        type: string
                      path:
                        description: |-
                          Directory in the bucket. In a target, and in a bootstrap with newest, it contains the backups and defaults to
                          the name of the store. In any other bootstrap, it is the directory of one backup.
                        maxLength: 300
                        minLength: 1
                        pattern: ^[-._a-zA-Z0-9]+(/[-._a-zA-Z0-9]+)*$
                        type: string
                        x-kubernetes-validations:
                        - message: path must be a directory inside of the bucket, without '.' and '..'
                          rule: '!self.matches(''(^|/)[.][.]?(/|$)'')'
                        - message: path needs a value such as shop/orders, without a slash at its start or its end
                          rule: self.matches(r'^[-._a-zA-Z0-9]+(/[-._a-zA-Z0-9]+)*$')
                      provider:
                        description: The API of an object storage.
                        enum:
                        - S3
                        - Azure
                        - Google
                        type: string
                      region:
                        description: Region of the bucket. Defaults to us-east-1.
                        maxLength: 64
                        minLength: 1
                        pattern: ^[-_a-zA-Z0-9]+$
                        type: string
                        x-kubernetes-validations:
                        - message: region needs a value such as eu-central-1
                          rule: self.matches(r'^[-_a-zA-Z0-9]+$')
                      serviceAccountName:
                        description: |-
                          A service account in the same namespace. The pod runs as this account, and uses the identity that the cloud
                          provider gives it.
                        maxLength: 253
                        minLength: 1
                        pattern: ^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$
                        type: string
                        x-kubernetes-validations:
                        - message: serviceAccountName needs a value such as backups
                          rule: self.matches(r'^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$')
                      storageAccount:
                        description: With Azure, the storage account of the container.
                        maxLength: 24
                        minLength: 3
                        pattern: ^[a-z0-9]+$
                        type: string
                        x-kubernetes-validations:
                        - message: storageAccount needs a value such as shopbackups
                          rule: self.matches(r'^[a-z0-9]+$')
                    required:
                    - bucket
                    type: object
                    x-kubernetes-validations:
                    - message: objectStorage must have either credentialsSecretRef or serviceAccountName
                      rule: has(self.credentialsSecretRef) != has(self.serviceAccountName)
                    - message: objectStorage must have storageAccount if its provider is Azure, and only then
                      rule: has(self.storageAccount) == (has(self.provider) && self.provider == 'Azure')
                    - message: objectStorage can have a region only if its provider is S3
                      rule: '!has(self.region) || !has(self.provider) || self.provider == ''S3'''
                    - message: bucket needs a value such as shop-backups, without s3://
                      rule: '!has(self.bucket) || self.bucket.matches(r''^[a-zA-Z0-9][-._a-zA-Z0-9]*$'')'
                    - message: endpoint needs a value such as https://s3.example:9000, without a user or a password
                      rule: '!has(self.endpoint) || self.endpoint.matches(r''^https?://[-._:a-zA-Z0-9\[\]]+(/[-._~/a-zA-Z0-9]*)?$'')'
                  persistentVolumeClaim:
                    description: A PVC in the same namespace.
                    properties:
                      claimName:
                        description: Name of an existing PVC. The operator never creates, expands or deletes it.
                        maxLength: 253
                        minLength: 1
                        pattern: ^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$
                        type: string
                        x-kubernetes-validations:
                        - message: claimName needs a value such as orders-backups
                          rule: self.matches(r'^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$')
                      path:
                        description: |-
                          Directory on the volume, in which each backup gets its own directory. Created if it does not exist. Defaults to
                          the name of the store.
                        maxLength: 200
                        minLength: 1
                        pattern: ^[-._a-zA-Z0-9]+(/[-._a-zA-Z0-9]+)*$
                        type: string
                        x-kubernetes-validations:
                        - message: path must be a directory inside of the volume, without '.' and '..'
                          rule: '!self.matches(''(^|/)[.][.]?(/|$)'')'
                        - message: path needs a value such as shop/orders, without a slash at its start or its end
                          rule: self.matches(r'^[-._a-zA-Z0-9]+(/[-._a-zA-Z0-9]+)*$')
                    required:
                    - claimName
                    type: object
                type: object
                x-kubernetes-validations:
                - message: target must have either persistentVolumeClaim or objectStorage
                  rule: has(self.persistentVolumeClaim) != has(self.objectStorage)
              timeZone:
                default: UTC
                description: Time zone of the schedule, for example Asia/Kolkata.
                maxLength: 64
                minLength: 1
                type: string
            required:
            - schedule
            - storeRef
            - target
            type: object
          status:
            description: Observed state of the KvsBackupSchedule.
            properties:
              active:
                description: Name of the KvsBackup in progress.
                type: string
              conditions:
                description: |-
                  Scheduled: the schedule is valid and not suspended. StoreReplaced: the schedule keeps backups of an earlier
                  store with the same name and another storeId. Healthy: nothing keeps the schedule from making backups, and
                  its last backup did not fail. KeysLost: the schedule keeps the backups in keptBeforeLoss.
                items:
                  properties:
                    lastTransitionTime:
                      format: date-time
                      type: string
                    message:
                      maxLength: 32768
                      type: string
                    observedGeneration:
                      format: int64
                      minimum: 0
                      type: integer
                    reason:
                      maxLength: 1024
                      minLength: 1
                      pattern: ^[A-Z][A-Za-z0-9]*$
                      type: string
                    status:
                      enum:
                      - 'True'
                      - 'False'
                      - Unknown
                      type: string
                    type:
                      maxLength: 316
                      pattern: ^[A-Z][A-Za-z0-9]*$
                      type: string
                  required:
                  - lastTransitionTime
                  - message
                  - reason
                  - status
                  - type
                  type: object
                maxItems: 16
                type: array
                x-kubernetes-list-map-keys:
                - type
                x-kubernetes-list-type: map
              keptBeforeLoss:
                description: |-
                  KvsBackups after which the store lost more than half of its keys, as in a flush. They are kept, and do not count
                  for keep.last.
                items:
                  type: string
                maxItems: 3
                type: array
                x-kubernetes-list-type: atomic
              lastScheduleTime:
                description: Last scheduled time for which a backup was created.
                format: date-time
                type: string
              lastSuccessfulTime:
                description: When the last successful backup completed.
                format: date-time
                type: string
              observedGeneration:
                description: Generation of the spec that this status is based on.
                format: int64
                type: integer
            type: object
        required:
        - spec
        title: KvsBackupSchedule
        type: object
        x-kubernetes-validations:
        - message: metadata.name must be at most 35 characters, because the names of its backups are made from it
          rule: size(self.metadata.name) <= 35
        - message: metadata.name must hold only a-z, 0-9 and '-', because the names of its backups are made from it
          rule: self.metadata.name.matches('^[a-z0-9]([-a-z0-9]*[a-z0-9])?$')
    served: true
    storage: true
    subresources:
      status: {}
{{- end }}
