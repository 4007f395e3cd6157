{{- with .Values.monitoring }}
{{- if and (.podMonitor).enabled (.serviceMonitor).enabled }}
{{- fail "monitoring.podMonitor and monitoring.serviceMonitor would count every pod twice: enable one of them" }}
{{- end }}
{{- if (.podMonitor).enabled }}
# Monitors the operator, with the labels that the alerts and dashboards need. For each store, the operator creates a
# PodMonitor as the store's field `monitoring` specifies.
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: {{ include "kvs-operator.fullname" $ | toYaml }}
  namespace: {{ $.Release.Namespace | toYaml }}
  labels:
    {{- include "kvs-operator.labelsWith" (dict "labels" .podMonitor.labels "root" $) | nindent 4 }}
spec:
  selector:
    matchLabels:
      {{- include "kvs-operator.selectorLabels" $ | nindent 6 }}
    # Exclude the pod of the self-test.
    matchExpressions:
      - {key: app.kubernetes.io/component, operator: DoesNotExist}
  podMetricsEndpoints:
    - port: admin
      interval: {{ .podMonitor.interval }}
      relabelings:
        - {targetLabel: job, replacement: kvs-operator}
---
{{- end }}
{{- if (.serviceMonitor).enabled }}
# A ServiceMonitor needs a Service to find the pods. Nothing else uses this Service.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "kvs-operator.fullname" $ }}-metrics
  namespace: {{ $.Release.Namespace | toYaml }}
  labels:
    {{- include "kvs-operator.labels" $ | nindent 4 }}
    app.kubernetes.io/component: metrics
spec:
  clusterIP: None
  selector:
    {{- include "kvs-operator.selectorLabels" $ | nindent 4 }}
  ports:
    - {name: admin, port: 9090, targetPort: admin}
---
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: {{ include "kvs-operator.fullname" $ | toYaml }}
  namespace: {{ $.Release.Namespace | toYaml }}
  labels:
    {{- include "kvs-operator.labelsWith" (dict "labels" .serviceMonitor.labels "root" $) | nindent 4 }}
spec:
  selector:
    matchLabels:
      {{- include "kvs-operator.selectorLabels" $ | nindent 6 }}
      app.kubernetes.io/component: metrics
  endpoints:
    - port: admin
      interval: {{ .serviceMonitor.interval }}
      relabelings:
        - {targetLabel: job, replacement: kvs-operator}
---
{{- end }}
{{- if (.rules).enabled }}
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ include "kvs-operator.fullname" $ | toYaml }}
  namespace: {{ $.Release.Namespace | toYaml }}
  labels:
    {{- include "kvs-operator.labelsWith" (dict "labels" .rules.labels "root" $) | nindent 4 }}
spec:
  {{- $shipped := "docs/runbooks.md" }}
  {{- $.Files.Get "files/kvs.rules.yaml" | replace $shipped (default $shipped .rules.runbooks) | nindent 2 }}
---
{{- end }}
{{- if (.dashboards).enabled }}
{{- $dashboards := .dashboards }}
{{- range $path, $file := $.Files.Glob "files/dashboards/*.json" }}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ printf "%s-%s" (include "kvs-operator.fullname" $) (base $path | trimSuffix ".json") }}
  namespace: {{ $.Release.Namespace | toYaml }}
  labels:
    {{- include "kvs-operator.labelsWith" (dict "labels" $dashboards.labels "root" $) | nindent 4 }}
  {{- with $dashboards.annotations }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
data:
  {{ base $path }}: |
    {{- $.Files.Get $path | nindent 4 }}
---
{{- end }}
{{- end }}
{{- end }}
