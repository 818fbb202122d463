"""What a new user does with a running agent, as a user other than root and without the repository."""

import re

from harness import run, wait_until
from support import FILES, ROOT, as_user, get, request, start

AGENT = "http://127.0.0.1:8500"
NOBODY = as_user(65534)


def hide_repository():
    run("mount", "-t", "tmpfs", "hidden", ROOT)


def wait_for_node():
    wait_until("the agent's node", lambda: get(f"{AGENT}/v1/health/state/passing"))


def tour(program):
    wait_for_node()
    run(*NOBODY, program, "services", "register", "-name=web", "-address=10.1.2.3", "-port=80")
    wait_until("the service in DNS", lambda: dig("web.service.consul") == "10.1.2.3")
    fence = run(*NOBODY, program, "lock", "-child-exit-code", "jobs/tour", "echo $QUORATE_LOCK_FENCE")
    assert int(fence) > 0, fence
    script = re.search(r'<script[^>]* src="([^"]+)"', request(f"{AGENT}/ui/"))[1]
    assert request(AGENT + (script if script.startswith("/") else f"/ui/{script}")), script


def dig(name):
    return run("dig", "+short", "@127.0.0.1", "-p", "8600", name, check=False).stdout.strip()


def tour_with_new_server(program):
    """Runs a durable server as the user nobody."""
    home = FILES / "home"
    run("install", "-d", "-o", 65534, home)
    flags = ["-server", "-bootstrap", "-bind=127.0.0.1", "-ui", f"-data-dir={home}/data"]
    agent = start("agent", *NOBODY, program, "agent", *flags)
    tour(program)
    agent.terminate()
    agent.wait()
    run("rm", "-r", home)
