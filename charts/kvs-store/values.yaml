# One KvsStore. The values global, name, labels, annotations and test belong to the chart. All other values are copied into the spec
# of the KvsStore. Empty values have the default of the operator. values.schema.json is generated from the CRD.

# Values for all charts of a release.
global:
  # Replaces the registry of the test's image.
  imageRegistry: ""
  # Image pull secrets for the test's image: [{name: registry}] or [registry].
  imagePullSecrets: []

# Name of the store. Defaults to the name of the release, or to RELEASE-ALIAS if a parent chart uses this chart several times.
name: ""
# Labels of the KvsStore and of the test's pod.
labels: {}
# Annotations of the KvsStore.
annotations: {}

# The storage engine. It can't be changed later.
engine: kvs
# Settings of the engine: {compactionThreshold: 1Mi, cacheCapacity: 64Mi (sled), syncPolicy: {mode: always}}.
engineConfig: {}
# Thread pool of the server: {strategy: inline, size: 4}. A change restarts the server.
threadPool: {}
# Limits for clients: {connections: 2000, inFlightBytes: 256Mi}. A change restarts the server.
limits: {}
# Number of members with the same data: 1, 3 or 5.
replicas: 1
# Replication between the members: {roundTripMilliseconds: 50}. A change restarts the servers.
replication: {}
# Volume for the data: {size: 1Gi, storageClassName: fast, retentionPolicy: {whenDeleted: Retain}}.
storage: {}
# CPU and memory of the server's container: {requests: {cpu: 100m, memory: 64Mi}, limits: {memory: 256Mi}}.
resources: {}
# CPU and memory of the archiver, of backups and of the Jobs of kubectl kvs, in the form of resources. Unset: small amounts.
jobResources: {}
# Service for clients: {type: ClusterIP, port: 4000, annotations: {}}.
service: {}
# Authentication of clients. A new store gets a token in the Secret NAME-token; {mode: None} admits every client.
auth: {}
# TLS for clients: {mode: Server, secretName: orders-tls} or {mode: Mutual, issuerRef: {name: my-issuer}}.
tls: {}
# Which clients can connect to the pods: {mode: Managed, clients: [{namespaceSelector: {matchLabels: {team: shop}}}]}.
networkPolicy: {}
# Protection of the store while nodes are drained: {budget: Managed}.
disruption: {}
# Placement of the pods on nodes: {spread: Preferred, nodeSelector: {}, tolerations: [], affinity: {}}.
scheduling: {}
# Labels and annotations of all objects of the store: {labels: {team: shop}, annotations: {}}. A change restarts the server.
commonMetadata: {}
# Overrides for the pod template: {metadata: {labels: {}, annotations: {}}, spec: {}}.
podTemplate: {}
# How pods are replaced after a change: {strategy: LeaderLast, rollout: Active, minReadySeconds: 30}.
update: {}
# PodMonitor of the store, for Prometheus: {podMonitor: Auto, labels: {}}.
monitoring: {}
# Log of the server: {level: info, format: auto}.
logging: {}
# Archive for a restore to any second: {target: {objectStorage: {bucket: shop, credentialsSecretRef: {name: s3-keys}}}, keep: 7d}.
archive: {}
# Keys that are evicted when the volume or the memory runs short: {databases: [1], prefixes: ["cache:"], maxDataBytes: 2Gi}.
cache: {}
# Keys whose lengths are metrics: ["queue:default", db1=celery]. A change restarts the server.
queues: []
# Further queues whose popped jobs return, beside those of the known libraries: ["jobs:*"]. [none] turns all off. A change restarts the server.
redeliver: []
# These fields have no default here: maxValueBytes, maxChangeBytes, maxScriptMs, allowFlush, journals,
# notifyKeyspaceEvents, shards,
# userIds (Fixed|Platform), readyWhenHibernated,
# image, imagePullPolicy, imagePullSecrets, desiredState (Running|Hibernated),
# reconcilePolicy (Managed|Paused), and bootstrap ({backupRef: {name: monday}} or {persistentVolumeClaim: {claimName: backups,
# path: orders/monday-1a2b3c4d}}), which is only for the first installation.

# `helm test` sets, reads and removes a key through the store's Service. It retries for 3 minutes. A hibernated store has no test.
test:
  # Image of the test. If the store has `image`, the test uses that one.
  image:
    # Registry of the test's image.
    registry: localhost
    # Name of the test's image.
    repository: aryavarth/kvs-server
    # Tag of the test's image. Defaults to the chart's appVersion.
    tag: ""
    # Digest of the test's image. Overrides the tag.
    digest: ""
    # Image pull policy of the test's image.
    pullPolicy: IfNotPresent
  # CPU and memory of the test's container.
  resources:
    # Resource requests of the test.
    requests: {cpu: 100m, memory: 64Mi}
    # Resource limits of the test.
    limits: {cpu: 100m, memory: 64Mi}
