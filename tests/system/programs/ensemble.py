"""Three servers of quorate with ZooKeeper's port, and hosts for the Java programs that use them."""

import os
import time

import jute
from harness import Agent, call, wait_until
from hosts import Host

JAVA = ("java", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-Xmx384m")
MANAGEMENT = "5f3c1a52-7d0e-4b6a-9c21-0e8d4f7b2a63"
DENY = f'acl {{ enabled = true, default_policy = "deny", tokens {{ initial_management = "{MANAGEMENT}" }} }}'


class Machine(Host):
    def start(self, *command, log=""):
        # A JVM that starts with real-time priority would starve everything else on the machine.
        return super().start("chrt", "--other", "0", *command, log=log or command[0])

    def start_java(self, *arguments):
        """The class path is what the trial has built."""
        built = os.environ["BUILT"]
        self.start(*JAVA, f"-Duser.home={self.files}", "-cp", f"{built}:{built}/*", *arguments)

    def write_lines(self, name, *lines):
        self.write(name, "\n".join(map(str, lines)) + "\n")

    def kill(self):
        self.program.kill()
        self.program.wait()

    def reports(self, word):
        """What follows `word` in the lines of the program that begin with it."""
        return [line[len(word) :].strip() for line in self.said().splitlines() if line.startswith(word)]

    def wait_for(self, what, ready):
        """Gives up early if the program has ended."""

        def check():
            has_ended, value = self.program.poll() is not None, ready()
            assert value or not has_ended, f"{self.name} ended before {what}"
            return value

        return wait_until(what, check, pause=0.3)


class Ensemble:
    name = "quorate"

    def __init__(self, *settings):
        self.settings = [f"-hcl={setting}" for setting in ("ports { zookeeper = 2181 }", *settings)]
        self.servers = [Machine(f"{self.name}{number}") for number in range(3)]
        self.addresses = [f"{server.shared}:2181" for server in self.servers]
        for server in self.servers:
            self.start(server)
        self.settle()

    def start(self, server):
        Agent(server, self.servers, *self.settings).start()

    def with_mode(self, mode):
        return [server for server in self.servers if f"Mode: {mode}" in jute.word(server.address, "srvr")]

    def settle(self):
        """Waits for a leader and two followers, and returns the leader."""

        def leaders():
            return len(self.with_mode("follower")) == 2 and self.with_mode("leader")

        return wait_until("three servers", leaders, pause=0.3)[0]

    def kill_leader(self):
        """The leader stays down long enough for the others to elect a new one."""
        leader = self.settle()
        leader.kill()
        time.sleep(3)
        self.start(leader)
        print(f"killed {leader.name}, and {self.settle().name} leads", flush=True)

    def create_token(self, rules):
        """The secret of a new token. The ensemble must have the setting `DENY`."""

        def put(path, value):
            return call("PUT", f"http://{self.settle().address}:8500/v1/acl/{path}", value, {"X-Consul-Token": MANAGEMENT})

        policy = wait_until("a policy", lambda: put("policy", {"Name": "program", "Rules": rules}))
        return put("token", {"Policies": [{"ID": policy["ID"]}]})["SecretID"]
