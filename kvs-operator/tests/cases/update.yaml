# The API server's validation of a changed KvsStore. The format is that of create.yaml; `before` is the existing spec.
- {title: nothing changes, before: {}, spec: {}, accept: true}
- {title: a default is set explicitly, before: {}, spec: {engine: kvs, replicas: 1}, accept: true}
- title: a keep gets the unit m
  before: {archive: {keep: 7d, target: {persistentVolumeClaim: {claimName: archive}}}}
  spec: {archive: {keep: 3m, target: {persistentVolumeClaim: {claimName: archive}}}}
  reject: keep has the ambiguous unit m
- title: another engine
  before: {engine: kvs}
  spec: {engine: sled}
  reject: engine is immutable, because the formats on disk differ; create a new store and import the data
- title: another engine than the default
  before: {}
  spec: {engine: sled}
  reject: engine is immutable
- {title: another strategy, before: {threadPool: {strategy: rayon, size: 2}}, spec: {threadPool: {strategy: naive}}, accept: true}
- {title: a larger volume, before: {storage: {size: 1Gi}}, spec: {storage: {size: 2Gi}}, accept: true}
- {title: the same size in another notation, before: {storage: {size: 1Gi}}, spec: {storage: {size: 1024Mi}}, accept: true}
- {title: the same size as a number, before: {storage: {size: 1Gi}}, spec: {storage: {size: 1073741824}}, accept: true}
- {title: a smaller number, before: {storage: {size: 1073741824}}, spec: {storage: {size: 1000000000}}, accept: true}
- title: a smaller volume
  before: {storage: {size: 2Gi}}
  spec: {storage: {size: 1Gi}}
  accept: true
- title: a volume smaller than the default
  before: {}
  spec: {storage: {size: 512Mi}}
  accept: true
- title: another class
  before: {storage: {storageClassName: fast}}
  spec: {storage: {storageClassName: slow}}
  accept: true
- title: a storage class is added
  before: {}
  spec: {storage: {storageClassName: fast}}
  accept: true
- title: the storage class is removed
  before: {storage: {storageClassName: fast}}
  spec: {}
  accept: true
- {title: another retention, before: {}, spec: {storage: {retentionPolicy: {whenDeleted: Delete}}}, accept: true}
- {title: more replicas, before: {}, spec: {replicas: 3}, accept: true}
- {title: fewer replicas, before: {replicas: 5}, spec: {}, accept: true}
- {title: another sync policy, before: {}, spec: {engineConfig: {syncPolicy: {mode: os}}}, accept: true}
- {title: another image, before: {}, spec: {image: "kvs-server:2"}, accept: true}
- {title: a store becomes external, before: {}, spec: {service: {type: NodePort}}, reject: so write both auth.mode and tls.mode}
- title: an external store loses its decision
  before: {auth: {mode: None}, tls: {mode: Mutual, secretName: cert}, service: {type: NodePort}}
  spec: {service: {type: NodePort}}
  reject: so write both auth.mode and tls.mode
- title: an undecided external store changes otherwise
  before: {service: {type: NodePort}, bootstrap: {backupRef: {name: monday}}}
  spec: {service: {type: NodePort}, bootstrap: {backupRef: {name: monday}}, replicas: 3}
  accept: true
- {title: another service type, before: {auth: {mode: None}, tls: {mode: Disabled}, service: {type: LoadBalancer}}, spec: {}, accept: true}
- {title: a token is added, before: {}, spec: {auth: {mode: Token, tokenSecretRef: {name: t, key: token}}}, accept: true}
- {title: the token is removed, before: {auth: {mode: Token, tokenSecretRef: {name: t, key: token}}}, spec: {}, accept: true}
- {title: TLS is turned on, before: {}, spec: {tls: {mode: Server, secretName: s}}, accept: true}
- {title: cert-manager takes over, before: {tls: {mode: Server, secretName: s}}, spec: {tls: {mode: Server, issuerRef: {name: i}}}, accept: true}
- title: the certificate's source is removed
  before: {tls: {mode: Server, secretName: s}}
  spec: {tls: {mode: Server}}
  reject: tls needs exactly one of secretName
- {title: another port, before: {service: {port: 4443}}, spec: {service: {port: 4444}}, accept: true}
- title: the Service becomes ClusterIP, with words of an outer one
  before: {auth: {mode: None}, tls: {mode: Disabled}, service: {type: LoadBalancer, externalTrafficPolicy: Local}}
  spec: {service: {externalTrafficPolicy: Local}}
  reject: service.externalTrafficPolicy needs service.type NodePort or LoadBalancer
- {title: a rollout is paused, before: {}, spec: {update: {rollout: Paused}}, accept: true}
- {title: pod overrides are removed, before: {podTemplate: {spec: {hostNetwork: true}}}, spec: {}, accept: true}
- {title: the bootstrap is unchanged, before: {bootstrap: {backupRef: {name: monday}}}, spec: {bootstrap: {backupRef: {name: monday}}, logging: {level: debug}}, accept: true}
- title: a bootstrap is added
  before: {}
  spec: {bootstrap: {backupRef: {name: monday}}}
  reject: bootstrap is immutable; set it when you create the store
- title: another bootstrap
  before: {bootstrap: {backupRef: {name: monday}}}
  spec: {bootstrap: {backupRef: {name: tuesday}}}
  reject: bootstrap is immutable; set it when you create the store
- title: the bootstrap is removed before the restore
  before: {bootstrap: {backupRef: {name: monday}}}
  spec: {}
  reject: bootstrap can't be removed before the restore is complete
- {title: fewer shards, before: {shards: 4}, spec: {shards: 2}, accept: true}
- {title: the only shard is removed, before: {shards: 1}, spec: {}, accept: true}
- {title: several shards are removed, before: {shards: 2}, spec: {}, reject: shards can't be removed while other shards may have keys}
- title: a store becomes a shard
  name: orders-s1
  before: {}
  spec: {shardOf: {name: orders, number: 1, secretName: s}}
  reject: shardOf can't be added, removed or renumbered
