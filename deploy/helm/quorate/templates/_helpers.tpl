{{/* A template that takes a list gets the root context and a role: server, agent or tokens. */}}

{{- define "quorate.name" -}}
{{- $name := ternary .Release.Name (print .Release.Name "-quorate") (contains "quorate" .Release.Name) }}
{{- if gt (len $name) 45 }}{{ fail "the name of the release is too long for the names of pods: use at most 37 characters" }}{{ end }}
{{- $name }}
{{- end }}

{{/* The domain of the servers' pods. */}}
{{- define "quorate.servers" -}}
{{ include "quorate.name" . }}-servers.{{ .Release.Namespace }}.svc
{{- end }}

{{- define "quorate.roles" -}}
server{{ if .Values.agent.enabled }} agent{{ end }}
{{- end }}

{{- define "quorate.release" -}}
app.kubernetes.io/name: quorate
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end }}

{{- define "quorate.labels" -}}
{{ include "quorate.release" (first .) }}
app.kubernetes.io/component: {{ last . }}
{{- end }}

{{/* Takes the end of the name between the context and the role. */}}
{{- define "quorate.metadata" -}}
name: {{ include "quorate.name" (first .) }}{{ index . 1 }}
namespace: {{ (first .).Release.Namespace | quote }}
labels: {{- include "quorate.labels" . | nindent 2 }}
{{- end }}

{{- define "quorate.tlsSecret" -}}
{{ get (first .).Values.tls (print (last .) "Secret") | default (printf "%s-%s-tls" (include "quorate.name" (first .)) (last .)) }}
{{- end }}

{{- define "quorate.clientPorts" -}}
{{- $values := (first .).Values -}}
- { name: https, port: 8501, targetPort: 8501, protocol: TCP }
{{- if $values.dns.enabled }}
- { name: dns-tcp, port: 53, targetPort: 8600, protocol: TCP }
- { name: dns-udp, port: 53, targetPort: 8600, protocol: UDP }
{{- end }}
{{- if and $values.etcd.enabled (eq (last .) "server") }}
- { name: etcd, port: 2379, targetPort: 2379, protocol: TCP }
{{- end }}
{{- if and $values.zookeeper.enabled (eq (last .) "server") }}
- { name: zookeeper, port: 2181, targetPort: 2181, protocol: TCP }
{{- end }}
{{- end }}

{{/* What all pods have, for the security standard `restricted`. */}}
{{- define "quorate.podDefaults" -}}
automountServiceAccountToken: false
enableServiceLinks: false
imagePullSecrets: {{ toJson .Values.image.pullSecrets }}
securityContext:
  runAsNonRoot: true
  runAsUser: 10001
  runAsGroup: 10001
  fsGroup: 10001
  # Otherwise each start would open the private files to the group.
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: { type: RuntimeDefault }
{{- end }}

{{- define "quorate.containerDefaults" -}}
image: {{ printf "%s:%s" .Values.image.repository (.Values.image.tag | default .Chart.AppVersion) | quote }}
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: { drop: [ALL] }
{{- end }}
