"""Patroni elects a PostgreSQL primary with etcd's leases. Two databases must never accept writes at the same time.

As in `patroni.py`, each primary is disconnected from the servers and from the other database, each at a different time
after it has renewed its lease. At the end, each server is disconnected for a while. Patroni knows all servers from the
list of members, so no primary may step down. The short trial has one server, and ends after one failover.

Packages: patroni python3-etcd python3-psycopg2 postgresql iproute2
"""

import sys
from multiprocessing.pool import ThreadPool

from harness import QUICK, make_networks
from hosts import make_store
from patroni import Database, fail_over, report, step_down


class DatabaseWithEtcd(Database):
    section, port, renewal = "etcd3", 2379, "POST /v3/lease/keepalive .* 200 "


FAILURES = [(DatabaseWithEtcd, delay) for delay in (0, 4, 8)]


def main():
    make_networks()
    servers = make_store("-hcl=ports { etcd = 2379 }", count=1 if QUICK else 3)
    if QUICK:
        fail_over(servers, *FAILURES[0])
        return False
    results = ThreadPool(len(FAILURES)).starmap(fail_over, [(servers, *failure) for failure in FAILURES])
    primaries = [primary for primary, _, _ in results]
    return report(FAILURES, results, [name for server in servers for name in step_down(primaries, server)])


sys.exit(main())
