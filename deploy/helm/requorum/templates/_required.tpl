{{- /*
Fails if a Secret or a claim of the values is missing, because no pod could start and report that. helm template sees
no cluster, and a parent chart can bring them itself.
*/}}
{{- define "requorum.requireObjects" -}}
{{- $v := .Values }}
{{- $namespace := .Release.Namespace }}
{{- if and .Chart.IsRoot (lookup "v1" "ConfigMap" $namespace "kube-root-ca.crt") }}
  {{- $secrets := pick $v "environmentSecret" "identitySecret" "signingSecret" "storeCASecret" }}
  {{- $_ := merge $secrets (dict "etcd.tlsSecret" $v.etcd.tlsSecret "etcd.passwordSecret" $v.etcd.passwordSecret) }}
  {{- $_ := merge $secrets (dict "serve.tlsSecret" $v.serve.tlsSecret "serve.tokenSecret" $v.serve.tokenSecret) }}
  {{- $keys := dict "identitySecret" "requorum.key" "signingSecret" "requorum-signing.key" "storeCASecret" "ca.crt" }}

  {{- range $value, $name := $secrets }}
    {{- $found := and $name (lookup "v1" "Secret" $namespace $name) }}
    {{- $key := and (not $v.configuration) (get $keys $value) }}
    {{- if and $name (not $found) }}
      {{- fail (printf "%s: there is no Secret %s in namespace %s; if it comes later, set checkStore=false" $value $name $namespace) }}
    {{- else if and $found $key (not (hasKey ($found.data | default dict) $key)) }}
      {{- fail (printf "%s: Secret %s has no key %s" $value $name $key) }}
    {{- end }}
  {{- end }}

  {{- range $value, $name := pick $v "storeClaim" "spoolClaim" }}
    {{- if and $name (not (lookup "v1" "PersistentVolumeClaim" $namespace $name)) }}
      {{- fail (printf "%s: there is no PersistentVolumeClaim %s in namespace %s; if it comes later, set checkStore=false" $value $name $namespace) }}
    {{- end }}
  {{- end }}
{{- end }}
{{- end }}
