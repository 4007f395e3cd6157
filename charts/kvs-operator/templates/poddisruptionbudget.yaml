{{- if gt (int .Values.replicas) 1 }}
# Keeps one operator running during a node drain.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ include "kvs-operator.fullname" . | toYaml }}
  namespace: {{ .Release.Namespace | toYaml }}
  labels:
    {{- include "kvs-operator.labels" . | nindent 4 }}
spec:
  minAvailable: 1
  # A pod that is not ready can't reconcile, so it must not block a drain.
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels:
      {{- include "kvs-operator.selectorLabels" . | nindent 6 }}
    # Exclude the pod of the self-test.
    matchExpressions:
      - {key: app.kubernetes.io/component, operator: DoesNotExist}
{{- end }}
