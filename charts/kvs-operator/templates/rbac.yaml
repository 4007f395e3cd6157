{{- if ne (.Values.rbac).create false }}
{{- $namespaced := not (empty .Values.watchNamespace) }}
# The operator reads a Secret only by the name in a store's spec, never lists or changes Secrets, and grants no permissions. It deletes backups that a
# newer one has replaced, and PodDisruptionBudgets, NetworkPolicies, Certificates, PodMonitors and archivers that a store no longer needs.
apiVersion: rbac.authorization.k8s.io/v1
kind: {{ ternary "Role" "ClusterRole" $namespaced }}
metadata:
  name: {{ include "kvs-operator.fullname" . | toYaml }}
  {{- if $namespaced }}
  namespace: {{ .Values.watchNamespace | toYaml }}
  {{- end }}
  labels:
    {{- include "kvs-operator.labels" . | nindent 4 }}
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
kind: {{ ternary "RoleBinding" "ClusterRoleBinding" $namespaced }}
metadata:
  name: {{ include "kvs-operator.fullname" . | toYaml }}
  {{- if $namespaced }}
  namespace: {{ .Values.watchNamespace | toYaml }}
  {{- end }}
  labels:
    {{- include "kvs-operator.labels" . | nindent 4 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: {{ ternary "Role" "ClusterRole" $namespaced }}
  name: {{ include "kvs-operator.fullname" . | toYaml }}
subjects:
  - kind: ServiceAccount
    name: {{ include "kvs-operator.serviceAccountName" . | toYaml }}
    namespace: {{ .Release.Namespace | toYaml }}
---
# For leader election. `create` can't be limited to a name, so this Role is limited to the operator's namespace.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: {{ include "kvs-operator.fullname" . }}-lease
  namespace: {{ .Release.Namespace | toYaml }}
  labels:
    {{- include "kvs-operator.labels" . | nindent 4 }}
rules:
  - apiGroups: [coordination.k8s.io]
    resources: [leases]
    resourceNames: [{{ include "kvs-operator.fullname" . | toYaml }}]
    verbs: [get, update]
  - apiGroups: [coordination.k8s.io]
    resources: [leases]
    verbs: [create]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: {{ include "kvs-operator.fullname" . }}-lease
  namespace: {{ .Release.Namespace | toYaml }}
  labels:
    {{- include "kvs-operator.labels" . | nindent 4 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: {{ include "kvs-operator.fullname" . }}-lease
subjects:
  - kind: ServiceAccount
    name: {{ include "kvs-operator.serviceAccountName" . | toYaml }}
    namespace: {{ .Release.Namespace | toYaml }}
{{- end }}
