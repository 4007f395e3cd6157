{{- if ne (.Values.serviceAccount).create false }}
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ include "kvs-operator.serviceAccountName" . | toYaml }}
  namespace: {{ .Release.Namespace | toYaml }}
  labels:
    {{- include "kvs-operator.labels" . | nindent 4 }}
  {{- with (.Values.serviceAccount).annotations }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
# The operator's pod enables the token in its own spec.
automountServiceAccountToken: false
{{- end }}
