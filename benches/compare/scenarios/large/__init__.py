"""Loads that are modelled on the largest published users of Consul and etcd. Start reading at trial.py.

Each row and system stores its outcome, and the report is made from the stored ones. So a peer has to run only once.
"""

import argparse
import math
import shutil

from harness.bench import Bench
from harness.cli import positive
from harness.report import machine
from harness.support import Failure, progress
from scenarios.large import table
from scenarios.large.outcome import Outcome
from scenarios.large.rows import ROWS
from scenarios.large.systems import Consul, EtcdSystem, Quorate, System
from scenarios.large.trial import PORTS

SIZES = {"percent": 100} | {name: size for row in ROWS.values() for name, size in (row.scaled | row.fixed).items()}
# In the order of the columns.
SYSTEMS = ["quorate", "baseline", "consul", "etcd"]


def add_options(parser: argparse.ArgumentParser) -> None:
    add = parser.add_argument_group("options of `large`", "--size percent=N scales its counts and rates.").add_argument
    add("--row", choices=list(ROWS), action="append", help="only this row; can be repeated")
    add("--system", choices=SYSTEMS, action="append", help="run only this system; the others' results come from --out")
    add("--stored", action="store_true", help="run nothing, and report all results in --out, a table for each size")
    add("--memory", metavar="GB", type=positive(float), help="stop a system above this (if the machine runs short)")
    add("--profile", action="store_true", help="record quorate's leader and one agent with perf, into --out")
    add("--check", action="store_true", help="fail at an election, lost session, failed request or second snapshot")


def run(bench: Bench) -> None:
    options = bench.options
    if options.profile and not shutil.which("perf"):
        raise Failure("--profile needs perf")
    bench.report.note(table.METHOD)
    reported = []
    for row in options.row or ROWS:
        if not options.stored:
            measure_row(bench, row)
        groups: dict[str, list[Outcome]] = {}
        for outcome in Outcome.stored(options.out, row):
            if options.stored or outcome.conditions == planned(bench, row, "").conditions:
                groups.setdefault(outcome.conditions, []).append(outcome)
        if options.publish and not any(len(group) > 1 for group in groups.values()):
            raise Failure(f"--publish needs results of {row} for quorate and {ROWS[row].peer} with the same sizes")
        for group in sorted(groups.values(), key=lambda group: -sum(group[0].sizes.values())):
            table.write(bench.report, sorted(group, key=lambda outcome: SYSTEMS.index(outcome.system.lower())))
            reported += group
    if not reported:
        raise Failure(f"nothing has run, and {options.out} has no result")
    for outcome in reported:
        if outcome.system == "quorate" and (outcome.failure or options.check and outcome.violations()):
            raise Failure(f"quorate, {outcome.row}: {outcome.failure or ', '.join(outcome.violations())}")


def planned(bench: Bench, row: str, system: str) -> Outcome:
    sizes = {name: math.ceil(bench.sizes[name] * bench.sizes["percent"] / 100) for name in ROWS[row].scaled}
    return Outcome(row, system, sizes | {name: bench.sizes[name] for name in ROWS[row].fixed}, bench.seconds, machine())


def measure_row(bench: Bench, row: str) -> None:
    options = bench.options
    names = [name for name in ("quorate", "baseline", ROWS[row].peer) if name.lower() in (options.system or SYSTEMS)]
    if "quorate" in names and not bench.programs["quorate"]:
        raise Failure(f"{options.quorate} is not a program; run `cargo build --profile dist -p quorate`, or use --quorate")
    for name, program in bench.installed(*names).items():
        outcome = planned(bench, row, name)
        directory = outcome.directory(options.out)
        directory.mkdir(exist_ok=True)
        memory = (options.memory or math.inf) * 1e9
        profile = options.profile and name == "quorate"
        ROWS[row](new_system(bench, row, name, program), outcome, directory, memory, profile).run()
        outcome.save(options.out)
        progress(f"{name}: {row}: the result and the logs are in {directory}")


def new_system(bench: Bench, row: str, name: str, program: str) -> System:
    if name == "etcd":
        return EtcdSystem(name, program, 3, bench.data)
    settings = {"ports": {"etcd": PORTS["etcd"]}} if ROWS[row].protocol == "etcd" else {}
    kind = Consul if name == "Consul" else Quorate
    return kind(name, program, 3, bench.data, secure=ROWS[row].secure, settings=settings)
