"""Runs the candidates of elections, whose sources are load/candidates.go and curator/Candidates.java.

Both programs print `ready`, and then read one command from each line: `campaign` or `resign`, followed by the candidate's
name, its election and its server. They print `leads NAME TIME`, `resigns NAME TIME` and `fails NAME MESSAGE`, with the
time in microseconds since 1970.
"""

import contextlib
import queue
import shutil
import subprocess
import threading
from collections import Counter, deque
from collections.abc import Sequence
from dataclasses import dataclass
from typing import Self

from harness.support import HOME, TARGET, Failure, progress

CURATOR = TARGET / "compare-curator"
# The longest wait for a program to start, or for a new leader, in seconds.
TIMEOUT = 60


def build_curator() -> None:
    progress("building Curator's candidates")
    # The jars of another version must not stay on the class path.
    shutil.rmtree(CURATOR, ignore_errors=True)
    fetch = ["mvn", "-q", "-B", "dependency:copy-dependencies", f"-DoutputDirectory={CURATOR}"]
    for command in (fetch, ["javac", "-proc:none", "-cp", f"{CURATOR}/*", "-d", str(CURATOR), "Candidates.java"]):
        subprocess.run(command, cwd=HOME / "curator", check=True)


def curator_version() -> str:
    (jar,) = CURATOR.glob("curator-recipes-*.jar")
    return f"Curator {jar.stem.rpartition('-')[2]}"


@dataclass(frozen=True)
class Candidate:
    name: str
    election: str
    # With its port.
    server: str


class Candidates:
    """One process with many candidates, inside a `with` block. It counts their failures in `errors`, by the message."""

    def __init__(self, command: Sequence[str], errors: Counter[str]) -> None:
        pipe = subprocess.PIPE
        self.process = subprocess.Popen(command, stdin=pipe, stdout=pipe, stderr=subprocess.STDOUT, text=True)
        assert self.process.stdin and self.process.stdout
        self.input, self.output = self.process.stdin, self.process.stdout
        self.errors = errors
        self.members: dict[str, Candidate] = {}
        # The wins that `next_leader` has not returned yet. A campaign has one, unless it fails.
        self.wins: queue.SimpleQueue[tuple[Candidate, float]] = queue.SimpleQueue()
        # When the latest resignation began.
        self.resigned = 0.0
        self.other_lines: deque[str] = deque(maxlen=20)
        self.ready = threading.Event()
        self.reader = threading.Thread(target=self.read)

    def __enter__(self) -> Self:
        self.reader.start()
        if not self.ready.wait(TIMEOUT):
            self.__exit__()
            raise self.failure("the candidates have not started")
        return self

    def __exit__(self, *_: object) -> None:
        with contextlib.suppress(BrokenPipeError), self.process:
            self.process.kill()
            self.reader.join()

    def read(self) -> None:
        for line in self.output:
            match line.strip().split(" ", 2):
                case ["ready"]:
                    self.ready.set()
                case ["leads", name, time]:
                    self.wins.put((self.members[name], int(time) / 1e6))
                case ["resigns", _, time]:
                    self.resigned = int(time) / 1e6
                case ["fails", _, message]:
                    self.errors[message] += 1
                case _:
                    self.other_lines.append(line)

    def failure(self, what: str) -> Failure:
        errors = [f"{count:,} times: {message}\n" for message, count in self.errors.most_common(5)]
        return Failure(f"{what}\n{''.join([*errors, *self.other_lines])}".strip())

    def check_running(self) -> None:
        if self.process.poll() is not None:
            raise self.failure(f"the candidates' process has ended with status {self.process.returncode}")

    def send(self, command: str, candidate: Candidate) -> None:
        try:
            print(command, candidate.name, candidate.election, candidate.server, file=self.input, flush=True)
        except BrokenPipeError:
            raise self.failure("the candidates' process has ended") from None

    def campaign(self, candidate: Candidate) -> None:
        self.members[candidate.name] = candidate
        self.send("campaign", candidate)

    def resign(self, candidate: Candidate) -> None:
        self.send("resign", candidate)

    def next_leader(self) -> tuple[Candidate, float]:
        """Waits for a candidate to win. Returns it with the time at which it learned that."""
        try:
            return self.wins.get(timeout=TIMEOUT)
        except queue.Empty:
            raise self.failure(f"no candidate has won in {TIMEOUT} s") from None
