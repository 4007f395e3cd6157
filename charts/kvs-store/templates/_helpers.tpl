{{/* The store's name: the value `name`, else the release's name, else RELEASE-ALIAS if several copies of this chart want the
release's name. A store that the release already has keeps its name, because another name would start without its data. */}}
{{- define "kvs-store.name" -}}
{{- $aliased := printf "%s-%s" .Release.Name .Chart.Name | lower | replace "_" "-" }}
{{- if .Values.name }}
{{- .Values.name }}
{{- else if include "kvs-store.owns" (list . $aliased) }}
{{- $aliased }}
{{- else if or (le (len (default dict .Release.unnamedKvsStores)) 1) (include "kvs-store.owns" (list . .Release.Name)) }}
{{- .Release.Name }}
{{- else }}
{{- $aliased }}
{{- end }}
{{- end }}

{{/* Not empty if this copy of the chart has installed a store of this name: (list $ NAME). */}}
{{- define "kvs-store.owns" -}}
{{- $root := first . }}
{{- if and $root.Release.IsUpgrade ($root.Capabilities.APIVersions.Has "kvs.aryavarth.io/v1alpha1") }}
{{- $store := lookup "kvs.aryavarth.io/v1alpha1" "KvsStore" $root.Release.Namespace (last .) }}
{{- $release := dig "metadata" "annotations" "meta.helm.sh/release-name" "" $store }}
{{- $chart := dig "metadata" "labels" "helm.sh/chart" "" $store }}
{{- if and (eq $release $root.Release.Name) (regexMatch (printf "^%s-[0-9]+[.]" $root.Chart.Name) $chart) }}true{{ end }}
{{- end }}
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
