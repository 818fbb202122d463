{{- $server := list . "server" -}}
apiVersion: apps/v1
kind: StatefulSet
metadata: {{- include "quorate.metadata" (list . "-server" "server") | nindent 2 }}
spec:
  serviceName: {{ include "quorate.name" . }}-servers
  replicas: {{ .Values.server.replicas }}
  # No server is ready without a majority, so they must start together. Updates still go one by one.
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
  selector:
    matchLabels: {{- include "quorate.labels" $server | nindent 6 }}
---
# The names of all servers, also before they are ready.
apiVersion: v1
kind: Service
metadata:
  {{- include "quorate.metadata" (list . "-servers" "server") | nindent 2 }}
    quorate/metrics: "true"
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
metadata: {{- include "quorate.metadata" (list . "" "server") | nindent 2 }}
spec:
  selector: {{- include "quorate.labels" $server | nindent 4 }}
  ports: {{- include "quorate.clientPorts" $server | nindent 4 }}
