{{- $isGiven := and .Values.serve.tlsSecret .Values.serve.tokenSecret }}
{{- if and (include "requorum.enabled" .) (include "requorum.listens" .) (not $isGiven) }}
{{- $name := include "requorum.name" . }}
{{- $data := (lookup "v1" "Secret" .Release.Namespace (print $name "-listener")).data }}
{{- if not $data }}
  {{- $host := include "requorum.serviceHost" . }}
  {{- $hosts := list $host (print $host "." (.Values.clusterDomain | default "cluster.local")) $name "localhost" }}
  {{- $ca := genCA "requorum CA" 3650 }}
  {{- $own := genSignedCert "requorum" (list "127.0.0.1") $hosts 3650 $ca }}
  {{- $data = dict "ca.crt" (b64enc $ca.Cert) "tls.crt" (b64enc $own.Cert) "tls.key" (b64enc $own.Key) "token" (randAlphaNum 40 | b64enc) }}
{{- end -}}
# The certificate and the token of the service. An upgrade keeps them, unless this Secret was deleted.
apiVersion: v1
kind: Secret
{{ include "requorum.metadata" (list . "-listener") }}
data:
  {{- toYaml $data | nindent 2 }}
{{- end }}
