{{- /*
Whether the check can run before an upgrade, so that wrong values leave the service as it is. It cannot if it needs
something that only the upgrade brings: an account, a Secret, an open port, or the node of a claim.
*/}}
{{- define "requorum.checksFirst" -}}
{{- $v := .Values }}
{{- $account := lookup "v1" "ServiceAccount" .Release.Namespace (include "requorum.account" .) }}
{{- $canRun := and $account .Chart.IsRoot (not $v.storeClaim) }}
{{- with lookup "networking.k8s.io/v1" "NetworkPolicy" .Release.Namespace (include "requorum.name" .) }}
  {{- $open := list }}
  {{- range .spec.egress }}{{ range .ports }}{{ $open = append $open (toString .port) }}{{ end }}{{ end }}
  {{- range include "requorum.egressPorts" $ | fromJsonArray }}
    {{- if not (has (toString .) $open) }}{{ $canRun = false }}{{ end }}
  {{- end }}
{{- end }}
{{- range $key, $value := $v.serviceAccount.annotations }}
  {{- if ne (toString $value) (dig "metadata" "annotations" $key "" $account) }}{{ $canRun = false }}{{ end }}
{{- end }}
{{- range include "requorum.secrets" . | fromYaml }}
  {{- if not (lookup "v1" "Secret" $.Release.Namespace .) }}{{ $canRun = false }}{{ end }}
{{- end }}
{{- if $canRun }}yes{{ end }}
{{- end }}

{{- /* A release that reuses values without checkStore gets no hook, because its image can lack the flag. */}}
{{- if and (include "requorum.enabled" .) .Values.checkStore -}}
{{- include "requorum.requireSecrets" . -}}
# It fails the release if the store accepts no backup. It does not ask etcd, so that the chart installs in an outage.
apiVersion: batch/v1
kind: Job
{{ include "requorum.metadata" (list . "-check") }}
  annotations:
    helm.sh/hook: post-install,post-rollback,{{ if include "requorum.checksFirst" . }}pre-upgrade{{ else }}post-upgrade{{ end }}
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
    helm.sh/hook-output-log-policy: hook-failed
spec:
  backoffLimit: 0
  ttlSecondsAfterFinished: 86400 # helm uninstall does not remove a hook
  template:
    metadata:
      {{- include "requorum.podMetadata" (list . "check" (dict "requorum.io/configuration" (include "requorum.file" .))) | nindent 6 }}
    spec:
      restartPolicy: Never
      serviceAccountName: {{ include "requorum.account" . }}
      automountServiceAccountToken: false
      {{- include "requorum.pod" (dict "Values" .Values "Release" .Release "hasOwnConfiguration" true "awaitsService" (gt (int .Values.replicas) 0)) | nindent 6 }}
      containers:
        - name: check
          args: [-c, /etc/requorum/requorum.yaml, config, check, --stores-only]
          terminationMessagePolicy: FallbackToLogsOnError
          {{- include "requorum.container" . | nindent 10 }}
{{- end }}
