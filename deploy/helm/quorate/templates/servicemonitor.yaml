{{- if .Values.serviceMonitor.enabled }}
{{- range $role := include "quorate.roles" . | splitList " " }}
---
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
{{- /* Only Prometheus selects by these labels, so they may replace the chart's. */}}
{{- $metadata := include "quorate.metadata" (list $ (print "-" $role) $role) | fromYaml }}
{{- range $key, $value := $.Values.serviceMonitor.labels }}{{ $_ := set $metadata.labels $key $value }}{{ end }}
metadata: {{- toYaml $metadata | nindent 2 }}
spec:
  selector:
    matchLabels:
      {{- include "quorate.labels" (list $ $role) | nindent 6 }}
      quorate/metrics: "true"
  endpoints:
    - port: https
      scheme: https
      path: /v1/agent/metrics
      params: { format: [prometheus] }
      interval: {{ $.Values.serviceMonitor.interval }}
      authorization:
        credentials: { name: {{ include "quorate.name" $ }}-credentials, key: metrics-token }
      tlsConfig:
        serverName: {{ ternary "server" "client" (eq $role "server") }}.{{ $.Values.datacenter }}.consul
        ca:
          secret: { name: {{ include "quorate.tlsSecret" (list $ $role) }}, key: ca.crt }
      # The alerts of deploy/monitoring take each job that begins with "quorate" for one cluster.
      relabelings:
        - { action: replace, targetLabel: job, replacement: quorate/{{ $.Release.Namespace }}/{{ $.Release.Name }} }
{{- end }}
{{- end }}
