"""All servers are restarted and then replaced, while programs use the agents of their hosts.

Three hosts have a client agent. Programs write, read, lock, and look up a service there. Their connections stay open, and
they never repeat a request. An operator restarts the three servers one by one, several times, and then replaces each with
a new one. Only a write may fail, and only with the answer that nobody knows its outcome (504): it is not safe to repeat. No
acknowledged write may be lost.

Packages: iproute2
"""

import itertools
import json
import sys
import threading
import time
from collections import Counter
from http.client import HTTPConnection
from multiprocessing.pool import ThreadPool

from harness import Agent, make_networks, wait_until
from hosts import Host, make_store

COUNTER = "/v1/kv/counter"
INSTANCES = "/v1/health/service/web?passing"

finished = threading.Event()
# How long each request has taken.
durations = []
# The writes with an unknown outcome.
unknown = []


class Program:
    """Sends requests to the agent of a host, one after the other."""

    def __init__(self, host):
        self.connection = HTTPConnection(host.address, 8500, timeout=60)

    def ask(self, method, path, body=None):
        """The answer, or None if the outcome of a write is unknown."""
        sent = time.monotonic()
        self.connection.request(method, path, body)
        answer = self.connection.getresponse()
        text = answer.read().decode()
        durations.append(time.monotonic() - sent)
        if (method, answer.status) == ("PUT", 504):
            unknown.append(path)
            return None
        assert answer.status == 200, f"{method} {path}: {answer.status} {text}"
        self.index = answer.headers["X-Consul-Index"]
        return text


def write(host, hosts):
    """Writes keys, and reads each of them on another host. Returns the acknowledged ones."""
    writer, reader, written = Program(host), Program(hosts[hosts.index(host) - 1]), set()
    for number in itertools.count():
        if finished.is_set():
            return written
        key = f"written/{host.name}/{number}"
        if writer.ask("PUT", f"/v1/kv/{key}", key):
            assert reader.ask("GET", f"/v1/kv/{key}?raw") == key
            written.add(key)


def count(host, _):
    """Adds to a counter that all hosts share, under a lock. Returns how often this succeeded, and how often perhaps."""
    program, added = Program(host), Counter()
    session = json.loads(program.ask("PUT", "/v1/session/create", '{"TTL": "15s"}'))["ID"]
    while not finished.is_set():
        program.ask("PUT", f"/v1/session/renew/{session}")
        if program.ask("PUT", f"/v1/kv/lock?acquire={session}") == "true":
            value = int(program.ask("GET", f"{COUNTER}?raw"))
            added[program.ask("PUT", COUNTER, str(value + 1))] += 1
            while not program.ask("PUT", f"/v1/kv/lock?release={session}"):
                pass
        time.sleep(0.01)
    return added["true"], added[None]


def look_up(host, hosts):
    """Waits for changes of a service. All its instances are always there."""
    program = Program(host)
    program.ask("GET", INSTANCES)
    while not finished.is_set():
        found = json.loads(program.ask("GET", f"{INSTANCES}&wait=100ms&index={program.index}"))
        assert {instance["Node"]["Node"] for instance in found} == {host.name for host in hosts}


def operate(servers):
    """Restarts the servers, and then replaces them. The manual describes the same steps."""

    def wait_for(server, event):
        """Waits until this server says that all servers are healthy and have a vote."""

        def ready():
            health = server.get(8500, "/v1/operator/autopilot/health")
            voters = {other["Name"] for other in health["Servers"] if other["Voter"]} if health else None
            return voters == {other.name for other in servers}

        wait_until(event, ready)
        print(f"{event}, after {len(durations)} requests", flush=True)

    for server in 4 * servers:
        server.program.terminate()
        server.program.wait()
        Agent(server, servers).start()
        wait_for(server, f"{server.name} has restarted")
    for old in list(servers):
        new = Host(f"new-{old.name}")
        Agent(new, servers, "-server").start()
        servers.append(new)
        wait_for(new, f"{new.name} has joined")
        old.put(8500, "/v1/agent/leave")
        old.program.wait()
        servers.remove(old)
        wait_for(new, f"{old.name} has left")


def main():
    make_networks()
    servers = make_store()
    hosts = [Host(f"host{number}") for number in range(3)]
    for host in hosts:
        Agent(host, servers).start().wait_for_leader()
        host.put(8500, "/v1/agent/service/register", {"Name": "web", "Port": 80})
    wait_until("three instances", lambda: len(hosts[0].get(8500, INSTANCES)) == 3)
    hosts[0].put(8500, COUNTER, 0)

    pool = ThreadPool(9)
    work = [pool.starmap_async(job, [(host, hosts) for host in hosts]) for job in (write, count, look_up)]
    operate(servers)
    finished.set()
    written, counted, _ = (running.get() for running in work)

    written = set().union(*written)
    lost = written - set(hosts[0].get(8500, "/v1/kv/written/?keys"))
    added, perhaps = (sum(numbers) for numbers in zip(*counted))
    counter = hosts[0].get(8500, f"{COUNTER}?raw")
    print(f"\n{len(durations)} requests, {len(unknown)} writes with an unknown outcome, the slowest took {max(durations):.1f} s")
    print(f"{len(written)} keys written, {len(lost)} lost")
    print(f"{added} additions to the counter, and perhaps {perhaps} more: it is {counter}")
    return bool(lost) or not added <= counter <= added + perhaps


sys.exit(main())
