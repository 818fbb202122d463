{{- if .Values.agent.enabled }}
{{- $agent := list . "agent" -}}
apiVersion: apps/v1
kind: DaemonSet
metadata: {{- include "quorate.metadata" (list . "-agent" "agent") | nindent 2 }}
spec:
  selector:
    matchLabels: {{- include "quorate.labels" $agent | nindent 6 }}
  template: {{- include "quorate.pod" $agent | nindent 4 }}
---
# Leads each pod to the agent of its own node, without a host port.
apiVersion: v1
kind: Service
metadata: {{- include "quorate.metadata" (list . "-agent" (dict "labels" (dict "quorate/metrics" "true")) "agent") | nindent 2 }}
spec:
  internalTrafficPolicy: Local
  selector: {{- include "quorate.labels" $agent | nindent 4 }}
  ports: {{- include "quorate.clientPorts" $agent | nindent 4 }}
{{- end }}
