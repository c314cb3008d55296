"""Plots ratios as SVG."""

import html
import math
from collections.abc import Mapping, Sequence
from statistics import median

from rounds import number

LEFT, WIDTH, TOP, ROW = 150, 520, 44, 20
TICKS = (0.5, 1, 2, 5, 10, 20, 50, 100, 200)


def ratio_chart(title: str, rows: Mapping[str, Sequence[float]]) -> str:
    """A dot for each row's median and a line over its range, on a logarithmic scale."""
    most = max(map(max, rows.values()))
    low, high = TICKS[0], next((tick for tick in TICKS if tick >= most), most)
    bottom = TOP + ROW * len(rows)

    def x(ratio: float) -> str:
        return f"{LEFT + WIDTH * math.log(max(ratio, low) / low, high / low):.1f}"

    parts = [f'<text x="{LEFT}" y="20" font-weight="bold">{html.escape(title)}</text>']
    for tick in (tick for tick in TICKS if tick <= high):
        parts.append(f'<path d="M{x(tick)} {TOP - 12}V{bottom}" stroke="{"#333" if tick == 1 else "#ddd"}"/>')
        parts.append(f'<text x="{x(tick)}" y="{bottom + 16}" text-anchor="middle">{tick}</text>')
    for at, (name, ratios) in enumerate(rows.items()):
        y = TOP + ROW * at
        parts.append(f'<text x="{LEFT - 8}" y="{y + 4}" text-anchor="end">{html.escape(name)}</text>')
        parts.append(f'<path d="M{x(min(ratios))} {y}H{x(max(ratios))}" stroke="#1f6fb4" stroke-width="2"/>')
        parts.append(f'<circle cx="{x(median(ratios))}" cy="{y}" r="4" fill="#1f6fb4"/>')
        parts.append(f'<text x="{x(max(ratios))}" dx="10" y="{y + 4}">{number(median(ratios))}</text>')
    size = f'width="{LEFT + WIDTH + 50}" height="{bottom + 28}"'
    head = f'<svg xmlns="http://www.w3.org/2000/svg" {size} font-family="sans-serif" font-size="12">'
    return "\n".join([head, '<rect width="100%" height="100%" fill="white"/>', *parts, "</svg>\n"])
