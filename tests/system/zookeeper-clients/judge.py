"""Runs a suite, and compares its results with expected.txt."""

import collections
import fnmatch
import os
import re
import subprocess
import sys
import time
from pathlib import Path

HERE = Path(__file__).resolve().parent
BUILT = Path(os.environ["BUILT"])
WORK = Path(os.environ["TMPDIR"])

RESULTS = {"PASS": "passed", "FAIL": "failed", "ERRO": "failed", "SKIP": "skipped"}


def listed(suite, kind):
    """The patterns of one kind in expected.txt."""
    rows = (line.split() for line in (HERE / "expected.txt").read_text().splitlines())
    return [row[2] for row in rows if row[:2] == [suite, kind]]


def matches(name, patterns):
    return any(fnmatch.fnmatchcase(name, pattern) for pattern in patterns)


def output(command, **options):
    return subprocess.run(command, stdout=subprocess.PIPE, text=True, check=True, **options).stdout


def attempt(command, report, names, failing, options):
    """Runs the command once, and returns the results by name."""
    began, results = time.monotonic(), {}
    pipes = {"stdin": subprocess.DEVNULL, "stdout": subprocess.PIPE, "stderr": subprocess.STDOUT}
    with (
        open(WORK / "tests.log", "a", buffering=1) as log,
        subprocess.Popen(command(names), text=True, errors="replace", **pipes, **options) as process,
    ):
        for line in process.stdout:
            log.write(line)
            if (found := re.match(report, line)) and found["name"] in names:
                name, result = found["name"], RESULTS[found["result"][:4]]
                if result == "failed" and matches(name, failing):
                    result = "failed as expected"
                print(f"{time.monotonic() - began:5.0f} s  {result}: {name}")
                # A test can report again, for its cleanup or for another parameter.
                if results.get(name) != "failed":
                    results[name] = result
    return results


def judge(suite, tests, command, report, reruns=0, **options):
    """Runs `command(names)` for those of `tests` that are wanted, and exits.

    `report` is a regular expression for the lines that give a `name` and its `result`. A test that fails gets up to
    `reruns` more attempts."""
    wanted = [name for name in tests if re.search(sys.argv[1], name)]
    left_out, failing = listed(suite, "left-out"), listed(suite, "fails")
    names = [name for name in wanted if not matches(name, left_out)]
    if not names:
        sys.exit(f"{suite}: no test is selected")

    began = time.monotonic()
    results = attempt(command, report, names, failing, options)
    for _ in range(reruns):
        if failed := [name for name in names if results.get(name) == "failed"]:
            # `run` then keeps the logs: only they tell a race in the test from a fault of the servers.
            (WORK / "repeated").touch()
            again = attempt(command, report, failed, failing, options)
            results |= {name: "passed at a later attempt" for name in again if again[name] == "passed"}

    wrong = [f"{results.get(name, 'no result')}: {name}" for name in names if results.get(name, "failed") == "failed"]
    wrong += [f"in expected.txt, but no test: {it}" for it in left_out + failing if not fnmatch.filter(tests, it)]
    counts = collections.Counter(results.get(name, "without a result") for name in names)
    counts["left out"] = len(wanted) - len(names)
    summary = ", ".join(f"{count} {result}" for result, count in counts.items())
    print("", *wrong, f"{suite}: {summary}, in {time.monotonic() - began:.0f} s", sep="\n")
    sys.exit(1 if wrong else 0)
