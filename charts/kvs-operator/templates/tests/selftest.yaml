{{- $name := printf "%s-selftest" (include "kvs-operator.fullname" .) }}
{{- $namespace := default .Release.Namespace .Values.watchNamespace }}
# `helm test`: creates a KvsStore, waits until it is Ready, and deletes it with its data. The test has its own
# permissions.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace | toYaml }}
  labels:
    {{- include "kvs-operator.labels" . | nindent 4 }}
  annotations:
    helm.sh/hook: test
    helm.sh/hook-weight: "-2"
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
automountServiceAccountToken: false
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: {{ $name }}
  namespace: {{ $namespace | toYaml }}
  labels:
    {{- include "kvs-operator.labels" . | nindent 4 }}
  annotations:
    helm.sh/hook: test
    helm.sh/hook-weight: "-2"
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
rules:
  - apiGroups: [kvs.aryavarth.io]
    resources: [kvsstores]
    verbs: [create, get, delete]
  - apiGroups: [""]
    resources: [persistentvolumeclaims]
    verbs: [get]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: {{ $name }}
  namespace: {{ $namespace | toYaml }}
  labels:
    {{- include "kvs-operator.labels" . | nindent 4 }}
  annotations:
    helm.sh/hook: test
    helm.sh/hook-weight: "-1"
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: {{ $name }}
subjects:
  - kind: ServiceAccount
    name: {{ $name }}
    namespace: {{ .Release.Namespace | toYaml }}
---
apiVersion: v1
kind: Pod
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace | toYaml }}
  labels:
    {{- include "kvs-operator.labels" . | nindent 4 }}
    app.kubernetes.io/component: selftest
  annotations:
    helm.sh/hook: test
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
spec:
  serviceAccountName: {{ $name }}
  automountServiceAccountToken: true
  enableServiceLinks: false
  restartPolicy: Never
  {{- with include "kvs-operator.pullSecrets" . }}
  {{- . | nindent 2 }}
  {{- end }}
  securityContext:
    {{- include "kvs-operator.podSecurity" . | nindent 4 }}
  containers:
    - name: selftest
      image: {{ include "kvs-operator.image" (dict "image" .Values.image "repository" "aryavarth/kvs-operator" "root" $) | quote }}
      imagePullPolicy: {{ (.Values.image).pullPolicy }}
      command:
        - /kvs-operator
        - selftest
        - --namespace={{ $namespace }}
        - --timeout-seconds={{ default 120 (.Values.selftest).timeoutSeconds }}
        - --storage-size={{ default "64Mi" (.Values.selftest).storageSize }}
        - --storage-class={{ (.Values.selftest).storageClass }}
      resources:
        {{- toYaml .Values.resources | nindent 8 }}
      securityContext:
        {{- include "kvs-operator.containerSecurity" . | nindent 8 }}
      terminationMessagePolicy: FallbackToLogsOnError
  {{- with .Values.nodeSelector }}
  nodeSelector:
    {{- toYaml . | nindent 4 }}
  {{- end }}
  {{- with .Values.tolerations }}
  tolerations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
