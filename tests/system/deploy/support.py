"""What all tests share: a system that they may change, commands, and requests.

`run` starts each test in its own namespaces, so its mounts and its processes end with it.
"""

import json
import os
import shutil
import sys
from pathlib import Path

from harness import run, send, spawn, wait_until

ROOT = Path(__file__).resolve().parents[3]
LOGS = Path(os.environ["LOGS"])
FILES = Path("/run/test")


def start(name, *command, **options):
    return spawn(LOGS / f"{name}.log", *command, **options)


def child_of(process):
    return int(wait_until("a child process", lambda: run("pgrep", "-P", process.pid, check=False).stdout))


def isolate():
    """From now on, changes of /etc, /usr and /var go to memory, and no daemon of the machine can be reached."""
    if os.getpid() != 1:
        sys.exit("Start this test with tests/run deploy.")
    run("ip", "link", "set", "lo", "up")
    run("mount", "-t", "tmpfs", "-o", "mode=755", "test", "/run")
    for name in ("etc", "usr", "var"):
        upper, work = FILES / name / "upper", FILES / name / "work"
        upper.mkdir(parents=True)
        work.mkdir()
        run("mount", "-t", "overlay", "-o", f"lowerdir=/{name},upperdir={upper},workdir={work}", "test", f"/{name}")
    for name, text in (("resolv.conf", "nameserver 127.0.0.1\n"), ("hosts", "127.0.0.1 localhost\n")):
        Path("/etc", name).unlink(missing_ok=True)
        Path("/etc", name).write_text(text)
    for name in [name for name in os.environ if name.startswith(("CONSUL_", "KUBE")) or name.lower().endswith("_proxy")]:
        del os.environ[name]
    os.chdir(FILES)


def install_program():
    shutil.copy(os.environ["QUORATE"], "/usr/local/bin/quorate")
    os.environ["PATH"] = f"/usr/local/bin:{os.environ['PATH']}"


def as_user(user):
    """The beginning of a command without any rights of root."""
    return ["setpriv", f"--reuid={user}", f"--regid={user}", "--clear-groups", "--no-new-privs", "--bounding-set=-all"]


def confined(mounts):
    """The beginning of a command that can write only to `mounts`, a map from places to their directories."""
    binds = [f"mkdir -p {place} && mount --bind {directory} {place}" for place, directory in mounts.items()]
    closed = [f"mount -o remount,bind,ro {place}" for place in ("/", "/etc", "/usr", "/var", "/run")]
    return ["unshare", "--mount", "sh", "-c", " && ".join([*binds, *closed, 'exec "$@"']), "sh"]


def request(url, method="GET", body=None, timeout=20):
    """The text of an answer, or None if the request fails."""
    try:
        return send(method, url, body and body.encode(), timeout=timeout)[0].decode()
    except OSError:
        return None


def get(url):
    return json.loads(request(url) or "null")
