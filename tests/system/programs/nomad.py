"""Nomad runs a job with workload identities, after `nomad setup consul`.

quorate has a server and a client agent, and denies by default. Nomad talks to the client agent. The job registers a
service with a check, and follows a key with a template. Nomad's own token cannot read that key. Nomad must log no
warning or error about Consul.

Packages: iproute2
Conda: nomad=1.11.3
"""

import re
from pathlib import Path

from harness import wait_until
from loopback import Host, prepare

# The rights that Nomad's documentation gives to a server and a client.
NOMAD_RULES = """
agent_prefix "" { policy = "read" }
node_prefix "" { policy = "write" }
service_prefix "" { policy = "write" }
"""
CONFIG = """
data_dir = "{files}/nomad"
bind_addr = "{address}"
disable_update_check = true
advertise {{
  http = "{address}"
  rpc = "{address}"
  serf = "{address}"
}}
server {{
  enabled = true
  bootstrap_expect = 1
}}
client {{
  enabled = true
  network_interface = "lo"
  cpu_total_compute = 1000
  options = {{
    "driver.allowlist" = "raw_exec"
    "fingerprint.denylist" = "env_aws,env_azure,env_gce,env_digitalocean"
  }}
}}
plugin "raw_exec" {{
  config {{ enabled = true }}
}}
consul {{
  address = "{address}:8500"
  token = "{token}"
  service_identity {{
    aud = ["consul.io"]
    ttl = "1h"
  }}
  task_identity {{
    aud = ["consul.io"]
    ttl = "1h"
  }}
}}
"""
JOB = """
job "web" {
  group "web" {
    network {
      port "http" { static = 8080 }
    }
    service {
      name = "web"
      port = "http"
      check {
        type = "http"
        path = "/greeting"
        interval = "1s"
        timeout = "5s"
      }
    }
    task "web" {
      driver = "raw_exec"
      consul {}
      config {
        command = "/usr/bin/python3"
        args = ["-m", "http.server", "--directory", "local", "8080"]
      }
      template {
        data = "{{ key \\"web/greeting\\" }}"
        destination = "local/greeting"
        change_mode = "noop"
      }
    }
  }
}
"""


def main():
    prepare()
    server, client = Host("server"), Host("client")
    for host in (server, client):
        host.configure_agent([server]).start().wait_for_leader()
    management = server.ask("/v1/acl/bootstrap", {})["SecretID"]
    for host in (server, client):
        host.environment["CONSUL_HTTP_TOKEN"] = management
        host.give_agent_token()
    server.ask("/v1/kv/web/greeting", "hello")

    token = server.create_token("nomad", NOMAD_RULES)
    client.write("nomad.hcl", CONFIG.format(files=client.files, address=client.address, token=token))
    del client.environment["CONSUL_HTTP_TOKEN"]
    nomad = client.start("nomad agent -config=nomad.hcl")
    client.environment.update(CONSUL_HTTP_TOKEN=management, NOMAD_ADDR=f"http://{client.address}:4646")

    def ask(path):
        return client.request("GET", 4646, path)[0]

    def logins():
        return [token for token in server.ask("/v1/acl/tokens") if token.get("AuthMethod")]

    wait_until("Nomad's node", lambda: [node for node in ask("/v1/nodes") if node["Status"] == "ready"])
    client.run(f"nomad setup consul -y -jwks-url=http://{client.address}:4646/.well-known/jwks.json")
    client.write("web.hcl", JOB)
    client.run("nomad job run -detach web.hcl")
    for name in ("web", "nomad", "nomad-client"):
        wait_until(f"a healthy {name}", lambda name=name: server.ask(f"/v1/health/service/{name}?passing"))
    assert client.request("GET", 8080, "/greeting")[0] == "hello"
    assert len(logins()) == 2, f"the service and the task each log in once: {logins()}"
    print("The job runs, and its service is healthy", flush=True)

    server.ask("/v1/kv/web/greeting", "changed")
    wait_until("the new value in the template", lambda: client.request("GET", 8080, "/greeting")[0] == "changed")
    wait_until("a successful deployment", lambda: ask("/v1/job/web/deployment")["Status"] == "successful")
    print("The template follows its key, and the deployment is healthy", flush=True)

    client.run("nomad job stop -detach web")
    wait_until("the service to leave", lambda: not server.ask("/v1/health/service/web"))
    wait_until("the job's tokens to be deleted", lambda: not logins())
    print("The job has stopped, and its service and tokens are gone")

    assert nomad.poll() is None, "Nomad has stopped"
    lines = Path(client.log("nomad")).read_text().splitlines()
    about_consul = re.compile(r"\[(WARN|ERR|ERROR)\].*(consul|view|template|kv\.)", re.IGNORECASE)
    complaints = [line for line in lines if about_consul.search(line)]
    assert not complaints, "\n".join(complaints)


main()
