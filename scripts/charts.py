#!/usr/bin/env python3
"""Draws the charts of docs/BENCHMARKS.md from the tables of that page.

A line `![TITLE](charts/NAME.svg)` stands for a chart of the next table. Each row becomes a group of
bars, with one bar for each column whose heading begins with the name of a server. If no
heading does, every column gets one.

Usage: scripts/charts.py [--check]    --check writes nothing, and fails if a chart is out of date
"""
import pathlib
import re
import sys
from html import escape

DOCS = pathlib.Path(__file__).resolve().parent.parent / "docs"
CHART = re.compile(r"^!\[([^]]+)\]\((charts/[\w-]+\.svg)\)$.*?^((?:\|[^\n]*\n)+)", re.M | re.S)
RIVALS = ("Redis", "Valkey")
SERVERS = ("Holdfast", *RIVALS)
WIDTH, MARGIN, LINE = 520, 14, 17
BARS_LEFT, BARS_WIDTH = 100, 330
# A chart has its own background, so it is legible even on a page that has the other scheme.
STYLE = """
text { font: 13px sans-serif; fill: #1f2328 } .title, .case { font-weight: bold }
.back { fill: #fff; stroke: #d0d7de } .ours { fill: #0969da } .theirs { fill: #8c959f }
@media (prefers-color-scheme: dark) {
  text { fill: #e6edf3 }
  .back { fill: #0d1117; stroke: #3d444d } .ours { fill: #4493f8 } .theirs { fill: #6e7681 }
}
"""


def cells(line: str) -> list[str]:
    return [cell.strip(" *").replace("`", "") for cell in line.strip("|").split("|")]


def number(cell: str) -> float:
    return float(cell.replace(",", ""))


def text(x: float, y: int, words: str, attributes: str = "") -> str:
    return f'<text x="{x:.0f}" y="{y}"{attributes}>{escape(words)}</text>'


def draw(title: str, table: str) -> str:
    head, _, *rows = map(cells, table.splitlines())
    columns = range(1, len(head))
    drawn = [i for i in columns if head[i].startswith(SERVERS)] or columns
    groups = [(row[0], [(head[i], row[i]) for i in drawn]) for row in rows]
    longest = max(number(cell) for _, bars in groups for _, cell in bars)
    y = MARGIN + LINE
    body = [text(MARGIN, y, title, ' class="title"')]
    for case, bars in groups:
        y += LINE + 10
        body.append(text(MARGIN, y, case, ' class="case"'))
        for server, cell in bars:
            y += LINE
            width = BARS_WIDTH * number(cell) / longest
            kind = "theirs" if server.startswith(RIVALS) else "ours"
            body += [text(MARGIN, y, server),
                     f'<rect class="{kind}" x="{BARS_LEFT}" y="{y - 11}" width="{width:.1f}" '
                     'height="13"/>',
                     text(BARS_LEFT + width + 6, y, cell)]
    height = y + MARGIN
    return "\n".join([
        f'<svg xmlns="http://www.w3.org/2000/svg" width="{WIDTH}" viewBox="0 0 {WIDTH} {height}">',
        f"<style>{STYLE}</style>",
        f'<rect class="back" x="0.5" y="0.5" width="{WIDTH - 1}" height="{height - 1}" rx="6"/>',
        *body, "</svg>\n"])


def main() -> None:
    if sys.argv[1:] not in ([], ["--check"]):
        sys.exit(__doc__)
    page = (DOCS / "BENCHMARKS.md").read_text()
    wanted = {DOCS / name: draw(title, table) for title, name, table in CHART.findall(page)}
    present = {path: path.read_text() for path in DOCS.glob("charts/*.svg")}
    if sys.argv[1:]:
        stale = sorted(path.name for path in wanted | present
                       if wanted.get(path) != present.get(path))
        if stale:
            sys.exit(f"FAILED  charts that differ from their tables in docs/BENCHMARKS.md: "
                     f"{', '.join(stale)}; run scripts/charts.py")
        return
    for path in present.keys() - wanted.keys():
        path.unlink()
    for path, chart in wanted.items():
        path.write_text(chart)


if __name__ == "__main__":
    main()
