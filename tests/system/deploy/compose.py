"""Compose reads deploy/compose.yaml, and the command lines that it finds there and in the Dockerfile work.

The short trial ends when Compose has read the file.

Conda: docker-compose=5
"""

import json
import os
from pathlib import Path

from containers import DOCKERFILE, Container, exercise, volume
from harness import QUICK, make_networks, run, wait_until
from support import ROOT, get, install_program, isolate

isolate()
install_program()
make_networks("shared")

default = Container("default", "default", json.loads(DOCKERFILE["CMD"]), {})
default.start()
wait_until("the leader of the image's default command", lambda: get(f"{default.api}/v1/status/leader"))
default.stop()
print("the default command of the image serves other hosts")

compose = ["docker-compose", "--env-file", os.devnull, "--file", ROOT / "deploy/compose.yaml", "config", "--format", "json"]
assert "quorate keygen" in run(*compose, check=False).stderr, "it needs a key"
project = json.loads(run(*compose, env={**os.environ, "QUORATE_KEY": run("quorate", "keygen").strip()}))

servers, checks = [], {}
for name, service in project["services"].items():
    assert Path(service["build"]["context"], service["build"]["dockerfile"]).is_file()
    assert "image" not in service, "builds that write one name at the same time fail"
    assert all(port["host_ip"] == "127.0.0.1" for port in service.get("ports", [])), "the API has no access control"
    mounts = {mount["target"]: volume(mount["source"]) for mount in service["volumes"]}
    for config in service["configs"]:
        target = Path(config["target"])
        mounts[target.parent] = volume(f"config-{name}")
        (mounts[target.parent] / target.name).write_text(project["configs"][config["source"]]["content"])
    servers.append(Container(service["hostname"], name, service["command"], mounts))
    checks[name] = service["healthcheck"]["test"][1:]
assert len(servers) == 3
print("Compose reads the file, and finds three servers")
if not QUICK:
    exercise(servers, lambda server: server.succeeds(checks[server.dns_name]), "backups")
