# Made by deploy/generate; change its source instead.
# The operator of Aryavarth KVS for installations without Helm:
#
#   kubectl apply --server-side -f deploy/crds.yaml -f deploy/operator.yaml
#
# Deleting it leaves every KvsStore, its pods and its data. Deleting crds.yaml deletes every KvsStore.
---
apiVersion: v1
kind: Namespace
metadata:
  name: kvs-system
  labels:
    app.kubernetes.io/part-of: aryavarth-kvs
    pod-security.kubernetes.io/enforce: restricted
---
# Keeps one operator running during a node drain.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: kvs-operator
  namespace: kvs-system
  labels:
    app.kubernetes.io/name: kvs-operator
    app.kubernetes.io/instance: kvs-operator
    app.kubernetes.io/version: "0.10.0"
    app.kubernetes.io/part-of: aryavarth-kvs
spec:
  minAvailable: 1
  # A pod that is not ready can't reconcile, so it must not block a drain.
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels:
      app.kubernetes.io/name: kvs-operator
      app.kubernetes.io/instance: kvs-operator
    # Exclude the pod of the self-test.
    matchExpressions:
      - {key: app.kubernetes.io/component, operator: DoesNotExist}
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: kvs-operator
  namespace: kvs-system
  labels:
    app.kubernetes.io/name: kvs-operator
    app.kubernetes.io/instance: kvs-operator
    app.kubernetes.io/version: "0.10.0"
    app.kubernetes.io/part-of: aryavarth-kvs
# The operator's pod enables the token in its own spec.
automountServiceAccountToken: false
---
# Adds KvsStores, their backups and their schedules to the built-in role edit.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: kvs-operator-edit
  labels:
    app.kubernetes.io/name: kvs-operator
    app.kubernetes.io/instance: kvs-operator
    app.kubernetes.io/version: "0.10.0"
    app.kubernetes.io/part-of: aryavarth-kvs
    rbac.authorization.k8s.io/aggregate-to-edit: "true"
    rbac.authorization.k8s.io/aggregate-to-admin: "true"
rules:
  - apiGroups: [kvs.aryavarth.io]
    resources: [kvsstores, kvsbackups, kvsbackupschedules]
    verbs: ["create","update","patch","delete","deletecollection"]
  - apiGroups: [kvs.aryavarth.io]
    resources: [kvsstores/scale]
    verbs: [get, update, patch]
---
# Adds KvsStores, their backups and their schedules to the built-in role view.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: kvs-operator-view
  labels:
    app.kubernetes.io/name: kvs-operator
    app.kubernetes.io/instance: kvs-operator
    app.kubernetes.io/version: "0.10.0"
    app.kubernetes.io/part-of: aryavarth-kvs
    rbac.authorization.k8s.io/aggregate-to-view: "true"
rules:
  - apiGroups: [kvs.aryavarth.io]
    resources: [kvsstores, kvsbackups, kvsbackupschedules]
    verbs: ["get","list","watch"]
---
# The operator reads a Secret only by the name in a store's spec, never lists or changes Secrets, and grants no permissions. It deletes backups that a
# newer one has replaced, and PodDisruptionBudgets, NetworkPolicies, Certificates, PodMonitors and archivers that a store no longer needs.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: kvs-operator
  labels:
    app.kubernetes.io/name: kvs-operator
    app.kubernetes.io/instance: kvs-operator
    app.kubernetes.io/version: "0.10.0"
    app.kubernetes.io/part-of: aryavarth-kvs
rules:
  # Created and patched for the further shards of a store, never deleted.
  - apiGroups: [kvs.aryavarth.io]
    resources: [kvsstores]
    verbs: [get, list, watch, create, patch]
  - apiGroups: [kvs.aryavarth.io]
    resources: [kvsstores/status]
    verbs: [patch]
  - apiGroups: [kvs.aryavarth.io]
    resources: [kvsbackupschedules]
    verbs: [get, list, watch]
  - apiGroups: [kvs.aryavarth.io]
    resources: [kvsbackups]
    verbs: [get, list, watch, create, patch, delete]
  - apiGroups: [kvs.aryavarth.io]
    resources: [kvsbackups/status, kvsbackupschedules/status]
    verbs: [patch]
  # Deleted if a sidecar keeps the Job of a finished backup running.
  - apiGroups: [batch]
    resources: [jobs]
    verbs: [get, list, watch, create, patch, delete]
  # Server-side apply needs patch, and create for a new object.
  - apiGroups: [""]
    resources: [configmaps, services, serviceaccounts]
    verbs: [get, list, watch, create, patch]
  - apiGroups: [apps]
    resources: [statefulsets]
    verbs: [get, list, watch, create, patch]
  # Read for the pod template that works, while a new one fails, and for that of pods without a StatefulSet.
  - apiGroups: [apps]
    resources: [controllerrevisions]
    verbs: [get]
  # The archiver of a store.
  - apiGroups: [apps]
    resources: [deployments]
    verbs: [get, create, patch, delete]
  - apiGroups: [networking.k8s.io]
    resources: [networkpolicies]
    verbs: [get, list, watch, create, patch, delete]
  # The CRDs of these two kinds are optional.
  - apiGroups: [cert-manager.io]
    resources: [certificates]
    verbs: [get, list, watch, create, patch, delete]
  - apiGroups: [monitoring.coreos.com]
    resources: [podmonitors]
    verbs: [get, list, watch, create, patch, delete]
  - apiGroups: [policy]
    resources: [poddisruptionbudgets]
    verbs: [get, list, watch, create, patch, delete]
  # Created once for the members of a store, for its shards and for a generated token, never changed.
  - apiGroups: [""]
    resources: [secrets]
    verbs: [get, create]
  # Deleted one after the other to replace the pods of a store with several members, and after a backup to release its PVC.
  - apiGroups: [""]
    resources: [pods]
    verbs: [list, watch, delete]
  # Patched to expand a volume, and to change its owner and labels.
  - apiGroups: [""]
    resources: [persistentvolumeclaims]
    verbs: [get, list, watch, patch]
  # Listed to check that the other members of a standby would be admitted.
  - apiGroups: [""]
    resources: [resourcequotas]
    verbs: [list]
  # Listed to quote why a pod does not start.
  - apiGroups: [""]
    resources: [events]
    verbs: [list]
  - apiGroups: [events.k8s.io]
    resources: [events]
    verbs: [create]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: kvs-operator
  labels:
    app.kubernetes.io/name: kvs-operator
    app.kubernetes.io/instance: kvs-operator
    app.kubernetes.io/version: "0.10.0"
    app.kubernetes.io/part-of: aryavarth-kvs
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: kvs-operator
subjects:
  - kind: ServiceAccount
    name: kvs-operator
    namespace: kvs-system
---
# For leader election. `create` can't be limited to a name, so this Role is limited to the operator's namespace.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: kvs-operator-lease
  namespace: kvs-system
  labels:
    app.kubernetes.io/name: kvs-operator
    app.kubernetes.io/instance: kvs-operator
    app.kubernetes.io/version: "0.10.0"
    app.kubernetes.io/part-of: aryavarth-kvs
rules:
  - apiGroups: [coordination.k8s.io]
    resources: [leases]
    resourceNames: [kvs-operator]
    verbs: [get, update]
  - apiGroups: [coordination.k8s.io]
    resources: [leases]
    verbs: [create]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: kvs-operator-lease
  namespace: kvs-system
  labels:
    app.kubernetes.io/name: kvs-operator
    app.kubernetes.io/instance: kvs-operator
    app.kubernetes.io/version: "0.10.0"
    app.kubernetes.io/part-of: aryavarth-kvs
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: kvs-operator-lease
subjects:
  - kind: ServiceAccount
    name: kvs-operator
    namespace: kvs-system
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: kvs-operator
  namespace: kvs-system
  labels:
    app.kubernetes.io/name: kvs-operator
    app.kubernetes.io/instance: kvs-operator
    app.kubernetes.io/version: "0.10.0"
    app.kubernetes.io/part-of: aryavarth-kvs
spec:
  # Only the holder of the Lease reconciles, so an old and a new pod may run at the same time.
  replicas: 2
  strategy:
    type: RollingUpdate
    rollingUpdate:
      maxSurge: 1
      maxUnavailable: 0
  selector:
    matchLabels:
      app.kubernetes.io/name: kvs-operator
      app.kubernetes.io/instance: kvs-operator
  template:
    metadata:
      labels:
        app.kubernetes.io/instance: kvs-operator
        app.kubernetes.io/name: kvs-operator
        app.kubernetes.io/part-of: aryavarth-kvs
        app.kubernetes.io/version: 0.10.0
        # The NetworkPolicies of the stores admit this label to their admin ports.
        kvs.aryavarth.io/operator: "true"
    spec:
      serviceAccountName: kvs-operator
      automountServiceAccountToken: true
      enableServiceLinks: false
      # The operator releases its Lease and exits within 10 s of SIGTERM.
      terminationGracePeriodSeconds: 15
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        seccompProfile:
          type: RuntimeDefault
      containers:
        - name: kvs-operator
          image: "localhost/aryavarth/kvs-operator:0.10.0"
          imagePullPolicy: IfNotPresent
          command: [/kvs-operator, run]
          env:
            - name: KVS_SERVER_IMAGE
              value: "localhost/aryavarth/kvs-server:0.10.0"
            - name: KVS_WATCH_NAMESPACE
              value: ""
            - name: KVS_CONCURRENCY
              value: "16"
            - name: RUST_LOG
              value: "info,kube=warn"
            - name: KVS_LEASE_NAME
              value: "kvs-operator"
            - name: POD_NAME
              valueFrom:
                fieldRef:
                  fieldPath: metadata.name
            - name: POD_UID
              valueFrom:
                fieldRef:
                  fieldPath: metadata.uid
          ports:
            - name: admin
              containerPort: 9090
          livenessProbe:
            httpGet: {path: /livez, port: admin}
            periodSeconds: 10
            failureThreshold: 6
          readinessProbe:
            httpGet: {path: /readyz, port: admin}
            periodSeconds: 2
            failureThreshold: 3
          resources:
            limits:
              memory: 128Mi
            requests:
              cpu: 10m
              memory: 32Mi
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
          terminationMessagePolicy: FallbackToLogsOnError
      # Spread the pods across nodes, so that a standby survives the failure of a node.
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              app.kubernetes.io/name: kvs-operator
              app.kubernetes.io/instance: kvs-operator
