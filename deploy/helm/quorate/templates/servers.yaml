{{- if dig "checkUpgrades" true .Values.server }}
{{- include "quorate.checkStorage" . }}
{{- include "quorate.checkMajority" . }}
{{- end }}
{{- $service := .Values.service | default dict }}
{{- $server := list . "server" -}}
apiVersion: apps/v1
kind: StatefulSet
metadata: {{- include "quorate.metadata" (list . "-server" "server") | nindent 2 }}
spec:
  serviceName: {{ include "quorate.name" . }}-servers
  replicas: {{ .Values.server.replicas }}
  # No server is ready without a majority, so they must start together. _checks.tpl and the preStop hook guard the updates.
  podManagementPolicy: Parallel
  minReadySeconds: 10
  selector:
    matchLabels: {{- include "quorate.labels" $server | nindent 6 }}
  template: {{- include "quorate.pod" $server | nindent 4 }}
  volumeClaimTemplates:
    {{- range list "data" "backups" }}
    - metadata: { name: {{ . }} }
      spec:
        accessModes: [ReadWriteOnce]
        {{- with $.Values.server.storage.className }}
        storageClassName: {{ quote . }}
        {{- end }}
        resources:
          requests: { storage: {{ get $.Values.server.storage . }} }
    {{- end }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {{- include "quorate.metadata" (list . "-server" "server") | nindent 2 }}
spec:
  maxUnavailable: 1
  # Otherwise a drain hangs while no server is ready.
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels: {{- include "quorate.labels" $server | nindent 6 }}
---
# The names of all servers, also before they are ready.
apiVersion: v1
kind: Service
metadata: {{- include "quorate.metadata" (list . "-servers" (dict "labels" (dict "quorate/metrics" "true")) "server") | nindent 2 }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {{- include "quorate.labels" $server | nindent 4 }}
  ports:
    - { name: https, port: 8501 }
---
# For clients: the servers that are ready.
apiVersion: v1
kind: Service
metadata: {{- include "quorate.metadata" (list . "" $service "server") | nindent 2 }}
spec:
  type: {{ $service.type | default "ClusterIP" }}
  {{- with $service.loadBalancerSourceRanges }}
  {{- if ne $service.type "LoadBalancer" }}{{ fail "service.loadBalancerSourceRanges needs service.type=LoadBalancer" }}{{ end }}
  loadBalancerSourceRanges: {{ toJson . }}
  {{- end }}
  selector: {{- include "quorate.labels" $server | nindent 4 }}
  ports: {{- include "quorate.clientPorts" $server | nindent 4 }}
