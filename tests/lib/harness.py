"""Processes, requests and waiting, and the hosts, agents and clusters of the scripts that test real programs.

`tests/run` puts this directory on PYTHONPATH. The module needs only Python's standard library.
"""

import http.client
import itertools
import json
import os
import signal
import subprocess
import sys
import time
import urllib.error
import urllib.request
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path
from typing import Any, Self, TypeVar

T = TypeVar("T")
Headers = Mapping[str, str] | None

# Set by `tests/run programs quick`. A test then leaves out its slow parts, and those that need a quiet machine.
QUICK = bool(os.environ.get("QUICK"))
# Whether `run_isolated` has started this script.
IS_ISOLATED = "QUORATE_TEST_ISOLATED" in os.environ
# The defaults of a host's directories. The files are in memory, and are lost at the end of the test.
FILES, LOGS = "/run/hosts", os.environ.get("LOGS", ".")
# Hosts reach each other on `shared`. On `test`, the test can reach a host that is unplugged.
NETWORKS = {"shared": "10.1.0", "test": "10.2.0"}
SHELL = ("bash", "-euo", "pipefail", "-c")

# No proxy of the environment applies to the addresses of a test.
OPENER = urllib.request.build_opener(urllib.request.ProxyHandler({}))


def run(*command: object, check: bool = True, timeout: float = 900, **options: Any) -> Any:
    """Returns what a command has printed. With `check=False`, returns the whole result."""
    defaults: dict[str, Any] = {"stdout": subprocess.PIPE, "stderr": subprocess.PIPE, "text": True}
    done = subprocess.run([str(word) for word in command], timeout=timeout, **defaults | options)
    if not check:
        return done
    assert done.returncode == 0, f"{command} ended with {done.returncode}:\n{done.stdout}{done.stderr or ''}"
    return done.stdout


def spawn(log: str | Path, *command: object, **options: Any) -> subprocess.Popen[bytes]:
    """Starts a command that appends its output to the file `log`, and returns its process."""
    with open(log, "ab") as file:
        words = [str(word) for word in command]
        return subprocess.Popen(words, stdin=subprocess.DEVNULL, stdout=file, stderr=file, **options)


def run_isolated(*arguments: str, env: Mapping[str, str] | None = None, **options: Any) -> subprocess.CompletedProcess[Any]:
    """Runs this script again, with only a loopback network. Its mounts and processes end with it.

    No proxy, token or address of the caller's environment reaches it."""
    kept = {name: os.environ[name] for name in ("PATH", "PYTHONPATH", "QUORATE")} | {"QUORATE_TEST_ISOLATED": "1"}
    user = ["--map-root-user"] if os.geteuid() else []
    # The shell stays process 1, and collects the processes whose parents have ended.
    unshare = ["unshare", *user, "--net", "--pid", "--mount-proc", "--kill-child", "sh", "-c", 'ip link set lo up && "$@"; exit $?']
    command = [*unshare, "sh", sys.executable, "-B", os.path.abspath(sys.argv[0]), *arguments]
    return subprocess.run(command, env={**kept, **(env or {})}, stdin=subprocess.DEVNULL, **options)


def send(method: str, url: str, body: object = None, headers: Headers = None, timeout: float = 60) -> tuple[bytes, Any]:
    """Returns the body and the headers of the response. A body that is not bytes is sent as JSON.

    Every failure is an OSError. If the response reports one, it is an HTTPError with the response's text."""
    data = body if body is None or isinstance(body, bytes) else json.dumps(body).encode()
    try:
        try:
            with OPENER.open(urllib.request.Request(url, data, dict(headers or {}), method=method), timeout=timeout) as response:
                return response.read(), response.headers
        except urllib.error.HTTPError as error:
            error.msg = f"{method} {url}: {error.read().decode(errors='replace')}"
            raise
    except http.client.HTTPException as error:
        raise OSError(f"{method} {url}: {error!r}") from error


def call(method: str, url: str, body: object = None, headers: Headers = None, timeout: float = 60) -> Any:
    """Like `send`, but returns the decoded JSON of the response."""
    return json.loads(send(method, url, body, headers, timeout)[0] or "null")


def wait_until(what: str, ready: Callable[[], T | None], seconds: float = 240, pause: float = 0.1) -> T:
    """Waits until `ready()` is true, and returns its value. An OSError, such as a failed request, counts as false.

    The limit only reports a test that hangs."""
    end = time.monotonic() + seconds
    last: object = None
    while time.monotonic() < end:
        try:
            if value := ready():
                return value
            last = value
        except OSError as error:
            last = error
        time.sleep(pause)
    raise TimeoutError(f"waited {seconds} s for {what}, and last got: {last}")


def ip(arguments: str) -> None:
    run("ip", *arguments.split())


def make_networks(*names: str) -> None:
    """Makes these NETWORKS, or all. The test has the first address of each."""
    ip("link set lo up")
    for name in names or NETWORKS:
        ip(f"link add {name} type bridge")
        ip(f"addr add {NETWORKS[name]}.1/24 dev {name}")
        ip(f"link set {name} up")


class Host:
    """An address, a directory and programs. With `networks`, it is a network namespace with a cable to each of them.
    Without, it is a loopback address.

    `shared` is the address for other hosts, and `address` the one for the test. `program` is the last one started.
    A command is a list of words, or one line for the shell.
    """

    numbers = itertools.count(1)

    def __init__(self, name: str, address: str = "", networks: Sequence[str] = (), files: str = "", logs: str = LOGS) -> None:
        self.name, self.networks, self.number = name, networks, next(Host.numbers)
        self.files, self.log_directory = os.path.abspath(files or f"{FILES}/{name}"), os.path.abspath(logs)
        own = [f"{NETWORKS[network]}.{self.number + 1}" for network in networks] or [f"127.0.1.{self.number}"]
        own[0] = address or own[0]
        self.shared, self.address = own[0], own[-1]
        self.environment: dict[str, str] = {}
        self.programs: dict[subprocess.Popen[bytes], str] = {}
        self.logs: dict[str, None] = {}
        os.makedirs(self.files)
        if networks:
            ip(f"netns add {name}")
            ip(f"-n {name} link set lo up")
        for index, network in enumerate(networks):
            ip(f"link add {network}{self.number} type veth peer name eth{index} netns {name}")
            ip(f"link set {network}{self.number} master {network} up")
            ip(f"-n {name} addr add {own[index]}/24 dev eth{index}")
            ip(f"-n {name} link set eth{index} up")

    def unplug(self) -> None:
        """Cuts the host off from the others. Its programs get no error for their lost packets."""
        ip(f"link set shared{self.number} nomaster")

    def plug(self) -> None:
        ip(f"link set shared{self.number} master shared")

    def write(self, name: str, content: object) -> None:
        """Writes a text, or anything else as JSON."""
        file = Path(self.files, name)
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_text(content if isinstance(content, str) else json.dumps(content))

    def enter(self) -> list[str]:
        """The beginning of every command of this host."""
        return ["ip", "netns", "exec", self.name] if self.networks else []

    def start(self, *command: object, log: str = "") -> subprocess.Popen[bytes]:
        """Starts a program. Its log has its name, unless `log` gives another."""
        words = command if len(command) > 1 else (*SHELL, f"exec {command[0]}")
        file = self.log(log or os.path.basename(str(command[0]).split()[0]))
        self.program = spawn(file, *self.enter(), *words, cwd=self.files, env=os.environ | self.environment)
        self.programs[self.program], self.logs[file] = file, None
        return self.program

    def run(self, *command: object, **options: Any) -> Any:
        """Like the function `run`. What it returns includes the errors, unless `stderr` says otherwise."""
        words = command if len(command) > 1 else (*SHELL, *command)
        defaults: dict[str, Any] = {"timeout": 240, "stdin": subprocess.DEVNULL, "stderr": subprocess.STDOUT}
        return run(*self.enter(), *words, cwd=self.files, env=os.environ | self.environment, **defaults | options)

    def request(self, method: str, port: int, path: str, value: object = None, headers: Headers = None) -> tuple[Any, Any]:
        """The JSON response of a program on this host, and its headers."""
        body, headers = send(method, f"http://{self.address}:{port}{path}", value, headers)
        return json.loads(body or "null"), headers

    def log(self, name: str) -> str:
        return f"{self.log_directory}/{self.name}-{name}.log"

    def said(self) -> str:
        """The logs of all its programs."""
        return "".join(Path(file).read_text(errors="replace") for file in list(self.logs))

    def require_running(self) -> None:
        """Fails if a program has ended since the last `stop`."""
        for program, file in self.programs.items():
            log = "" if program.poll() is None else Path(file).read_text(errors="replace")[-2000:]
            assert program.returncode is None, f"a program of {self.name} has ended with {program.returncode}:\n{log}"

    def stop(self) -> None:
        while self.programs:
            program, _ = self.programs.popitem()
            program.kill()
            program.wait()


class Agent:
    """An agent of quorate, or of Consul if that is `program`. It joins `servers`, and is a server if its host is one of them.

    Its settings are in the host's `consul.d/agent.json`. Its requests and commands have the host's CONSUL_HTTP_TOKEN.
    """

    def __init__(self, host: Host, servers: Sequence[Host] = (), *flags: str, program: str = "", **settings: Any) -> None:
        self.host, self.name, self.program = host, host.name, program or os.environ["QUORATE"]
        self.command = [self.program, "agent", "-config-dir=consul.d", *flags]
        common = {
            "node_name": host.name,
            "data_dir": f"{host.files}/data",
            "bind_addr": host.shared,
            "client_addr": "0.0.0.0" if host.networks else host.address,
            "retry_join": [server.shared for server in servers if server is not host],
            "disable_update_check": True,
        }
        role = {"server": True, "bootstrap_expect": len(servers)} if host in servers else {}
        # Only the test's hosts reach these networks.
        is_open = "acl" in settings and "encrypt" not in settings
        host.write("consul.d/agent.json", common | role | ({"require_auth": False} if is_open else {}) | settings)

    def start(self) -> Self:
        self.process = self.host.start(*self.command, log="agent")
        return self

    def wait_for_leader(self) -> str:
        """Returns the leader's address."""
        return str(wait_until(f"a leader at {self.name}", lambda: self.request("GET", "/v1/status/leader"))).partition(":")[0]

    def request(self, method: str, path: str, value: object = None) -> Any:
        token = self.host.environment.get("CONSUL_HTTP_TOKEN", "")
        return self.host.request(method, 8500, path, value, {"X-Consul-Token": token})[0]

    def run(self, *words: str, token: str = "") -> Any:
        """The whole result of a command of the program, such as `kv get`."""
        own = [f"CONSUL_HTTP_ADDR={self.host.address}:8500", *([f"CONSUL_HTTP_TOKEN={token}"] if token else [])]
        return self.host.run("env", *own, self.program, *words, check=False, stderr=subprocess.PIPE)

    def stop(self, how: signal.Signals = signal.SIGKILL) -> int:
        """Returns the exit status. `start` restarts the agent."""
        self.host.programs.pop(self.process, None)
        self.process.send_signal(how)
        return self.process.wait(60)

    def log(self) -> str:
        return Path(self.host.log("agent")).read_text(errors="replace")


class Cluster:
    """Starts a server on each host, with the arguments of `Agent`. In a `with` block, all programs of its hosts end with it."""

    def __init__(self, servers: Sequence[Host], *flags: str, **settings: Any) -> None:
        self.servers = servers
        self.agents = [Agent(server, servers, *flags, **settings).start() for server in servers]

    def add(self, host: Host, *flags: str, **settings: Any) -> Agent:
        """Starts a client agent."""
        self.agents.append(Agent(host, self.servers, *flags, **settings).start())
        return self.agents[-1]

    def wait_for_leader(self) -> Agent:
        """Waits until every agent knows a leader, and returns that of the last one."""
        *_, address = (agent.wait_for_leader() for agent in self.agents)
        return next(agent for agent in self.agents if agent.host.shared == address)

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        for agent in self.agents:
            agent.host.stop()
