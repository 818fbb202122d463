"""Seeded random calls of etcd's API. Each goes to a real etcd and to any server of quorate, and the answers must be equal.

The calls leave out what etcd gets wrong. A comment names each such case.
"""

import random
from collections import Counter

from gateway import Gateway

# At most 12 keys: etcd's sort keeps the order of equal rows only in lists up to this length.
KEYS = [b"\0", b"a", b"a\0", b"a/", b"a/b", b"a//b", b"a0", b"b", b"b/\xff", b"c", b"\xff", b"\xff\xff"]
VALUES = [b"", b"0", b"1", b"\xff\0", b"longer" * 50]
LEASES = [1, 2, 2**63 - 1, -5]
EVERYTHING = {"key": b"\0", "range_end": b"\0"}
PUT_A, GET_A = {"request_put": {"key": b"a"}}, {"request_range": {"key": b"a"}}
INVALID = [
    ("kv/range", {}),
    ("kv/range", {"range_end": b"\0"}),
    ("kv/put", {"value": b"1"}),
    ("kv/put", {"key": b"a", "value": b"1", "ignore_value": True}),
    ("kv/put", {"key": b"a", "lease": 1, "ignore_lease": True}),
    ("kv/put", {"key": b"a", "lease": 77}),
    ("kv/put", {"key": b"a", "value": bytes(1_600_000)}),
    ("kv/deleterange", {}),
    ("kv/txn", {"compare": [{"target": "VERSION"}]}),
    ("kv/txn", {"failure": [{"request_put": {}}]}),
    ("kv/txn", {"success": [{}]}),
    ("kv/txn", {"failure": [PUT_A, PUT_A]}),
    ("kv/txn", {"success": [PUT_A, {"request_txn": {"failure": [PUT_A]}}]}),
    ("kv/txn", {"success": [GET_A] * 129}),
    ("kv/txn", {"compare": [{"key": b"a"}] * 129}),
    ("kv/txn", {"success": [GET_A] * 99 + [{"request_txn": {"success": [GET_A] * 29}}]}),
    ("lease/grant", {"ID": 9, "TTL": 9_000_000_001}),
]


def comparable(value):
    """An answer without the ids of the cluster and its members, and without terms."""
    if isinstance(value, list):
        return [comparable(item) for item in value]
    if not isinstance(value, dict):
        return value
    return {name: comparable(item) for name, item in value.items() if name not in ("cluster_id", "member_id", "raft_term")}


def comparable_lease(answer):
    """etcd lists leases and their keys in no order, and the time that is left depends on the moment."""
    answer.get("keys", []).sort()
    answer.get("leases", []).sort(key=lambda lease: lease["ID"])
    if "grantedTTL" in answer:
        answer["TTL"] = 0 < int(answer["TTL"]) <= int(answer["grantedTTL"])


def events_until(messages, revision):
    """The events of a watch up to a revision in which it has some, or how the watch has ended."""
    events = []
    for message in messages:
        if "events" not in message:
            # etcd 3.4 leaves the revision out of this header.
            return events, {name: value for name, value in message.items() if name != "header"}
        first, last = (int(message["events"][end]["kv"]["mod_revision"]) for end in (0, -1))
        assert not events or int(events[-1]["kv"]["mod_revision"]) < first, f"a revision is split: {message}"
        events += message["events"]
        if last >= revision:
            break
    return events, None


def operations_of(transaction):
    for operation in transaction["success"] + transaction["failure"]:
        yield from operations_of(operation["request_txn"]) if "request_txn" in operation else [operation]


def may_crash_etcd(transaction):
    """etcd panics if a put keeps the value or the lease of a key that a deletion without an end has just taken."""
    operations = list(operations_of(transaction))
    deletes = any(each.get("request_delete_range", {}).get("range_end") == b"\0" for each in operations)
    return deletes and any({"ignore_value", "ignore_lease"} & set(each.get("request_put", {})) for each in operations)


class Sequence:
    def __init__(self, etcd, servers):
        self.etcd, self.servers = Gateway(etcd), [Gateway(server) for server in servers]
        self.revision, self.compacted, self.watches, self.seen = 1, 0, [], Counter()
        self.random = random.Random()

    def play(self, seed):
        """etcd finds an event's old value only when it sends the event, so a compaction would race with a watch. The
        first half has the watches, and the second the compactions."""
        self.seed = seed
        self.random.seed(seed)
        common = {self.get: 8, self.put: 7, self.delete: 1, self.transact: 8, self.lease: 4, self.invalid: 0.5}
        for own in (self.watch, self.compact):
            steps = common | {own: 1.5}
            for step in self.random.choices(list(steps), list(steps.values()), k=150):
                step()
            self.end_watches()

    def call(self, path, request, is_local=False):
        """Returns whether it has succeeded. A server answers a local call from its own state, so it first catches up."""
        server = self.random.choice(self.servers)
        if is_local:
            server.revision()
        answers = [gateway.call(path, request) for gateway in (self.etcd, server)]
        for _, answer in answers:
            comparable_lease(answer)
        theirs, ours = ((status, comparable(answer)) for status, answer in answers)
        # The gateway of etcd 3.4 has 412 for a failed precondition. Later versions have 400.
        if theirs[0] == 412:
            theirs = 400, theirs[1]
        self.agree(server, f"{path} {request}", theirs, ours)
        status, answer = theirs
        self.seen[answer.get("error", path)] += 1
        self.revision = int(answer.get("header", {}).get("revision", self.revision))
        return status == 200

    def agree(self, server, what, theirs, ours):
        assert theirs == ours, f"seed {self.seed}: {what:.3000}\netcd: {theirs}\n{server.host.name}: {ours}"

    def some(self, chance, **fields):
        """Each of the fields with this probability."""
        return {name: value for name, value in fields.items() if self.random.random() < chance}

    def any_revision(self):
        near = [self.revision + self.random.randint(-6, 2), self.compacted + self.random.randint(-1, 1)]
        return max(0, self.random.choice([*near, self.random.randint(self.compacted, self.revision)]))

    def any_range(self):
        first, end = sorted(self.random.sample(KEYS, 2))
        plain = [{"key": self.random.choice(KEYS)}, {"key": first, "range_end": end}]
        odd = [EVERYTHING, {"key": first, "range_end": b"\0"}, {"key": end, "range_end": first}]
        return self.random.choice(plain * 2 + odd)

    def any_get(self):
        pick = self.random.choice
        request = self.any_range() | self.some(0.3, limit=pick([-1, 1, 2, 5]), revision=self.any_revision())
        request |= self.some(0.1, keys_only=True, count_only=True, serializable=True)
        for bound in ("min_mod", "max_mod", "min_create", "max_create"):
            request |= self.some(0.1, **{f"{bound}_revision": self.any_revision()})
        target = pick(["KEY", "VERSION", "CREATE", "MOD", "VALUE"])
        request |= self.some(0.4, sort_order=pick(["ASCEND", "DESCEND"]), sort_target=target)
        # With a target but no order, etcd sorts only the first keys up to the limit, and one more.
        if "sort_target" in request and "sort_order" not in request:
            request.pop("limit", None)
        return request

    def any_put(self):
        pick = self.random.choice
        value = self.some(0.1, ignore_value=True) or {"value": pick(VALUES)}
        lease = self.some(0.1, ignore_lease=True) or self.some(0.25, lease=pick(LEASES))
        return {"key": pick(KEYS)} | value | lease | self.some(0.5, prev_kv=True)

    def any_comparison(self):
        pick = self.random.choice
        target, field, value = pick([
            ("VERSION", "version", pick([-1, 0, 1, 2])),
            ("CREATE", "create_revision", pick([0, self.any_revision()])),
            ("MOD", "mod_revision", pick([0, self.any_revision()])),
            ("VALUE", "value", pick(VALUES)),
            ("LEASE", "lease", pick([0, *LEASES])),
        ])  # fmt: skip
        return self.any_range() | {"target": target, field: value, "result": pick(["EQUAL", "GREATER", "LESS", "NOT_EQUAL"])}

    def any_branch(self, depth):
        operations = []
        kinds = ["range"] * 3 + ["put"] * 3 + ["delete"] + ["txn"] * (depth < 3)
        for kind in self.random.choices(kinds, k=self.random.randint(0, 3)):
            if kind == "range":
                operations.append({"request_range": self.any_get()})
            elif kind == "put":
                operations.append({"request_put": self.any_put()})
            elif kind == "delete":
                operations.append({"request_delete_range": self.any_range() | self.some(0.5, prev_kv=True)})
            else:
                operations.append({"request_txn": self.any_transaction(depth + 1)})
        return operations

    def any_transaction(self, depth=0):
        compare = [self.any_comparison() for _ in range(self.random.randint(0, 2))]
        return {"compare": compare} | {branch: self.any_branch(depth) for branch in ("success", "failure")}

    def get(self):
        request = self.any_get()
        self.call("kv/range", request, "serializable" in request)

    def put(self):
        request = self.any_put()
        # If both the key and the lease are missing, etcd names the lease here, and the key in a transaction.
        if "ignore_value" in request:
            request.pop("lease", None)
        self.call("kv/put", request)

    def delete(self):
        self.call("kv/deleterange", self.any_range() | self.some(0.5, prev_kv=True))

    def transact(self):
        request = self.any_transaction()
        while may_crash_etcd(request):
            request = self.any_transaction()
        self.call("kv/txn", request, "serializable" in str(request))

    def invalid(self):
        self.call(*self.random.choice(INVALID))

    def compact(self):
        # A new etcd accepts one compaction at 0, which does nothing.
        revision = max(1, self.any_revision())
        if self.call("kv/compaction", {"revision": revision, "physical": True}):
            self.compacted = revision

    def lease(self):
        """No lease runs out during the test."""
        lease = {"ID": self.random.choice(LEASES)}
        grant = ("grant", lease | {"TTL": self.random.choice([3600, 86_401, 9_000_000_000])})
        others = [("revoke", lease), ("keepalive", lease), ("timetolive", lease | self.some(0.7, keys=True)), ("leases", {})]
        name, request = self.random.choice([grant, grant, *others])
        self.call(f"lease/{name}", request, name == "keepalive")

    def watch(self):
        request = self.any_range() | self.some(0.5, prev_kv=True, start_revision=self.any_revision())
        request |= self.some(0.3, filters=[self.random.choice(["NOPUT", "NODELETE"])], watch_id=7)
        # etcd 3.4.23 loses a deletion at the compacted revision, which later versions send. No version has its old values.
        if self.compacted and request.get("start_revision") == self.compacted:
            request["start_revision"] += 1
        server = self.random.choice(self.servers)
        server.revision()
        streams = [gateway.watch(request) for gateway in (self.etcd, server)]
        theirs, ours = (comparable(next(stream)) for stream in streams)
        # Unlike etcd's, the header is below every event that is still to come, so that a client can resume after it.
        if not theirs.get("canceled") and 0 < request.get("start_revision", 0) <= int(theirs["header"]["revision"]):
            theirs["header"]["revision"] = str(request["start_revision"] - 1)
        self.agree(server, f"watch {request}", theirs, ours)
        if not theirs.get("canceled"):
            self.watches.append((server, request, streams))

    def end_watches(self):
        """Puts and deletes all keys, so that each watch has a last event."""
        if not self.watches:
            return
        for _ in range(2):
            self.call("kv/txn", {"success": [{"request_put": {"key": key}} for key in reversed(KEYS)]})
        self.call("kv/deleterange", EVERYTHING)
        for server, request, streams in self.watches:
            last = self.revision - (request.get("filters") == ["NODELETE"])
            theirs, ours = (events_until(stream, last) for stream in streams)
            # If a transaction puts a key and deletes it, etcd's old row is from before the transaction, and ours is the put.
            for their_event, our_event in zip(theirs[0], ours[0], strict=False):
                if our_event.get("prev_kv", {}).get("mod_revision") == our_event["kv"]["mod_revision"]:
                    their_event["prev_kv"] = our_event["prev_kv"]
            self.agree(server, f"watch {request}", theirs, ours)
            self.seen.update({"watch": 1, "event": len(theirs[0]), "compacted watch": bool(theirs[1])})
        self.watches.clear()
