"""A reader of the manual: the commands of its pages, hosts to paste them into, and the README's cluster.

A comment that ends with `→ TEXT` says what its command prints. `…` stands for any text, and white space does not count.
A suite calls `isolate`, which runs it again in namespaces of its own, and there `run_inside`.
"""

import contextlib
import json
import os
import re
import shlex
import shutil
import signal
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable
from dataclasses import dataclass
from functools import partial
from pathlib import Path

import harness

ROOT = Path(__file__).resolve().parents[2]
# Programs, and their packages in Debian.
PACKAGES = {"curl": "curl", "dig": "bind9-dnsutils", "ip": "iproute2"}
CLIENT_PACKAGES = {"etcdctl": "etcd-client", "/usr/share/zookeeper/bin/zkCli.sh": "zookeeper"}
# In seconds. It only reports a test that hangs.
TIMEOUT = 120
wait_until = partial(harness.wait_until, seconds=TIMEOUT)


@dataclass
class Example:
    command: str
    prints: str | None

    def accepts(self, output):
        if self.prints is None:
            return True
        pattern = ".*".join(re.escape("".join(part.split())) for part in self.prints.split("…"))
        return re.fullmatch(pattern, "".join(output.split())) is not None


def sections(page):
    """The text of a page by its headings. That before the first one is under ""."""
    parts = ["", *re.split(r"^## (.*)\n", (ROOT / page).read_text(encoding="utf-8"), flags=re.M)]
    return dict(zip(parts[::2], parts[1::2], strict=True))


def blocks(text):
    """The examples of each block of shell code. An indented line continues the command above it."""
    found = []
    for block in re.findall(r"^```sh\n(.*?)\n```$", text, flags=re.M | re.S):
        commands = [command.partition("  # ") for command in re.split(r"\n(?! )", block)]
        found.append([Example(code.strip(), note.partition("→ ")[2] or None) for code, _, note in commands])
    return found


def examples_of(page: str) -> list[Example]:
    return [example for text in sections(page).values() for block in blocks(text) for example in block]


def connect_commands(protocol: str) -> tuple[list[Example], list[Example]]:
    """The commands of "Connect an application" that create a token, and those that use it as $TOKEN."""
    (commands,) = blocks(sections("docs/guides/connect.md")[protocol])
    export = [example.command for example in commands].index("export TOKEN=SECRET")
    return commands[:export], commands[export + 1 :]


class Host(harness.Host):
    """A machine with its own network, name and /var/lib."""

    def __init__(self, name, address):
        super().__init__(name, address, ["shared"], files=name)
        self.home, self.disk = Path(self.files), Path("/run/disks", name)
        self.disk.mkdir(parents=True)
        # What a user has typed into each shell first.
        self.profile = ""

    def shell(self, script: str) -> list[str]:
        enter = f"echo {self.name} >/proc/sys/kernel/hostname; mount --bind {self.disk} /var/lib"
        return ["unshare", "--uts", "--mount", "bash", "-e", "-o", "pipefail", "-c", f"{enter}\n{self.profile}\n{script}"]

    def start(self, command, log="agent"):
        return super().start(*self.shell(f"exec env {command}"), log=log)

    def run(self, script):
        self.require_running()
        return super().run(*self.shell(script), check=False, stderr=subprocess.PIPE, timeout=TIMEOUT)

    def get(self, url):
        """The body of a successful answer, or an empty text."""
        return self.run(f'curl --silent --fail -H "X-Consul-Token: $CONSUL_HTTP_TOKEN" {shlex.quote(url)}').stdout

    def api(self, path):
        return json.loads(self.get(f"http://127.0.0.1:8500/v1/{path}") or "null")

    def paste(self, examples):
        """Runs examples in one shell, without a pause. Returns the output of each, and the first mistake if there is one."""
        done = self.run("".join(f"{example.command}\nprintf '\\0'\n" for example in examples) + "wait")
        *outputs, rest = done.stdout.split("\0")
        for example, output in zip(examples, outputs, strict=False):
            if not example.accepts(output):
                return outputs, f"{example.command}\n  must print: {example.prints}\n  has printed: {output}"
        if len(outputs) < len(examples):
            return outputs, f"{examples[len(outputs)].command}\n  has failed: {rest}{done.stderr[-1000:]}"
        return outputs, None

    def check(self, examples, may_repeat=lambda seconds: False):
        """Returns the outputs of examples that work. `may_repeat` gets the duration of an attempt that has failed."""
        end = time.monotonic() + TIMEOUT
        while True:
            began = time.monotonic()
            outputs, mistake = self.paste(examples)
            if mistake is None:
                return outputs
            if not may_repeat(time.monotonic() - began) or time.monotonic() > end:
                raise AssertionError(f"on {self.name}: {mistake}")
            time.sleep(0.5)


def start_cluster() -> tuple[list[Host], list[str], list[str]]:
    """Starts three servers and a client agent as the README says. Returns them, their commands, and the join tokens."""
    (init,), create, (join,), _ = blocks(sections("README.md")["Run a cluster"])
    hosts = [Host(f"host{number}", f"10.0.0.{number}") for number in (1, 2, 3, 4)]
    hosts[0].start(init.command)
    admin_env = hosts[0].disk / "quorate/admin.env"
    wait_until("admin.env", admin_env.exists)
    _, for_servers, for_clients = (output.strip() for output in hosts[0].check(create))
    starts = [init.command, *(join.command.replace("=TOKEN", f"={token}") for token in (for_servers, for_servers, for_clients))]
    for host, command in zip(hosts[1:], starts[1:], strict=True):
        host.start(command)
    for host in hosts:
        host.profile = admin_env.read_text()
    wait_for_nodes(hosts)
    return hosts, starts, [for_servers, for_clients]


def wait_for_nodes(hosts: list[Host]) -> None:
    """Each host sees all of them as healthy, and its DNS finds the last."""
    for host in hosts:
        wait_until(f"all nodes at {host.name}", lambda host=host: len(host.api("health/state/passing") or []) == 4)
        lookup = Example(f"dig @127.0.0.1 -p 8600 +short {hosts[-1].name}.node.consul", hosts[-1].address)
        host.check([lookup], may_repeat=lambda _: True)


def install(packages: dict[str, str]) -> None:
    """Installs those of these programs and of PACKAGES that are missing, or exits with 2."""
    if missing := [package for tool, package in (PACKAGES | packages).items() if not shutil.which(tool)]:
        command = f"apt-get update -qq && apt-get install -qq --no-install-recommends {' '.join(missing)}"
        if subprocess.run(command, shell=True, env={**os.environ, "DEBIAN_FRONTEND": "noninteractive"}).returncode:
            print(f"Cannot install {', '.join(missing)}.", file=sys.stderr)
            sys.exit(2)


def isolate(environment: dict[str, str]) -> int:
    """No proxy, token or address of the caller reaches the examples. Returns the exit status."""
    # So that the agents keep their timeouts on a busy machine.
    with contextlib.suppress(PermissionError):
        os.nice(-10)
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
    with tempfile.TemporaryDirectory() as directory:
        own = {"PATH": f"{directory}/bin:{os.environ['PATH']}", "HOME": directory, "LANG": "C.UTF-8"}
        return harness.run_isolated(*sys.argv[1:], cwd=directory, env=own | environment).returncode


def run_inside(test: Callable[[], None]) -> int:
    """Prepares the namespaces, and runs the test. If it fails, shows the end of each log. Returns the exit status."""
    # A mount and not a link, because the hosts hide /var/lib, where the program can be.
    Path("bin").mkdir()
    Path("bin/quorate").touch()
    subprocess.run(["mount", "--bind", os.environ["QUORATE"], "bin/quorate"], check=True)
    subprocess.run(["mount", "-t", "tmpfs", "hosts", "/run"], check=True)
    harness.make_networks("shared")
    try:
        test()
    except (AssertionError, TimeoutError, subprocess.TimeoutExpired) as failure:
        for log in sorted(Path().rglob("*.log")):
            print(f"--- {log}", *log.read_text().splitlines()[-10:], sep="\n", file=sys.stderr)
        print(f"\nFAILED: {failure}", file=sys.stderr)
        return 1
    return 0
