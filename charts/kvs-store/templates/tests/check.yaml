{{- if ne (toString .Values.desiredState) "Hibernated" }}
{{- $name := include "kvs-store.name" . }}
{{- $tls := default dict .Values.tls }}
{{- $auth := default dict .Values.auth }}
{{- $secure := has (get $tls "mode") (list "Server" "Mutual") }}
{{- $mutual := eq (default "" (get $tls "mode")) "Mutual" }}
{{- /* Without auth.mode, a new store gets a generated token, and an existing one stays as it is. */}}
{{- $authMode := get $auth "mode" }}
{{- if not (or $authMode $mutual) }}
{{- $live := dict }}
{{- if .Release.IsUpgrade }}
{{- $live = lookup "kvs.aryavarth.io/v1alpha1" "KvsStore" .Release.Namespace $name }}
{{- end }}
{{- $authMode = ternary "Token" (dig "spec" "auth" "mode" "None" $live) (empty $live) }}
{{- end }}
{{- $token := eq (toString $authMode) "Token" }}
{{- $common := default dict .Values.commonMetadata }}
{{- $fixed := ne (toString .Values.userIds) "Platform" }}
{{- /* Without an fsGroup, the files of a Secret belong to root. */}}
{{- $mode := ternary "0440" "0444" $fixed }}
# `helm test`: sets, reads, compares and removes its own key.
apiVersion: v1
kind: Pod
metadata:
  name: {{ $name }}-check
  namespace: {{ .Release.Namespace | toYaml }}
  labels:
    {{- /* The labels by which the operator's NetworkPolicy lets backups in, and which no Service selects; see job.rs. */}}
    {{- $let_in := dict "app.kubernetes.io/name" "kvs-store" "app.kubernetes.io/instance" $name "app.kubernetes.io/component" "backup" }}
    {{- merge $let_in (fromYaml (include "kvs-store.labels" .)) (default dict $common.labels) | toYaml | nindent 4 }}
  annotations:
    {{- $hook := dict "helm.sh/hook" "test" "helm.sh/hook-delete-policy" "before-hook-creation,hook-succeeded" }}
    {{- merge $hook (default dict $common.annotations) | toYaml | nindent 4 }}
spec:
  automountServiceAccountToken: false
  enableServiceLinks: false
  # The store may still be starting, because Helm 3 does not wait for custom resources.
  restartPolicy: OnFailure
  activeDeadlineSeconds: 180
  {{- /* Other charts write a Secret of `global` as a name alone. */}}
  {{- $secrets := list }}
  {{- range concat (default list (get (default dict .Values.global) "imagePullSecrets")) (default list (get .Values "imagePullSecrets")) }}
  {{- $secrets = append $secrets (ternary (dict "name" .) . (kindIs "string" .)) }}
  {{- end }}
  {{- with $secrets }}
  imagePullSecrets:
    {{- toYaml . | nindent 4 }}
  {{- end }}
  securityContext:
    runAsNonRoot: true
    {{- if $fixed }}
    runAsUser: 65532
    runAsGroup: 65532
    fsGroup: 65532
    {{- end }}
    seccompProfile:
      type: RuntimeDefault
  {{- if or $secure $token }}
  volumes:
    {{- if $secure }}
    - name: tls
      {{- $secret := default (printf "%s-tls" $name) (get $tls "secretName") | quote }}
      # A later source replaces the files of an earlier one. So without a ca.crt, the test trusts the certificate itself.
      projected:
        sources:
          - secret: {name: {{ $secret }}, items: [{key: tls.crt, path: ca.crt}]}
          - secret: {name: {{ $secret }}}
        defaultMode: {{ $mode }}
    {{- end }}
    {{- if $token }}
    - name: auth
      secret:
        {{- $reference := default (dict "name" (printf "%s-token" $name) "key" "token") (get $auth "tokenSecretRef") }}
        secretName: {{ $reference.name | quote }}
        items: [{key: {{ $reference.key | quote }}, path: token}]
        defaultMode: {{ $mode }}
    {{- end }}
  {{- end }}
  containers:
    - name: check
      image: {{ include "kvs-store.testImage" . | quote }}
      imagePullPolicy: {{ default ((.Values.test).image).pullPolicy (get .Values "imagePullPolicy") }}
      command:
        - /kvs-client
        - check
        - --addr={{ $name }}.{{ .Release.Namespace }}.svc:{{ default 4000 (get (default dict .Values.service) "port") }}
        {{- if $secure }}
        - --tls-ca=/tls/ca.crt
        {{- end }}
        {{- if $mutual }}
        - --tls-cert=/tls/tls.crt
        - --tls-key=/tls/tls.key
        {{- end }}
        {{- if $token }}
        - --token-file=/auth/token
        {{- end }}
      {{- if or $secure $token }}
      volumeMounts:
        {{- if $secure }}
        - {name: tls, mountPath: /tls, readOnly: true}
        {{- end }}
        {{- if $token }}
        - {name: auth, mountPath: /auth, readOnly: true}
        {{- end }}
      {{- end }}
      resources:
        {{- toYaml (.Values.test).resources | nindent 8 }}
      securityContext:
        allowPrivilegeEscalation: false
        readOnlyRootFilesystem: true
        capabilities:
          drop: [ALL]
      terminationMessagePolicy: FallbackToLogsOnError
{{- end }}
