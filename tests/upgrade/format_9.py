"""The part of `make` that writes what format 9 added: folders, keys that expire, and ZooKeeper's nodes.

It also sends writes with request ids, and prints each with its response as a line of JSON.

Arguments: the port for HTTP, the port for ZooKeeper, and a prefix for all names.
"""

import base64
import http.client
import json
import socket
import struct
import sys
import uuid

HTTP_PORT = int(sys.argv[1])
ZOOKEEPER_PORT = int(sys.argv[2])
PREFIX = sys.argv[3]
DAY_IN_MILLISECONDS = 86_400_000


def send(method: str, path: str, body: object = None, request_id: str = "", status: int = 200) -> str:
    headers = {"X-Quorate-Request-Id": request_id} if request_id else {}
    connection = http.client.HTTPConnection("127.0.0.1", HTTP_PORT, timeout=60)
    connection.request(method, f"/v1/{path}", None if body is None else json.dumps(body), headers)
    response = connection.getresponse()
    text = response.read().decode()
    connection.close()
    if response.status != status:
        sys.exit(f"{method} {path}: expected {status}, got {response.status} {text}")
    return text


def new_request_id() -> str:
    """With `born` 0, a server that has forgotten the id says so."""
    return f"{uuid.uuid4()}/1/1/0"


def entry(key: str, value: object) -> dict[str, str]:
    return {"Key": key, "Value": base64.b64encode(json.dumps(value).encode()).decode()}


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

    # A large push is staged in parts. Its repeat commits nothing, so the parts of the repeat stay in their table.
    large = f"{PREFIX}-large/"
    request_id = new_request_id()
    for _ in range(2):
        send("PUT", f"folder/content/{large}", {"Set": [entry(large + key, "x" * 360_000) for key in "abc"]}, request_id)
    send("DELETE", f"kv/{large}?recurse")


def write_with_request_ids() -> None:
    def record(path: str, body: object, status: int) -> None:
        request_id = new_request_id()
        response = send("PUT", path, body, request_id, status)
        print(json.dumps({"path": path, "body": body, "id": request_id, "status": status, "response": response}))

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


def with_length(data: bytes) -> bytes:
    return struct.pack(">i", len(data)) + data


def write_znodes() -> None:
    """The session stays open, because the connection ends without closing it."""
    with socket.create_connection(("127.0.0.1", ZOOKEEPER_PORT), timeout=60) as connection, connection.makefile("rb") as reader:

        def exchange(frame: bytes) -> bytes:
            connection.sendall(with_length(frame))
            return reader.read(struct.unpack(">i", reader.read(4))[0])

        def call(opcode: int, name: str, data: bytes, rest: bytes) -> None:
            reply = exchange(struct.pack(">ii", 1, opcode) + with_length(f"/{PREFIX}{name}".encode()) + with_length(data) + rest)
            if error := struct.unpack_from(">iqi", reply)[2]:
                sys.exit(f"ZooKeeper's call {opcode} for /{PREFIX}{name}: error {error}")

        def create(name: str, mode: int, opcode: int = 1, identity: bytes = b"world:anyone", ttl: bytes = b"") -> None:
            all_permissions = struct.pack(">ii", 1, 31) + b"".join(map(with_length, identity.split(b":", 1)))
            call(opcode, name, b"first", all_permissions + struct.pack(">i", mode) + ttl)

        exchange(struct.pack(">iqiq", 0, 0, DAY_IN_MILLISECONDS, 0) + with_length(bytes(16)))
        create("", mode=0)
        create("/private", mode=0, identity=b"digest:user:hash")
        create("/ephemeral", mode=1)
        create("/sequential-", mode=2)
        create("/container", mode=4, opcode=19)
        create("/ttl", mode=5, opcode=21, ttl=struct.pack(">q", DAY_IN_MILLISECONDS))
        # A node with a child outlives its TTL.
        create("/ttl/child", mode=0)
        set_data = 5
        call(set_data, "", b"second", struct.pack(">i", -1))


write_folders()
write_with_request_ids()
write_znodes()
