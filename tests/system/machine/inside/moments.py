"""Waits for the moment of a power cut, by watching the files of the server."""

import ctypes
import itertools
import os
import random
import struct
from collections.abc import Iterator
from pathlib import Path

from client import ADMIN_ENV

DATA = ADMIN_ENV.parent
# From inotify(7).
ACCESS, MODIFY, MOVED_TO, CREATE, DELETE = 0x1, 0x2, 0x80, 0x100, 0x200
CHANGES = MODIFY | MOVED_TO | CREATE | DELETE
Events = Iterator[tuple[int, str]]


def file_events(directories: list[Path]) -> Events:
    """The kinds of the events in these directories, and the names of their files."""
    libc = ctypes.CDLL(None)
    events = libc.inotify_init()
    for directory in directories:
        assert libc.inotify_add_watch(events, bytes(directory), ACCESS | CHANGES) > 0
    while data := os.read(events, 4096):
        while data:
            _, kind, _, length = struct.unpack_from("iIII", data)
            yield kind, data[16 : 16 + length].rstrip(b"\0").decode()
            data = data[16 + length :]


def checkpoint_events() -> Events:
    """A table has a number as its name. The directory above has the manifests."""
    tables = list(DATA.glob("raft/checkpoint/**/tables"))
    return file_events([*tables, *(path.parent for path in tables)])


def skip_changes(events: Events, most: int) -> None:
    """Goes on until one of the next changes. A file that is written in many pieces counts once."""
    changes = itertools.groupby(event for event in events if event[0] & CHANGES)
    next(itertools.islice(changes, random.randrange(most), None))


def checkpoint() -> None:
    events = checkpoint_events()
    next(name for kind, name in events if kind == CREATE and name.isdigit())
    skip_changes(events, 6)


def compaction() -> None:
    """Only a merge reads a table that is not the newest."""
    events, newest = checkpoint_events(), 0
    for kind, name in events:
        if name.isdigit():
            newest = max(newest, int(name))
            if kind == ACCESS and int(name) < newest:
                break
    skip_changes(events, 10)


def rotation() -> None:
    skip_changes(file_events([DATA, DATA / "tls"]), 30)
