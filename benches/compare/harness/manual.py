"""The published figures. Each scenario has a section between two comments on one of two pages, which its report replaces."""

import os
import re
import shutil
from pathlib import Path

from harness.report import Report

ROOT = Path(__file__).resolve().parents[3]
IMAGES = ROOT / "docs/images"
# The first page has one table for each scenario, and the second has whole reports.
SUMMARIES, REPORTS = PAGES = ROOT / "docs/reference/performance.md", ROOT / "benches/results.md"
SECTION = re.compile(r"(<!-- scenario (\w+) -->\n).*?(<!-- end -->\n)", re.DOTALL)


def scenarios() -> dict[str, Path]:
    """The page of each published scenario."""
    return {section[2]: page for page in PAGES for section in SECTION.finditer(page.read_text())}


def summary(report: Report) -> list[str]:
    """The method, the first table with a plot that directly follows it, and the failed requests."""
    end = 1 + next(index for index, text in enumerate(report.paragraphs) if text.startswith("|"))
    plot = [text for text in report.paragraphs[end : end + 1] if text.startswith("![")]
    return [*report.paragraphs[:end], *plot, *([report.error_table] if report.error_table else [])]


def publish(report: Report, command: str) -> None:
    page = scenarios()[report.name]
    caption = [f"Measured with `{command}`: {report.setting()}"] if report.versions else []
    text = "\n\n".join([*(summary(report) if page == SUMMARIES else report.paragraphs), *caption])
    for plot in re.findall(r"\]\((\w+\.svg)\)", text):
        shutil.copy(report.directory / plot, IMAGES)
        text = text.replace(f"]({plot})", f"]({os.path.relpath(IMAGES / plot, page.parent)})")

    def replace(section: re.Match[str]) -> str:
        return f"{section[1]}\n{text}\n\n{section[3]}" if section[2] == report.name else section[0]

    page.write_text(SECTION.sub(replace, page.read_text()))
