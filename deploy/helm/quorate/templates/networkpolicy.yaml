{{- if .Values.networkPolicy.enabled -}}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {{- include "quorate.metadata" (list . "" "server") | nindent 2 }}
spec:
  podSelector:
    matchLabels: {{- include "quorate.release" . | nindent 6 }}
  policyTypes: [Ingress]
  ingress:
    # Only the pods of this release reach raft and gossip.
    - from:
        - podSelector:
            matchLabels: {{- include "quorate.release" . | nindent 14 }}
    - from: {{ toJson .Values.networkPolicy.clients }}
      ports:
        {{- range include "quorate.clientPorts" (list . "server") | fromYamlArray }}
        - { port: {{ .targetPort }}, protocol: {{ .protocol }} }
        {{- end }}
{{- end }}
