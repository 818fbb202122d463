{{- $name := include "quorate.name" . }}
{{- /* A Job cannot change, so each revision has its own. It is no hook, because it may wait for a restore. */}}
{{- $suffix := list .Release.Revision .Chart.Version .Values | toJson | sha256sum | trunc 8 -}}
apiVersion: batch/v1
kind: Job
metadata: {{- include "quorate.metadata" (list . (print "-tokens-" $suffix) "tokens") | nindent 2 }}
spec:
  template:
    metadata:
      labels: {{- include "quorate.allLabels" (list . .Values.server.podLabels "tokens") | nindent 8 }}
      annotations: {{ .Values.server.podAnnotations | default dict | toJson }}
    spec:
      {{- include "quorate.podDefaults" (list . "server") | nindent 6 }}
      restartPolicy: OnFailure
      containers:
        - name: tokens
          {{- include "quorate.containerDefaults" . | nindent 10 }}
          command: [sh, -c]
          args:
            - | {{- .Files.Get "files/tokens.sh" | nindent 14 }}
          env:
            - { name: RELEASE, value: {{ $name }} }
            - { name: CONSUL_HTTP_ADDR, value: "https://{{ $name }}.{{ .Release.Namespace }}.svc:8501" }
            - { name: CONSUL_CACERT, value: /etc/quorate-tokens/ca.crt }
            - { name: CONSUL_HTTP_TOKEN_FILE, value: /etc/quorate-tokens/management-token }
          resources:
            requests: { cpu: 10m, memory: 64Mi }
            limits: { memory: 256Mi }
          volumeMounts:
            - { name: tokens, mountPath: /etc/quorate-tokens, readOnly: true }
      volumes:
        - name: tokens
          projected:
            defaultMode: 0440
            sources:
              - secret: { name: {{ $name }}-credentials }
              - secret:
                  name: {{ include "quorate.tlsSecret" (list . "server") }}
                  items: [{ key: ca.crt, path: ca.crt }]
