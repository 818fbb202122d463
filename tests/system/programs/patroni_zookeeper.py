"""Patroni elects a PostgreSQL primary with ZooKeeper's sessions. Two databases must never accept writes at the same time.

First, the leader of the servers is killed several times. The primary must stay. Then it is disconnected from the servers
and from the other database, as in `patroni.py`. Patroni has its default settings.

Packages: patroni python3-kazoo python3-psycopg2 postgresql iproute2
"""

import sys

from ensemble import Ensemble
from harness import make_networks, wait_until
from patroni import Database, fail_over

KILLS = 4


class DatabaseWithZooKeeper(Database):
    # kazoo renews the session in the background, so the end of a round of Patroni stands for a renewal.
    section, renewal = "zookeeper", "no action. I am .* the leader with the lock"

    def store_settings(self, address):
        return {"hosts": ensemble.addresses}


def kill_leaders(primary):
    started = primary.ask("SELECT pg_postmaster_start_time()")
    for _ in range(KILLS):
        ensemble.kill_leader()
        known = primary.renewals()
        wait_until("a round of Patroni", lambda known=known: primary.renewals() > known)
        assert primary.leads() and primary.ask("SELECT pg_postmaster_start_time()") == started, "the primary has stepped down"
    print("the primary has stayed")


make_networks()
ensemble = Ensemble()
_, until, since = fail_over(ensemble.servers, DatabaseWithZooKeeper, 0, kill_leaders)
print(f"After the cut, the old primary took writes for {until:.1f} s, and the new one from {since:.1f} s.")
sys.exit(until > since)
