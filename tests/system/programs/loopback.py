"""Hosts for tests that pull no cables. Each host is a loopback address and a directory in the test's network namespace."""

import itertools
import json
import os
import subprocess

from harness import run, send, spawn, wait_until
from hosts import FILES, LOGS, ip

SHELL = ("bash", "-euo", "pipefail", "-c")


def prepare():
    """Brings up the loopback device, puts the program under test on the PATH, and turns off update checks."""
    ip("link set lo up")
    os.makedirs(f"{FILES}/bin")
    os.symlink(os.environ["QUORATE"], f"{FILES}/bin/quorate")
    for name in list(os.environ):
        if name.startswith(("CONSUL_", "VAULT_", "NOMAD_", "ETCD", "TF_")) or name.upper().endswith("_PROXY"):
            del os.environ[name]
    os.environ.update(PATH=f"{FILES}/bin:{os.environ['PATH']}", HOME=FILES, CHECKPOINT_DISABLE="1")


class Host:
    numbers = itertools.count(1)

    def __init__(self, name):
        self.name, self.address, self.files = name, f"127.0.1.{next(Host.numbers)}", f"{FILES}/{name}"
        self.environment = {"CONSUL_HTTP_ADDR": f"{self.address}:8500"}
        os.makedirs(self.files)

    def write(self, name, content):
        """Writes a text, or anything else as JSON."""
        os.makedirs(os.path.dirname(f"{self.files}/{name}"), exist_ok=True)
        with open(f"{self.files}/{name}", "w") as file:
            file.write(content if isinstance(content, str) else json.dumps(content))

    def surroundings(self):
        return {"cwd": self.files, "env": os.environ | self.environment}

    def run(self, command):
        """What a shell command prints. It must succeed."""
        return run(*SHELL, command, timeout=240, stdin=subprocess.DEVNULL, stderr=subprocess.STDOUT, **self.surroundings())

    def start(self, command):
        """Starts a program, and returns its process. Each program has its own log."""
        return spawn(self.log(command.split()[0]), *SHELL, f"exec {command}", **self.surroundings())

    def log(self, program):
        return f"{LOGS}/{self.name}-{program}.log"

    def request(self, method, port, path, value=None, headers=None):
        """The JSON answer of a program on this host, and its headers."""
        body, headers = send(method, f"http://{self.address}:{port}{path}", value, headers)
        return json.loads(body or "null"), headers

    def ask(self, path, value=None):
        """Asks this host's agent with this host's token. With a value, the request is a PUT."""
        return self.request("GET" if value is None else "PUT", 8500, path, value, self.token())[0]

    def token(self):
        return {"X-Consul-Token": self.environment.get("CONSUL_HTTP_TOKEN", "")}

    def configure_agent(self, servers, **settings):
        """Writes `consul.d/agent.json`, for a cluster that denies by default."""
        common = {
            "node_name": self.name,
            "data_dir": f"{self.files}/data",
            "bind_addr": self.address,
            "client_addr": self.address,
            "retry_join": [server.address for server in servers if server is not self],
            "disable_update_check": True,
            "acl": {"enabled": True, "default_policy": "deny", "enable_token_persistence": True},
        }
        role = {"server": True, "bootstrap_expect": len(servers)} if self in servers else {}
        self.write("consul.d/agent.json", common | role | settings)

    def start_dev_agent(self, options=""):
        self.start(f"quorate agent -dev -node={self.name} -bind={self.address} -client={self.address} {options}")
        wait_until("the agent's node", lambda: self.ask("/v1/health/service/consul?passing"))

    def create_token(self, name, rules):
        """The secret of a new token with a policy of its own."""
        self.ask("/v1/acl/policy", {"Name": name, "Rules": rules})
        return self.ask("/v1/acl/token", {"Policies": [{"Name": name}]})["SecretID"]

    def give_agent_token(self):
        rules = f'node "{self.name}" {{ policy = "write" }} service_prefix "" {{ policy = "read" }}'
        self.ask("/v1/agent/token/agent", {"Token": self.create_token(self.name, rules)})
