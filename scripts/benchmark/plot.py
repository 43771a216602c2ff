"""A plot over seconds, as SVG. Milliseconds get a logarithmic scale, other units a linear one."""
import math
import pathlib
from html import escape

WIDTH, HEIGHT = 1000, 460
LEFT, RIGHT, TOP, BOTTOM = 70, 20, 84, 44

Point = tuple[float, float]  # seconds, value
# Label, colour, dash of its marks, points, seconds of vertical marks.
Series = tuple[str, str, str, list[Point], list[float]]


def ticks(values: list[float], logarithmic: bool) -> list[tuple[float, bool]]:
    """The values that get a line, from the bottom up, and whether each has a label."""
    if not logarithmic:
        step = 10 ** math.floor(math.log10(max(*values, 10) / 2))
        return [(n * step, n % 2 == 0) for n in range(int(max(values) / step) + 2)]
    low = math.floor(math.log10(max(min(values), 0.001)))
    high = max(math.ceil(math.log10(max(values))), low + 1)
    return [(n * 10.0 ** decade, n == 1) for decade in range(low, high + 1)
            for n in range(1, 10 if decade < high else 2)]


def save_plot(file: pathlib.Path, title: str, series: list[Series], unit: str = "ms") -> None:
    """The first series is drawn above the others."""
    points = [point for *_, some, _ in series for point in some]
    seconds = max(at for at, _ in points) or 1
    grid = ticks([value for _, value in points], unit == "ms")
    low, high = grid[0][0], grid[-1][0]

    def x(at: float) -> float:
        return LEFT + (WIDTH - LEFT - RIGHT) * at / seconds

    def y(value: float) -> float:
        share = math.log(max(value, low) / low, high / low) if low else value / high
        return HEIGHT - BOTTOM - (HEIGHT - TOP - BOTTOM) * share

    def line(x1: float, y1: float, x2: float, y2: float, colour: str, more: str = "") -> str:
        return (f'<line x1="{x1:.1f}" y1="{y1:.1f}" x2="{x2:.1f}" y2="{y2:.1f}" stroke="{colour}" '
                f'{more}/>')

    def text(at_x: float, at_y: float, what: str, more: str = "") -> str:
        return f'<text x="{at_x:.1f}" y="{at_y:.1f}" {more}>{escape(what)}</text>'

    out = [f'<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 {WIDTH} {HEIGHT}" '
           'font-family="sans-serif" font-size="12">',
           f'<rect width="{WIDTH}" height="{HEIGHT}" fill="white"/>',
           text(LEFT, 20, title, 'font-size="14"')]
    for value, labelled in grid:
        out.append(line(LEFT, y(value), WIDTH - RIGHT, y(value), "#bbb" if labelled else "#eee"))
        if labelled:
            out.append(text(LEFT - 6, y(value) + 4, f"{value:g} {unit}", 'text-anchor="end"'))
    every = next(e for e in (1, 2, 5, 10, 20, 60, 120, 600) if seconds / e <= 24 or e == 600)
    for at in range(0, int(seconds) + 1, every):
        out.append(line(x(at), HEIGHT - BOTTOM, x(at), HEIGHT - BOTTOM + 5, "#888"))
        out.append(text(x(at), HEIGHT - BOTTOM + 18, f"{at} s", 'text-anchor="middle"'))
    for number, (label, colour, dash, some, ended) in reversed(list(enumerate(series))):
        for end in ended:
            out.append(line(x(end), TOP, x(end), HEIGHT - BOTTOM, colour,
                            f'stroke-dasharray="{dash or "none"}" stroke-opacity="0.45"'))
        path = " ".join(f"{x(at):.1f},{y(value):.1f}" for at, value in some)
        out.append(f'<polyline points="{path}" fill="none" stroke="{colour}" stroke-width="1.2"/>')
        out.append(f'<rect x="{LEFT}" y="{32 + 20 * number}" width="14" height="10" '
                   f'fill="{colour}"/>')
        out.append(text(LEFT + 20, 41 + 20 * number, label))
    file.parent.mkdir(exist_ok=True)
    file.write_text("\n".join([*out, "</svg>\n"]))
