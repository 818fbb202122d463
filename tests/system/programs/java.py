"""A load balancer with a Java client for Consul registers itself, and follows a service with blocking queries.

Packages: iproute2
Sources: java
Build: mvn -q -B -f java dependency:copy-dependencies -DoutputDirectory="$BUILT"
"""

import os

from services import Balancer, follow

follow(lambda server: Balancer(server, "java", "-cp", f"{os.environ['BUILT']}/*", os.path.abspath("java/Balancer.java")))
