"""Docker builds the image and runs it, alone and with both Compose files, by the commands of deploy.md.

Debian's Docker 20.10 is too old for Compose 5, and compose.yaml names the fault of 2.40.1.

Conda: docker-compose=2.39
"""

import json
import shutil
from pathlib import Path

from guest import ROOT, TIMEOUT, Guest
from harness import wait_until
from host import commands
from image import build_image, image_files

PAGE = "operate/deploy.md"
SECURE, PLAIN = "docker compose -f deploy/compose.secure.yaml", "docker compose -f deploy/compose.yaml"
SERVERS = ["server1", "server2", "server3"]


def run_image(guest: Guest) -> None:
    _build, start = commands(PAGE, "The image")
    container = guest.run(start.replace("docker run", "docker run --detach"))
    guest.wait_for("curl -sf -X PUT -d value 127.0.0.1:8500/v1/kv/key", "true")
    assert guest.run(f"docker exec {container} id -u") == "10001"
    print("the image serves its published port")

    checks = [{"id": name, "docker_container_id": container, "args": [name], "interval": "5s"} for name in ("true", "missing")]
    settings = json.dumps({"enable_local_script_checks": True, "checks": checks, "ports": {"http": 8400}})
    agent = guest.run(f"/mnt/quorate agent -dev -hcl='{settings}' &>/dev/null & echo $!")
    guest.wait_for("curl -sf 127.0.0.1:8400/v1/health/state/passing", '"true"')
    guest.wait_for("curl -sf 127.0.0.1:8400/v1/health/state/critical", "not found")
    guest.run(f"kill {agent} && docker stop {container}")
    assert guest.run("docker ps --quiet") == ""
    print("Docker checks run commands in that container")


def peers(guest: Guest, curl: str) -> set[str]:
    return set(json.loads(guest.run(f"{curl}/v1/status/peers")))


def run_secure_cluster(guest: Guest) -> None:
    up, status, *access, write = commands(PAGE, "Three servers with Compose")[:5]
    guest.run(up)
    guest.wait_for(f"{status} | grep 'Everything is well' -A 2", "3 of 3 voters")
    assert guest.run("\n".join([*access, f"{write} --silent"])).endswith("true")
    curl = "curl -s --cacert ca.pem https://localhost:8501"
    assert "Permission denied" in guest.run(f"{curl}/v1/kv/greeting")
    assert "<html" in guest.run(f"{curl}/ui/")
    assert len(guest.run("kdig +short -p 8600 @127.0.0.1 consul.service.consul").split()) == 3
    print("Compose's secure cluster is well, and serves HTTPS only with a token")

    before = peers(guest, curl)
    guest.run(f"{SECURE} down")
    # The new network gets the next free range of addresses.
    guest.run(f"docker network create occupant && {up}")
    guest.wait_for(f"{status} | grep 'Everything is well' -A 2", "3 of 3 voters")
    # The cluster serves before the membership has each new address.
    wait_until("the new addresses", lambda: len(peers(guest, curl) - before) == 3, TIMEOUT, pause=2)
    assert guest.run(f"{SECURE} exec server3 quorate kv get greeting") == "hello"
    guest.run(f"{SECURE} down --volumes")
    print("after down and up, it is well again, with its data and three new addresses")


def run_plain_cluster(guest: Guest) -> None:
    """With the commands in the header of the file. Compose builds no image that exists."""
    guest.run(" && ".join(f"docker tag quorate quorate-{server}" for server in SERVERS))
    for line in (ROOT / "deploy/compose.yaml").read_text().splitlines():
        if line.startswith("#   "):
            guest.run(line.lstrip("# "))
    assert len(peers(guest, "curl -s 127.0.0.1:8500")) == 3
    assert guest.run("curl -s -X PUT -d value 127.0.0.1:8500/v1/kv/key") == "true"
    print("the cluster without join tokens starts, and takes a write")


with Guest(image_files() | {"docker-compose": Path(shutil.which("docker-compose") or "")}, memory="2G") as guest:
    guest.boot()
    guest.wait_for("systemctl is-system-running --wait")
    guest.run("mkdir -p .docker/cli-plugins && ln -s /mnt/docker-compose .docker/cli-plugins")
    for step in (build_image, run_image, run_secure_cluster, run_plain_cluster):
        step(guest)
