"""A grid of bar charts as SVG. It has its own background, so it reads on light and dark pages."""

import html
import math
from collections.abc import Callable, Sequence
from dataclasses import dataclass

MARGIN, NAMES, BARS, LABELS = 20, 84, 140, 72
BAR_HEIGHT, LINE = 15, 21
INK, FAINT, ACCENT, OTHER = "#1f2328", "#59636e", "#0969da", "#afb8c1"


@dataclass(frozen=True)
class Column:
    title: str
    hint: str
    label: Callable[[float], str]


@dataclass(frozen=True)
class Row:
    title: str
    # For each system, one value for each column.
    values: dict[str, list[float]]


def text(x: float, y: float, content: str, size: int = 13, color: str = INK, bold: bool = False) -> str:
    weight = ' font-weight="600"' if bold else ""
    return f'<text x="{x:.0f}" y="{y:.0f}" font-size="{size}" fill="{color}"{weight}>{html.escape(content)}</text>'


def left(column: int) -> int:
    return MARGIN + NAMES + column * (BARS + LABELS + MARGIN)


def chart(top: int, number: int, column: Column, row: Row, highlight: str) -> list[str]:
    """One chart. Its scale is linear, from 0 to its largest value."""
    values = {system: figures[number] for system, figures in row.values.items()}
    largest = max((value for value in values.values() if value > 0), default=1)
    shapes = []
    for line, (system, value) in enumerate(values.items()):
        x, y, own = left(number), top + line * LINE, system == highlight
        width = 0 if math.isnan(value) else max(1, BARS * value / largest)
        color = ACCENT if own else OTHER
        shapes.append(f'<rect x="{x}" y="{y}" width="{width:.1f}" height="{BAR_HEIGHT}" rx="2" fill="{color}"/>')
        shapes.append(text(x + width + 6, y + 12, "none" if math.isnan(value) else column.label(value), bold=own))
    return shapes


def bar_charts(title: str, columns: Sequence[Column], rows: Sequence[Row], notes: Sequence[str], highlight: str) -> str:
    shapes = [text(MARGIN, 32, title, 17, bold=True)]
    for number, column in enumerate(columns):
        shapes += [text(left(number), 62, column.title, 14, bold=True), text(left(number), 79, column.hint, 12, FAINT)]
    width, y = left(len(columns)), 90
    for row in rows:
        shapes.append(f'<path d="M{MARGIN} {y}H{width - MARGIN}" stroke="#d1d9e0"/>')
        shapes.append(text(MARGIN, y + 21, row.title, 14, bold=True))
        y += 32
        for line, system in enumerate(row.values):
            shapes.append(text(MARGIN, y + line * LINE + 12, system, bold=system == highlight))
        for number, column in enumerate(columns):
            shapes += chart(y, number, column, row, highlight)
        y += len(row.values) * LINE + 8
    for note in notes:
        y += 17
        shapes.append(text(MARGIN, y, note, 12, FAINT))
    height = y + MARGIN
    return "\n".join(
        [
            f'<svg xmlns="http://www.w3.org/2000/svg" width="{width}" height="{height}" viewBox="0 0 {width} {height}"'
            ' role="img" font-family="Helvetica, Arial, sans-serif">',
            f"<title>{html.escape(title)}</title>",
            '<rect width="100%" height="100%" rx="6" fill="#fff"/>',
            *shapes,
            "</svg>\n",
        ]
    )
