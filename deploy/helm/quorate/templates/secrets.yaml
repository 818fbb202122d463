{{- /* What exists is reused. Like the volumes that they open, the credentials and the CA outlive the release. */}}
{{- $name := include "quorate.name" . }}
{{- $namespace := .Release.Namespace }}
{{- /* Argo CD takes them for its own by their labels, and would prune them, because it renders the chart without them. */}}
{{- $keep := dict "helm.sh/resource-policy" "keep" "argocd.argoproj.io/sync-options" "Prune=false,Delete=false" "argocd.argoproj.io/compare-options" "IgnoreExtraneous" }}
{{- if and .Values.agent.enabled (ne (empty .Values.tls.serverSecret) (empty .Values.tls.agentSecret)) }}
{{- fail "servers and agents need one CA: set both tls.serverSecret and tls.agentSecret, or neither" }}
{{- end }}
{{- if .Values.secrets.create }}
{{- $stored := (lookup "v1" "Secret" $namespace (print $name "-credentials")).data | default dict }}
{{- $key := get $stored "gossip-key" | b64dec | default (randBytes 32) }}
{{- $tokens := dict }}
apiVersion: v1
kind: Secret
metadata: {{- include "quorate.metadata" (list . "-credentials" (dict "annotations" $keep) "server") | nindent 2 }}
data:
  gossip-key: {{ b64enc $key }}
  {{- range list "management" "server" "agent" "dns" "metrics" }}
  {{- $_ := set $tokens . (get $stored (print . "-token") | b64dec | default uuidv4) }}
  {{ . }}-token: {{ get $tokens . | b64enc }}
  {{- end }}
  {{- $ofServers := dict "agent" $tokens.server "dns" $tokens.dns "initial_management" $tokens.management }}
  {{- $ofAgents := dict "agent" $tokens.agent "dns" $tokens.dns }}
  server.json: {{ dict "encrypt" $key "acl" (dict "tokens" $ofServers) | toJson | b64enc }}
  agent.json: {{ dict "encrypt" $key "acl" (dict "tokens" $ofAgents) | toJson | b64enc }}

{{- if not .Values.tls.serverSecret }}
{{- $ca := dict }}
{{- with (lookup "v1" "Secret" $namespace (print $name "-ca")).data }}
{{- $ca = buildCustomCert (get . "tls.crt") (get . "tls.key") }}
{{- else }}
{{- $ca = genCAWithKey (print $name " CA") 3650 (genPrivateKey "ecdsa") }}
{{- end }}
---
# No pod mounts it.
apiVersion: v1
kind: Secret
type: kubernetes.io/tls
metadata: {{- include "quorate.metadata" (list . "-ca" (dict "annotations" $keep) "server") | nindent 2 }}
data:
  tls.crt: {{ b64enc $ca.Cert }}
  tls.key: {{ b64enc $ca.Key }}

{{- range $role := include "quorate.roles" . | splitList " " }}
{{- $isServer := eq $role "server" }}
{{- $names := list (printf "%s.%s.consul" (ternary "server" "client" $isServer) $.Values.datacenter) "localhost" }}
{{- range ternary (list $name (print $name "-servers") (printf "*.%s-servers" $name)) (list (print $name "-agent")) $isServer }}
{{- $service := printf "%s.%s.svc" . $namespace }}
{{- $names = concat $names (list . (print . "." $namespace) $service (print $service "." $.Values.clusterDomain)) }}
{{- end }}
{{- $names = concat $names (ternary $.Values.tls.extraNames list $isServer) }}
{{- /* With the year in it, the first upgrade of each year renews the certificate. */}}
{{- $request := list $names $ca.Cert (dateInZone "2006" now "UTC") | toJson | sha256sum }}
{{- $issued := lookup "v1" "Secret" $namespace (include "quorate.tlsSecret" (list $ $role)) }}
---
apiVersion: v1
kind: Secret
type: kubernetes.io/tls
{{- $annotations := merge (dict "checksum/request" $request) $keep }}
metadata: {{- include "quorate.metadata" (list $ (printf "-%s-tls" $role) (dict "annotations" $annotations) $role) | nindent 2 }}
data:
  {{- if eq (dig "metadata" "annotations" "checksum/request" "" $issued) $request }}
  {{- toYaml $issued.data | nindent 2 }}
  {{- else }}
  {{- $certificate := genSignedCertWithKey (first $names) (list "127.0.0.1") $names 825 $ca (genPrivateKey "ecdsa") }}
  ca.crt: {{ b64enc $ca.Cert }}
  tls.crt: {{ b64enc $certificate.Cert }}
  tls.key: {{ b64enc $certificate.Key }}
  {{- end }}
{{- end }}
{{- end }}
{{- end }}
