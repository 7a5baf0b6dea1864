{{- if and (include "requorum.enabled" .) .Values.cronJob -}}
# Instead of the Deployment, where a backup now and then is enough: no watching, no metrics, no retention and no
# verification. A run that fails shows as a failed job.
apiVersion: batch/v1
kind: CronJob
{{ include "requorum.metadata" (list . (print "-backup-" .Values.cluster)) }}
spec:
  schedule: {{ quote .Values.cronJob }}
  timeZone: Etc/UTC
  concurrencyPolicy: Forbid
  startingDeadlineSeconds: 600
  successfulJobsHistoryLimit: 1
  failedJobsHistoryLimit: 3
  jobTemplate:
    spec:
      backoffLimit: 2
      activeDeadlineSeconds: 3600
      template:
        metadata:
          {{- include "requorum.podMetadata" (list . "backup" dict) | nindent 10 }}
        spec:
          restartPolicy: Never
          serviceAccountName: {{ include "requorum.account" . }}
          automountServiceAccountToken: false
          {{- include "requorum.pod" . | nindent 10 }}
          containers:
            - name: backup
              args: [-c, /etc/requorum/requorum.yaml, -o, json, backup, {{ quote .Values.cluster }}, --refuse-held]
              {{- include "requorum.container" . | nindent 14 }}
{{- end }}
