"""Samples what the processes use, decides whether that levels off, and plots it."""

import os
import statistics
from collections import namedtuple
from contextlib import suppress

# A measure has levelled off if it grows by at most a tenth and its `noise`.
Measure = namedtuple("Measure", "title noise")
MEASURES = [Measure("memory in MiB", 4), Measure("open files", 8), Measure("threads", 4), Measure("disk in MiB", 16)]
Sample = namedtuple("Sample", "minute node values")
# Tombstones live for 15 minutes, and the histories fill in about as many.
SHORTEST = 45
COLORS = ["#0969da", "#bc4c00", "#1a7f37"]


def disk(directory):
    blocks = 0
    for parent, _, names in os.walk(directory):
        for name in names:
            with suppress(FileNotFoundError):
                blocks += os.stat(f"{parent}/{name}").st_blocks
    return blocks / 2048


def measure(node):
    process = f"/proc/{node.program.pid}"
    with open(f"{process}/status") as file:
        status = dict(line.split(":", 1) for line in file)
    memory = int(status["RssAnon"].split()[0]) / 1024
    return [memory, len(os.listdir(f"{process}/fd")), int(status["Threads"]), disk(f"{node.files}/data")]


def levels(samples, minutes):
    """For each node and measure: the medians of the sixth that ends at the middle of the run, and of the last sixth."""

    def median(node, column, end):
        window = (sample for sample in samples if sample.node == node and end - minutes / 6 <= sample.minute < end)
        return statistics.median(sample.values[column] for sample in window)

    for node in dict.fromkeys(sample.node for sample in samples):
        for column, measured in enumerate(MEASURES):
            middle, end = median(node, column, minutes / 2), median(node, column, minutes)
            yield node, measured.title, middle, end, end <= 1.1 * middle + measured.noise


def plot(samples, minutes):
    """An SVG with one chart for each measure, and one line for each node."""
    width, height, nodes = 380, 150, list(dict.fromkeys(sample.node for sample in samples))
    shapes = ['<rect width="100%" height="100%" rx="6" fill="#fff"/>']

    def text(x, y, content, style='fill="#59636e"'):
        shapes.append(f'<text x="{x:.0f}" y="{y:.0f}" {style}>{content}</text>')

    for number, node in enumerate(nodes):
        text(60 + 130 * number, 26, f"— {node}", f'fill="{COLORS[number]}" font-weight="600"')
    for column, measured in enumerate(MEASURES):
        left, top = 60 + column % 2 * (width + 70), 70 + column // 2 * (height + 70)
        largest = max(sample.values[column] for sample in samples)
        text(left, top - 12, measured.title, 'fill="#1f2328" font-weight="600"')
        for share in (0, 0.5, 1):
            y = top + height * (1 - share)
            shapes.append(f'<path d="M{left} {y:.0f}h{width}" stroke="#d1d9e0"/>')
            text(left - 6, y + 4, f"{largest * share:.0f}", 'fill="#59636e" text-anchor="end"')
            text(left + width * share, top + height + 18, f"{minutes * share:g} min", 'fill="#59636e" text-anchor="middle"')
        for node, color in zip(nodes, COLORS, strict=True):
            own = [sample for sample in samples if sample.node == node and sample.minute <= minutes]
            points = (f"{left + width * one.minute / minutes:.0f},{top + height * (1 - one.values[column] / largest):.0f}" for one in own)
            shapes.append(f'<polyline points="{" ".join(points)}" fill="none" stroke="{color}"/>')
    root = '<svg xmlns="http://www.w3.org/2000/svg" width="930" height="480" role="img" font-family="sans-serif" font-size="13">'
    return "\n".join([root, "<title>What three processes use during the soak</title>", *shapes, "</svg>\n"])
