{{- if and (include "requorum.enabled" .) .Values.restore.enabled -}}
{{- $name := print (include "requorum.name" .) "-restore" -}}
# Whoever may create pods can read the Secrets and volumes of the namespace.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
{{ include "requorum.metadata" (list . "-restore") }}
rules:
  - apiGroups: [apps]
    resources: [statefulsets]
    resourceNames: [{{ required "restore.enabled needs statefulSet" .Values.statefulSet | quote }}]
    verbs: [get, patch]
  - {apiGroups: [""], resources: [pods], verbs: [get, list, create, patch, delete]}
  - {apiGroups: [""], resources: [pods/log], verbs: [get]}
  - {apiGroups: [""], resources: [pods/exec, pods/portforward, persistentvolumeclaims], verbs: [get, create]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
{{ include "requorum.metadata" (list . "-restore") }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ $name }}}
subjects: {{ append .Values.restore.subjects (dict "kind" "ServiceAccount" "name" $name "namespace" .Release.Namespace) | toJson }}
---
apiVersion: v1
kind: ServiceAccount
{{ include "requorum.metadata" (list . "-restore") }}
  annotations: {{ merge (dict) (.Values.restore.annotations | default dict) .Values.serviceAccount.annotations | toJson }}
---
# It never runs by itself. A person creates a Job from it, to run commands in that. Argo CD and Flux leave the Job alone.
apiVersion: batch/v1
kind: CronJob
{{ include "requorum.metadata" (list . "-restore") }}
spec:
  suspend: true
  schedule: "@yearly"
  jobTemplate:
    spec:
      ttlSecondsAfterFinished: 0
      template:
        {{- include "requorum.restorePod" . | nindent 8 }}
          restartPolicy: OnFailure
---
# The same pod, for runbooks that scale this Deployment.
apiVersion: apps/v1
kind: Deployment
{{ include "requorum.metadata" (list . "-restore") }}
spec:
  replicas: 0
  selector: {matchLabels: {{ include "requorum.labels" (list . "restore") }}}
  template:
    {{- include "requorum.restorePod" . | nindent 4 }}
{{- end }}

{{- define "requorum.restorePod" -}}
metadata:
  {{- include "requorum.podMetadata" (list . "restore" dict) | nindent 2 }}
spec:
  serviceAccountName: {{ include "requorum.name" . }}-restore
  {{- include "requorum.pod" . | nindent 2 }}
  containers:
    - name: restore
      args: [host-agent, wait, --idle, 24h]
      {{- include "requorum.container" . | nindent 6 }}
{{- end }}
