{{/* A name that is a whole YAML value is quoted with toYaml, because YAML does not read a release name such as 1 or on as a string. */}}

{{/* Any value or map of values may be null, which counts as unset. A required value then has its default.
Parentheses, as in (.Values.crds).keep, let the map be missing. */}}

{{/* The chart's name, or nameOverride. */}}
{{- define "kvs-operator.name" -}}
{{- default .Chart.Name .Values.nameOverride | trunc 63 | trimAll "-." }}
{{- end }}

{{/* The name of every object: the release's name, followed by the chart's name unless the release's name contains it.
The result has at most 48 characters, so that suffixes fit, and does not end with a dash. */}}
{{- define "kvs-operator.fullname" -}}
{{- if .Values.fullnameOverride }}
{{- .Values.fullnameOverride | trunc 48 | trimAll "-." }}
{{- else if contains (include "kvs-operator.name" .) .Release.Name }}
{{- .Release.Name | trunc 48 | trimAll "-." }}
{{- else }}
{{- printf "%s-%s" .Release.Name (include "kvs-operator.name" .) | trunc 48 | trimAll "-." }}
{{- end }}
{{- end }}

{{/* The labels that select the operator's pods. A selector is immutable, so they contain no version. */}}
{{- define "kvs-operator.selectorLabels" -}}
app.kubernetes.io/name: {{ include "kvs-operator.name" . | toYaml }}
app.kubernetes.io/instance: {{ .Release.Name | toYaml }}
{{- end }}

{{- define "kvs-operator.labels" -}}
helm.sh/chart: {{ printf "%s-%s" .Chart.Name .Chart.Version | replace "+" "_" | trunc 63 | trimAll "-." }}
{{ include "kvs-operator.selectorLabels" . }}
app.kubernetes.io/version: {{ .Chart.AppVersion | quote }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
app.kubernetes.io/part-of: aryavarth-kvs
{{- with .Values.commonLabels }}
{{ toYaml . }}
{{- end }}
{{- end }}

{{/* The common labels, overridden by the labels of one object: (dict "labels" .Values.podLabels "root" $). */}}
{{- define "kvs-operator.labelsWith" -}}
{{- merge (dict) (default dict .labels) (fromYaml (include "kvs-operator.labels" .root)) | toYaml }}
{{- end }}

{{- define "kvs-operator.serviceAccountName" -}}
{{- if ne (.Values.serviceAccount).create false }}
{{- default (include "kvs-operator.fullname" .) (.Values.serviceAccount).name }}
{{- else }}
{{- default "default" .Values.serviceAccount.name }}
{{- end }}
{{- end }}

{{/* An image's full name: (dict "image" .Values.image "repository" "its default" "root" $). */}}
{{- define "kvs-operator.image" -}}
{{- $image := default dict .image }}
{{- $global := default dict .root.Values.global }}
{{- $registry := default $image.registry (get $global "imageRegistry") }}
{{- $repository := default .repository $image.repository }}
{{- $name := ternary $repository (printf "%s/%s" $registry $repository) (empty $registry) }}
{{- if $image.digest }}
{{- printf "%s@%s" $name $image.digest }}
{{- else }}
{{- printf "%s:%s" $name (default .root.Chart.AppVersion $image.tag) }}
{{- end }}
{{- end }}

{{/* The image pull Secrets. Other charts write the Secrets in `global` as plain names. */}}
{{- define "kvs-operator.pullSecrets" -}}
{{- $secrets := list }}
{{- range concat (default list (get (default dict .Values.global) "imagePullSecrets")) (default list .Values.imagePullSecrets) }}
{{- $secrets = append $secrets (ternary (dict "name" .) . (kindIs "string" .)) }}
{{- end }}
{{- with $secrets -}}
imagePullSecrets:
  {{- toYaml . | nindent 2 }}
{{- end }}
{{- end }}

{{/* Pod Security `restricted`, for every pod of this chart. */}}
{{- define "kvs-operator.podSecurity" -}}
runAsNonRoot: true
{{- if ne (toString .Values.userIds) "Platform" }}
runAsUser: 65532
runAsGroup: 65532
{{- end }}
seccompProfile:
  type: RuntimeDefault
{{- end }}

{{- define "kvs-operator.containerSecurity" -}}
allowPrivilegeEscalation: false
readOnlyRootFilesystem: true
capabilities:
  drop: [ALL]
{{- end }}
