"""The command line."""

import argparse
import contextlib
import os
import shutil
import signal
import subprocess
import sys
import textwrap
import time
from collections.abc import Callable
from dataclasses import dataclass, field
from pathlib import Path

from harness import load, manual, namespace
from harness.bench import Bench, Programs
from harness.report import Report
from harness.support import TARGET, Failure, progress


@dataclass(frozen=True)
class Scenario:
    run: Callable[[Bench], None]
    summary: str
    # The defaults of --seconds and --rounds. Without rounds, a scenario is one long run.
    seconds: float
    rounds: int | None = None
    # What --size can change, with the defaults.
    sizes: dict[str, int] = field(default_factory=dict)
    add_options: Callable[[argparse.ArgumentParser], None] | None = None
    # A scenario that can report stored results finds out itself which programs it needs.
    needs_programs: bool = True
    # What must be installed to publish it.
    systems: tuple[str, ...] = ("quorate", "Consul", "etcd", "ZooKeeper")
    # Builds its own clients, while the network can still be reached.
    build: Callable[[Programs], None] | None = None


def positive(kind: Callable[[str], float]) -> Callable[[str], float]:
    def number(text: str) -> float:
        if not 0 < (value := kind(text)) < float("inf"):
            raise argparse.ArgumentTypeError("must be above 0")
        return value

    return number


def size(text: str) -> tuple[str, int]:
    name, _, number = text.partition("=")
    if not number.isdecimal() or not int(number):
        raise argparse.ArgumentTypeError("must be NAME=N, with a number above 0")
    return name, int(number)


def parse(description: str, scenarios: dict[str, Scenario]) -> argparse.Namespace:
    listing = ["scenarios, with the defaults of --rounds, --seconds and --size:"]
    for name, scenario in scenarios.items():
        rounds = f"{scenario.rounds} x " if scenario.rounds else ""
        listing.append(f"  {name:<11} {f'{rounds}{scenario.seconds:g} s':>9}  {scenario.summary}")
        sizes = " ".join(f"{key}={number}" for key, number in scenario.sizes.items())
        listing += [" " * 25 + line for line in textwrap.wrap(sizes, 95)]
    parser = argparse.ArgumentParser(
        prog="benches/compare/run",
        description=description,
        epilog="\n".join(listing),
        formatter_class=argparse.RawDescriptionHelpFormatter,
    )
    add = parser.add_argument
    add("scenarios", nargs="*", metavar="SCENARIO", help="see below, or `all` (stores)")
    add("--publish", action="store_true", help="rewrite the figures of the manual; without a scenario, all")
    add("--quorate", metavar="PATH", default=str(TARGET / "dist/quorate"), help="the build (target/dist/quorate)")
    add("--baseline", metavar="PATH", help="an older quorate, to compare with")
    add("--consul", metavar="PATH", default="consul", help="Consul (from the PATH)")
    add("--etcd", metavar="PATH", default="etcd", help="etcd (from the PATH)")
    add("--zookeeper", metavar="JAR", default="/usr/share/java/zookeeper.jar", help="ZooKeeper (%(default)s)")
    add("--seconds", type=positive(float), help="the duration of one measurement")
    add("--rounds", type=positive(int), help="how often the systems take turns; the tables have the median")
    add("--size", metavar="NAME=N", type=size, action="append", default=[], help="see below; can be repeated")
    add("--out", metavar="DIR", type=Path, default=TARGET / "compare", help="for the results (target/compare)")
    add("--data", metavar="DIR", type=Path, default=Path("/var/tmp"), help="on the disk for the servers (%(default)s)")
    for scenario in scenarios.values():
        if scenario.add_options:
            scenario.add_options(parser)
    options = parser.parse_intermixed_args()
    options.scenarios = options.scenarios or (list(manual.scenarios()) if options.publish else ["stores"])
    if "all" in options.scenarios:
        options.scenarios = list(scenarios)
    if unknown := [name for name in options.scenarios if name not in scenarios]:
        parser.error(f"there is no scenario {unknown[0]}; choose from {', '.join(scenarios)}")
    needs_programs = any(scenarios[name].needs_programs for name in options.scenarios)
    if options.publish:
        if options.baseline:
            parser.error("the manual compares with no older build; leave out --baseline or --publish")
        if missing := [name for name in options.scenarios if name not in manual.scenarios()]:
            parser.error(f"{manual.REPORTS} has no section for {missing[0]}; add one like the others")
        needed = {system for name in options.scenarios for system in scenarios[name].systems}
        absent = [name for name, path in find_programs(options).items() if name in needed and not path]
        if needs_programs and absent:
            parser.error(f"--publish needs all systems; install {', '.join(absent)}")
    for name, _ in options.size:
        if not any(name in scenarios[chosen].sizes for chosen in options.scenarios):
            parser.error(f"there is no size {name} in {', '.join(options.scenarios)}")
    if needs_programs and not shutil.which(options.quorate):
        parser.error(f"{options.quorate} is not a program; run `cargo build --profile dist -p quorate`, or use --quorate")
    if not options.data.is_dir():
        parser.error(f"{options.data} is not a directory")
    return options


def find_programs(options: argparse.Namespace) -> Programs:
    paths = {"quorate": options.quorate, "baseline": options.baseline, "Consul": options.consul, "etcd": options.etcd}
    programs = {name: shutil.which(path) for name, path in paths.items() if path}
    programs["ZooKeeper"] = options.zookeeper if shutil.which("java") and os.path.isfile(options.zookeeper) else None
    return programs


def command(name: str, options: argparse.Namespace) -> str:
    """The command that repeats a scenario."""
    flags = [f"--{flag} {value:g}" for flag in ("seconds", "rounds") if (value := getattr(options, flag))]
    return " ".join(["benches/compare/run", *flags, *(f"--size {key}={number}" for key, number in options.size), name])


def run(name: str, scenario: Scenario, options: argparse.Namespace) -> bool:
    """Writes what was measured, also if the scenario fails. Returns whether it finished."""
    begun, finished = time.monotonic(), True
    seconds, rounds = options.seconds or scenario.seconds, scenario.rounds and (options.rounds or scenario.rounds)
    sizes = scenario.sizes | dict(options.size)
    report = Report(name, options.out, seconds, rounds)
    try:
        scenario.run(Bench(find_programs(options), options.data, seconds, rounds or 1, sizes, report, options))
    except Failure as failure:
        report.note(f"**The scenario did not finish.**\n\n```\n{failure}\n```")
        finished = False
    print(report.write(), flush=True)
    if options.publish and finished:
        manual.publish(report, command(name, options))
    progress(f"{name} took {time.monotonic() - begun:.0f} s; see {options.out / name}.md")
    return finished


def main(description: str, scenarios: dict[str, Scenario]) -> int:
    options = parse(description, scenarios)
    # An exception unwinds the stack, which ends the servers and removes their data.
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    with contextlib.suppress(KeyboardInterrupt):
        try:
            if not namespace.entered():
                load.build_generator()
                for name in options.scenarios:
                    if build := scenarios[name].build:
                        build(find_programs(options))
                namespace.enter()
            namespace.set_up()
            options.out.mkdir(parents=True, exist_ok=True)
        except (OSError, subprocess.CalledProcessError) as error:
            sys.exit(f"cannot prepare the benchmark: {error}")
        finished = [run(name, scenarios[name], options) for name in options.scenarios]
        return 0 if all(finished) else 1
    return 130
