"""The part of `make` that writes what format 9 added: folders, keys that expire, and ZooKeeper's nodes.

It also sends writes with request ids, and prints each with its response as a line of JSON.

Arguments: the port for HTTP, the port for ZooKeeper, and a prefix for all names.
"""

import json
import struct
import sys
import uuid

from clients import DAY_IN_MILLISECONDS, Http, compact, entry, zookeeper

send = Http(int(sys.argv[1])).send
ZOOKEEPER_PORT = int(sys.argv[2])
PREFIX = sys.argv[3]


def new_request_id() -> str:
    """With `born` 0, a server that has forgotten the id says so."""
    return f"{uuid.uuid4()}/1/1/0"


def write_folders() -> None:
    folder = f"{PREFIX}-folder/"
    content = f"folder/content/{folder}"
    send("PUT", f"folder/rule/{folder}", {"Versions": 5, "Format": "auto", "Schema": '{"required": ["port"]}', "Secret": True})
    send("PUT", f"folder/rule/{PREFIX}-reviewed/", {"Review": True})
    send("PUT", content, {"Set": [entry(folder + key, {"port": 1}) for key in ("db.json", "gone.json")], "Message": "first"})
    send("PUT", content, {"Set": [entry(folder + "db.json", {"port": 2})], "Delete": [folder + "gone.json"]})
    send("PUT", f"folder/erase/{folder}gone.json")
    revision = json.loads(send("GET", content))["Revision"]
    send("PUT", content, {"Set": [entry(folder + "db.json", {"port": 3})], "Draft": "next", "Canary": "Host == canary"})
    send("PUT", f"folder/report/{folder}", {"Host": "web", "Revision": revision, "Error": "the disk is full"})
    send("PUT", f"kv/{PREFIX}/expiring?expire=24h", 1)

    # A large push is staged in parts. Its repeat commits nothing, so the server abandons the parts of the repeat.
    large = f"{PREFIX}-large/"
    request_id = new_request_id()
    for _ in range(2):
        send("PUT", f"folder/content/{large}", {"Set": [entry(large + key, "x" * 360_000) for key in "abc"]}, request_id)
    send("DELETE", f"kv/{large}?recurse")


def write_with_request_ids() -> None:
    def record(path: str, body: object, status: int) -> None:
        request_id = new_request_id()
        response = send("PUT", path, body, request_id, status)
        print(compact({"path": path, "body": body, "id": request_id, "status": status, "response": response}))

    late = f"{PREFIX}-late"
    service = {"Node": late, "Service": {"ID": "late", "Service": "late"}}
    record("session/create", {"Node": late, "Checks": []}, 500)
    record("catalog/register", {"Node": late, "Address": "127.0.0.2", "Check": {"Name": "c", "ServiceID": "late"}}, 500)
    record("txn", [{"KV": {"Verb": "get", "Key": late}}, {"Service": {"Verb": "set", **service}}], 409)
    record(f"kv/{late}?acquire={uuid.uuid4()}", 1, 500)
    record(f"kv/{PREFIX}-reviewed/key", 1, 400)
    record(f"folder/content/{late}/", {"Set": [entry(f"{late}/key", 1)]}, 200)
    # Now the first three would succeed, so only a remembered response can refuse their repeats.
    send("PUT", "catalog/register", {**service, "Address": "127.0.0.2"})
    send("PUT", f"kv/{late}", 1)


def write_znodes() -> None:
    with zookeeper(ZOOKEEPER_PORT, f"/{PREFIX}") as session:
        session.create("", mode=0)
        session.create("/private", mode=0, identity=b"digest:user:hash")
        session.create("/ephemeral", mode=1)
        session.create("/sequential-", mode=2)
        session.create("/container", mode=4, opcode=19)
        session.create("/ttl", mode=5, opcode=21, ttl=struct.pack(">q", DAY_IN_MILLISECONDS))
        # A node with a child outlives its TTL.
        session.create("/ttl/child", mode=0)
        set_data = 5
        session.call(set_data, "", b"second", struct.pack(">i", -1))


write_folders()
write_with_request_ids()
write_znodes()
