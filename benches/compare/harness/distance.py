"""A delay between the servers of any system. They keep their settings: nftables sends their connections through relays."""

import contextlib
import shutil
import socket
import statistics
import subprocess
import time
from collections.abc import Iterator, Sequence

from harness.load import GENERATOR
from harness.support import Failure, wait_for

# A relay listens this far above the port of its server.
OFFSET = 10_000
# The relays connect from this address, which no rule redirects.
SOURCE = "127.255.0.1"


@contextlib.contextmanager
def delayed(addresses: Sequence[tuple[str, int]], round_trip: float) -> Iterator[None]:
    """TCP connections to these addresses have this round trip, in seconds."""
    if not shutil.which("nft"):
        raise Failure("there is no nft: install nftables")
    rules = "".join(
        f"ip saddr != {SOURCE} ip daddr {host} tcp dport {port} dnat to {host}:{port + OFFSET}; "
        for host, port in addresses
    )
    with contextlib.ExitStack() as stack:
        for host, port in addresses:
            route = [f"{host}:{port + OFFSET}", f"{host}:{port}", SOURCE]
            relay = stack.enter_context(subprocess.Popen([str(GENERATOR), "delay", f"{round_trip / 2}s", *route]))
            stack.callback(relay.kill)
        table = f"table ip distance {{ chain output {{ type nat hook output priority -100; {rules}}}; }}"
        subprocess.run(["nft", table], check=True)
        stack.callback(subprocess.run, ["nft", "delete table ip distance"], check=True)
        yield


def measure_round_trip(address: tuple[str, int]) -> float:
    """The median time of a byte to a free address and back."""
    times = []
    with socket.create_server(address) as server:
        near = wait_for("the relay", lambda: socket.create_connection(address, timeout=5), lambda: None)
        server.settimeout(5)
        with near, server.accept()[0] as far:
            for _ in range(200):
                begun = time.perf_counter()
                near.sendall(b"x")
                far.sendall(far.recv(1))
                near.recv(1)
                times.append(time.perf_counter() - begun)
    return statistics.median(times)
