"""A load balancer with Consul's Go client registers itself, and follows a service with blocking queries.

Packages: iproute2
Sources: go
Build: go build -C go -o "$BUILT/balancer" .
"""

import os

from services import Balancer, follow

follow(lambda server: Balancer(server, f"{os.environ['BUILT']}/balancer"))
