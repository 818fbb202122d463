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

# Choose one role, and remove the "#" from its lines. Without a role the agent has no data_dir, and does not start. So it
# never runs in a role that nobody chose. The first three give a cluster with TLS and access control.

# Role: the first server. It writes the administrator's token to /var/lib/quorate/admin.env.
#data_dir = "/var/lib/quorate"
#init     = true
#backup { dir = "/var/backups/quorate" }

# Role: a further server, with the output of `quorate join-token create -server`.
#data_dir   = "/var/lib/quorate"
#join_token = "SERVER_TOKEN"
#backup { dir = "/var/backups/quorate" }

# Role: the agent of any other host, with the output of `quorate join-token create`.
#data_dir   = "/var/lib/quorate"
#join_token = "CLIENT_TOKEN"

# Role: the only server, for this host alone. Every user of the host can read and change everything.
#data_dir         = "/var/lib/quorate"
#server           = true
#bootstrap_expect = 1
#bind_addr        = "127.0.0.1"
#backup { dir = "/var/backups/quorate" }

# Option: the address for other agents, if this host has several.
#bind_addr = "10.0.0.1"

# Option: DNS for other hosts. Each of them can look up every node and service.
#addresses { dns = "0.0.0.0" }

# Option: a service of this host, with a health check. Its token is from `quorate acl token create -service-identity=web`.
#service {
#  name  = "web"
#  port  = 80
#  token = "SECRET"
#  check {
#    http     = "http://127.0.0.1:80/"
#    interval = "10s"
#  }
#}
