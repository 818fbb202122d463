"""Hosts for tests that pull no cables. Each host is a loopback address and a directory in the test's network namespace."""

import os

import harness
from harness import FILES, Agent, ip, wait_until


def prepare():
    """Brings up the loopback device, puts the program under test on the PATH, and turns off update checks."""
    ip("link set lo up")
    os.makedirs(f"{FILES}/bin")
    os.symlink(os.environ["QUORATE"], f"{FILES}/bin/quorate")
    for name in list(os.environ):
        if name.startswith(("CONSUL_", "VAULT_", "NOMAD_", "ETCD", "TF_")) or name.upper().endswith("_PROXY"):
            del os.environ[name]
    os.environ.update(PATH=f"{FILES}/bin:{os.environ['PATH']}", HOME=FILES, CHECKPOINT_DISABLE="1")


class Host(harness.Host):
    def __init__(self, name):
        super().__init__(name)
        self.environment["CONSUL_HTTP_ADDR"] = f"{self.address}:8500"

    def ask(self, path, value=None):
        """Asks this host's agent with this host's token. With a value, the request is a PUT."""
        return self.request("GET" if value is None else "PUT", 8500, path, value, self.token())[0]

    def token(self):
        return {"X-Consul-Token": self.environment.get("CONSUL_HTTP_TOKEN", "")}

    def configure_agent(self, servers, **settings):
        """Makes this host's `agent`, for a cluster that denies by default, and returns it."""
        acl = {"enabled": True, "default_policy": "deny", "enable_token_persistence": True}
        self.agent = Agent(self, servers, **{"acl": acl} | settings)
        return self.agent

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
