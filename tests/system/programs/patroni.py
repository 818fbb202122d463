"""Patroni elects a PostgreSQL primary with Consul's sessions. Two databases must never accept writes at the same time.

Seven clusters of two databases use the same three servers of quorate. In five clusters, Patroni talks to a server. Each
primary is disconnected from the servers and from the other database, each at a different time after it has renewed its
session. Clients can still reach it. In two clusters, Patroni talks to a client agent on its own host, and the agent of
the primary is killed or stopped.

At the end, each server is disconnected for a while. No primary may step down, except those that talk to this server
directly. Patroni has its default settings.

The short trial has one server and one cluster, and ends after its failover. It does not compare the times of the two
databases, because Patroni can step down late on a busy machine.

Packages: patroni python3-consul python3-psycopg2 postgresql iproute2
"""

import json
import re
import sys
import threading
import time
from glob import glob
from multiprocessing.pool import ThreadPool

import psycopg2

from harness import QUICK, Agent, make_networks, wait_until
from hosts import Host, make_store

STREAMS = "SELECT count(*) = 1 FROM pg_stat_replication WHERE state = 'streaming'"


class Database(Host):
    """PostgreSQL under Patroni, which talks to a server of the store."""

    failure = "cut off"
    # The store in Patroni's configuration, and a renewal in its log.
    section, port, renewal = "consul", 8500, "PUT /v1/session/renew/.* 200 "

    def __init__(self, server, cluster, name, store=None):
        super().__init__(f"{cluster}-{name}", user="postgres")
        # When the first successful write was answered, and when the last one was sent.
        self.first_write = self.last_write = None
        config = {
            "scope": cluster,
            "name": name,
            "log": {"loggers": {"urllib3.connectionpool": "DEBUG"}},
            self.section: self.store_settings(store or server.shared),
            "restapi": {"listen": f"{self.shared}:8008", "connect_address": f"{self.shared}:8008"},
            "bootstrap": {"dcs": {"postgresql": {"use_pg_rewind": True}}, "initdb": [{"wal-segsize": "1"}]},
            "postgresql": {
                "bin_dir": max(glob("/usr/lib/postgresql/*/bin")),
                "data_dir": f"{self.files}/postgresql",
                "pgpass": f"{self.files}/pgpass",
                "listen": "*:5432",
                "connect_address": f"{self.shared}:5432",
                "authentication": {"superuser": {"username": "postgres"}, "replication": {"username": "replicator"}},
                "pg_hba": ["local all all trust", "host all all all trust", "host replication all all trust"],
                "parameters": {"unix_socket_directories": self.files, "shared_buffers": "16MB"},
            },
        }
        with open(f"{self.files}/patroni.json", "w") as file:
            json.dump(config, file)
        self.start("patroni", file.name)

    def store_settings(self, address):
        return {"host": f"{address}:{self.port}"}

    def fail(self):
        self.unplug()

    def recover(self):
        self.plug()

    def ask(self, query):
        """The first value of the answer, or None."""
        try:
            connection = psycopg2.connect(host=self.address, user="postgres", connect_timeout=5)
            connection.autocommit = True
            cursor = connection.cursor()
            cursor.execute(query)
            return cursor.fetchone()[0]
        except psycopg2.Error:
            return None

    def leads(self):
        return self.ask("SELECT NOT pg_is_in_recovery()")

    def write_all_the_time(self):
        while True:
            sent = time.monotonic()
            if self.ask("INSERT INTO writes VALUES (1) RETURNING 1"):
                self.first_write = self.first_write or time.monotonic()
                self.last_write = sent
            time.sleep(1 if QUICK else 0.1)

    def renewals(self):
        return len(re.findall(self.renewal, self.said()))


class DatabaseWithAgent(Database):
    """PostgreSQL under Patroni, which talks to the client agent of its host."""

    failure = "agent killed"

    def __init__(self, server, cluster, name):
        super().__init__(server, cluster, name, "localhost")
        self.server = server
        self.recover()

    def fail(self):
        self.program.kill()

    def recover(self):
        Agent(self, [self.server]).start()


class DatabaseWithStoppedAgent(DatabaseWithAgent):
    """The same, but its agent leaves the store before it stops."""

    failure = "agent stopped"

    def fail(self):
        self.program.terminate()


# What fails, and how many seconds after a renewal. Patroni renews every 10 s.
FAILURES = [(Database, delay) for delay in (0, 2, 4, 6, 8)] + [(DatabaseWithAgent, 4), (DatabaseWithStoppedAgent, 4)]


def fail_over(servers, kind, delay, first=lambda primary: None):
    """The new primary, the last write of the old one, and the first write of the new one. The times are seconds since the
    last renewal of the old one. `first` runs before the failure."""
    failure = f"{kind.failure} after {delay} s"
    cluster = failure.replace(" ", "-")

    def say(text):
        print(f"{failure}: {text}", flush=True)

    old = kind(servers[1 % len(servers)], cluster, "a")
    wait_until("a primary", old.leads, pause=0.5)
    new = kind(servers[-1], cluster, "b")
    wait_until("a replica", lambda: old.ask(STREAMS), pause=0.5)

    def replica_has_table():
        old.ask("CREATE TABLE IF NOT EXISTS writes (value int)")
        return new.ask("SELECT count(*) FROM writes") is not None

    wait_until("the table on the replica", replica_has_table)
    for database in (old, new):
        threading.Thread(target=database.write_all_the_time, daemon=True).start()
    wait_until("a write", lambda: old.last_write)
    say("a primary and a replica")
    first(old)

    before = old.renewals()
    wait_until("a renewal", lambda: old.renewals() > before, pause=0.02)
    renewed = time.monotonic()
    time.sleep(delay)
    old.fail()
    say("now")
    wait_until("a new primary", lambda: new.first_write)
    say("the other database takes writes")
    # Patroni works in rounds of 10 s. A database without a write for longer has stepped down.
    wait_until("the old primary to step down", lambda: time.monotonic() > old.last_write + 15)
    say("the old primary has stepped down")

    if not QUICK:
        old.recover()
        wait_until("one primary and one replica", lambda: new.leads() and old.leads() is False and new.ask(STREAMS))
        say("healed: one primary, one replica")
    return new, old.last_write - renewed, new.first_write - renewed


def step_down(primaries, server):
    """The primaries that stop while a server is cut off."""

    def runs_since():
        return [primary.leads() and primary.ask("SELECT pg_postmaster_start_time()") for primary in primaries]

    before = runs_since()
    renewals = [primary.renewals() for primary in primaries]
    server.unplug()
    for primary, known in zip(primaries, renewals):
        wait_until("two renewals", lambda: primary.renewals() >= known + 2)
    stopped = [primary.name for primary, then, now in zip(primaries, before, runs_since()) if not now or now != then]
    server.plug()
    wait_until("healthy servers", lambda: server.get(8500, "/v1/operator/autopilot/health"))
    return stopped


def main():
    make_networks()
    servers = make_store(count=1 if QUICK else 3)
    if QUICK:
        fail_over(servers, *FAILURES[0])
        return False
    results = ThreadPool(len(FAILURES)).starmap(fail_over, [(servers, *failure) for failure in FAILURES])
    primaries = [primary for primary, _, _ in results]
    # No primary talks to the first server.
    stopped = step_down(primaries, servers[0])
    for server in servers[1:]:
        stopped += step_down([primary for primary in primaries if isinstance(primary, DatabaseWithAgent)], server)
    return report(FAILURES, results, stopped)


def report(failures, results, stopped):
    """Prints the results, and returns whether the test has failed."""
    print("\nSeconds after the primary's last renewal:")
    print("failure                 | old primary takes writes until | new primary takes writes from | both take writes")
    for (kind, delay), (_, until, since) in zip(failures, results):
        both = f"{until - since:.1f} s" if until > since else "never"
        print(f"{kind.failure:13} after {delay} s | {until:30.1f} | {since:29.1f} | {both:>16}")
    print(f"\nStepped down when a server was cut off: {', '.join(stopped) or 'none'}")
    return bool(stopped) or any(until > since for _, until, since in results)


if __name__ == "__main__":
    sys.exit(main())
