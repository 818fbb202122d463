"""quorate answers as a real etcd does, etcdctl works with it, and `quorate etcd import` copies an etcd.

`sequences.py` has the comparison. SEEDS is the number of its sequences, 10 by default and 1 in the short trial.

Packages: iproute2 openssl etcd-server etcd-client
"""

import json
import os
from multiprocessing.pool import ThreadPool
from pathlib import Path

from gateway import Gateway, certificate, endpoints, start_etcd, start_secure_servers, start_servers
from harness import QUICK, wait_until
from loopback import Host, prepare
from sequences import EVERYTHING, Sequence

OPEN = {"enabled": False}


def say(text):
    print(text, flush=True)


def user(name, servers, common_name=None):
    """A host whose etcdctl talks to these servers."""
    host = Host(name)
    urls = endpoints(servers, "https" if common_name else "http")
    host.environment.update(ETCDCTL_ENDPOINTS=urls, ETCDCTL_COMMAND_TIMEOUT="60s", ETCDCTL_DIAL_TIMEOUT="60s")
    if common_name:
        authority, own, key = certificate(common_name)
        host.environment.update(ETCDCTL_CACERT=authority, ETCDCTL_CERT=own, ETCDCTL_KEY=key)
    return host


def refused(host, command, *words):
    """The command must fail, and say these words."""
    output = host.run(f"! {command}")
    assert all(word in output for word in words), f"{command}\n{output}"


def said(host):
    """What the etcdctl in the background of a host has printed."""
    return Path(host.log("etcdctl")).read_text()


def compare(etcd, servers):
    sequence = Sequence(etcd, servers)
    for seed in range(int(os.environ.get("SEEDS", 1 if QUICK else 10))):
        sequence.play(seed)
    say("The same answers as etcd:")
    for what, count in sorted(sequence.seen.items()):
        say(f"{count:7} {what}")


def use_keys(servers):
    host = user("keys", servers)
    host.run("etcdctl del --prefix ''")
    start = json.loads(host.run("etcdctl put app/a 1 -w json"))["header"]["revision"]
    host.run("etcdctl put app/b 2")
    assert host.run("etcdctl get --prefix app/ --order=DESCEND").split() == ["app/b", "2", "app/a", "1"]
    transaction = r"""printf 'value("app/a") = "1"\n\nput app/a 3\ndel app/b\n\nget app/a\n\n' | etcdctl txn"""
    assert host.run(transaction).split() == ["SUCCESS", "OK", "1"]
    assert host.run(transaction).split() == ["FAILURE", "app/a", "3"]
    assert host.run(f"etcdctl get --prefix app/ --rev={start}").split() == ["app/a", "1"]

    # A watch from the compacted revision has its deletion. As in etcd, the old values of that revision are gone.
    host.run(f"etcdctl compaction {start + 2}")
    refused(host, f"etcdctl get app/a --rev={start}", "required revision has been compacted")
    for server in servers:
        Gateway(server).revision()
    refused(host, f"etcdctl watch app/a --rev={start}", "required revision has been compacted")
    watch = host.start(f"etcdctl watch --prefix app/ --prev-kv --rev={start + 2}")
    lease = host.run("etcdctl lease grant 3600").split()[1]
    host.run(f"etcdctl put app/c 4 --lease={lease}")
    assert "TTL(3600)" in host.run(f"etcdctl lease keep-alive --once {lease}")
    assert "attached keys([app/c])" in host.run(f"etcdctl lease timetolive --keys {lease}")
    assert lease in host.run("etcdctl lease list")
    host.run(f"etcdctl lease revoke {lease}")
    events = "PUT app/a 3 DELETE app/b PUT app/c 4 DELETE app/c 4 app/c"
    wait_until("the events", lambda: said(host).split() == events.split())
    watch.kill()
    say("etcdctl reads, writes, watches and has leases")


def inspect(servers):
    host = user("operator", servers)

    def members():
        found = json.loads(host.run("etcdctl member list -w json"))["members"]
        return {member["name"]: member.get("clientURLs") for member in found}

    wait_until("all members", lambda: members() == {server.name: [endpoints([server])] for server in servers})
    statuses = [answer["Status"] for answer in json.loads(host.run("etcdctl endpoint status -w json"))]
    assert [status["leader"] == status["header"]["member_id"] for status in statuses].count(True) == 1, statuses
    assert host.run("etcdctl endpoint health").count("is healthy") == len(servers)
    assert not host.run("etcdctl alarm list")
    host.run("etcdctl defrag")
    refused(host, "etcdctl member remove 1", "Unimplemented", "quorate operator raft remove-peer")
    host.run("etcdctl alarm disarm")
    revision = min(Gateway(server).revision() for server in servers)
    hashes = json.loads(host.run(f"etcdctl endpoint hashkv --rev={revision} -w json"))
    assert len({answer["HashKV"]["hash"] for answer in hashes}) == 1, hashes
    user("backup", servers[:1]).run("etcdctl snapshot save file && quorate snapshot inspect file")
    follower = next(status["header"]["member_id"] for status in statuses if status["leader"] != status["header"]["member_id"])
    host.run(f"etcdctl move-leader {follower:x}")
    wait_until("the new leader", lambda: Gateway(servers[0]).call("maintenance/status", {})[1].get("leader") == str(follower))
    say("etcdctl shows the members, saves a backup and moves the lead. A missing call names its replacement")


def share_lock(servers):
    """`etcdctl lock` builds its lock itself. It waits for one of the service Lock, which then waits for it."""
    host, gateway = user("mixed", servers[:1]), Gateway(servers[1])

    def queue():
        return host.run("etcdctl get --prefix mixed/ --keys-only --sort-by=CREATE").split()

    gateway.call("lease/grant", {"ID": 1 << 40, "TTL": 3600})
    request, key = {"name": b"mixed", "lease": 1 << 40}, b"mixed/10000000000"
    assert gateway.call("lock/lock", request)[0] == 200
    client = host.start("etcdctl lock mixed")
    wait_until("the waiter", lambda: len(queue()) == 2)
    assert not said(host)
    gateway.call("lock/unlock", {"key": key})
    wait_until("the lock of etcdctl", lambda: "mixed/" in said(host))
    with ThreadPool(1) as pool:
        waiter = pool.apply_async(gateway.call, ("lock/lock", request))
        wait_until("the waiter", lambda: len(queue()) == 2)
        assert not waiter.ready()
        client.terminate()
        assert waiter.get()[0] == 200 and queue() == [key.decode()]
    say("The service Lock and etcdctl lock exclude each other")


def take_over(servers, name, arguments):
    """The holder is killed, and the waiter gets its turn when that lease has run out. Yields after the kill."""
    first, second = (user(f"{name}-{number}", [server]) for number, server in enumerate(servers[:2]))

    def queue():
        return first.run(f"etcdctl get --prefix {name}/ --keys-only --sort-by=CREATE").split()

    holder = first.start(f"etcdctl {arguments}")
    wait_until("the first holder", lambda: f"{name}/" in said(first))
    waiter = second.start(f"etcdctl {arguments}")
    wait_until("the waiter", lambda: len(queue()) == 2)
    assert not said(second)
    waiting = queue()[1]
    holder.kill()
    yield
    wait_until("the second holder", lambda: waiting in said(second), seconds=240)
    assert queue() == [waiting]
    waiter.terminate()
    wait_until("an empty queue", lambda: not queue())
    say(f"etcdctl {name}: the waiter follows a holder that was killed")


def control_access():
    servers = start_secure_servers("secure", 1, {"app": 'etcd_key_prefix "app/" { policy = "write" }'})
    app, stranger = (user(name, servers, name) for name in ("app", "stranger"))
    app.run("etcdctl put app/a 1")
    assert app.run("etcdctl get --prefix app/").split() == ["app/a", "1"]
    for command in ("put other 1", "get --prefix app", "del --from-key app/", "compaction 1"):
        refused(app, f"etcdctl {command}", "permission denied")
    refused(app, r"printf '\nget app/a\n\nput other 1\n\n' | etcdctl txn", "permission denied")
    refused(stranger, "etcdctl get app/a", "user name is empty")
    refused(stranger, "env -u ETCDCTL_CERT -u ETCDCTL_KEY ETCDCTL_COMMAND_TIMEOUT=2s etcdctl get app/a", "deadline exceeded")

    secret = servers[0].create_token("reader", 'etcd_key "app/a" { policy = "read" } key_prefix "" { policy = "write" }')
    reader = f"etcdctl --user=anybody:{secret}"
    assert stranger.run(f"{reader} get app/a").split() == ["app/a", "1"]
    refused(stranger, f"{reader} put app/a 2", "permission denied")
    # The password counts, and not the certificate.
    refused(app, f"{reader} put app/a 2", "permission denied")
    refused(stranger, "etcdctl --user=anybody:wrong get app/a", "authentication failed")

    watch = stranger.start(f"{reader} watch app/a --rev=1")
    wait_until("the first event", lambda: "app/a" in said(stranger))
    accessor = servers[0].request("GET", 8500, "/v1/acl/token/self", headers={"X-Consul-Token": secret})[0]["AccessorID"]
    servers[0].run(f"quorate acl token delete -accessor-id={accessor}")
    app.run("etcdctl put app/a hidden")
    wait_until("the end of the watch", lambda: watch.poll() is not None)
    assert "hidden" not in said(stranger)
    say("Certificates and passwords have the rights of their tokens, and a watch ends with its token")


def copy(etcd):
    """Imports into one cluster through its server, and into another through a client agent."""
    source = Gateway(etcd)
    source.call("lease/grant", {"ID": 99, "TTL": 3600})
    for batch in range(12):
        puts = [{"key": b"many/%d/%d" % (batch, key), "value": b"%d" % key, "lease": 99 * (key % 2)} for key in range(100)]
        assert source.call("kv/txn", {"success": [{"request_put": put} for put in puts]})[0] == 200
    for key in (b"large/1", b"large/2"):
        assert source.call("kv/put", {"key": key, "value": os.urandom(1_500_000)})[0] == 200
    _, theirs = source.call("kv/range", EVERYTHING)

    for way in ["server"] if QUICK else ["server", "agent"]:
        (server,) = start_servers(f"copy-by-{way}", 1, acl=OPEN)
        host = server
        if way == "agent":
            host = Host("agent")
            host.configure_agent([server], acl=OPEN).start()
            wait_until("the client agent", lambda host=host: host.ask("/v1/status/leader"))
        command = f"quorate etcd import {endpoints([etcd])}"
        say(f"Through the {way}: {host.run(command).strip()}")
        target = Gateway(server)
        assert target.call("kv/range", EVERYTHING)[1]["kvs"] == theirs["kvs"]
        lease = target.call("lease/timetolive", {"ID": 99, "keys": True})[1]
        assert (lease["grantedTTL"], len(lease["keys"])) == ("3600", 600)
        # A client that resumes its watch of the source has to list again.
        watch = target.watch(EVERYTHING | {"start_revision": source.revision() + 1})
        assert next(watch)["created"] and int(next(watch)["compact_revision"]) > source.revision()
        refused(host, command, "keys of etcd already")


def main():
    prepare()
    etcd, servers = start_etcd("etcd"), start_servers("server", 3, acl=OPEN)
    compare(etcd, servers)
    use_keys(servers)
    # The lease of `elect` has 60 s. The other tests run meanwhile.
    holders = [take_over(servers, "lock", "lock --ttl=10 lock")]
    if not QUICK:
        holders.append(take_over(servers, "elect", "elect elect me"))
    for holder in holders:
        next(holder)
    share_lock(servers)
    inspect(servers)
    control_access()
    copy(etcd)
    for holder in holders:
        next(holder, None)


main()
