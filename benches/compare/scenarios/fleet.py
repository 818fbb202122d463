"""What idle hosts cost their servers, and how long a dead one stays listed."""

import base64
import os
import re
import subprocess
import time
from dataclasses import asdict, dataclass
from pathlib import Path

from harness.agents import Agents
from harness.bench import Bench
from harness.cluster import cpu_time
from harness.report import duration
from harness.support import Failure, progress

SIZES = {"hosts": 100}
CHECK_SECONDS = 10
# The last number of the first host's address.
FIRST_HOST = 10
MOST_HOSTS = 255 - FIRST_HOST
# An agent of Consul gives up if its listeners take a second to start, as they do when too many start at once.
STARTING_HOSTS = 5


class Fleet(Agents):
    """Three servers, and client agents with one service each. Consul's have a gossip key."""

    def __init__(self, name: str, program: str, data: Path) -> None:
        super().__init__(name, program, 3, data)
        self.clients: list[str] = []
        self.settings = {"encrypt": base64.b64encode(os.urandom(32)).decode()}

    def start_client(self, address: str) -> None:
        self.start_agent(address, {})

    def grow(self, count: int) -> None:
        new = [f"{self.network}.{FIRST_HOST + number}" for number in range(len(self.clients), count)]
        progress(f"{self.name}: starting {len(new)} hosts")
        for first in range(0, len(new), STARTING_HOSTS):
            group = new[first : first + STARTING_HOSTS]
            for address in group:
                self.start_client(address)
            for address in group:
                self.register(address)
        self.clients += new
        self.wait_for("all services", lambda: self.healthy() == count)

    def register(self, address: str) -> None:
        service = {"Name": "web", "Port": 80, "Check": {"TCP": f"{address}:8500", "Interval": f"{CHECK_SECONDS}s"}}
        self.wait_for("a registration", lambda: [self.call(address, "PUT", "/v1/agent/service/register", service)])

    def healthy(self) -> int:
        return len(self.call(self.servers[0], "GET", "/v1/health/service/web?passing"))

    def cpu_of(self, addresses: list[str]) -> float:
        """The mean of some processes."""
        return sum(cpu_time(self.processes[address].pid) for address in addresses) / len(addresses)


class EnrolledFleet(Fleet):
    """The README's cluster, with join tokens, TLS and access control."""

    def start(self) -> None:
        first, *others = self.servers
        self.start_host(first, "-init")
        variables = self.directory / first / "admin.env"
        self.management_token = self.wait_for("the first token", lambda: re.search("TOKEN='(.+)'", variables.read_text()))[1]
        self.wait_for("the first write", lambda: self.call(first, "PUT", "/v1/kv/ready", 1))
        for server in others:
            self.start_host(server, "-join-token", self.create_join_token("-server"))
        self.wait_for("all voters", lambda: self.voters(first) == len(self.servers))
        self.join_token = self.create_join_token()

    def create_join_token(self, *flags: str) -> str:
        target = {"CONSUL_HTTP_ADDR": f"{self.servers[0]}:8500", "CONSUL_HTTP_TOKEN": self.management_token}
        command = [self.program, "join-token", "create", *flags]
        return subprocess.run(command, env=os.environ | target, capture_output=True, text=True, check=True).stdout.strip()

    def start_client(self, address: str) -> None:
        self.start_host(address, "-join-token", self.join_token)

    def start_host(self, address: str, *flags: str) -> None:
        name = f"agent-{address.rpartition('.')[2]}"
        own = ["-node", name, "-bind", address, "-client", address, "-data-dir", str(self.directory / address)]
        self.spawn(address, [os.path.abspath(self.program), "agent", *own, *flags])


@dataclass(frozen=True)
class Cost:
    """All but the last are for one second."""

    server_cpu: float
    host_cpu: float
    host_bytes: float
    dead_host_listed: float


def run(bench: Bench) -> None:
    counts = [bench.sizes["hosts"], 2 * bench.sizes["hosts"]]
    if counts[-1] > MOST_HOSTS:
        raise Failure(f"the addresses suffice for --size hosts={MOST_HOSTS // 2}")
    bench.report.note(
        "This benchmark measures what a cluster costs while no client uses it. Beside three servers, each *host* is a real "
        f"client agent with one service, whose port it checks every {CHECK_SECONDS} s. quorate runs as in the README, with "
        "join tokens, TLS and access control. Consul only encrypts its gossip. The systems run one after the other, and "
        f"the measurement begins {bench.seconds:g} s after the last service is healthy.\n\n"
        "The traffic is that of the whole cluster, with IP headers, divided by the hosts. At the end, one host is killed."
    )
    rows = []
    for name, program in bench.installed("quorate", "baseline", "Consul").items():
        fleet = (Fleet if name == "Consul" else EnrolledFleet)(name, program, bench.data)
        with bench.running([fleet]):
            for count in counts:
                fleet.grow(count)
                cost = measure(fleet, bench.seconds)
                bench.report.figures[f"{name}, {count} hosts"] = asdict(cost)
                cells = [duration(cost.server_cpu), duration(cost.host_cpu), f"{cost.host_bytes:,.0f} bytes"]
                rows.append([str(count), name, *cells, f"{cost.dead_host_listed:.1f} s"])
    head = ["hosts", "system", "CPU time of a server each second", "of a host", "traffic of a host each second"]
    bench.report.table([*head, "a dead host stays listed for"], sorted(rows, key=lambda row: int(row[0])))


def loopback_bytes() -> int:
    (line,) = (line for line in Path("/proc/net/dev").read_text().splitlines() if line.split()[0] == "lo:")
    return int(line.split()[1])


def measure(fleet: Fleet, seconds: float) -> Cost:
    def totals() -> tuple[float, float, float]:
        return fleet.cpu_of(fleet.servers), fleet.cpu_of(fleet.clients), loopback_bytes() / len(fleet.clients)

    progress(f"{fleet.name}: measuring {len(fleet.clients)} idle hosts")
    # The gossip about the joins must end first.
    time.sleep(seconds)
    before = totals()
    time.sleep(seconds)
    server, host, traffic = ((now - then) / seconds for now, then in zip(totals(), before, strict=True))

    dead, killed = fleet.clients[-1], time.monotonic()
    fleet.kill(dead)
    fleet.wait_for("the dead host to be unlisted", lambda: fleet.healthy() < len(fleet.clients))
    listed = time.monotonic() - killed
    fleet.start_client(dead)
    return Cost(server, host, traffic, listed)
