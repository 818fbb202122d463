# The configuration of all servers. The secret `quorate` adds the key, and can add tokens.
server           = true
bootstrap_expect = 3
retry_join       = ["quorate-0.quorate-servers", "quorate-1.quorate-servers", "quorate-2.quorate-servers"]
retry_interval   = "2s"
require_auth     = true

# Not the root of the volume, which belongs to root and can have other files.
data_dir = "/var/lib/quorate/data"

ui_config {
  enabled = true
}

backup {
  dir = "/var/backups/quorate"
}
