{{- /*
Whether the check can run before an upgrade, so that wrong values leave the service as it is. It cannot if only the
upgrade brings its account, or its Secrets. A parent chart can bring the store itself.
*/}}
{{- define "requorum.checksFirst" -}}
{{- $account := lookup "v1" "ServiceAccount" .Release.Namespace (include "requorum.account" .) }}
{{- $canRun := and $account .Chart.IsRoot }}
{{- range $key, $value := .Values.serviceAccount.annotations }}
  {{- if ne (toString $value) (dig "metadata" "annotations" $key "" $account) }}{{ $canRun = false }}{{ end }}
{{- end }}
{{- range include "requorum.secrets" . | fromYaml }}
  {{- if not (lookup "v1" "Secret" $.Release.Namespace .) }}{{ $canRun = false }}{{ end }}
{{- end }}
{{- if $canRun }}yes{{ end }}
{{- end }}

{{- /* The pod of the service as JSON, if that runs with storeClaim now; or {}. */}}
{{- define "requorum.podWithClaim" -}}
{{- $service := lookup "apps/v1" "Deployment" .Release.Namespace (include "requorum.name" .) }}
{{- $pod := dig "spec" "template" "spec" dict $service }}
{{- $hasClaim := false }}
{{- range $pod.volumes }}
  {{- if eq (dig "persistentVolumeClaim" "claimName" nil . | toString) $.Values.storeClaim }}{{ $hasClaim = true }}{{ end }}
{{- end }}
{{- if and $hasClaim (dig "status" "availableReplicas" 0 $service) }}{{ toJson $pod }}{{ else }}{}{{ end }}
{{- end }}

{{- /* A release that reuses values without checkStore gets no hook, because its image can lack the flag. */}}
{{- if and (include "requorum.enabled" .) .Values.checkStore -}}
{{- include "requorum.requireObjects" . }}
{{- $name := include "requorum.name" . }}
{{- $v := deepCopy .Values }}
{{- $check := dict "Values" $v "Release" .Release "Chart" .Chart "hasOwnConfiguration" true }}

{{- /* The check listens nowhere, so it does not wait for the Secret that the chart generates. */}}
{{- $generatesSecret := has (print $name "-listener") (include "requorum.listenerSecrets" . | fromJson | values) }}
{{- if and $generatesSecret (not $v.configuration) }}
  {{- $_ := set $v "serve" (dict "tlsSecret" "" "tokenSecret" "") }}
  {{- $_ := set $v "monitoring" dict }}
{{- end }}

{{- /* Before an upgrade, a claim is on the node of the old service, wherever the new one will run. */}}
{{- $isFirst := include "requorum.checksFirst" $check }}
{{- $old := and $isFirst (include "requorum.podWithClaim" . | fromJson) }}
{{- if $old }}
  {{- $_ := set $v "nodeSelector" dict }}
  {{- $_ := set $v "affinity" dict }}
  {{- $_ := set $v "tolerations" (concat ($v.tolerations | default list) ($old.tolerations | default list) | uniq) }}
{{- end }}
{{- $_ := set $check "awaitsService" (and (gt (int $v.replicas) 0) (or $old .Release.IsInstall (not $isFirst))) }}

{{- if and $isFirst (lookup "networking.k8s.io/v1" "NetworkPolicy" .Release.Namespace $name) }}
# The check gets the ports that the service will have after the upgrade.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
{{ include "requorum.metadata" (list . "-check") }}
  annotations:
    helm.sh/hook: pre-upgrade
    helm.sh/hook-weight: "-1"
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded,hook-failed
spec:
  podSelector: {matchLabels: {{ include "requorum.labels" (list . "check") }}}
  policyTypes: [Egress]
  {{- if $v.networkPolicy }}
  {{- include "requorum.egress" . | nindent 2 }}
  {{- else }}
  egress: [{}]
  {{- end }}
---
{{- end }}
# It fails the release if the store accepts no backup. It does not ask etcd, so that the chart installs in an outage.
apiVersion: batch/v1
kind: Job
{{ include "requorum.metadata" (list . "-check") }}
  annotations:
    helm.sh/hook: post-install,post-rollback,{{ if $isFirst }}pre-upgrade{{ else }}post-upgrade{{ end }}
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
    helm.sh/hook-output-log-policy: hook-failed
spec:
  backoffLimit: 0
  ttlSecondsAfterFinished: 86400 # helm uninstall does not remove a hook
  template:
    metadata:
      {{- include "requorum.podMetadata" (list . "check" (dict "requorum.io/configuration" (include "requorum.file" $check))) | nindent 6 }}
    spec:
      restartPolicy: Never
      serviceAccountName: {{ include "requorum.account" . }}
      automountServiceAccountToken: false
      {{- include "requorum.pod" $check | nindent 6 }}
      containers:
        - name: check
          args: [-c, /etc/requorum/requorum.yaml, config, check, --stores-only]
          terminationMessagePolicy: FallbackToLogsOnError
          {{- include "requorum.container" $check | nindent 10 }}
{{- end }}
