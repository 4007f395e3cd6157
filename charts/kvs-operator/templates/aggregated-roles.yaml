{{- if and (ne (.Values.rbac).create false) (ne (.Values.rbac).aggregate false) (empty .Values.watchNamespace) }}
{{- range $role, $verbs := dict "view" (list "get" "list" "watch") "edit" (list "create" "update" "patch" "delete" "deletecollection") }}
---
# Adds KvsStores, their backups and their schedules to the built-in role {{ $role }}.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ include "kvs-operator.fullname" $ }}-{{ $role }}
  labels:
    {{- include "kvs-operator.labels" $ | nindent 4 }}
    rbac.authorization.k8s.io/aggregate-to-{{ $role }}: "true"
    {{- if eq $role "edit" }}
    rbac.authorization.k8s.io/aggregate-to-admin: "true"
    {{- end }}
rules:
  - apiGroups: [kvs.aryavarth.io]
    resources: [kvsstores, kvsbackups, kvsbackupschedules]
    verbs: {{ toJson $verbs }}
  {{- if eq $role "edit" }}
  - apiGroups: [kvs.aryavarth.io]
    resources: [kvsstores/scale]
    verbs: [get, update, patch]
  {{- end }}
{{- end }}
{{- end }}
