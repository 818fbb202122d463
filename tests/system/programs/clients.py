"""Client libraries for Go, Python and Node, and consul-template, work with an agent. `../clients` has their programs.

Sources: ../clients
Build: python3 -m venv "$BUILT/venv"
Build: "$BUILT/venv/bin/pip" install --quiet --disable-pip-version-check -r ../clients/python/requirements.txt
Build: cp -r ../clients/node "$BUILT" && npm ci --prefix "$BUILT/node" --no-fund --no-audit --no-update-notifier --silent
Build: go build -C ../clients/go -o "$BUILT/bin/go-client" .
Build: GOBIN="$BUILT/bin" go install github.com/hashicorp/consul-template@v0.39.1
"""

import os

from loopback import Host, prepare

BUILT = os.environ["BUILT"]
PYTHON = os.path.abspath("../clients/python/main.py")

prepare()
host = Host("agent")
host.environment["PATH"] = f"{BUILT}/bin:{os.environ['PATH']}"
host.start_dev_agent()
for client in (f"{BUILT}/venv/bin/python {PYTHON}", f"node {BUILT}/node/main.js", "go-client"):
    print(host.run(client), end="")
print("consul-template follows a key and the health of a service")
