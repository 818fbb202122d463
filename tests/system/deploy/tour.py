"""What a new user does with a running agent, as a user other than root and without the repository."""

import re

from harness import run, wait_until
from support import FILES, ROOT, as_user, get, request, start

AGENT = "http://127.0.0.1:8500"
NOBODY = as_user(65534)
PORTS = "ports { etcd = 2379, zookeeper = 2181 }"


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
    check_protocols()


def check_protocols():
    """Each usual client reads what it has written."""
    url = f"{AGENT}/v1/kv/tour"
    run(*NOBODY, "curl", "-fsS", "-X", "PUT", "-d", "by curl", url)
    assert run(*NOBODY, "curl", "-fsS", f"{url}?raw") == "by curl"
    etcdctl = [*NOBODY, "etcdctl", "--endpoints=127.0.0.1:2379"]
    run(*etcdctl, "put", "tour", "by etcdctl")
    assert run(*etcdctl, "get", "--print-value-only", "tour") == "by etcdctl\n"
    zk_cli = [*NOBODY, "/usr/share/zookeeper/bin/zkCli.sh", "-server", "127.0.0.1:2181"]
    run(*zk_cli, "create", "/tour", "by-zkCli")
    assert "by-zkCli" in run(*zk_cli, "get", "/tour").splitlines()


def dig(name):
    return run("dig", "+short", "@127.0.0.1", "-p", "8600", name, check=False).stdout.strip()


def tour_with_new_server(program):
    """Runs a durable server as the user nobody."""
    home = FILES / "home"
    run("install", "-d", "-o", 65534, home)
    flags = ["-server", "-bootstrap", "-bind=127.0.0.1", "-ui", f"-data-dir={home}/data", f"-hcl={PORTS}"]
    agent = start("agent", *NOBODY, program, "agent", *flags)
    tour(program)
    agent.terminate()
    agent.wait()
    run("rm", "-r", home)
