{{- /*
helm upgrade --reuse-values keeps the defaults of the chart that was installed. So every template must work without
the values that were added since.
*/}}

{{- define "requorum.enabled" }}{{ if ne (toString .Values.enabled) "false" }}yes{{ end }}{{ end }}

{{- define "requorum.name" -}}
{{- $suffix := .Values.nameOverride | default "" }}
{{- $name := ternary .Release.Name (print .Release.Name "-" $suffix) (contains $suffix .Release.Name) }}
{{- .Values.fullnameOverride | default $name }}
{{- end }}

{{- define "requorum.account" }}{{ .Values.serviceAccount.name | default (include "requorum.name" .) }}{{ end }}

{{- /* The name and the pull policy of the image. The value is a whole name, or a mapping of its parts. */}}
{{- define "requorum.image" -}}
{{- $image := dict "name" .Values.image "pullPolicy" "IfNotPresent" }}
{{- with and (kindIs "map" .Values.image) .Values.image }}
  {{- $version := ternary (print ":" (.tag | default $.Chart.AppVersion | toJson | trimAll `"`)) (print "@" .digest) (empty .digest) }}
  {{- $_ := set $image "name" (print (list (.registry | default "" | trimSuffix "/") (required "set image.repository" .repository) | compact | join "/") $version) }}
  {{- with .pullPolicy }}{{ $_ := set $image "pullPolicy" . }}{{ end }}
{{- end }}
{{- toJson $image }}
{{- end }}

{{- define "requorum.listens" -}}
{{- $v := .Values }}
{{- if or $v.serve.enabled $v.monitoring.serviceMonitor (and $v.serve.tlsSecret $v.serve.tokenSecret) }}yes{{ end }}
{{- end }}

{{- /* The Secrets with the certificate and the token of the service. listener.yaml generates those that are not given. */}}
{{- define "requorum.listenerSecrets" -}}
{{- $generated := and (include "requorum.listens" .) (print (include "requorum.name" .) "-listener") }}
{{- dict "tls" (.Values.serve.tlsSecret | default $generated) "token" (.Values.serve.tokenSecret | default $generated) | toJson }}
{{- end }}

{{- define "requorum.serviceHost" }}{{ include "requorum.name" . }}.{{ .Release.Namespace }}.svc{{ end }}

{{- /* The metadata of an object. The argument is a list: the context, the end of the name, and any further labels. */}}
{{- define "requorum.metadata" -}}
{{- $ := first . -}}
metadata:
  name: {{ include "requorum.name" $ }}{{ index . 1 }}
  namespace: {{ $.Release.Namespace }}
  labels:
    {{- $labels := include "requorum.objectLabels" $ | fromYaml }}
    {{- range slice . 2 }}{{ $_ := mergeOverwrite $labels (. | default dict) }}{{ end }}
    {{- toYaml $labels | nindent 4 }}
{{- end }}

{{- define "requorum.objectLabels" -}}
{{- $labels := dict "app.kubernetes.io/name" (include "requorum.name" .) "app.kubernetes.io/instance" .Release.Name }}
{{- $_ := set $labels "app.kubernetes.io/managed-by" .Release.Service }}
{{- $_ := set $labels "helm.sh/chart" (print .Chart.Name "-" .Chart.Version | replace "+" "_" | trunc 63) }}
{{- merge $labels (.Values.commonLabels | default dict) | toYaml }}
{{- end }}

{{- /* The labels that select pods, which no upgrade can change. The argument is a list: the context, and the component. */}}
{{- define "requorum.labels" -}}
{app.kubernetes.io/name: {{ include "requorum.name" (first .) }}, app.kubernetes.io/component: {{ last . }}}
{{- end }}

{{- /* The labels and annotations of a pod. The argument is a list: the context, the component, and its annotations. */}}
{{- define "requorum.podMetadata" -}}
{{- $v := (first .).Values -}}
labels:
  {{- $labels := include "requorum.labels" (initial .) | fromYaml }}
  {{- merge $labels ($v.podLabels | default dict) ($v.commonLabels | default dict) | toYaml | nindent 2 }}
{{- with merge (last .) ($v.podAnnotations | default dict) }}
annotations:
  {{- toYaml . | nindent 2 }}
{{- end }}
{{- end }}

{{- /* Removes the keys without a value from a mapping. Helm does so only if its defaults still have the key. */}}
{{- define "requorum.dropNulls" -}}
{{- range $key, $value := . }}
  {{- if kindIs "invalid" $value }}{{ $_ := unset $ $key }}
  {{- else if kindIs "map" $value }}{{ include "requorum.dropNulls" $value }}
  {{- end }}
{{- end }}
{{- end }}
