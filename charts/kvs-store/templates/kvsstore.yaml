apiVersion: kvs.aryavarth.io/v1alpha1
kind: KvsStore
metadata:
  name: {{ include "kvs-store.name" . | toYaml }}
  namespace: {{ .Release.Namespace | toYaml }}
  labels:
    {{- include "kvs-store.labels" . | nindent 4 }}
  {{- with .Values.annotations }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
{{- $spec := dict }}
{{- range $field, $value := omit .Values "global" "enabled" "name" "labels" "annotations" "test" }}
{{- /* An empty map, list or text means "not set"; 0 and false are said on purpose. */}}
{{- if or (not (empty $value)) (kindIs "float64" $value) (kindIs "int64" $value) (kindIs "bool" $value) }}
{{- $_ := set $spec $field $value }}
{{- end }}
{{- end }}
{{- /* In a KvsStore an empty class means "no class", but in this chart every empty value means "not set". */}}
{{- if and $spec.storage (not $spec.storage.storageClassName) }}
{{- $_ := set $spec "storage" (omit $spec.storage "storageClassName") }}
{{- end }}
spec:
  {{- toYaml $spec | nindent 2 }}
