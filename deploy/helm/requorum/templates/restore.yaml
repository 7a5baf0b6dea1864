{{- if .Values.restore.enabled -}}
{{- $name := print .Release.Name "-restore" -}}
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
  annotations: {{ toJson .Values.serviceAccount.annotations }}
---
# It has no pod until a person scales it, to run commands in it.
apiVersion: apps/v1
kind: Deployment
{{ include "requorum.metadata" (list . "-restore") }}
spec:
  replicas: 0
  selector: {matchLabels: {{ include "requorum.labels" (list . "restore") }}}
  template:
    metadata:
      labels:
        {{- include "requorum.podLabels" (list . "restore") | nindent 8 }}
    spec:
      serviceAccountName: {{ $name }}
      {{- include "requorum.pod" . | nindent 6 }}
      containers:
        - name: restore
          args: [host-agent, wait, --idle, 24h]
          {{- include "requorum.container" . | nindent 10 }}
{{- end }}
