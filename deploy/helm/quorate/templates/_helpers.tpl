{{/*
A template that takes a list gets the root context and a role: server, agent or tokens.

`helm upgrade --reuse-values` gives the templates the defaults of the installed chart. So a value that is newer than the
chart's first version can be missing, and needs its default here too.
*/}}

{{- define "quorate.name" -}}
{{- $name := ternary .Release.Name (print .Release.Name "-quorate") (contains "quorate" .Release.Name) }}
{{- if gt (len $name) 45 }}{{ fail "the name of the release is too long for the names of pods: use at most 37 characters" }}{{ end }}
{{- if not (regexMatch "^[a-z][a-z0-9-]*$" $name) }}{{ fail "the name of the release becomes that of a Service: begin it with a letter, and use no dot" }}{{ end }}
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

{{/* The chart's labels with commonLabels. Takes more labels between the context and the role. */}}
{{- define "quorate.allLabels" -}}
{{- $own := include "quorate.labels" . | fromYaml }}
{{- $more := merge dict (index . 1 | default dict) ((first .).Values.commonLabels | default dict) }}
{{- range $key, $_ := $own }}
{{- if hasKey $more $key }}{{ fail (printf "the chart selects its pods by the label %s: remove it from the values" $key) }}{{ end }}
{{- end }}
{{- merge $own $more | toYaml }}
{{- end }}

{{/* Takes the end of the name after the context. A dictionary with more labels and annotations can follow. */}}
{{- define "quorate.metadata" -}}
{{- $root := first . }}
{{- $more := ternary (index . 2) dict (eq (len .) 4) -}}
name: {{ include "quorate.name" $root }}{{ index . 1 }}
namespace: {{ $root.Release.Namespace | quote }}
labels: {{- include "quorate.allLabels" (list $root $more.labels (last .)) | nindent 2 }}
{{- with merge dict ($more.annotations | default dict) ($root.Values.commonAnnotations | default dict) }}
annotations: {{- toYaml . | nindent 2 }}
{{- end }}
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

{{/* What all pods have. The defaults meet the security standard `restricted`. */}}
{{- define "quorate.podDefaults" -}}
{{- $values := (first .).Values }}
{{- $own := get $values (last .) }}
{{- $secrets := list }}
{{- range $values.image.pullSecrets }}{{ $secrets = append $secrets (ternary (dict "name" .) . (kindIs "string" .)) }}{{ end }}
{{- /* With another fsGroupChangePolicy, each start would open the private files to the group. */}}
{{- $context := dict "runAsNonRoot" true "fsGroupChangePolicy" "OnRootMismatch" "seccompProfile" (dict "type" "RuntimeDefault") }}
{{- if not $values.openshift }}{{ $context = merge $context (dict "runAsUser" 10001 "runAsGroup" 10001 "fsGroup" 10001) }}{{ end }}
{{- range $key, $value := $values.podSecurityContext }}{{ $_ := set $context $key $value }}{{ end -}}
automountServiceAccountToken: false
enableServiceLinks: false
imagePullSecrets: {{ toJson $secrets }}
securityContext: {{ toJson $context }}
nodeSelector: {{ toJson $own.nodeSelector }}
tolerations: {{ toJson $own.tolerations }}
{{- with $own.priorityClassName }}
priorityClassName: {{ quote . }}
{{- end }}
{{- end }}

{{- define "quorate.containerDefaults" -}}
{{- $context := dict "allowPrivilegeEscalation" false "readOnlyRootFilesystem" true "capabilities" (dict "drop" (list "ALL")) }}
{{- range $key, $value := .Values.containerSecurityContext }}{{ $_ := set $context $key $value }}{{ end -}}
image: {{ printf "%s:%s" .Values.image.repository (.Values.image.tag | default .Chart.AppVersion) | quote }}
securityContext: {{ toJson $context }}
{{- end }}
