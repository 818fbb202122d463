{{- range $role := include "quorate.roles" . | splitList " " }}
---
apiVersion: v1
kind: ConfigMap
metadata: {{- include "quorate.metadata" (list $ (print "-" $role) $role) | nindent 2 }}
data: {{- include "quorate.config" (list $ $role) | nindent 2 }}
{{- end }}
