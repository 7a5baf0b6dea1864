{{- define "requorum.configuration" -}}
{{- $v := .Values }}
{{- if and $v.statefulSet $v.kubeadm }}{{ fail "set only one of statefulSet and kubeadm" }}{{ end }}
{{- $store := include "requorum.store" . | fromJson }}
{{- if ne (empty $v.recipients) $v.unencrypted }}{{ fail "set one of recipients and unencrypted" }}{{ end }}
{{- if and (or $v.serve.tlsSecret $v.serve.tokenSecret) (not (include "requorum.listens" .)) }}
  {{- fail "set serve.enabled, or both serve.tlsSecret and serve.tokenSecret" }}
{{- end }}
{{- $signers := concat (($v.settings).signers | default list) ($v.signers | default list) | uniq }}
{{- if and $v.signingSecret (not $signers) }}
  {{- fail "signingSecret needs signers: the public key that `requorum keygen --signing` has printed" }}
{{- end }}

{{- /* Nodes come and go, so each pod reads the address of the member on its own node. */}}
{{- $connection := dict "endpoints_from" "/etc/kubernetes/manifests/etcd.yaml" }}
{{- if or $v.etcd.endpoints (not $v.kubeadm) }}
  {{- $connection = dict "endpoints" (include "requorum.endpoints" . | fromJsonArray) }}
{{- end }}
{{- if $v.etcd.tlsSecret }}
  {{- $_ := set $connection "tls" dict }}
  {{- range $what, $key := merge (dict) ($v.etcd.tlsKeys | default dict) (dict "ca" "ca.crt" "cert" "tls.crt" "key" "tls.key") }}
    {{- $_ := set $connection.tls $what (print "/run/requorum/etcd/" $key) }}
  {{- end }}
{{- else if $v.kubeadm }}
  {{- $dir := "/etc/kubernetes/pki/etcd/" }}
  {{- $_ := set $connection "tls" (dict "ca" (print $dir "ca.crt") "cert" (print $dir "healthcheck-client.crt") "key" (print $dir "healthcheck-client.key")) }}
{{- end }}
{{- with include "requorum.login" . | fromJson }}
  {{- $_ := merge $connection (dict "username" .user "password_file" (print "/run/requorum/password/" .key)) }}
{{- end }}

{{- $cluster := merge (dict "stores" (list "main")) $connection }}
{{- if $v.recipients }}{{ $_ := set $cluster "recipients" $v.recipients }}{{ end }}
{{- if $v.unencrypted }}{{ $_ := set $cluster "unencrypted" true }}{{ end }}
{{- if $v.identitySecret }}{{ $_ := set $cluster "identity_file" "/run/requorum/identity/requorum.key" }}{{ end }}
{{- if $v.signingSecret }}{{ $_ := set $cluster "signing_key_file" "/run/requorum/signing/requorum-signing.key" }}{{ end }}
{{- if $signers }}{{ $_ := set $cluster "signers" $signers }}{{ end }}
{{- if and $v.drill (or $v.unencrypted $v.identitySecret) }}{{ $_ := set $cluster "schedules" (dict "drill" $v.drill) }}{{ end }}
{{- if $v.statefulSet }}
  {{- $_ := set $cluster "statefulset" (dict "name" (print .Release.Namespace "/" $v.statefulSet) "image" (include "requorum.image" . | fromJson).name) }}
  {{- if $v.etcd.flags }}{{ $_ := set $cluster.statefulset "flags" $v.etcd.flags }}{{ end }}
  {{- range $v.imagePullSecrets }}
    {{- $_ := set $cluster.statefulset "image_pull_secrets" (append ($cluster.statefulset.image_pull_secrets | default list) .name) }}
  {{- end }}
{{- else if $v.kubeadm }}
  {{- $_ := set $cluster "agents" (list (dict "kubernetes" dict)) }}
  {{- $_ := set $cluster "files_from" "/etc/kubernetes/manifests/kube-apiserver.yaml" }}
{{- end }}

{{- $cluster = mergeOverwrite $cluster (omit ($v.settings | default dict) "signers") }}
{{- include "requorum.dropNulls" $cluster }}

{{- $file := dict "clusters" (dict $v.cluster $cluster) "spool_dir" "/var/lib/requorum/spool" }}
{{- $_ := set $file "stores" (dict "main" $store) }}
{{- with $v.notify }}{{ $_ := set $file "notify" . }}{{ end }}
{{- if gt (int $v.replicas) 1 }}{{ $_ := set $file "election" $connection }}{{ end }}
{{- if include "requorum.listens" . }}
  {{- $_ := set $file "serve" (dict "listen" ":9379" "token_file" "/run/requorum/token/token" "tls" (dict "cert" "/run/requorum/serve/tls.crt" "key" "/run/requorum/serve/tls.key")) }}
{{- end }}
{{- toYaml $file }}
{{- end -}}

{{- /* The text of requorum.yaml. */}}
{{- define "requorum.file" -}}
{{- if .Values.configuration }}{{ trim .Values.configuration }}{{ else }}{{ include "requorum.configuration" . }}{{ end }}
{{- end -}}

{{- if include "requorum.enabled" . -}}
apiVersion: v1
kind: ConfigMap
{{ include "requorum.metadata" (list . "") }}
data:
  requorum.yaml: |
    {{- include "requorum.file" . | nindent 4 }}
{{- end }}
