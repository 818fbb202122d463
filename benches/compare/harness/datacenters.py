"""Two datacenters of quorate with one server each, which are joined by WAN gossip."""

import contextlib
import signal
from collections.abc import Iterator
from pathlib import Path
from typing import Any, Self

from harness.agents import Agents
from harness.relay import WAN_PORT, Relay


class Datacenter(Agents):
    """dc2 joins its `primary`, which must start first. With a `secret`, access control is on and tokens replicate."""

    def __init__(
        self, program: str, data: Path, primary: Self | None = None, client_agent: bool = False, secret: str = ""
    ) -> None:
        name = "dc2" if primary else "dc1"
        settings: dict[str, Any] = {"datacenter": name, "limits": {"http_max_conns_per_client": 0}}
        if secret:
            tokens = dict.fromkeys(("initial_management", "agent", "replication"), secret)
            acl = {"enabled": True, "default_policy": "deny", "enable_token_replication": True, "tokens": tokens}
            settings |= {"primary_datacenter": "dc1", "acl": acl}
        super().__init__(name, program, 1, data, client_agent=client_agent, settings=settings)
        self.primary, self.management_token = primary, secret
        self.address = self.advertised = self.servers[0]

    def start_agent(self, address: str, role: dict[str, Any]) -> None:
        if address == self.address:
            role = role | {"ports": {"serf_wan": WAN_PORT}, "serf_wan": address, "advertise_addr_wan": self.advertised}
            if self.primary:
                role |= {"retry_join_wan": [f"{self.primary.advertised}:{WAN_PORT}"], "retry_interval_wan": "1s"}
        super().start_agent(address, role)

    @contextlib.contextmanager
    def stopped(self) -> Iterator[None]:
        """The server is silent, but its connections stay open."""
        self.processes[self.address].send_signal(signal.SIGSTOP)
        try:
            yield
        finally:
            self.processes[self.address].send_signal(signal.SIGCONT)


@contextlib.contextmanager
def relayed(datacenters: list[Datacenter], delay: float) -> Iterator[Relay]:
    """Servers that start inside this block reach each other only through a relay."""
    for datacenter in datacenters:
        datacenter.advertised = f"{datacenter.network}.200"
    with contextlib.ExitStack() as stack:
        yield Relay(stack, {datacenter.advertised: datacenter.address for datacenter in datacenters}, delay)
