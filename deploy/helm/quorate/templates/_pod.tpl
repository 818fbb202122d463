{{/* The pod template of a server or a client agent. */}}
{{- define "quorate.pod" -}}
{{- $own := get (first .).Values (last .) }}
{{- $checksum := dict "checksum/pod" (include "quorate.podChecksum" .) -}}
metadata:
  labels: {{- include "quorate.allLabels" (list (first .) $own.podLabels (last .)) | nindent 4 }}
  annotations: {{- merge $checksum ($own.podAnnotations | default dict) | toYaml | nindent 4 }}
{{ include "quorate.podSpec" . }}
{{- end }}

{{/*
Changes if and only if the pods must restart. A new number of servers restarts none: only a new cluster reads
bootstrap_expect, and a restart beside the stop of the surplus servers would cost the majority.
*/}}
{{- define "quorate.podChecksum" -}}
{{- $own := get (first .).Values (last .) }}
{{- $config := regexReplaceAll "(?m)^ *bootstrap_expect = .*$" (include "quorate.config" .) "" }}
{{- $labels := include "quorate.allLabels" (list (first .) $own.podLabels (last .)) }}
{{- list $config $labels ($own.podAnnotations | default dict) (include "quorate.podSpec" . | fromYaml) | toJson | sha256sum }}
{{- end }}

{{- define "quorate.podSpec" -}}
{{- $root := first . }}
{{- $role := last . }}
{{- $own := get $root.Values $role }}
{{- $name := include "quorate.name" $root -}}
spec:
  {{- include "quorate.podDefaults" . | nindent 2 }}
  {{- if eq $role "server" }}
  terminationGracePeriodSeconds: {{ dig "terminationGracePeriodSeconds" 3600 $own | int }}
  {{- end }}
  {{- with $own.topologySpreadConstraints }}
  {{- $selector := dict "matchLabels" (include "quorate.labels" $ | fromYaml) }}
  topologySpreadConstraints:
    {{- range . }}
    - {{ set (deepCopy .) "labelSelector" (.labelSelector | default $selector) | toJson }}
    {{- end }}
  {{- end }}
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
        {{- if not (dig "client_addr" "" $own.config) }}
        # The pod's address can be IPv4 or IPv6. Loopback is for `kubectl port-forward`.
        - -client=127.0.0.1 $(POD_IP)
        {{- end }}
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
        {{- range $own.extraEnv }}
        - {{ toJson . }}
        {{- end }}
      ports:
        {{- range include "quorate.clientPorts" . | fromYamlArray }}
        - { name: {{ .name }}, containerPort: {{ .targetPort }}, protocol: {{ .protocol }} }
        {{- end }}
      # There is no liveness probe: an agent that fails exits, and a restart does not bring back a majority.
      readinessProbe:
        {{- if eq $role "server" }}
        httpGet: { scheme: HTTPS, port: 8501, path: /v1/status/ready }
        {{- else }}
        # Clients have no other agent, and its caches help them while the servers are away.
        tcpSocket: { port: 8501 }
        {{- end }}
        periodSeconds: 5
        timeoutSeconds: 3
        failureThreshold: 2
      {{- if eq $role "server" }}
      lifecycle:
        preStop:
          exec:
            command: {{ list "sh" "-c" ($root.Files.Get "files/pre-stop.sh") "pre-stop" (include "quorate.servers" $root) | toJson }}
      {{- end }}
      resources: {{ toJson $own.resources }}
      volumeMounts:
        - { name: config, mountPath: /etc/quorate.d, readOnly: true }
        - { name: tls, mountPath: /etc/quorate-tls, readOnly: true }
        - { name: data, mountPath: /var/lib/quorate }
        {{- if eq $role "server" }}
        - { name: tokens, mountPath: /etc/quorate-tokens, readOnly: true }
        - { name: backups, mountPath: /var/backups/quorate }
        {{- end }}
        {{- range $own.extraVolumeMounts }}
        - {{ toJson . }}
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
    {{- range $own.extraVolumes }}
    - {{ toJson . }}
    {{- end }}
{{- end }}
