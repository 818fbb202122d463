{{/* The configuration files of a role, without secrets. They are read in the order of their names. */}}
{{- define "quorate.config" -}}
{{- $root := first . }}
{{- $role := last . }}
{{- $values := $root.Values -}}
chart.hcl: |
  datacenter     = {{ quote $values.datacenter }}
  require_auth   = true
  retry_interval = "2s"
  retry_join = [
    {{- range until (min 3 $values.server.replicas | int) }}
    "{{ include "quorate.name" $root }}-server-{{ . }}.{{ include "quorate.servers" $root }}",
    {{- end }}
  ]
  # Not the root of the volume, which belongs to root and can have other files.
  data_dir = "/var/lib/quorate/data"
  addresses { http = "127.0.0.1" }
  ports {
    https = 8501
    dns   = {{ ternary 8600 -1 $values.dns.enabled }}
    {{- if eq $role "server" }}
    etcd      = {{ ternary 2379 -1 $values.etcd.enabled }}
    zookeeper = {{ ternary 2181 -1 $values.zookeeper.enabled }}
    {{- end }}
  }
  acl {
    enabled        = true
    default_policy = "deny"
  }
  tls {
    defaults {
      ca_file   = "/etc/quorate-tls/ca.crt"
      cert_file = "/etc/quorate-tls/tls.crt"
      key_file  = "/etc/quorate-tls/tls.key"
    }
    internal_rpc {
      verify_incoming        = true
      verify_outgoing        = true
      verify_server_hostname = true
    }
  }
  {{- if eq $role "server" }}
  server           = true
  bootstrap_expect = {{ $values.server.replicas }}
  await_restore    = {{ $values.server.awaitRestore }}
  ui_config { enabled = true }
  backup { dir = "/var/backups/quorate" }
  {{- end }}
values.json: {{ (get $values $role).config | toJson | quote }}
{{- end }}
