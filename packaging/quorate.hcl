# The configuration of the quorate agent. All .hcl and .json files of this directory count, in the order of their
# names. The keys are Consul's. After a change:
#
#   sudo quorate validate /etc/quorate.d && sudo systemctl restart quorate

# The agent refuses to start if other hosts could reach it without a key or a certificate.
require_auth = true

# The web page, at http://localhost:8500/ui/.
ui_config {
  enabled = true
}

# Choose one of three roles, and remove the "#" from its lines. Without a role the agent has no data_dir, and does not
# start. So it never runs in a role that nobody chose.

# Role: the only server, for this host alone.
#data_dir         = "/var/lib/quorate"
#server           = true
#bootstrap_expect = 1
#bind_addr        = "127.0.0.1"

# Role: one of three servers. All agents need the same key, from `quorate keygen`.
#data_dir         = "/var/lib/quorate"
#server           = true
#bootstrap_expect = 3
#bind_addr        = "10.0.0.1"
#retry_join       = ["10.0.0.1", "10.0.0.2", "10.0.0.3"]
#encrypt          = "KEY"

# Role: the agent of any other host.
#data_dir   = "/var/lib/quorate"
#bind_addr  = "10.0.0.4"
#retry_join = ["10.0.0.1", "10.0.0.2", "10.0.0.3"]
#encrypt    = "KEY"

# Option for servers: a verified backup every hour. The last 30 stay.
#backup {
#  dir      = "/var/backups/quorate"
#  interval = "1h"
#  retain   = 30
#}

# Option: access control. `quorate acl bootstrap` then creates the first token.
#acl {
#  enabled                  = true
#  default_policy           = "deny"
#  enable_token_persistence = true
#}

# Option: HTTP and DNS for other hosts. Without access control, each of them can read and change everything.
#client_addr = "0.0.0.0"

# Option: a service of this host, with a health check.
#service {
#  name = "web"
#  port = 80
#  check {
#    http     = "http://127.0.0.1:80/"
#    interval = "10s"
#  }
#}
