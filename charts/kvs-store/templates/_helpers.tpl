{{- define "kvs-store.name" -}}
{{- default .Release.Name .Values.name }}
{{- end }}

{{/* The chart's labels. A label in the values overrides the chart's label of the same key. */}}
{{- define "kvs-store.labels" -}}
{{- $own := dict "helm.sh/chart" (printf "%s-%s" .Chart.Name .Chart.Version | replace "+" "_" | trunc 63 | trimAll "-.") }}
{{- $_ := set $own "app.kubernetes.io/version" .Chart.AppVersion }}
{{- $_ := set $own "app.kubernetes.io/managed-by" .Release.Service }}
{{- $_ := set $own "app.kubernetes.io/part-of" "aryavarth-kvs" }}
{{- merge (dict) (default dict .Values.labels) $own | toYaml }}
{{- end }}

{{/* The test's image: the store's image, or the image of this chart's version. Any value may be null, which counts as unset. */}}
{{- define "kvs-store.testImage" -}}
{{- $image := default dict (.Values.test).image }}
{{- $registry := default $image.registry (get (default dict .Values.global) "imageRegistry") }}
{{- $repository := default "aryavarth/kvs-server" $image.repository }}
{{- $name := ternary $repository (printf "%s/%s" $registry $repository) (empty $registry) }}
{{- if get .Values "image" }}
{{- get .Values "image" }}
{{- else if $image.digest }}
{{- printf "%s@%s" $name $image.digest }}
{{- else }}
{{- printf "%s:%s" $name (default .Chart.AppVersion $image.tag) }}
{{- end }}
{{- end }}
