"""A network namespace with only loopback. No port is taken there, and no server can reach another machine."""

import os
import resource
import subprocess
import sys
from typing import NoReturn

# Names the namespace in which the command was started.
OUTER = "QUORATE_COMPARE_OUTER_NAMESPACE"


def current() -> str:
    return os.readlink("/proc/self/ns/net")


def entered() -> bool:
    return os.environ.get(OUTER, current()) != current()


def enter() -> NoReturn:
    """Starts this command again, in a new namespace."""
    as_root = [] if os.geteuid() == 0 else ["--map-root-user"]
    command = ["unshare", "--net", *as_root, sys.executable, *sys.orig_argv[1:]]
    os.execvpe("unshare", command, {**os.environ, OUTER: current()})


def set_up() -> None:
    subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
    # Each watcher is a connection. The servers and the generator inherit this limit.
    _, most = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (most, most))
