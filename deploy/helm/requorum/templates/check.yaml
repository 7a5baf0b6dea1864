{{- /* A release that reuses values without checkStore gets no hook, because its image can lack the flag. */}}
{{- if and (include "requorum.enabled" .) .Values.checkStore -}}
{{- include "requorum.requireSecrets" . -}}
# It fails the release if the store accepts no backup. It does not ask etcd, so that the chart installs in an outage.
apiVersion: batch/v1
kind: Job
{{ include "requorum.metadata" (list . "-check") }}
  annotations:
    helm.sh/hook: post-install,post-upgrade
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
    helm.sh/hook-output-log-policy: hook-failed
spec:
  backoffLimit: 0
  ttlSecondsAfterFinished: 86400 # helm uninstall does not remove a hook
  template:
    metadata:
      {{- include "requorum.podMetadata" (list . "check" dict) | nindent 6 }}
    spec:
      restartPolicy: Never
      serviceAccountName: {{ include "requorum.account" . }}
      automountServiceAccountToken: false
      {{- include "requorum.pod" (dict "Values" .Values "Release" .Release "awaitsService" (gt (int .Values.replicas) 0)) | nindent 6 }}
      containers:
        - name: check
          args: [-c, /etc/requorum/requorum.yaml, config, check, --stores-only]
          terminationMessagePolicy: FallbackToLogsOnError
          {{- include "requorum.container" . | nindent 10 }}
{{- end }}
