"""Elections among clients, beside etcd's and Curator's: the time to a new leader, and what waiting candidates cost."""

import base64
import contextlib
import math
import re
import statistics
import time
from collections import Counter
from collections.abc import Iterator, Sequence
from dataclasses import asdict, dataclass, field
from urllib.error import HTTPError

from lib.harness import call

from harness.bench import Bench, Programs
from harness.candidates import CURATOR, Candidate, Candidates, build_curator, curator_version
from harness.cluster import Cluster
from harness.etcd import Etcd
from harness.load import GENERATOR
from harness.report import duration, ratio
from harness.support import Failure, progress, wait_for
from harness.zookeeper import ZooKeeper

SIZES = {"elections": 1000, "resignations": 60, "crashes": 30}
SYSTEMS = ("quorate", "etcd", "ZooKeeper")
# The candidates of one election.
RIVALS = 10
# In seconds. The clients of all three systems renew after a third of the TTL.
TTL = 15
RENEWAL = TTL / 3
# The most candidates that start in a second.
START_RATE = 200
# A client of ZooKeeper has three open files and two threads, and a process has limits for both.
CANDIDATES_PER_PROCESS = 2000
# Lets the last leader queue again before the next one resigns, in seconds.
RESIGNATION_PAUSE = 0.15


@dataclass
class Figures:
    """All times are in seconds."""

    resignations: list[float] = field(default_factory=list)
    crashes: list[float] = field(default_factory=list)
    # The servers' CPU time for one second, in each round.
    cpu: list[float] = field(default_factory=list)
    errors: dict[str, int] = field(default_factory=dict)


class Contest:
    """The elections of one system."""

    port: int
    # Starts a process for candidates.
    command: Sequence[str]

    def __init__(self, cluster: Cluster) -> None:
        self.cluster = cluster
        self.errors: Counter[str] = Counter()

    def count(self, elections: set[str]) -> int:
        """The candidates that lead or wait, according to the servers. Other elections must have ended."""
        raise NotImplementedError

    def candidates(self, prefix: str, elections: int) -> list[Candidate]:
        """The rivals of an election follow each other, and take the servers in turn."""
        servers = [f"{server}:{self.port}" for server in self.cluster.servers]
        numbers = range(elections * RIVALS)
        return [Candidate(f"{prefix}-{n}", f"{prefix}-{n // RIVALS}", servers[n % len(servers)]) for n in numbers]

    def process(self) -> Candidates:
        return Candidates(self.command, self.errors)

    def await_all(self, candidates: Sequence[Candidate]) -> None:
        """Waits until the servers have these candidates, and those of an earlier measurement have expired."""
        elections = {candidate.election for candidate in candidates}

        def complete() -> bool:
            if (count := self.count(elections)) != len(candidates):
                raise Failure(f"there are {count:,}, and the errors are {self.errors.most_common(5)}")
            return True

        wait_for(f"{len(candidates):,} candidates ({self.cluster.name})", complete, self.cluster.check_running, pause=1)


class Campaigns(Contest):
    port = 8500
    command = (str(GENERATOR), "candidates", "quorate", f"{TTL}s")

    def count(self, elections: set[str]) -> int:
        return sum(map(self.rivals, elections))

    def rivals(self, election: str) -> int:
        try:
            lock = call("GET", f"http://{self.cluster.servers[0]}:{self.port}/v1/lock/{election}")
        except HTTPError as error:
            if error.code == 404:
                return 0
            raise
        return bool(lock["Session"]) + len(lock["Queue"])


class EtcdElections(Contest):
    port = 2379
    command = (str(GENERATOR), "candidates", "etcd", f"{TTL}s")

    def count(self, elections: set[str]) -> int:
        zero = base64.b64encode(b"\0").decode()
        all_keys = {"key": zero, "range_end": zero, "count_only": True}
        return int(call("POST", f"http://{self.cluster.servers[0]}:{self.port}/v3/kv/range", all_keys).get("count", 0))


class LeaderLatches(Contest):
    port = 2181
    # The client looks up the name of its server, and the namespace has no DNS.
    command = ("java", "-Djdk.net.hosts.file=/etc/hosts", "-cp", f"{CURATOR}:{CURATOR}/*", "Candidates", str(TTL))

    def count(self, elections: set[str]) -> int:
        assert isinstance(self.cluster, ZooKeeper)
        found = re.search(r"zk_ephemerals_count\s(\d+)", self.cluster.status(self.cluster.servers[0], b"mntr"))
        return int(found[1]) if found else 0


def build(programs: Programs) -> None:
    if programs["ZooKeeper"]:
        build_curator()


def run(bench: Bench) -> None:
    describe(bench)
    contests: list[Contest] = [Campaigns(cluster) for cluster in bench.agents(["quorate", "baseline"], 3)]
    contests += [EtcdElections(Etcd(name, path, 3, bench.data)) for name, path in bench.installed("etcd").items()]
    contests += [LeaderLatches(ZooKeeper(name, path, 3, bench.data)) for name, path in bench.installed("ZooKeeper").items()]
    systems: dict[str, Figures] = {}
    for contest in contests:
        name, figures = contest.cluster.name, Figures()
        with bench.running([contest.cluster]):
            figures.resignations, figures.crashes = measure_handovers(bench, contest)
            figures.cpu = measure_crowd(bench, contest)
        figures.errors = dict(contest.errors)
        systems[name], bench.report.figures[name] = figures, asdict(figures)
    if "ZooKeeper" in systems:
        bench.report.versions["Curator"] = curator_version()
    tabulate(bench, systems)


def describe(bench: Bench) -> None:
    sizes = bench.sizes
    bench.report.note(
        "This benchmark measures how clients elect a leader among themselves. They use a campaign in quorate, the "
        "`concurrency.Election` of etcd's Go client, and Curator's `LeaderLatch` in ZooKeeper. The systems run one after "
        f"the other, each with three servers. An election has {RIVALS} candidates, which are spread over the servers. Each "
        f"candidate has its own connection, and its own session with a TTL of {TTL} s, which it renews about every {RENEWAL:g} s.\n\n"
        "- After a *resignation*, the time runs from the leader's call until the next candidate knows that it leads. One "
        f"election changes its leader {sizes['resignations']:,} times, after a warm-up.\n"
        f"- In a *crash*, the leaders of {sizes['crashes']:,} elections are killed with SIGKILL. Their last renewals are spread "
        f"evenly over the {RENEWAL:g} s before that. Every system waits for their sessions to expire.\n"
        f"- The *CPU time* is the sum over all servers, while the candidates of {sizes['elections']:,} elections lead or wait. It "
        "includes the servers' background work. The candidates start at an even pace, and the measurement begins "
        f"{settling_time(bench):g} s after the last one has joined."
    )


def settling_time(bench: Bench) -> float:
    """As long as the measurement. The JVM compiles meanwhile, and a session that is not renewed expires."""
    return max(bench.rounds * bench.seconds, TTL)


def evenly(candidates: Sequence[Candidate]) -> Iterator[Candidate]:
    """Takes whole periods of renewal. Candidates that started together would renew together, which is cheaper."""
    seconds, begun = math.ceil(len(candidates) / START_RATE / RENEWAL) * RENEWAL, time.monotonic()
    for number, candidate in enumerate(candidates):
        time.sleep(max(0, begun + seconds * number / len(candidates) - time.monotonic()))
        yield candidate


def measure_handovers(bench: Bench, contest: Contest) -> tuple[list[float], list[float]]:
    """The times to a new leader after resignations, and after crashes. The first warm the survivors up for the second."""
    with contest.process() as survivors:
        rivals = contest.candidates("resign", 1)
        for candidate in rivals:
            survivors.campaign(candidate)
        resignations = resign_in_turn(bench, contest, survivors, rivals)
        progress(f"{contest.cluster.name}: a new leader {duration(statistics.median(resignations))} after a resignation")

        candidates = contest.candidates("crash", bench.sizes["crashes"])
        leaders = candidates[::RIVALS]
        with contest.process() as doomed:
            # The first campaign of a process is slow, which would crowd the renewals of the next ones together.
            first = contest.candidates("first", 1)[0]
            doomed.campaign(first)
            doomed.next_leader()
            for leader in evenly(leaders):
                doomed.campaign(leader)
            for _ in leaders:
                doomed.next_leader()
            for candidate in evenly([candidate for candidate in candidates if candidate not in leaders]):
                survivors.campaign(candidate)
            contest.await_all([*rivals, first, *candidates])
            if not survivors.wins.empty():
                raise survivors.failure(f"{contest.cluster.name} has replaced a leader that lives")
            killed = time.time()
        crashes = [survivors.next_leader()[1] - killed for _ in leaders]
        progress(f"{contest.cluster.name}: a new leader {duration(statistics.median(crashes))} after a crash")
    return resignations, crashes


def resign_in_turn(bench: Bench, contest: Contest, process: Candidates, rivals: Sequence[Candidate]) -> list[float]:
    """Each leader resigns, and queues again when it has a successor."""
    leader, _ = process.next_leader()
    contest.await_all(rivals)

    def hand_over() -> float:
        nonlocal leader
        process.resign(leader)
        successor, won = process.next_leader()
        process.campaign(leader)
        leader = successor
        return won - process.resigned

    warm = time.monotonic() + bench.seconds
    while time.monotonic() < warm:
        hand_over()
    contest.await_all(rivals)
    contest.cluster.rest(5)
    times = []
    for _ in range(bench.sizes["resignations"]):
        time.sleep(RESIGNATION_PAUSE)
        times.append(hand_over())
    return times


def measure_crowd(bench: Bench, contest: Contest) -> list[float]:
    """The servers' CPU time for a second in each round, while no leader changes."""
    cluster, elections = contest.cluster, bench.sizes["elections"]
    candidates = contest.candidates("crowd", elections)
    progress(f"{cluster.name}: starting {len(candidates):,} candidates")
    with contextlib.ExitStack() as stack:
        processes = [stack.enter_context(contest.process()) for _ in candidates[::CANDIDATES_PER_PROCESS]]
        for number, candidate in enumerate(evenly(candidates)):
            processes[number // CANDIDATES_PER_PROCESS].campaign(candidate)
        contest.await_all(candidates)
        time.sleep(settling_time(bench))

        wins, rounds = sum(process.wins.qsize() for process in processes), []
        for _ in range(bench.rounds):
            before, begun = cluster.cpu(), time.monotonic()
            time.sleep(bench.seconds)
            rounds.append((cluster.cpu() - before) / (time.monotonic() - begun))
            progress(f"{cluster.name}: {duration(rounds[-1])} of CPU each second")

        # A system that has lost candidates or changed leaders has done other work than the others.
        for process in processes:
            process.check_running()
        keys = {candidate.election for candidate in candidates}
        (count,) = cluster.wait_for("the number of candidates", lambda: [contest.count(keys)])
        changes = sum(process.wins.qsize() for process in processes) - wins
        if count != len(candidates) or wins < elections or changes:
            state = f"{count:,} candidates, {wins:,} leaders and {changes:,} changes of a leader"
            raise processes[0].failure(f"{cluster.name} had no steady state, but {state}; try a smaller --size elections")
    return rounds


def tabulate(bench: Bench, systems: dict[str, Figures]) -> None:
    crowd = f"CPU time each second, with {bench.sizes['elections'] * RIVALS:,} candidates"
    columns = {
        name: {
            "new leader after a resignation: median": statistics.median(figures.resignations),
            "new leader after a resignation: longest": max(figures.resignations),
            "new leader after a crash: median": statistics.median(figures.crashes),
            "new leader after a crash: longest": max(figures.crashes),
            crowd: statistics.median(figures.cpu),
        }
        for name, figures in systems.items()
    }
    rows = []
    for case, own in columns["quorate"].items():
        best = min((columns[name][case] for name in ("etcd", "ZooKeeper") if name in columns), default=0)
        rows.append([case, *(duration(column[case]) for column in columns.values()), ratio(own, best)])
    rows.append(["errors", *(f"{sum(figures.errors.values()):,}" for figures in systems.values()), ""])
    bench.report.table(["", *systems, "quorate / best other"], rows)
    for name, figures in systems.items():
        for message, count in Counter(figures.errors).most_common(5):
            bench.report.note(f"{name} failed {count:,} times with `{message}`.")
