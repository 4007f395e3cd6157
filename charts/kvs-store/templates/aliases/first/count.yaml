{{- /* Counts the copies of this chart that have no `name`, for "kvs-store.name". A subchart can't see its siblings, but all charts of
a release share .Release. Helm renders the deepest files first, so this file must lie deeper than all other templates. */}}
{{- if not .Values.name }}
{{- $_ := set .Release "unnamedKvsStores" (set (default dict .Release.unnamedKvsStores) .Template.BasePath true) }}
{{- end }}
