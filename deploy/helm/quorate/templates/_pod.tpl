{{/* The pod template of a server or a client agent. */}}
{{- define "quorate.pod" -}}
{{- $root := first . }}
{{- $role := last . }}
{{- $own := get $root.Values $role }}
{{- $name := include "quorate.name" $root -}}
metadata:
  labels: {{- include "quorate.labels" . | nindent 4 }}
  annotations:
    # A change of the configuration restarts the pods one after the other.
    checksum/config: {{ include "quorate.config" . | sha256sum | quote }}
spec:
  {{- include "quorate.podDefaults" $root | nindent 2 }}
  nodeSelector: {{ toJson $own.nodeSelector }}
  tolerations: {{ toJson $own.tolerations }}
  {{- if $own.antiAffinity }}
  affinity:
    podAntiAffinity:
      requiredDuringSchedulingIgnoredDuringExecution:
        - topologyKey: kubernetes.io/hostname
          labelSelector:
            matchLabels: {{- include "quorate.labels" . | nindent 14 }}
  {{- end }}
  containers:
    - name: quorate
      {{- include "quorate.containerDefaults" $root | nindent 6 }}
      args:
        - agent
        - -config-dir=/etc/quorate.d
        - -node=$(POD_NAME)
        - -bind=$(POD_IP)
        {{- if and (eq $role "server") $root.Values.etcd.enabled (not (dig "etcd" "advertise_url" "" $own.config)) }}
        # The certificate has this name, and not the address of the pod.
        - -hcl=etcd { advertise_url = "https://$(POD_NAME).{{ include "quorate.servers" $root }}:2379" }
        {{- end }}
      env:
        - { name: POD_NAME, valueFrom: { fieldRef: { fieldPath: metadata.name } } }
        - { name: POD_IP, valueFrom: { fieldRef: { fieldPath: status.podIP } } }
        {{- if eq $role "server" }}
        # For the commands of `kubectl exec`, whose user can read all data anyway.
        - { name: CONSUL_HTTP_TOKEN_FILE, value: /etc/quorate-tokens/management-token }
        {{- end }}
      ports:
        {{- range include "quorate.clientPorts" . | fromYamlArray }}
        - { name: {{ .name }}, containerPort: {{ .targetPort }}, protocol: {{ .protocol }} }
        {{- end }}
      # There is no liveness probe: an agent that fails exits, and a restart does not bring back a majority.
      readinessProbe:
        {{- if eq $role "server" }}
        # This read succeeds only if a majority answers and this server has all committed writes. It needs no token.
        httpGet: { scheme: HTTPS, port: 8501, path: "/v1/catalog/service/consul?consistent" }
        {{- else }}
        # Clients have no other agent, and its caches help them while the servers are away.
        tcpSocket: { port: 8501 }
        {{- end }}
        periodSeconds: 5
        timeoutSeconds: 3
        failureThreshold: 2
      resources: {{ toJson $own.resources }}
      volumeMounts:
        - { name: config, mountPath: /etc/quorate.d, readOnly: true }
        - { name: tls, mountPath: /etc/quorate-tls, readOnly: true }
        - { name: data, mountPath: /var/lib/quorate }
        {{- if eq $role "server" }}
        - { name: tokens, mountPath: /etc/quorate-tokens, readOnly: true }
        - { name: backups, mountPath: /var/backups/quorate }
        {{- end }}
  volumes:
    - name: config
      projected:
        defaultMode: 0440
        sources:
          - configMap: { name: {{ $name }}-{{ $role }} }
          - secret:
              name: {{ $name }}-credentials
              items: [{ key: {{ $role }}.json, path: credentials.json }]
          {{- with $own.configSecret }}
          - secret: { name: {{ quote . }} }
          {{- end }}
    - name: tls
      projected:
        defaultMode: 0440
        sources:
          - secret: { name: {{ include "quorate.tlsSecret" . }} }
    {{- if eq $role "server" }}
    - name: tokens
      projected:
        defaultMode: 0440
        sources:
          - secret:
              name: {{ $name }}-credentials
              items: [{ key: management-token, path: management-token }]
    {{- else }}
    - { name: data, emptyDir: {} }
    {{- end }}
{{- end }}
