"""Tries the Windows program under wine, as a user would.

`.ci/platforms` runs this in its own namespaces for the network and for processes, with QUORATE naming quorate.exe and
WINEPREFIX a new directory. Arguments select tests, as for unittest.
"""

import base64
import os
import signal
import subprocess
import tempfile
import time
import unittest
from pathlib import Path

from harness import call, run, spawn, wait_until

PROGRAM = Path(os.environ["QUORATE"])
HANG = 90
# A child that runs until it is stopped. Its prefix shows in the list of processes.
WAITS = "watch -type=events -prefix="


def windows(path):
    return "Z:" + str(path).replace("/", "\\")


def http(path, body=None, port=8500):
    return call("GET" if body is None else "PUT", f"http://127.0.0.1:{port}/v1/{path}", body, timeout=HANG)


def value(key):
    return base64.b64decode(http(f"kv/{key}")[0]["Value"])


def wine(*words, given=b""):
    """Files and no pipes, because the processes of wine itself would keep a pipe open."""
    with tempfile.TemporaryFile() as out:
        code = subprocess.run(["wine", *words], input=given, stdout=out, stderr=out, timeout=HANG).returncode
        out.seek(0)
        return code, out.read().decode(errors="replace")


def processes(*start):
    """The processes of quorate.exe whose arguments begin with these."""
    found = []
    for entry in Path("/proc").glob("[0-9]*"):
        try:
            program, *args = (entry / "cmdline").read_text().split("\0")
        except OSError:
            continue
        if program.endswith("quorate.exe") and args[: len(start)] == list(start):
            found.append(int(entry.name))
    return found


def waiter(key):
    return processes(*(WAITS + key).split())


def dig(*words):
    return run("dig", "@127.0.0.1", "-p", "8600", "+short", *words).split()


class Windows(unittest.TestCase):
    def setUp(self):
        self.dir = Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.data = self.dir / "data"
        self.durable = ["-server", "-bootstrap", "-bind=127.0.0.1", "-node=w", f"-data-dir={windows(self.data)}"]

    def start(self, *args):
        """Returns the process. Its `said` returns the output so far."""
        handle, log = tempfile.mkstemp(dir=self.dir)
        os.close(handle)
        process = spawn(log, "wine", PROGRAM, *args)
        process.said = Path(log).read_text
        self.addCleanup(lambda: (process.kill(), process.wait(), print(process.said())))
        return process

    def agent(self, *args):
        process = self.start("agent", *args)
        wait_until("a leader", lambda: self.assertIsNone(process.poll()) or http("status/leader"))
        return process

    def quorate(self, *args, given=b"", code=0):
        exited, said = wine(PROGRAM, *args, given=given)
        self.assertEqual(exited, code, said)
        return said

    def check(self, name, **definition):
        http("agent/check/register", {"Name": name, "Interval": "1s", **definition})
        return wait_until("its result", lambda: (seen := http("agent/checks")[name])["Output"] and seen)

    def holder(self, key, *flags):
        """A `quorate lock` whose shell runs a child, and the process of its supervisor."""
        process = self.start("lock", "-verbose", *flags, "job", f"{windows(PROGRAM)} {WAITS}{key}")
        wait_until("the child", lambda: waiter(key))
        (supervisor,) = processes("lock-supervisor")
        time.sleep(1)
        self.assertTrue(waiter(key), "it does not end by itself")
        return process, supervisor

    def test_a_server_that_is_killed_keeps_every_write(self):
        for life in range(3):
            server = self.agent(*self.durable)
            for number in range(20):
                self.assertTrue(http(f"kv/{life}/{number}", f"{life}.{number}".encode()))
            if life == 1:
                self.quorate("snapshot", "save", windows(self.dir / "backup"))
                self.quorate("snapshot", "restore", windows(self.dir / "backup"))
            server.kill()
            server.wait()
        self.agent(*self.durable)
        for life in range(3):
            self.assertEqual([value(f"{life}/{n}") for n in range(20)], [f"{life}.{n}".encode() for n in range(20)])
        self.assertEqual(self.quorate("kv", "get", "2/19").strip(), "2.19")

    def test_ctrl_c_stops_a_server_which_then_loads_its_checkpoint(self):
        server = self.agent(*self.durable, '-hcl=raft_snapshot_interval="1s"')
        self.quorate("kv", "put", "key", "-", given=b"a\r\nb\n")
        wait_until("a checkpoint", (self.data / "raft/checkpoint/1").exists)
        server.send_signal(signal.SIGINT)
        self.assertEqual(server.wait(HANG), 1)
        self.assertRegex(server.said(), "(?s)interrupt.*stopped")
        self.agent(*self.durable)
        self.assertEqual(value("key"), b"a\r\nb\n")

    def test_a_directory_and_a_port_belong_to_one_server(self):
        self.agent(*self.durable)
        ports = ["-dns-port=0", "-server-port=0", "-serf-lan-port=0"]
        self.assertIn("another quorate process", self.quorate("agent", *self.durable, *ports, "-http-port=0", code=1))
        self.assertIn("8500", self.quorate("agent", "-dev", *ports, code=1))

    def test_other_users_cannot_read_the_data(self):
        # wine shows the rights of "Everyone" as those of other users.
        self.data.mkdir()
        self.data.chmod(0o755)
        server = self.agent(*self.durable)
        self.assertIn("other users of this machine could read", server.said())
        self.quorate("snapshot", "save", windows(self.dir / "backup"))
        for path in [self.data, self.data / "raft", *self.data.glob("raft/wal/*"), self.dir / "backup"]:
            self.assertEqual(path.stat().st_mode & 0o007, 0, path)
        server.kill()
        server.wait()
        self.assertNotIn("other users", self.agent(*self.durable).said())

    def test_a_service_with_a_script_check_is_found_by_dns(self):
        self.agent("-dev", "-enable-script-checks")
        check = {"Args": ["cmd", "/c", "echo fine"], "Interval": "1s"}
        http("agent/service/register", {"Name": "web", "Address": "127.0.0.7", "Port": 80, "Check": check})
        wait_until("the check to pass", lambda: http("health/service/web?passing"))
        self.assertEqual(dig("web.service.consul"), ["127.0.0.7"])
        self.assertEqual(dig("+tcp", "web.service.consul", "SRV")[2], "80")
        seen = self.check("warns", Args=["cmd", "/c", "echo out& echo err>&2& exit 1"])
        self.assertEqual((seen["Status"], seen["Output"].split()), ("warning", ["out", "err"]))

    def test_a_check_that_takes_too_long_is_killed_with_its_children(self):
        self.agent("-dev", "-enable-script-checks")
        line = f"{windows(PROGRAM)} {WAITS}slow"
        http("agent/check/register", {"Name": "slow", "Args": ["cmd", "/c", line], "Interval": "1s", "Timeout": "5s"})
        first = wait_until("the child of the check", lambda: waiter("slow"))[0]
        wait_until("its end", lambda: first not in waiter("slow"))
        wait_until("the result", lambda: "Timed out" in http("agent/checks")["slow"]["Output"])

    def test_a_client_agent_joins_and_its_death_is_noticed(self):
        self.agent(*self.durable)
        ports = ["-http-port=8510", "-dns-port=0", "-serf-lan-port=8311", "-retry-join=127.0.0.1:8301"]
        client = self.start("agent", "-node=c", "-bind=127.0.0.1", f"-data-dir={windows(self.dir / 'c')}", *ports)
        wait_until("a write by the client agent", lambda: http("kv/key", b"by c", port=8510))
        self.assertEqual(value("key"), b"by c")
        wait_until("it to be in the catalog", lambda: http("health/node/c"))
        client.kill()
        wait_until("it to have failed", lambda: http("health/node/c")[0]["Status"] == "critical")

    def test_exec_and_watch_use_the_shell_and_what_windows_lacks_is_named(self):
        agent = self.agent("-dev", "-node=w", "-syslog", "-hcl=disable_remote_exec=false")
        self.assertIn("Windows has no syslog: set log_file", agent.said())
        self.assertIn('w: "a b" Windows_NT', self.quorate("exec", 'echo "a b" %OS%'))
        http("kv/key", b"x")
        watch = self.start("watch", "-type=key", "-key=key", "echo index %CONSUL_INDEX%")
        wait_until("the handler", lambda: f"index {http('kv/key')[0]['ModifyIndex']}" in watch.said())
        self.assertIn("no Unix sockets on Windows", self.quorate("members", "-http-addr=unix:///a.sock", code=1))

    def test_the_host_is_described(self):
        self.agent("-dev")
        host = http("agent/host")
        self.assertEqual(host["Host"]["os"], "windows")
        self.assertTrue(host["Memory"]["total"] and host["CPU"] and host["Host"]["hostname"], host)

    def test_lock_gives_its_child_the_fence_and_the_input_and_reports_its_failure(self):
        self.agent("-dev")
        self.assertRegex(self.quorate("lock", "job", 'echo "fence" %QUORATE_LOCK_FENCE%'), r'^"fence" \d+\s*$')
        self.quorate("lock", "-child-exit-code", "job", "exit 3", code=2)
        put = [windows(PROGRAM), "kv", "put", "key", "-"]
        self.quorate("lock", "-shell=false", "-pass-stdin", "job", *put, given=b"input")
        self.assertEqual(value("key"), b"input")
        self.assertIn("Cannot run CHILD", self.quorate("lock", "-shell=false", "job", "no-such-program", code=1))

    def test_lock_stops_its_child_at_ctrl_c_and_frees_the_lock(self):
        self.agent("-dev")
        holder, _ = self.holder("a")
        self.assertIn("Did not get the lock", self.quorate("lock", "-timeout=1s", "job", "echo b", code=1))
        holder.send_signal(signal.SIGINT)
        holder.wait(HANG)
        self.assertIn("Released", holder.said())
        self.assertEqual(waiter("a"), [])

    def test_lock_stops_its_child_before_the_lock_passes_on_whatever_fails(self):
        self.agent("-dev")
        kill, stop = signal.SIGKILL, signal.SIGSTOP
        for to_command, to_supervisor in [(kill, 0), (stop, 0), (0, kill), (stop, kill), (kill, kill)]:
            with self.subTest(command=to_command, supervisor=to_supervisor):
                holder, supervisor = self.holder("a")
                holder.send_signal(to_command)
                os.kill(supervisor, to_supervisor)
                wait_until("the lock to be free", lambda: not http("session/list"))
                self.assertEqual(waiter("a"), [])
                holder.kill()
                wait_until("the supervisor to end", lambda: not processes("lock-supervisor"))

    def test_lock_outlives_its_first_lease_and_kills_a_supervisor_that_hangs(self):
        self.agent("-dev")
        holder, supervisor = self.holder("a", "-ttl=10s")
        time.sleep(11)
        self.assertTrue(waiter("a"), "renewals reach the supervisor")
        os.kill(supervisor, signal.SIGSTOP)
        holder.send_signal(signal.SIGINT)
        holder.wait(HANG)
        self.assertIn("does not respond", holder.said())
        self.assertEqual(waiter("a"), [])

    def test_it_runs_as_a_service(self):
        log = self.dir / "service.log"
        line = " ".join([windows(PROGRAM), "agent", *self.durable, f"-log-file={windows(log)}"])
        self.assertEqual(wine("sc", "create", "quorate", "binPath=", line)[0], 0)
        self.addCleanup(wine, "sc", "delete", "quorate")
        self.addCleanup(lambda: [os.kill(left, signal.SIGKILL) for left in processes("agent")])
        self.assertEqual(wine("net", "start", "quorate")[0], 0)
        wait_until("a write", lambda: http("kv/key", b"x"))
        self.assertEqual(wine("net", "stop", "quorate")[0], 0)
        wait_until("its end", lambda: not processes("agent"))
        self.assertRegex("".join(file.read_text() for file in self.dir.glob("service*.log")), "(?s)terminate.*stopped")
        self.assertEqual(wine("net", "start", "quorate")[0], 0)
        self.assertEqual(wait_until("a read", lambda: value("key")), b"x")


if __name__ == "__main__":
    unittest.main(verbosity=2, buffer=True)
