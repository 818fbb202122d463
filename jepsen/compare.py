#!/usr/bin/env python3
"""Shows what happens to the writes of a lock's holder that stood still, in quorate, etcd and Consul.

    jepsen/compare.py quorate etcd consul   names or paths of programs; one is enough

Needs Linux and Python, and nothing else. Three servers of each program run on this machine, one program after the
other, with their default settings. Clients take a lock, read two numbers, and write them back incremented. One client
in three is stopped with SIGSTOP between reading and writing, and so it may write when somebody else has the lock. One
number is simply written. The other is written only if the client still has the lock, which the store checks in the same
transaction. An increment is lost if the store acknowledged it, but the number does not contain it in the end.
"""

import argparse
import base64
import functools
import multiprocessing
import os
import random
import signal
import statistics
import subprocess
import sys
import tempfile
import threading
import time
import urllib.error

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.realpath(__file__)), "../tests/lib"))
import harness

# Seconds. Consul allows no shorter TTL.
TTL = 10
# The longest time for which a client is stopped: more than two TTLs and Consul's usual lock-delay.
LONGEST_STOP = 60
# How long a client rests after an increment, and how long if it was stopped.
REST, LONG_REST = 3, 10
# Numbers under a lock of their own, for each kind of lock.
COUNTERS = 8
CLIENTS = 3
ADDRESSES = ["127.0.0.11", "127.0.0.12", "127.0.0.13"]

call = functools.partial(harness.call, timeout=15)


def base(text):
    return base64.b64encode(str(text).encode()).decode()


class Consul:
    """A session and a key that it acquires, as in Consul's guide to elections."""

    def __init__(self, server, delay):
        self.url, self.delay = f"http://{server}:8500/v1", delay

    def session(self):
        return call("PUT", f"{self.url}/session/create", {"TTL": f"{TTL}s", "LockDelay": f"{self.delay}s"})["ID"]

    def renew(self, session):
        return call("PUT", f"{self.url}/session/renew/{session}")

    def end(self, session):
        call("PUT", f"{self.url}/session/destroy/{session}")

    def lock(self, name, session):
        key = f"{self.url}/kv/{name}/lock"
        while not call("PUT", f"{key}?acquire={session}"):
            [entry] = call("GET", key)
            if "Session" in entry:
                call("GET", f"{key}?index={entry['ModifyIndex']}&wait=10s")
            else:
                # This is the lock-delay. Consul does not say how long it lasts.
                time.sleep(0.5)
        return session

    def unlock(self, name, session, _hold):
        call("PUT", f"{self.url}/kv/{name}/lock?release={session}")

    def read(self, key):
        try:
            return int(base64.b64decode(call("GET", f"{self.url}/kv/{key}")[0]["Value"]))
        except urllib.error.HTTPError as error:
            if error.code == 404:
                return 0
            raise

    def write(self, key, number):
        return call("PUT", f"{self.url}/kv/{key}", str(number).encode())

    def write_as_holder(self, name, session, key, number):
        check = {"Verb": "check-session", "Key": f"{name}/lock", "Session": session}
        write = {"Verb": "set", "Key": key, "Value": base(number)}
        return call("PUT", f"{self.url}/txn", [{"KV": check}, {"KV": write}])


class Quorate(Consul):
    """quorate's own lock: a queue on the servers, and a fence for each hold."""

    def __init__(self, server):
        super().__init__(server, 0)

    def session(self):
        body = {"TTL": f"{TTL}s", "LockDelay": "0s", "NodeChecks": []}
        return call("PUT", f"{self.url}/session/create?exact", body)["ID"]

    def lock(self, name, session):
        url = f"{self.url}/lock/{name}/lock?session={session}&wait={LONGEST_STOP}s"
        return call("PUT", url, timeout=2 * LONGEST_STOP)["Fence"]

    def unlock(self, name, session, fence):
        call("DELETE", f"{self.url}/lock/{name}/lock?session={session}&fence={fence}")

    def write_as_holder(self, name, fence, key, number):
        return call("PUT", f"{self.url}/kv/{key}?lock={name}/lock&fence={fence}", str(number).encode())


class Etcd:
    """etcd's lock service, which is `concurrency.Mutex` of its client in Go. Its answer names a key of the holder."""

    def __init__(self, server):
        self.url = f"http://{server}:2379/v3"

    def session(self):
        return call("POST", f"{self.url}/lease/grant", {"TTL": TTL})["ID"]

    def renew(self, session):
        return "TTL" in call("POST", f"{self.url}/lease/keepalive", {"ID": session})["result"]

    def end(self, session):
        call("POST", f"{self.url}/lease/revoke", {"ID": session})

    def lock(self, name, session):
        wanted = {"name": base(f"{name}/lock"), "lease": session}
        return call("POST", f"{self.url}/lock/lock", wanted, timeout=2 * LONGEST_STOP)["key"]

    def unlock(self, _name, _session, key):
        call("POST", f"{self.url}/lock/unlock", {"key": key})

    def read(self, key):
        found = call("POST", f"{self.url}/kv/range", {"key": base(key)}).get("kvs")
        return int(base64.b64decode(found[0]["value"])) if found else 0

    def write(self, key, number):
        call("POST", f"{self.url}/kv/put", {"key": base(key), "value": base(number)})

    def write_as_holder(self, _name, lock, key, number):
        # The key exists as long as the client has the lock.
        check = {"key": lock, "target": "CREATE", "result": "GREATER", "create_revision": 0}
        write = {"request_put": {"key": base(key), "value": base(number)}}
        return call("POST", f"{self.url}/kv/txn", {"compare": [check], "success": [write]}).get("succeeded", False)


CONSULS = {
    f"Consul's lock, lock-delay {delay} s": functools.partial(Consul, delay=delay) for delay in (15, 0)
}
LOCKS = {
    "quorate": {"its own lock": Quorate, **CONSULS},
    "etcd": {"its lock service": Etcd},
    "consul": CONSULS,
}


class Session:
    """A session that a thread renews, as in every client library. A stopped process renews nothing."""

    def __init__(self, store):
        self.store, self.id, self.over = store, store.session(), False
        threading.Thread(target=self.keep, daemon=True).start()

    def keep(self):
        while not self.over:
            time.sleep(TTL / 3)
            try:
                ended = not self.store.renew(self.id)
            except OSError as error:
                # After any other failure it tries again.
                ended = isinstance(error, urllib.error.HTTPError) and error.code == 404
            self.over = self.over or ended

    def end(self):
        """After a request without an answer, so that nobody waits for a lock that this client does not know of."""
        self.over = True
        try:
            self.store.end(self.id)
        except OSError:
            pass  # It ends by itself.


def stop(seconds):
    """Stops this process, with all its threads. Returns the process that has continued it."""
    again = f"sleep {seconds}; while kill -CONT {os.getpid()}; do sleep 1; done"
    waker = subprocess.Popen(["sh", "-c", again], stderr=subprocess.DEVNULL)
    os.kill(os.getpid(), signal.SIGSTOP)
    return waker


def outcome(write, *arguments):
    try:
        return "refused" if write(*arguments) is False else "written"
    except urllib.error.HTTPError as error:
        return "refused" if error.code == 409 else "unknown"
    except OSError:
        return "unknown"


def client(store, name, stops, until, log):
    """Increments the two numbers of a lock. `stops` draws how long the client is stopped, if it is."""
    signal.signal(signal.SIGINT, signal.SIG_IGN)  # The main process ends this one.

    def note(what, how):
        os.write(log, f"{time.monotonic()} {name} {what} {how}\n".encode())

    session = None
    while time.monotonic() < until:
        try:
            if session is None or session.over:
                session = Session(store)
            hold = store.lock(name, session.id)
            plain, checked = store.read(f"{name}/plain"), store.read(f"{name}/checked")
        except OSError:
            if session is not None:
                session.end()
            time.sleep(REST)
            continue
        waker = None
        if stops is not None:
            note("stop", "-")
            waker = stop(stops.uniform(1, LONGEST_STOP))
        note("plain", outcome(store.write, f"{name}/plain", plain + 1))
        note("checked", outcome(store.write_as_holder, name, hold, f"{name}/checked", checked + 1))
        try:
            store.unlock(name, session.id, hold)
        except OSError:
            session.end()
        if waker is not None:
            waker.kill()
            waker.wait()
        time.sleep(REST if stops is None else LONG_REST)


def start(program, kind, hosts):
    """Three servers."""
    if kind != "etcd":
        harness.Cluster(hosts, program=program)
        return
    members = ",".join(f"{host.name}=http://{host.address}:2380" for host in hosts)
    for host in hosts:
        peer, own = f"http://{host.address}:2380", f"http://{host.address}:2379"
        arguments = ["--name", host.name, "--initial-cluster", members, "--data-dir", "data"]
        arguments += ["--listen-peer-urls", peer, "--initial-advertise-peer-urls", peer]
        host.start(program, *arguments, "--listen-client-urls", own, "--advertise-client-urls", own)


def measure(program, kind, span, directory):
    """The rows of one program."""
    hosts = [harness.Host(f"n{address[-1]}", address, files=f"{directory}/{address}", logs=directory) for address in ADDRESSES]
    clients = []
    try:
        start(os.path.abspath(program) if "/" in program else program, kind, hosts)
        locks = list(LOCKS[kind].items())
        harness.wait_until("each server", lambda: [locks[0][1](address).read("ready") for address in ADDRESSES], 60)
        log = os.open(f"{directory}/log", os.O_CREAT | os.O_WRONLY | os.O_APPEND)
        until = time.monotonic() + span
        for place, (_, lock) in enumerate(locks):
            for counter in range(COUNTERS):
                for number in range(CLIENTS):
                    # All kinds of locks get the same stops. The other clients go on until the last stop is over.
                    stops, end = (random.Random(counter), until) if number == 0 else (None, until + LONGEST_STOP)
                    own = (lock(ADDRESSES[(counter + number) % 3]), f"{place}/{counter}", stops, end, log)
                    clients.append(multiprocessing.get_context("fork").Process(target=client, args=own))
                    clients[-1].start()
        for process in clients:
            process.join()
        with open(f"{directory}/log") as file:
            events = [line.split() for line in file]
        for place, (about, lock) in enumerate(locks):
            own = [event for event in events if event[1].startswith(f"{place}/")]
            names = [f"{place}/{counter}" for counter in range(COUNTERS)]
            yield kind, about, *row(lock(ADDRESSES[0]), names, own)
    finally:
        for process in clients:
            process.kill()
        for host in hosts:
            host.stop()


def row(store, names, events):
    def count(what, how):
        return sum(event[2:] == [what, how] for event in events)

    def lost(what):
        return count(what, "written") - sum(store.read(f"{name}/{what}") for name in names)

    unknown = count("plain", "unknown") + count("checked", "unknown")
    if unknown:
        print(f"{unknown} writes had no answer. Each can hide a lost increment.", file=sys.stderr)
    waits = []
    for at, name, what, _ in events:
        if what == "stop":
            later = [float(then) - float(at) for then, *rest in events if rest == [name, "plain", "written"]]
            waits.extend(sorted(wait for wait in later if wait > 0)[:1])
    free = f"{statistics.median(waits):.0f} s, {max(waits):.0f} s"
    return len(waits), count("plain", "written"), lost("plain"), lost("checked"), count("checked", "refused"), free


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("programs", nargs="+", metavar="PROGRAM")
    parser.add_argument("--secs", type=float, default=180, help="how long clients increment numbers (180)")
    arguments = parser.parse_args()
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))  # This ends the servers, too.
    kinds = [next((kind for kind in LOCKS if kind in os.path.basename(path)), None) for path in arguments.programs]
    if None in kinds:
        parser.error(f"the name of each program must contain one of {', '.join(LOCKS)}")
    columns = ["store", "lock", "stops", "increments", "lost", "lost if checked", "late writes refused"]
    columns.append("next increment after a stop: median, longest")
    print("| " + " | ".join(columns) + " |\n" + "|---" * len(columns) + "|", flush=True)
    for program, kind in zip(arguments.programs, kinds):
        with tempfile.TemporaryDirectory() as directory:
            for cells in measure(program, kind, arguments.secs, directory):
                print("| " + " | ".join(map(str, cells)) + " |", flush=True)


if __name__ == "__main__":
    main()
