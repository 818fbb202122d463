"""The ways in which a server can fail. Each lasts for a `with` block, after which its cluster is of no more use."""

import contextlib
import shutil
import signal
import subprocess
from collections.abc import Callable, Iterator

from harness.cluster import Cluster
from harness.support import Failure

# How long a server may take to shut down, in seconds.
SHUTDOWN_TIMEOUT = 60


@contextlib.contextmanager
def killed(cluster: Cluster, server: str) -> Iterator[None]:
    cluster.kill(server)
    yield


@contextlib.contextmanager
def frozen(cluster: Cluster, server: str) -> Iterator[None]:
    cluster.processes[server].send_signal(signal.SIGSTOP)
    yield


@contextlib.contextmanager
def cut_off(cluster: Cluster, server: str) -> Iterator[None]:
    """The server's packets are lost without an error. The cluster must have been started inside `marking`."""
    mark = cluster.groups[server]
    nft(f"add rule ip faults input ip daddr {server} drop; add rule ip faults input ct mark {mark} drop")
    yield


@contextlib.contextmanager
def stopped(cluster: Cluster, server: str) -> Iterator[None]:
    """Enters the block when the server has shut down, because it may go on leading until then."""
    process = cluster.processes.pop(server)
    process.terminate()
    process.wait(SHUTDOWN_TIMEOUT)
    yield


FAULTS: dict[str, Callable[[Cluster, str], contextlib.AbstractContextManager[None]]] = {
    "killed": killed,
    "frozen": frozen,
    "cut off": cut_off,
    "stopped": stopped,
}


@contextlib.contextmanager
def marking(cluster: Cluster) -> Iterator[None]:
    """Marks each server's connections. On loopback their source addresses are alike, so each server gets a group."""
    cluster.groups = {server: 60_000 + number for number, server in enumerate(cluster.servers)}
    rules = "".join(f"meta skgid {group} ct mark set {group}; " for group in cluster.groups.values())
    output = f"chain output {{ type filter hook output priority 0; {rules}}}"
    nft(f"table ip faults {{ {output}; chain input {{ type filter hook input priority 0; }}; }}")
    try:
        yield
    finally:
        nft("delete table ip faults")


def nft(commands: str) -> None:
    if not shutil.which("nft"):
        raise Failure("there is no nft: install nftables")
    subprocess.run(["nft", commands], check=True)
