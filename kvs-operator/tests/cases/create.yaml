# The API server's validation of a new KvsStore. Each entry has `title`, `name` (default: probe), `spec`, and either
# `accept: true` or `reject:` with a part of the error message. `by: schema` marks errors that come from the schema's
# types and bounds instead of a CEL rule. `by: definition` marks a rule that the Rust types lack.
- {title: nothing but defaults, spec: {}, accept: true}
- {title: engine sled, spec: {engine: sled}, accept: true}
- {title: engine kvs, spec: {engine: kvs}, accept: true}
- {title: an engine that does not exist, spec: {engine: rocks}, reject: engine, by: schema}
- {title: strategy naive, spec: {threadPool: {strategy: naive}}, accept: true}
- {title: strategy inline, spec: {threadPool: {strategy: inline}}, accept: true}
- {title: strategy sharedQueue with a size, spec: {threadPool: {strategy: sharedQueue, size: 4}}, accept: true}
- {title: strategy rayon with a size, spec: {threadPool: {strategy: rayon, size: 1024}}, accept: true}
- {title: a strategy that does not exist, spec: {threadPool: {strategy: fast}}, reject: strategy, by: schema}
- title: naive with a size
  spec: {threadPool: {strategy: naive, size: 2}}
  reject: threadPool.size has no meaning for naive (a thread for each job) or inline (the connection's own task); leave it out
- title: inline with a size
  spec: {threadPool: {strategy: inline, size: 2}}
  reject: threadPool.size has no meaning for naive
- {title: no workers, spec: {threadPool: {strategy: rayon, size: 0}}, reject: size, by: schema}
- {title: too many workers, spec: {threadPool: {strategy: rayon, size: 1025}}, reject: size, by: schema}
- {title: three replicas, spec: {replicas: 3}, accept: true}
- title: two replicas
  spec: {replicas: 2}
  reject: replicas must be 1, 3 or 5; an even number is no safer than the odd number below it
- title: redelivery with shards
  spec: {shards: 2, redeliver: ["queue:*"]}
  reject: redeliver does not work in a store with shards
- title: redelivery of a pattern
  spec: {redeliver: ["bull:*:wait"]}
  reject: spec.redeliver[0]
  by: schema
- title: three replicas of sled
  spec: {engine: sled, replicas: 3}
  reject: replicas may be above 1 only when engine is kvs; sled has no replication
- title: three replicas without an fsync of each write
  spec: {replicas: 3, engineConfig: {syncPolicy: {mode: os}}}
  reject: replicas may be above 1 only when engineConfig.syncPolicy.mode is always
- {title: a keep in minutes, spec: {archive: {keep: 3min, target: {persistentVolumeClaim: {claimName: archive}}}}, accept: true}
- title: a keep with the unit m
  spec: {archive: {keep: 3m, target: {persistentVolumeClaim: {claimName: archive}}}}
  reject: keep has the ambiguous unit m; write min for minutes, such as 3min, or days for months, such as 90d
- {title: a hibernated store, spec: {desiredState: Hibernated}, accept: true}
- {title: a paused store, spec: {reconcilePolicy: Paused}, accept: true}
- {title: a state that does not exist, spec: {desiredState: Stopped}, reject: desiredState, by: schema}
- {title: a policy that does not exist, spec: {reconcilePolicy: Never}, reject: reconcilePolicy, by: schema}
- title: no replicas
  spec: {replicas: 0}
  reject: "replicas must be 1, 3 or 5; to stop a store and keep its data, set desiredState: Hibernated"
- {title: a compaction threshold, spec: {engineConfig: {compactionThreshold: 4Mi}}, accept: true}
- title: a compaction threshold of zero
  spec: {engineConfig: {compactionThreshold: "0"}}
  reject: engineConfig.compactionThreshold must be a positive quantity of bytes, such as 1Mi
- title: an invalid compaction threshold
  spec: {engineConfig: {compactionThreshold: often}}
  reject: engineConfig.compactionThreshold must be a positive quantity of bytes, such as 1Mi
- title: a compaction threshold for sled
  spec: {engine: sled, engineConfig: {compactionThreshold: 4Mi}}
  reject: engineConfig.compactionThreshold may be set only when engine is kvs; sled compacts by itself
- {title: an fsync of each write, spec: {engineConfig: {syncPolicy: {mode: always}}}, accept: true}
- {title: fsyncs by the operating system, spec: {engineConfig: {syncPolicy: {mode: os}}}, accept: true}
- {title: fsyncs at an interval, spec: {engineConfig: {syncPolicy: {mode: interval, intervalMilliseconds: 50}}}, accept: true}
- title: an interval that is missing
  spec: {engineConfig: {syncPolicy: {mode: interval}}}
  reject: "syncPolicy.intervalMilliseconds is required if mode is interval, and forbidden otherwise"
- title: an interval for another mode
  spec: {engineConfig: {syncPolicy: {mode: always, intervalMilliseconds: 50}}}
  reject: "syncPolicy.intervalMilliseconds is required if mode is interval, and forbidden otherwise"
- {title: a small volume, spec: {storage: {size: 64Mi}}, accept: true}
- {title: a storage class, spec: {storage: {storageClassName: fast}}, accept: true}
- {title: a PVC that is deleted with its store, spec: {storage: {retentionPolicy: {whenDeleted: Delete}}}, accept: true}
- {title: a volume of size zero, spec: {storage: {size: "0"}}, reject: "storage.size must be a positive quantity, such as 1Gi"}
- {title: an invalid size, spec: {storage: {size: lots}}, reject: "storage.size must be a positive quantity, such as 1Gi"}
- {title: a negative size, spec: {storage: {size: -1Gi}}, reject: "storage.size must be a positive quantity, such as 1Gi"}
- title: resources as strings and numbers
  spec: {resources: {requests: {cpu: 250m, memory: 64Mi}, limits: {cpu: 2, memory: 1Gi}}}
  accept: true
- {title: an invalid amount of memory, spec: {resources: {limits: {memory: much}}}, reject: memory, by: schema}
- {title: a fraction of a CPU, spec: {resources: {requests: {cpu: 0.5}}}, accept: true}
- {title: an amount that is a boolean, spec: {resources: {limits: {cpu: true}}}, reject: cpu, by: schema}
- {title: an amount that is a list, spec: {resources: {limits: {cpu: [1]}}}, reject: cpu, by: schema}
- {title: an amount that is a map, spec: {resources: {limits: {cpu: {}}}}, reject: cpu, by: schema}
- {title: sizes as numbers, spec: {storage: {size: 10737418240}, engineConfig: {compactionThreshold: 4096}}, accept: true}
- {title: the number zero as a size, spec: {storage: {size: 0}}, reject: "storage.size must be a positive quantity"}
- {title: limits, spec: {maxValueBytes: 8Mi, limits: {connections: 100, outputBytes: 65536, idleDeadlineMs: 0}}, accept: true}
- {title: values that are too large, spec: {maxValueBytes: 67108865}, reject: maxValueBytes must be a quantity of 1 to 64Mi}
- {title: a pipeline that is too small, spec: {limits: {pipelineBytes: 1Ki}}, reject: limits.pipelineBytes must be}
- {title: no connections, spec: {limits: {connections: 0}}, reject: connections, by: schema}
- {title: a class and a port of a load balancer, spec: {auth: {mode: None}, tls: {mode: Disabled}, service: {type: LoadBalancer, loadBalancerClass: a.example/b, nodePort: 30400}}, accept: true}
- {title: a class without a load balancer, spec: {service: {loadBalancerClass: a.example/b}}, reject: service.loadBalancerClass needs}
- {title: a node port of a ClusterIP Service, spec: {service: {nodePort: 30400}}, reject: service.nodePort needs}
- {title: a store in place of a namespace, spec: {storage: {movedFromNamespace: a/orders}}, reject: movedFromNamespace, by: schema}
- {title: an external Service, spec: {auth: {mode: None}, tls: {mode: Disabled}, service: {type: LoadBalancer, annotations: {a.example/b: "true"}}}, accept: true}
- {title: a NodePort Service, spec: {auth: {mode: None}, tls: {mode: Disabled}, service: {type: NodePort}}, accept: true}
- {title: an unknown Service type, spec: {service: {type: ExternalName}}, reject: type, by: schema}
- {title: logging, spec: {logging: {level: debug, format: json}}, accept: true}
- {title: a level that does not exist, spec: {logging: {level: loud}}, reject: level, by: schema}
- {title: a custom image, spec: {image: "host:5000/kvs-server:1", imagePullPolicy: Never}, accept: true}
- {title: empty names, spec: {image: "", storage: {storageClassName: ""}, scheduling: {priorityClassName: ""}}, accept: true}
- {title: the longest name, name: a23456789-123456789-123456789-123456789-12345678, spec: {}, accept: true}
- title: a name that is too long
  name: a23456789-123456789-123456789-123456789-123456789
  spec: {}
  reject: metadata.name must be at most 48 characters, because the names of its pods and Services are made from it
- title: a name with a dot
  name: my.store
  spec: {}
  reject: metadata.name must begin with a letter and hold only a-z, 0-9 and '-', because a Service has this name
- title: a name that begins with a digit
  name: 1store
  spec: {}
  reject: metadata.name must begin with a letter and hold only a-z, 0-9 and '-', because a Service has this name
# Authentication.
- {title: authentication is explicitly disabled, spec: {auth: {mode: None}}, accept: true}
- {title: a token, spec: {auth: {mode: Token, tokenSecretRef: {name: t, key: token}}}, accept: true}
- title: a token without a Secret
  spec: {auth: {mode: Token}}
  reject: "auth.tokenSecretRef is required when auth.mode is Token: name a Secret of this namespace and a key of it, or set auth.generateToken"
- {title: empty authentication and TLS, spec: {auth: {}, tls: {}}, accept: true}
- {title: a generated token, spec: {auth: {mode: Token, generateToken: true}}, accept: true}
- {title: a generated token before it is required, spec: {auth: {mode: None, generateToken: true}}, accept: true}
- {title: a Secret over the default token, spec: {auth: {mode: Token, generateToken: true, tokenSecretRef: {name: t, key: token}}}, accept: true}
- {title: a load balancer without a decision, spec: {service: {type: LoadBalancer}}, reject: so write both auth.mode and tls.mode}
- {title: a node port without tls.mode, spec: {service: {type: NodePort}, auth: {mode: Token, generateToken: true}, tls: {}}, reject: "auth: {mode: None} admits everyone"}
- {title: the restore of an undecided load balancer, spec: {service: {type: LoadBalancer}, bootstrap: {backupRef: {name: monday}}}, accept: true}
- {title: one shard, spec: {shards: 1}, accept: true}
- {title: the most shards, spec: {shards: 32, replicas: 3, desiredState: Hibernated}, accept: true}
- {title: a cache, spec: {cache: {databases: [1, 15], prefixes: ["cache:", ":1:"]}}, accept: true}
- {title: a cache in database 16, spec: {cache: {databases: [16]}}, reject: databases, by: schema}
- {title: an empty prefix of a cache, spec: {cache: {prefixes: [""]}}, reject: prefixes, by: schema}
- {title: a prefix with a comma, spec: {cache: {prefixes: ["a,b"]}}, reject: "such as cache:", by: definition}
- {title: a pattern as a queue, spec: {queues: ["queue:*"]}, reject: "such as queue:default", by: definition}
- {title: a pattern as a prefix, spec: {cache: {prefixes: ["cache:*"]}}, reject: prefixes, by: schema}
- {title: a cache in sled, spec: {engine: sled, cache: {databases: [1]}}, reject: cache may be set only when engine is kvs}
- {title: too many shards, spec: {shards: 33}, reject: shards, by: schema}
- {title: no shards, spec: {shards: 0}, reject: shards, by: schema}
- {title: shards of sled, spec: {shards: 1, engine: sled}, reject: shards may be set only when engine is kvs}
- title: shards without an fsync of each write
  spec: {shards: 2, engineConfig: {syncPolicy: {mode: os}}}
  reject: shards may be set only when engineConfig.syncPolicy.mode is always
- title: shards of a store with 45 characters
  name: a23456789-123456789-123456789-123456789-12345
  spec: {shards: 2}
  reject: shards needs a metadata.name of at most 44 characters
- title: a shard with another name
  spec: {shardOf: {name: orders, number: 1, secretName: s}}
  reject: shardOf is set by the operator
- title: shards behind a load balancer
  spec: {shards: 1, service: {type: LoadBalancer}}
  reject: shards needs service.type ClusterIP, because cluster clients are sent to the Service's name in the cluster
- {title: a limit for growth, spec: {storage: {growUpTo: 20Gi}}, accept: true}
- {title: a limit for growth that is no size, spec: {storage: {growUpTo: much}}, reject: "storage.growUpTo must be a positive quantity, such as 20Gi"}
- title: the store of a backup without newest
  spec: {bootstrap: {persistentVolumeClaim: {claimName: backups, path: orders/monday}, fromStore: prod/orders}}
  reject: bootstrap.fromStore needs bootstrap.newest
- title: the point that a refused restore recommends
  spec: {bootstrap: {persistentVolumeClaim: {claimName: backups, path: orders}, until: "latest@2026-03-01T14:02:00.123Z"}}
  accept: true
- {title: a token without a mode, spec: {auth: {tokenSecretRef: {name: t, key: token}}}, reject: "such as mode: Token", by: definition}
- {title: a generated token without a mode, spec: {auth: {generateToken: true}}, reject: "such as mode: Token", by: definition}
- {title: a certificate without a mode, spec: {tls: {secretName: s}}, reject: "such as mode: Server", by: definition}
- {title: an unknown authentication mode, spec: {auth: {mode: Password}}, reject: mode, by: schema}
- {title: a token without a key, spec: {auth: {mode: Token, tokenSecretRef: {name: t}}}, reject: key, by: schema}
- {title: an invalid key of a Secret, spec: {auth: {mode: Token, tokenSecretRef: {name: t, key: a/b}}}, reject: key, by: schema}
- {title: TLS is explicitly disabled, spec: {tls: {mode: Disabled}}, accept: true}
- title: a token in a Secret of another namespace
  spec: {auth: {mode: Token, tokenSecretRef: {name: ../../shop/secrets/t, key: token}}}
  reject: name
  by: schema
- title: TLS with a Secret of another namespace
  spec: {tls: {mode: Server, secretName: ../../shop/secrets/s}}
  reject: secretName
  by: schema
- {title: TLS with a Secret, spec: {tls: {mode: Server, secretName: s}}, accept: true}
- {title: mutual TLS with a Secret, spec: {tls: {mode: Mutual, secretName: s}}, accept: true}
- {title: TLS from cert-manager, spec: {tls: {mode: Server, issuerRef: {name: i}}}, accept: true}
- {title: TLS from a ClusterIssuer, spec: {tls: {mode: Mutual, issuerRef: {name: i, kind: ClusterIssuer, group: g.example}}}, accept: true}
- title: TLS without a source
  spec: {tls: {mode: Server}}
  reject: tls needs exactly one of secretName (a Secret with tls.crt and tls.key) and issuerRef (of cert-manager)
- title: TLS with two sources
  spec: {tls: {mode: Mutual, secretName: s, issuerRef: {name: i}}}
  reject: tls needs exactly one of secretName
- {title: TLS of a mode that does not exist, spec: {tls: {mode: Client, secretName: s}}, reject: mode, by: schema}
- {title: an unknown kind of issuer, spec: {tls: {mode: Server, issuerRef: {name: i, kind: Authority}}}, reject: kind, by: schema}
# Network access.
- {title: no network policy, spec: {networkPolicy: {mode: Disabled}}, accept: true}
- title: every kind of client
  spec: {networkPolicy: {clients: [{podSelector: {}}, {namespaceSelector: {matchLabels: {a: b}}}, {podSelector: {}, namespaceSelector: {}}, {ipBlock: {cidr: 10.0.0.0/8, except: [10.1.0.0/16]}}]}}
  accept: true
- title: an empty client
  spec: {networkPolicy: {clients: [{}]}}
  reject: each source in networkPolicy needs either ipBlock, or podSelector, namespaceSelector or both
- title: a client with both pods and addresses
  spec: {networkPolicy: {clients: [{ipBlock: {cidr: 10.0.0.0/8}, podSelector: {}}]}}
  reject: each source in networkPolicy needs either ipBlock, or podSelector, namespaceSelector or both
- {title: an unknown mode of the network policy, spec: {networkPolicy: {mode: Open}}, reject: mode, by: schema}
- {title: a service with a port, spec: {service: {port: 4443, internalTrafficPolicy: Local}}, accept: true}
- {title: a Service that preserves client addresses, spec: {auth: {mode: None}, tls: {mode: Disabled}, service: {type: LoadBalancer, externalTrafficPolicy: Local, loadBalancerSourceRanges: [10.0.0.0/8]}}, accept: true}
- {title: a port that does not exist, spec: {service: {port: 65536}}, reject: port, by: schema}
- title: an external traffic policy for a ClusterIP Service
  spec: {service: {externalTrafficPolicy: Local}}
  reject: service.externalTrafficPolicy needs service.type NodePort or LoadBalancer
- title: source ranges without a load balancer
  spec: {service: {type: NodePort, loadBalancerSourceRanges: [10.0.0.0/8]}}
  reject: service.loadBalancerSourceRanges needs service.type LoadBalancer
# The pod template.
- {title: no PodDisruptionBudget, spec: {disruption: {budget: Disabled}}, accept: true}
- {title: an unknown mode of the PodDisruptionBudget, spec: {disruption: {budget: Always}}, reject: budget, by: schema}
- title: scheduling settings
  spec: {scheduling: {spread: Required, topologyKey: zone, nodeSelector: {disk: fast}, tolerations: [{key: k, operator: Exists}], affinity: {nodeAffinity: {}}, topologySpreadConstraints: [{maxSkew: 1, topologyKey: z, whenUnsatisfiable: DoNotSchedule, labelSelector: {matchLabels: {a: b}}}], priorityClassName: high}}
  accept: true
- {title: a spread that does not exist, spec: {scheduling: {spread: Always}}, reject: spread, by: schema}
- {title: an unknown effect of a toleration, spec: {scheduling: {tolerations: [{effect: Never}]}}, reject: effect, by: schema}
- {title: a constraint without its topology, spec: {scheduling: {topologySpreadConstraints: [{maxSkew: 1, whenUnsatisfiable: DoNotSchedule}]}}, reject: topologyKey, by: schema}
- title: pod overrides
  spec: {podTemplate: {metadata: {labels: {a: b}, annotations: {c: d}}, spec: {containers: [{name: proxy, image: p}], volumes: [{name: s, emptyDir: {}}]}}}
  accept: true
- {title: pod overrides that are a string, spec: {podTemplate: {spec: proxy}}, reject: spec, by: schema}
- {title: a paused rollout, spec: {update: {strategy: OnDelete, rollout: Paused}}, accept: true}
- {title: an unknown update strategy, spec: {update: {strategy: AllAtOnce}}, reject: strategy, by: schema}
- {title: monitoring, spec: {monitoring: {podMonitor: Enabled, labels: {release: prometheus}}}, accept: true}
- {title: an unknown mode of the PodMonitor, spec: {monitoring: {podMonitor: Maybe}}, reject: podMonitor, by: schema}
# The memory of the engine.
- {title: a cache for sled, spec: {engine: sled, engineConfig: {cacheCapacity: 256Mi}}, accept: true}
- title: a cache for kvs
  spec: {engineConfig: {cacheCapacity: 256Mi}}
  reject: engineConfig.cacheCapacity may be set only when engine is sled; kvs leaves its cache to the system
- title: a cache that is too small
  spec: {engine: sled, engineConfig: {cacheCapacity: 1Ki}}
  reject: engineConfig.cacheCapacity must be a quantity of 1Mi to 1Ti, such as 256Mi
- title: an invalid cache capacity
  spec: {engine: sled, engineConfig: {cacheCapacity: large}}
  reject: engineConfig.cacheCapacity must be a quantity of 1Mi to 1Ti, such as 256Mi
- {title: a bootstrap from a backup, spec: {bootstrap: {backupRef: {name: monday}}}, accept: true}
- title: a bootstrap for sled
  spec: {engine: sled, bootstrap: {backupRef: {name: monday}}}
  reject: bootstrap may be set only when engine is kvs; sled has no backup
- {title: a bootstrap from a directory, spec: {bootstrap: {persistentVolumeClaim: {claimName: backups, path: orders/monday-1a2b3c4d}}}, accept: true}
- {title: the newest backup in a bucket, spec: {bootstrap: {objectStorage: {bucket: shop, serviceAccountName: backups}, newest: true}}, accept: true}
- title: a bucket without a backup
  spec: {bootstrap: {objectStorage: {bucket: shop, serviceAccountName: backups}}}
  reject: set bootstrap.objectStorage.path to the directory of a backup, or set bootstrap.newest to true
- title: the newest backup of a KvsBackup
  spec: {bootstrap: {backupRef: {name: monday}, newest: true}}
  reject: bootstrap.newest needs persistentVolumeClaim or objectStorage
- title: an empty bootstrap
  spec: {bootstrap: {}}
  reject: bootstrap must have either backupRef or persistentVolumeClaim
- title: a bootstrap with two sources
  spec: {bootstrap: {backupRef: {name: monday}, persistentVolumeClaim: {claimName: backups, path: orders/monday-1a2b3c4d}}}
  reject: bootstrap must have either backupRef or persistentVolumeClaim
- title: a backup outside of the volume
  spec: {bootstrap: {persistentVolumeClaim: {claimName: backups, path: ../monday}}}
  reject: path must be a directory inside of the volume, without '.' and '..'
- {title: a volume without a directory, spec: {bootstrap: {persistentVolumeClaim: {claimName: backups}}}, reject: path, by: schema}
- {title: a backup without a name, spec: {bootstrap: {backupRef: {name: ""}}}, reject: name, by: schema}
- {title: a backup of another namespace, spec: {bootstrap: {backupRef: {name: ../../b/kvsbackups/x}}}, reject: name, by: schema}
- {title: an invalid backup name, spec: {bootstrap: {backupRef: {name: not a name}}}, reject: name, by: schema}
