"""SVG pictures of findings: a cycle of transactions, and operations on a time axis.

They are drawn from the data of a finding, so that a page can be made from results alone. Kinds are
marked by text and shape, and colours come from the style sheet (``currentColor``). Text that does
not fit is cut; the tooltip has all of it, and that of a finding's operation is repeated below.
"""

import math
from collections.abc import Mapping, Sequence
from html import escape
from typing import Any, Final

import msgspec

from reprise.reports.wording import compact

BARS_MAX: Final = 60
"""Maximum operations in one picture."""

NODES_MAX: Final = 16
"""Maximum transactions in one picture of a cycle."""

_BOX: Final = (176, 40)
_LANE: Final = 34
_WIDTH: Final = 960
_LEFT: Final = 96
_LETTERS: Final = 26
_LETTER: Final = 7.3
"""The width of a letter, at most."""
_LINE: Final = 16


class Bar(msgspec.Struct, frozen=True, kw_only=True):
    """One operation from event `begin` to event `end` (-1: it never returned), in the row of its
    process.

    `told` says whether the finding names it; the others are its surroundings.
    """

    label: str
    process: int
    begin: int
    end: int
    told: bool = True


def timeline(bars: Sequence[Bar]) -> str:
    """Draw the operations as bars, one row per process, with events at equal distances. Return
    ``""`` without bars.
    """
    shown = sorted(bars, key=lambda bar: (not bar.told, bar.begin))[:BARS_MAX]
    if not shown:
        return ""
    events = sorted({bar.begin for bar in shown} | {bar.end for bar in shown if bar.end >= 0})
    rank = {event: index for index, event in enumerate(events)}
    unit = (_WIDTH - _LEFT - 20) / max(len(events), 1)
    parts, y = [], 22
    for process in sorted({bar.process for bar in shown}):
        parts.append(
            f'<text x="4" y="{y + 4}" class="lane">process {process}</text>'
            f'<line x1="{_LEFT}" x2="{_WIDTH}" y1="{y}" y2="{y}" class="rail"/>'
        )
        below = y + 10
        for bar in (bar for bar in shown if bar.process == process):
            x1 = _LEFT + rank[bar.begin] * unit + 3
            x2 = _LEFT + (rank[bar.end] if bar.end >= 0 else len(events)) * unit + 3
            label = _cut(bar.label, max(1, int((x2 - x1 - 6) / _LETTER)))
            parts.append(_bar(bar, label, x1, x2, y))
            if bar.told and label != bar.label:  # the reader needs all of this one
                below += _LINE
                parts.append(_label_below(bar.label, x1, below))
        y = below - 10 + _LANE
    return (
        f'<svg class="window" viewBox="0 0 {_WIDTH} {y + 8}" role="img" font-size="12">'
        f"<title>The operations over time</title>{''.join(parts)}</svg>"
    )


def _bar(bar: Bar, label: str, x1: float, x2: float, y: int) -> str:
    until = f"to event {bar.end}" if bar.end >= 0 else "on; it never returned"
    dashes = "" if bar.end >= 0 else ' stroke-dasharray="4 3"'
    return (
        f'<g class="{"told" if bar.told else "near"}"><title>{escape(bar.label)}, '
        f"from event {bar.begin} {until}</title>"
        f'<rect x="{x1:.1f}" y="{y - 12}" width="{max(x2 - x1, 4):.1f}" height="24" '
        f'rx="5"{dashes}/>'
        f'<text x="{x1 + 5:.1f}" y="{y + 4}">{escape(label)}</text></g>'
    )


def _label_below(label: str, x: float, y: int) -> str:
    """Write a label from `x` on, or as far to the left as it needs."""
    label = _cut(label, int((_WIDTH - 8) / _LETTER))
    x = min(x, _WIDTH - 4 - len(label) * _LETTER)
    return f'<text x="{x:.1f}" y="{y}" class="lane">{escape(label)}</text>'


def cycle(steps: Sequence[Mapping[str, Any]], operations: Sequence[Mapping[str, Any]]) -> str:
    """Draw the dependencies `steps` as arrows between transactions on a circle. Return ``""`` for
    too many.
    """
    names = list(dict.fromkeys(name for step in steps for name in (step["from"], step["to"])))
    if not names or len(names) > NODES_MAX:
        return ""
    texts = {operation.get("name"): in_words(operation.get("value")) for operation in operations}
    width, height = _BOX
    radius = max(110.0, len(names) * width / math.pi / 1.6)
    centre_x, centre_y = radius * 1.15 + width / 2 + 12, radius + height / 2 + 22
    turn = 2 * math.pi / len(names)
    centers = {
        name: (
            centre_x + radius * 1.15 * math.sin(turn * number),
            centre_y - radius * math.cos(turn * number),
        )
        for number, name in enumerate(names)
    }
    parts = [
        (
            f'<svg class="cycle" viewBox="0 0 {2 * centre_x:.0f} {2 * centre_y:.0f}" role="img" '
            'font-size="12">'
        ),
        f"<title>A cycle of {len(names)} transactions</title>",
    ]
    parts += [_arrow(step, centers) for step in steps]
    for name, (x, y) in centers.items():
        text = texts.get(name, "")
        parts.append(
            f'<g class="told"><title>{escape(f"{name}: {text}")}</title>'
            f'<rect x="{x - width / 2:.1f}" y="{y - height / 2:.1f}" width="{width}" '
            f'height="{height}" rx="7"/>'
            f'<text x="{x:.1f}" y="{y - 4:.1f}" text-anchor="middle" '
            f'font-weight="700">{escape(name)}</text>'
            f'<text x="{x:.1f}" y="{y + 12:.1f}" '
            f'text-anchor="middle">{escape(_cut(text, _LETTERS))}</text></g>'
        )
    return "".join([*parts, "</svg>"])


def _arrow(step: Mapping[str, Any], centers: Mapping[str, tuple[float, float]]) -> str:
    """Draw an arrow between two boxes with the kind of the dependency, curved so that opposite
    arrows differ.
    """
    (x1, y1), (x2, y2) = centers[step["from"]], centers[step["to"]]
    bend_x, bend_y = (x1 + x2) / 2 + (y1 - y2) * 0.2, (y1 + y2) / 2 + (x2 - x1) * 0.2
    x1, y1 = _border(x1, y1, bend_x, bend_y)
    x2, y2 = _border(x2, y2, bend_x, bend_y)
    label = str(step["type"])
    if step.get("key") is not None:
        label += f" on {_key(step['key'])}"
    angle = math.atan2(y2 - bend_y, x2 - bend_x)
    head = " ".join(
        f"{x2 - 10 * math.cos(angle + turn):.1f},{y2 - 10 * math.sin(angle + turn):.1f}"
        for turn in (-0.4, 0.4)
    )
    return (
        '<g class="arrow '
        f'{escape(str(step["type"]))}"><title>{escape(str(step.get("why", label)))}</title>'
        f'<path d="M{x1:.1f} {y1:.1f}Q{bend_x:.1f} {bend_y:.1f} {x2:.1f} {y2:.1f}" fill="none" '
        f'stroke="currentColor" stroke-width="1.6"/><polygon points="{x2:.1f},{y2:.1f} {head}" '
        'fill="currentColor"/>'
        f"{_label((x1 + 2 * bend_x + x2) / 4, (y1 + 2 * bend_y + y2) / 4, centers, label)}</g>"
    )


def _label(x: float, y: float, centers: Mapping[str, tuple[float, float]], text: str) -> str:
    """Place a label at a point of an arrow, on the outer side of the circle, so that labels do not
    overlap.
    """
    out_x = x - sum(center_x for center_x, _ in centers.values()) / len(centers)
    out_y = y - sum(center_x for _, center_x in centers.values()) / len(centers)
    if abs(out_x) > abs(out_y):
        x, y = x + math.copysign(6, out_x), y + 4
        anchor = "start" if out_x > 0 else "end"
    else:
        y, anchor = y + (14 if out_y > 0 else -5), "middle"
    return (
        f'<text x="{x:.1f}" y="{y:.1f}" text-anchor="{anchor}" '
        f'fill="currentColor">{escape(text)}</text>'
    )


def in_words(value: Any) -> str:
    """Return a transaction as ``r x [1], append y 2``, and any other value as JSON."""
    if not isinstance(value, list) or not all(
        isinstance(micro, list) and len(micro) > 2 for micro in value
    ):
        return compact(value)
    return ", ".join(f"{micro[0]} {_key(micro[1])} {compact(micro[2])}" for micro in value)


def _key(key: Any) -> str:
    """Return a key as text, without quotes."""
    text = key if isinstance(key, str) else compact(key)
    return text[1:-1] if len(text) > 2 and text[0] == text[-1] == "'" else text


def _border(x: float, y: float, toward_x: float, toward_y: float) -> tuple[float, float]:
    """Return the point where a line from the centre of a box towards another point crosses its
    border.
    """
    across, down = toward_x - x, toward_y - y
    scale = max(abs(across) / (_BOX[0] / 2), abs(down) / (_BOX[1] / 2), 1e-9)
    return x + across / scale, y + down / scale


def _cut(text: str, letters: int) -> str:
    return text if len(text) <= letters else f"{text[: max(letters - 1, 0)]}…"
