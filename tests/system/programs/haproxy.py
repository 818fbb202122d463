"""HAProxy gets the servers of its backend from SRV records, without health checks of its own.

Packages: haproxy iproute2
"""

from hosts import Host
from services import answering, follow

CONFIG = """
defaults
    mode http
    timeout connect 1s
    timeout client 10s
    timeout server 10s

resolvers store
    nameserver agent {agent}:8600
    accepted_payload_size 8192
    hold valid 1s

listen web
    bind :80
    server-template web 5 _web._tcp.service.consul resolvers store resolve-prefer ipv4 init-addr none
"""


class HAProxy(Host):
    known = answering

    def __init__(self, server):
        super().__init__("haproxy")
        with open(f"{self.files}/haproxy.cfg", "w") as file:
            file.write(CONFIG.format(agent=server.shared))
        self.start("haproxy", "-db", "-f", file.name)


follow(HAProxy)
