"""The result of one row on one system, and its file."""

import json
import zlib
from dataclasses import asdict, dataclass, field
from pathlib import Path
from typing import Self

from harness.workload import Work


@dataclass
class Outcome:
    row: str
    system: str
    sizes: dict[str, int]
    seconds: float
    machine: str
    version: str = ""
    # Why the run did not finish.
    failure: str = ""
    remarks: list[str] = field(default_factory=list)
    # table.py has their names and units.
    metrics: dict[str, float] = field(default_factory=dict)
    work: dict[str, Work] = field(default_factory=dict)

    @property
    def conditions(self) -> str:
        """Only outcomes with the same conditions are compared, or replace each other."""
        return json.dumps([self.sizes, float(self.seconds), self.machine], sort_keys=True)

    def directory(self, parent: Path) -> Path:
        """Has the outcome, the logs and the profiles."""
        return parent / f"large-{self.row}-{zlib.crc32(self.conditions.encode()):08x}-{self.system.lower()}"

    def save(self, parent: Path) -> None:
        (self.directory(parent) / "outcome.json").write_text(json.dumps(asdict(self), indent=1) + "\n")

    @classmethod
    def stored(cls, parent: Path, row: str) -> list[Self]:
        files = [json.loads(path.read_text()) for path in sorted(parent.glob(f"large-{row}-*/outcome.json"))]
        return [cls(**file | {"work": {name: Work(**work) for name, work in file["work"].items()}}) for file in files]

    def violations(self) -> list[str]:
        """What must not happen at any size."""
        bounds = {"elections": 0, "lost_sessions": 0, "snapshots": 1}
        found = [f"{name}: {self.metrics[name]:g}" for name, most in bounds.items() if self.metrics.get(name, 0) > most]
        return found + [f"failed {name}: {work.failed}" for name, work in self.work.items() if work.failed]
