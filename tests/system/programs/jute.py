"""A connection of ZooKeeper's protocol that sends only what a test tells it, and shows every field of a reply."""

import socket
import struct
from collections import namedtuple

CREATE, DELETE, EXISTS, GET_DATA, SET_DATA, GET_ACL, SET_ACL, CHILDREN, SYNC = range(1, 10)
CHILDREN_WITH_STAT, CHECK, MULTI, CREATE_WITH_STAT = range(12, 16)
REMOVE_WATCHES, CONTAINER, WITH_TTL, MULTI_READ = 18, 19, 21, 22
AUTH, EPHEMERALS, DESCENDANTS, ADD_WATCH, WHO_AM_I, CLOSE = 100, 103, 104, 106, 107, -11
OPEN = [(31, "world", "anyone")]

Stat = namedtuple("Stat", "czxid mzxid ctime mtime version cversion aversion owner length children pzxid")
Reply = namedtuple("Reply", "zxid error body events")


class Long(int):
    pass


def encode(*values):
    """A list has its count in front, and a tuple has none."""

    def one(value):
        match value:
            case None:
                return encode(-1)
            case bool():
                return bytes([value])
            case int():
                return struct.pack(">q" if isinstance(value, Long) else ">i", value)
            case str():
                return one(value.encode())
            case bytes():
                return encode(len(value)) + value
            case list():
                return encode(len(value), *value)
        return encode(*value)

    return b"".join(map(one, values))


def multi(operations):
    return (*((opcode, False, -1, *fields) for opcode, *fields in operations), -1, True, -1)


class Fields:
    def __init__(self, frame):
        self.rest = frame

    def unpack(self, shape):
        size = struct.calcsize(f">{shape}")
        values, self.rest = struct.unpack(f">{shape}", self.rest[:size]), self.rest[size:]
        return values

    def int(self):
        return self.unpack("i")[0]

    def bytes(self):
        length = self.int()
        return None if length < 0 else self.unpack(f"{length}s")[0]

    def text(self):
        return self.bytes().decode()

    def list(self, item):
        return [item() for _ in range(self.int())]

    def names(self):
        return sorted(self.list(self.text))

    def stat(self):
        return Stat(*self.unpack("qqqqiiiqiiq"))

    def acl(self):
        return self.list(lambda: (self.int(), self.text(), self.text()))

    def identities(self):
        return sorted(self.list(lambda: (self.text(), self.text())))

    def results(self):
        results = []
        while not (header := self.unpack("i?i"))[1]:
            results.append((header[0], header[2], self.body(header[0])))
        return results

    def body(self, opcode):
        created = [self.text, self.stat]
        shapes = {
            -1: [self.int], CREATE: [self.text], EXISTS: [self.stat], GET_DATA: [self.bytes, self.stat],
            SET_DATA: [self.stat], GET_ACL: [self.acl, self.stat], SET_ACL: [self.stat], CHILDREN: [self.names],
            SYNC: [self.text], CHILDREN_WITH_STAT: [self.names, self.stat], MULTI: [self.results],
            CREATE_WITH_STAT: created, CONTAINER: created, WITH_TTL: created, MULTI_READ: [self.results],
            EPHEMERALS: [self.names], DESCENDANTS: [self.int], ADD_WATCH: [self.int], WHO_AM_I: [self.identities],
        }  # fmt: skip
        return [read() for read in shapes.get(opcode, [])]


class Connection:
    """With `resume`, it takes over the session of that connection. `tls` is an SSLContext."""

    def __init__(self, address, resume=None, tls=None, timeout=60):
        self.address, self.socket, self.xid = address, socket.create_connection((address, 2181), timeout=timeout), 0
        if tls:
            self.socket = tls.wrap_socket(self.socket, server_hostname=address)
        self.input = self.socket.makefile("rb")
        self.zxid, session, password = (resume.zxid, resume.session, resume.password) if resume else (0, 0, bytes(16))
        self.socket.sendall(encode(encode(0, Long(self.zxid), 40_000, Long(session), password, False)))
        fields = self.frame()
        _, self.timeout, self.session = fields.unpack("iiq")
        self.password = fields.bytes()

    def frame(self):
        if len(length := self.input.read(4)) < 4:
            raise ConnectionError(f"{self.address} has closed the connection, after {self.xid} requests")
        return Fields(self.input.read(int.from_bytes(length)))

    def pipeline(self, requests):
        """Sends all requests at once. Each reply has the events that came before it."""
        first, self.xid = self.xid + 1, self.xid + len(requests)
        self.socket.sendall(b"".join(encode(encode(xid, *request)) for xid, request in enumerate(requests, first)))
        return [self.reply(xid, request[0]) for xid, request in enumerate(requests, first)]

    def reply(self, expected, opcode):
        events = []
        while (header := (fields := self.frame()).unpack("iqi"))[0] == -1:
            events.append((fields.int(), fields.int(), fields.text()))
        xid, zxid, error = header
        # ZooKeeper also has a body after the error of a multi.
        body = fields.body(opcode) if fields.rest else []
        assert xid == expected and not fields.rest, (header, expected, body, fields.rest)
        self.zxid = max(self.zxid, zxid)
        return Reply(zxid, error, body, events)

    def call(self, *request):
        return self.pipeline([request])[0]

    def close(self):
        """The session stays until it expires."""
        self.input.close()
        self.socket.close()


def word(address, letters):
    with socket.create_connection((address, 2181), timeout=10) as connection, connection.makefile() as answer:
        connection.sendall(letters.encode())
        return answer.read()
