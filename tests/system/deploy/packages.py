"""The files of a release are installed, used, upgraded and removed.

systemd does not run here. The test starts the command of the unit itself, as the unit's user and with its writable
directories, and compares the system calls with those that the unit allows.

Packages: bind9-dnsutils binutils curl dpkg-dev etcd-client lintian man-db rpm strace systemd zookeeper
"""

import os
import re
import shutil
import signal
import socket
from pathlib import Path

from harness import run, wait_until
from support import FILES, LOGS, as_user, child_of, confined, isolate, start
from tour import NOBODY, PORTS, dig, hide_repository, tour, tour_with_new_server, wait_for_node

CONFIG = Path("/etc/quorate.d/quorate.hcl")
DATA, BACKUPS = Path("/var/lib/quorate"), Path("/var/backups/quorate")
RELEASE, UPGRADE, CALLS = FILES / "release", FILES / "upgrade", FILES / "calls"
NOTIFY = FILES / "notify"


def one(directory, pattern):
    (found,) = directory.glob(pattern)
    return found


def choose(text, *titles):
    """Removes the `#` from the paragraphs of the configuration that begin with these words."""
    paragraphs = text.split("\n\n")
    for title in titles:
        (place,) = (place for place, paragraph in enumerate(paragraphs) if paragraph.startswith(title))
        paragraphs[place] = re.sub(r"^#(?! \w)", "", paragraphs[place], flags=re.MULTILINE)
    return "\n\n".join(paragraphs)


def system_calls(group):
    names = [line.strip() for line in run("systemd-analyze", "syscall-filter", group).splitlines()[1:]]
    return {call for name in names if name and name[0] != "#" for call in (system_calls(name) if name[0] == "@" else [name])}


class Service:
    """The agent, as the unit describes it."""

    def __init__(self, path):
        self.unit = unit = dict(re.findall(r"^(\w+)=(.*)$", path.read_text(), re.MULTILINE))
        self.reloads = re.findall(r"^ExecReload=(.*)$", path.read_text(), re.MULTILINE)
        assert unit["Type"] == "notify"
        writable = [f"/var/lib/{unit['StateDirectory']}", unit["ReadWritePaths"].lstrip("-")]
        self.trace = FILES / "trace"
        with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as notify:
            NOTIFY.unlink(missing_ok=True)
            notify.bind(str(NOTIFY))
            NOTIFY.chmod(0o777)
            notify.settimeout(240)
            command = [*confined({place: place for place in writable}), *as_user(unit["User"]), *unit["ExecStart"].split()]
            self.strace = start("service", "strace", "-f", "-o", self.trace, *command, env={**os.environ, "NOTIFY_SOCKET": str(NOTIFY)})
            while b"READY=1" not in notify.recv(4096):
                pass
        self.pid = child_of(self.strace)

    def reload(self):
        """Whether systemd would call it a success."""
        codes = [run("sh", "-c", command, env={"MAINPID": str(self.pid)}, check=False).returncode for command in self.reloads]
        return all(str(code) in ("0", self.unit["SuccessExitStatus"]) for code in codes)

    def stop(self):
        os.kill(self.pid, signal.SIGTERM)
        assert str(self.strace.wait()) == self.unit["SuccessExitStatus"]
        trace = self.trace.read_text().split(f'execve("{self.unit["ExecStart"].split()[0]}"', 1)[1]
        calls, families = set(re.findall(r"^\d+ +(\w+)\(", trace, re.MULTILINE)), set(re.findall(r"socket\((\w+)", trace))
        assert "fdatasync" in calls and "AF_INET" in families
        forbidden = calls - system_calls(self.unit["SystemCallFilter"])
        forbidden |= families - set(self.unit["RestrictAddressFamilies"].split())
        assert not forbidden, f"the unit forbids {forbidden}"


def mock_systemd():
    """The scripts of the packages find a systemd that only records their commands."""
    Path("/run/systemd/system").mkdir(parents=True)
    for name in ("systemctl", "deb-systemd-invoke"):
        Path("/usr/bin", name).write_text(f'#!/bin/sh\necho "$*" >>{CALLS}\n')


def asked_of_systemd():
    calls = [line for line in CALLS.read_text().splitlines() if "quorate" in line]
    CALLS.write_text("")
    return calls


def verify(unit):
    verified = run("systemd-analyze", "verify", unit, check=False)
    assert (verified.returncode, verified.stdout + verified.stderr) == (0, ""), verified


def check_archive():
    run("tar", "-xf", one(RELEASE, "*.tar.gz"), "-C", "/usr/local", "--strip-components=1", "--no-overwrite-dir")
    assert ".symtab" not in run("readelf", "--sections", "/usr/local/bin/quorate")
    licences = Path("/usr/local/share/doc/quorate/THIRD-PARTY-LICENSES.txt").read_text()
    assert all(f"\n{name} " in licences for name in ("openraft", "ring", "mimalloc", "preact"))
    assert "\nproptest " not in licences
    assert Path("/usr/local/share/doc/quorate/docs/internals/storage.md").is_file()
    assert "--append-filename" in run("man", "quorate-snapshot-save", env={**os.environ, "MANWIDTH": "200"})
    verify("/usr/local/lib/systemd/system/quorate.service")
    tour_with_new_server("/usr/local/bin/quorate")

    run("sh", "-c", "rm -r /usr/local/bin/quorate /usr/local/lib/systemd/system/quorate.service /usr/local/share/man/man1/quorate*")
    print("archive: the tour works")


def check_roles(unit: Path) -> None:
    """The first server runs within the limits of the unit, and each example is valid with its join tokens."""
    original = CONFIG.read_text()
    CONFIG.write_text(choose(original, "# Role: the first server") + 'bind_addr = "127.0.0.1"\n')
    service = Service(unit)
    text = original
    for placeholder, flag in (("SERVER_TOKEN", "-server"), ("CLIENT_TOKEN", "")):
        token = run("sh", "-c", f". {DATA}/admin.env && quorate join-token create {flag}")
        text = text.replace(placeholder, token.strip())
    wait_until("a backup", lambda: list(BACKUPS.glob("*.snap")))
    service.stop()
    run("find", DATA, BACKUPS, "-mindepth", "1", "-delete")
    CONFIG.write_text(original)
    titles = re.findall(r"^# (?:Role|Option).*", text, re.MULTILINE)
    assert len(titles) == 7, titles
    for title in titles:
        (FILES / "example.hcl").write_text(choose(text, *([title] if "Role" in title else ["# Role: the first", title])))
        run("quorate", "validate", FILES / "example.hcl")


def check_package(ending, install, remove, unit, stop):
    main = f"quorate[-_][0-9]*.{ending}"
    run(*install, one(RELEASE, main))
    verify(unit)
    assert not Path("/usr/bin/consul").exists()
    assert run(*NOBODY, "cat", CONFIG, check=False).returncode != 0, "others can read the configuration"
    early = run(*as_user("quorate"), "quorate", "agent", f"-config-dir={CONFIG.parent}", check=False)
    assert early.returncode == 1 and not any(DATA.iterdir()), f"a start without a role must leave nothing: {early}"
    check_roles(unit)
    CONFIG.write_text(mine := choose(CONFIG.read_text(), "# Role: the only server"))
    CONFIG.with_name("ports.hcl").write_text(PORTS)
    service = Service(unit)
    tour("/usr/bin/quorate")
    run("quorate", "kv", "put", "kept", "since the first version")
    wait_until("a backup", lambda: list(BACKUPS.glob("*.snap")))
    check = 'check { args = ["/bin/true"], interval = "1s" }'
    extra = CONFIG.with_name("db.hcl")
    extra.write_text("log_levle = 1")
    assert not service.reload()
    extra.write_text(f'enable_local_script_checks = true\nservice {{\nname = "db"\naddress = "10.3.2.1"\n{check}\n}}')
    assert service.reload()
    wait_until("the reloaded service to pass its check", lambda: dig("db.service.consul") == "10.3.2.1")
    extra.unlink()

    run(*install, one(UPGRADE, main))
    assert CONFIG.read_text() == mine and CONFIG.parent.group() == "quorate" and CONFIG.parent.stat().st_mode & 0o777 == 0o750
    assert asked_of_systemd() == [], "neither an installation nor an upgrade starts or stops the agent"
    service.stop()
    service = Service(unit)
    wait_for_node()
    run(*install, one(RELEASE, f"quorate-consul*.{ending}"))
    assert run(*NOBODY, "/usr/bin/consul", "kv", "get", "kept") == "since the first version\n"
    assert dig("web.service.consul") == "10.1.2.3"
    service.stop()

    run(*remove, "quorate-consul", "quorate")
    assert asked_of_systemd() == [stop]
    assert not any(os.path.lexists(path) for path in ("/usr/bin/quorate", "/usr/bin/consul", unit))
    assert (DATA / "node-id").owner() == "quorate" and list(BACKUPS.glob("*.snap"))
    run("rm", "-rf", DATA, BACKUPS, CONFIG.parent)
    run("userdel", "quorate")
    print(f"{ending}: the tour works; an upgrade keeps data and configuration, a removal the data")


isolate()
shutil.copytree(os.environ["PACKAGES"], RELEASE)
shutil.copytree(os.environ["UPGRADE"], UPGRADE)
hide_repository()
os.environ["PATH"] = "/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"
assert len(run("sha256sum", "--check", "SHA256SUMS", cwd=RELEASE).splitlines()) == 5
check_archive()

report = run(*NOBODY, "lintian", "--fail-on", "error", *RELEASE.glob("*.deb"), env={"PATH": os.environ["PATH"], "HOME": "/"})
(LOGS / "lintian.log").write_text(report)
print("lintian: no error; warnings:", ", ".join(sorted(set(re.findall(r"^W: \S+ (\S+)", report, re.MULTILINE)))) or "none")

mock_systemd()
# Images for containers often tell dpkg to leave out manual pages.
run("sh", "-c", "rm -f /etc/dpkg/dpkg.cfg.d/*")
dpkg = ["dpkg", "--no-triggers"]
check_package("deb", [*dpkg, "--install"], [*dpkg, "--purge"], Path("/lib/systemd/system/quorate.service"), "stop quorate.service")
# The database of rpm does not know the libraries of this system.
rpm = ["rpm", "--dbpath", FILES / "rpm", "--nodeps"]
unit = Path("/usr/lib/systemd/system/quorate.service")
check_package("rpm", [*rpm, "--upgrade"], [*rpm, "--erase"], unit, "disable --now quorate.service")
