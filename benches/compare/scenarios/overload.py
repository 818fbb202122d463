"""Twice the writes that a cluster can serve, while sessions are renewed."""

from dataclasses import replace

from harness.agents import Agents
from harness.bench import Bench
from harness.keys import KEYS, VALUE_BYTES
from harness.load import Result
from harness.report import duration, megabytes
from harness.support import Failure, progress

SESSIONS, TTL, CONNECTIONS = 200, 10, 8_000


def run(bench: Bench) -> None:
    bench.report.note(
        "Three servers. The capacity is the best write rate of 64, 256 and 1,024 clients. Then the leader is offered "
        f"twice that in an open loop, over {CONNECTIONS:,} connections. A write is unsent if all of them are busy "
        f"and as many writes wait for one; that wait is part of the latency. Meanwhile {SESSIONS} sessions with a TTL "
        f"of {TTL} s are renewed every {TTL / 2:g} s, on connections of their own."
    )
    columns = {}
    for cluster in bench.agents(["quorate", "baseline"], 3):
        with bench.running([cluster]):
            columns[cluster.name] = overload(bench, cluster)
    rows = [[title, *(column[title] for column in columns.values())] for title in columns["quorate"]]
    bench.report.table(["", *columns], rows)


def capacity(bench: Bench, cluster: Agents) -> float:
    writes = replace(cluster.writes(KEYS, VALUE_BYTES), seconds=min(bench.seconds, 3))
    bench.warm_up(cluster, "write", writes)
    rate = max(bench.run(cluster, f"capacity, {n} clients", replace(writes, clients=n)).rate for n in (64, 256, 1_024))
    if not rate:
        raise Failure(f"{cluster.name} served no write")
    return rate


def errors(result: Result) -> str:
    return ", ".join(f"{kind}: {count:,}" for kind, count in result.errors.items()) or "none"


def overload(bench: Bench, cluster: Agents) -> dict[str, str]:
    first_term = cluster.term()
    served = capacity(bench, cluster)
    progress(f"{cluster.name}: serves {served:,.0f} writes/s; offering twice that for {bench.seconds:g} s")
    leader, term = cluster.leader(), cluster.term()
    # Without checks, only the TTL can end a session.
    session = {"TTL": f"{TTL}s", "Checks": []}
    sessions = [cluster.call(leader, "PUT", "/v1/session/create", session)["ID"] for _ in range(SESSIONS)]
    paths = [f"/v1/session/renew/{session}" for session in sessions]
    renewals = cluster.http(paths, method="PUT", clients=SESSIONS, rate=SESSIONS / (TTL / 2))
    writes = replace(cluster.writes(KEYS, VALUE_BYTES), clients=CONNECTIONS, rate=2 * served, seconds=bench.seconds)
    with bench.beside(cluster, "renewals", renewals) as renewed:
        result = bench.run(cluster, "overload", writes)
        memory = max(cluster.memory())
        cluster.rest()
        alive = {session["ID"] for session in cluster.call(cluster.leader(), "GET", "/v1/session/list")}
    elections, lost = cluster.term() - term, len(set(sessions) - alive)
    bench.report.figures[cluster.name] = {"capacity": served, "elections": elections, "lost": lost, "memory": memory}
    renewal, refusal = renewed.result, (result.error_p50, result.error_p99)
    return {
        "capacity": f"{served:,.0f}/s",
        "offered": f"{(result.served + result.failed + result.unsent) / bench.seconds:,.0f}/s",
        "served": f"{result.served:,} ({result.rate:,.0f}/s)",
        "refused or failed": errors(result),
        "unsent": f"{result.unsent:,}",
        "served writes: p50, p99": f"{duration(result.p50)}, {duration(result.p99)}",
        "refused writes: p50, p99": ", ".join(map(duration, refusal)) if result.failed else "none",
        "renewals: p50, p99, longest": ", ".join(map(duration, (renewal.p50, renewal.p99, renewal.longest))),
        "renewals that failed; unsent": f"{errors(renewal)}; {renewal.unsent:,}",
        "elections (growth of the raft term)": str(elections),
        "elections while the capacity was measured": str(term - first_term),
        "lost sessions": f"{lost} of {SESSIONS}",
        "memory of the largest server afterwards": megabytes(memory),
        "CPU of the generator": f"{result.generator_cpu / result.seconds:.2f} cores",
    }
