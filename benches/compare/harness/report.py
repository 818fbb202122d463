"""The Markdown and the JSON of one scenario."""

import json
import math
import os
import re
import statistics
from collections import Counter
from collections.abc import Sequence
from pathlib import Path
from typing import Any

from harness.load import Result


def duration(seconds: float) -> str:
    if math.isnan(seconds):
        return "none"
    if seconds < 0.9995e-3:
        return f"{seconds * 1e6:.0f} µs"
    return f"{seconds * 1e3:.3g} ms" if seconds < 0.9995 else f"{seconds:.2f} s"


def ratio(above: float, below: float, *, digits: int = 2) -> str:
    return f"{above / below:.{digits}f}" if below > 0 and not math.isnan(above) else "none"


def spread(pairs: Sequence[tuple[float, float]]) -> str:
    """The median and the range of the ratios of several rounds."""
    if not all(below > 0 for _, below in pairs):
        return "none"
    ratios = [above / below for above, below in pairs]
    return f"{statistics.median(ratios):.2f} ({min(ratios):.2f} to {max(ratios):.2f})"


def megabytes(size: float) -> str:
    return f"{size / 1e6:,.0f} MB"


def machine() -> str:
    model = re.search(r"model name\s*: (.*)", Path("/proc/cpuinfo").read_text())
    return f"{len(os.sched_getaffinity(0))} cores ({model[1] if model else os.uname().machine})"


class Report:
    def __init__(self, name: str, directory: Path, seconds: float, rounds: int | None) -> None:
        self.name, self.directory, self.seconds, self.rounds = name, directory, seconds, rounds
        # Empty if the scenario names the versions below each of its tables.
        self.versions: dict[str, str] = {}
        # Raw figures that are not the result of a load.
        self.figures: dict[str, Any] = {}
        self.runs: list[tuple[str, str, Result]] = []
        self.paragraphs: list[str] = []
        self.error_table: str | None = None

    def record(self, system: str, case: str, result: Result) -> None:
        self.runs.append((system, case, result))

    def note(self, text: str) -> None:
        if text not in self.paragraphs:
            self.paragraphs.append(text)

    def table(self, head: Sequence[str], rows: Sequence[Sequence[str]]) -> None:
        lines = [f"| {' | '.join(row)} |" for row in (head, *rows)]
        self.paragraphs.append("\n".join([lines[0], "|---" * len(head) + "|", *lines[1:]]))

    def described_versions(self) -> list[str]:
        """A system needs its name only if another one is another version of the same program."""
        distinct = list(dict.fromkeys(self.versions.values()))
        if len({text.split()[0] for text in distinct}) == len(distinct):
            return distinct
        return [text if text.startswith(name) else f"{name}: {text}" for name, text in self.versions.items()]

    def list_errors(self) -> None:
        """Covers every load, also warm-ups and those in the background."""
        counts: Counter[tuple[str, str, str]] = Counter()
        examples = {}
        for system, case, result in self.runs:
            for kind, count in result.errors.items():
                counts[system, case, kind] += count
                examples[system, case, kind] = " ".join(result.examples[kind].split()).replace("|", "\\|")
        if counts:
            rows = [[*key, f"{count:,}", examples[key]] for key, count in counts.items()]
            self.table(["system", "load", "error", "failed requests", "example message"], rows)
            self.error_table = self.paragraphs[-1]

    def setting(self) -> str:
        rounds = f"median of {self.rounds} rounds" if (self.rounds or 1) > 1 else "one round"
        return f"{rounds} of {self.seconds:g} s on {machine()}; {', '.join(self.described_versions())}."

    def write(self) -> str:
        """Writes both files, and returns the Markdown."""
        self.list_errors()
        title = f"# {self.name}: {self.setting()}" if self.versions else f"# {self.name}"
        text = "\n\n".join([title, *self.paragraphs]) + "\n"
        raw = {
            "machine": machine(),
            "versions": self.versions,
            "seconds": self.seconds,
            "rounds": self.rounds,
            "figures": self.figures,
            "runs": [{"system": system, "case": case, **vars(result)} for system, case, result in self.runs],
        }
        (self.directory / f"{self.name}.md").write_text(text)
        (self.directory / f"{self.name}.json").write_text(json.dumps(raw, indent=1) + "\n")
        return text
