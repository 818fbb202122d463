"""Moves a cluster from Consul to quorate and back, with the commands of `docs/guides/migrating.md`.

Consul has three servers and a client agent, access control and a gossip key. Vault keeps its data there. A service is
registered at the client agent by the API. The page's commands run unchanged, except that its two directories are those
of each host. consul-template runs all the time, and must never render an empty list. The short trial has one server.

Packages: iproute2
Conda: consul=1.7.3 vault=2.0.1
Build: GOBIN="$BUILT" go install github.com/hashicorp/consul-template@v0.39.1
"""

import base64
import os
import re
import time
from pathlib import Path
from urllib.error import HTTPError

from harness import QUICK, wait_until
from loopback import Host, prepare

PAGE = Path("../../../docs/guides/migrating.md").read_text()
SERVERS = 1 if QUICK else 3
VAULT_RULES = """
key_prefix "vault/" { policy = "write" }
service "vault" { policy = "write" }
agent_prefix "" { policy = "read" }
session_prefix "" { policy = "write" }
"""
# Each answer's index must not go back.
WATCHED = ["/v1/kv/vault/?keys", "/v1/kv/motd", "/v1/catalog/nodes", "/v1/catalog/services", "/v1/health/service/web"]

unused = set(re.findall(r"```sh\n(.*?)\n *```", PAGE, re.DOTALL))


def commands(host, heading):
    """The sh blocks between this text and the next step or section."""
    text = re.split(r"\n(?:\*\*\d|## )", PAGE[PAGE.index(heading) :])[0]
    blocks = re.findall(r"```sh\n(.*?)\n *```", text, re.DOTALL)
    assert blocks, f"no commands under {heading}"
    unused.difference_update(blocks)
    script = "\n".join(blocks).strip()
    return script.replace("/etc/consul.d", f"{host.files}/consul.d").replace("/opt/consul", f"{host.files}/data")


def follow(host, heading):
    return host.run(commands(host, heading))


def stop(*processes):
    for process in processes:
        process.terminate()
    for process in processes:
        process.wait(60)


class Vault:
    def __init__(self, host):
        self.host, self.root = host, ""
        storage = {"address": f"{host.address}:8500", "token": host.create_token("vault", VAULT_RULES)}
        own = {"X-Consul-Token": storage["token"]}
        wait_until("Vault's token", lambda: host.request("DELETE", 8500, "/v1/kv/vault/nothing", headers=own))
        config = {
            "storage": {"consul": storage},
            "listener": {"tcp": {"address": f"{host.address}:8200", "tls_disable": True}},
            "api_addr": f"http://{host.address}:8200",
            "disable_mlock": True,
        }
        host.write("vault.json", config)

    def ask(self, path, value=None):
        method = "GET" if value is None else "PUT"
        return self.host.request(method, 8200, f"/v1/{path}", value, {"X-Vault-Token": self.root})[0]

    def start(self):
        self.process = self.host.start("vault server -config=vault.json")
        status = wait_until("Vault", lambda: self.ask("sys/seal-status"))
        if not self.root:
            made = self.ask("sys/init", {"secret_shares": 1, "secret_threshold": 1})
            self.key, self.root = made["keys"][0], made["root_token"]
        else:
            assert status["initialized"], "Vault has lost its data"
        assert not self.ask("sys/unseal", {"key": self.key})["sealed"]
        wait_until("an active Vault", lambda: self.ask("sys/mounts"))

    def secrets(self):
        return {name: self.ask(f"secret/{name}")["data"] for name in self.ask("secret?list=true")["data"]["keys"]}


def start_consul(servers, client):
    def start(host):
        host.process = host.start("consul agent -config-dir consul.d")

    for server in servers:
        start(server)
    wait_until("Consul's leader", lambda: servers[0].ask("/v1/status/leader"))
    start(client)

    def client_answers():
        # A client agent of Consul 1.7.3 with access control sometimes panics when it starts.
        if client.process.poll() is not None:
            start(client)
        return client.ask("/v1/status/leader")

    wait_until("Consul's client agent", client_answers)


class Template:
    """consul-template at the agent of a host. It renders the healthy instances of `web`, and the key `motd`."""

    def __init__(self, host: Host) -> None:
        self.history = Path(host.files, "history")
        self.log = Path(host.log("consul-template"))
        contents = '{{ range service "web" }}{{ .Port }}{{ end }} {{ keyOrDefault "motd" "" }}\n'
        template = {"contents": contents, "destination": "rendered", "command": "cat rendered >> history"}
        retry = {"attempts": 0, "backoff": "100ms", "max_backoff": "200ms"}
        host.write("template.json", {"consul": {"retry": retry}, "template": [template]})
        host.environment["PATH"] = f"{os.environ['BUILT']}:{os.environ['PATH']}"
        self.process = host.start("consul-template -config template.json")
        self.expect("hello")

    def await_refusal(self) -> None:
        wait_until("a refusal for consul-template", lambda: "cluster waits for its data" in self.log.read_text())

    def expect(self, *messages: str) -> None:
        """Waits for the last message, and checks all that was ever rendered."""
        wait_until("consul-template", lambda: f'80 "{messages[-1]}"' in self.history.read_text())
        rendered = self.history.read_text().splitlines()
        assert rendered == [f'80 "{message}"' for message in messages], rendered


def indexes(host):
    return {path: int(host.request("GET", 8500, path, headers=host.token())[1]["X-Consul-Index"]) for path in WATCHED}


def check_services(server, client):
    """The agent still runs the check of `web`, and may write its results to the catalog."""
    assert client.ask("/v1/agent/services")["web"]["Tags"] == ["blue"]
    assert client.ask("/v1/agent/checks")["service:web"]["Type"] == "tcp"
    for output in (str(time.time()), ""):
        client.ask("/v1/agent/check/update/heartbeat", {"Status": "warning" if output else "passing", "Output": output})
        wait_until(
            "the check's result in the catalog",
            lambda output=output: any(
                (check["CheckID"], check["Output"]) == ("heartbeat", output) for check in server.ask("/v1/health/checks/web")
            ),
        )
    for name in ("web", "vault"):
        wait_until(f"a healthy {name}", lambda name=name: server.ask(f"/v1/health/service/{name}?passing"))
    wait_until("all members", lambda: [member["Status"] for member in server.ask("/v1/agent/members")] == [1] * (SERVERS + 1))


def main():
    prepare()
    servers, client = [Host(f"server{number}") for number in range(SERVERS)], Host("client")
    hosts, first = [*servers, client], servers[0]
    key = base64.b64encode(os.urandom(32)).decode()
    for host in hosts:
        host.configure_agent(servers, encrypt=key)
    start_consul(servers, client)
    management = wait_until("Consul's first token", lambda: first.ask("/v1/acl/bootstrap", {}))["SecretID"]
    for host in hosts:
        host.environment["CONSUL_HTTP_TOKEN"] = management
        wait_until("access control", lambda host=host: host.ask("/v1/acl/token/self"))
        host.give_agent_token()

    own = {"X-Consul-Token": first.create_token("web", 'service "web" { policy = "write" }')}
    checks = [
        {"CheckID": "service:web", "TCP": f"{client.address}:8500", "Interval": "1s"},
        {"CheckID": "heartbeat", "TTL": "1h"},
    ]
    web = {"Name": "web", "Tags": ["blue"], "Port": 80, "Checks": checks}
    # Consul may ask a server that does not know a new token yet.
    wait_until("the registration", lambda: client.request("PUT", 8500, "/v1/agent/service/register", web, own))
    first.ask("/v1/kv/motd", "hello")
    vault = Vault(client)
    vault.start()
    vault.ask("sys/mounts/secret", {"type": "kv"})
    secrets = {f"s{number}": {"password": os.urandom(16).hex()} for number in range(10 if QUICK else 100)}
    for name, secret in secrets.items():
        vault.ask(f"secret/{name}", secret)
    check_services(first, client)
    nodes = {node["Node"]: node["ID"] for node in first.ask("/v1/catalog/nodes")}
    first.ask("/v1/kv/obsolete", "")
    templates = [Template(first), Template(client)]
    print("Vault runs on Consul", flush=True)

    for host in hosts:
        report = follow(host, "**1. ")
        assert "warn" not in re.sub("Warning: (bootstrap_expect is 1|.*the data of a Consul server)", "", report).lower(), report
    report = follow(first, "**2. ")
    assert "snapshot of Consul" in report, report

    began = time.monotonic()
    stop(vault.process)
    follow(first, "**4. ")
    before = indexes(first)
    stopped = time.monotonic()
    stop(*(server.process for server in servers))
    stop(client.process)
    consul_gone = time.monotonic()
    for server in servers:
        follow(server, "**6. ")
        server.process = server.start(commands(server, "**7. "))
    wait_until("quorate's leader", lambda: first.ask("/v1/status/leader"))
    templates[0].await_refusal()
    print(follow(first, "**8. "), end="")
    assert first.ask("/v1/kv/motd")
    restored = time.monotonic()
    client.process = client.start(commands(client, "**7. "))
    wait_until("quorate's client agent", lambda: client.ask("/v1/kv/motd"))
    print(follow(first, "**10. ").splitlines()[-1])
    vault.start()
    assert vault.ask("secret/s0")["data"] == secrets["s0"]
    ended = time.monotonic()
    print(f"Consul took {consul_gone - stopped:.1f} s to stop")
    print(f"The servers' API was away for {restored - stopped:.1f} s, and Vault for {ended - began:.1f} s", flush=True)

    assert vault.secrets() == secrets
    after = indexes(first)
    assert all(after[path] > before[path] for path in WATCHED), f"indexes in Consul: {before}, in quorate: {after}"
    wait_until("the agent's first sync", lambda: "synced a service: service=web" in Path(client.log("quorate")).read_text())
    first.ask("/v1/kv/motd", "moved")
    for template in templates:
        template.expect("hello", "moved")
        template.process.kill()
    print("consul-template has never rendered an empty list", flush=True)
    # This makes `web` unhealthy for a moment.
    check_services(first, client)
    assert {node["Node"]: node["ID"] for node in first.ask("/v1/catalog/nodes")} == nodes
    try:
        client.request("GET", 8500, "/v1/kv/vault/core/keyring", headers=own)
    except HTTPError as error:
        assert error.code == 403, error
    else:
        raise AssertionError("the token of `web` reads Vault's keys")
    secrets["newer"] = {"password": "written on quorate"}
    vault.ask("secret/newer", secrets["newer"])
    print("Vault runs on quorate", flush=True)
    first.run("quorate kv delete obsolete")

    stop(vault.process)
    follow(first, "**1. Stop the programs that write,")
    changes = Path(first.files, "changes.txt").read_text().splitlines()
    assert {"changed KVS motd", "missing KVS obsolete"} <= set(changes), changes
    stop(*(server.process for server in servers))
    stop(client.process)
    for server in servers:
        follow(server, "**3. On each server, give")
        assert list(Path(server.files).glob("data/raft.quorate.*/wal/*")), "the way back has deleted the log"
    start_consul(servers, client)
    wait_until("Consul's keys", lambda: first.ask("/v1/kv/motd"))
    follow(first, "**5. Import")
    vault.start()
    assert vault.secrets() == secrets
    check_services(first, client)
    print("Vault runs on Consul again")
    assert not unused, f"commands of the page that did not run: {unused}"


main()
