"""The page in a real browser: it draws, asks for nothing, reports no error, and
follows gestures.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any
from unittest.mock import patch

import msgspec
import pytest
from browser import CUT_OFF, Browser, Page
from synthetic_runs import synthetic_run

from reprise.cluster.trace import Fault, Started, Stopped
from reprise.harness.history.operation import Operation
from reprise.harness.run_result import RunResult
from reprise.reports import story_chart
from reprise.reports.columns import rows
from reprise.reports.index_page import IndexRow, render_index
from reprise.reports.page import ReportData, render

pytestmark = [pytest.mark.real, pytest.mark.slow]


@pytest.fixture(scope="module")
def browser(require: Callable[[str, str], str]) -> Iterator[Browser]:
    """One Chromium for all tests of this module."""
    with Browser(require("chromium", "shows whether the report draws")) as running:
        yield running


@pytest.fixture
def opened(browser: Browser, tmp_path: Path) -> Callable[..., Page]:
    """``opened(html)``: the page, when it has drawn itself."""

    def open_page(html: str, **options: Any) -> Page:
        file = tmp_path / "report.html"
        file.write_text(html, encoding="utf-8")
        return browser.page(file, **options)

    return open_page


def window(page: Page) -> tuple[float, float]:
    """The stretch of time in view, in microseconds."""
    left, right = page.evaluate("[REPRISE.view.left, REPRISE.view.right]")
    return left, right


def middle(page: Page, title: str) -> tuple[float, float]:
    """The middle of a chart in the viewport, scrolled to."""
    x, y = page.evaluate(
        f"(() => {{ const chart = document.querySelector('canvas[aria-label=\"{title}\"]');"
        " chart.scrollIntoView({block: 'center', behavior: 'instant'});"
        " const box = chart.getBoundingClientRect(); return [box.x + box.width / 2, "
        "box.y + box.height / 2]; })()"
    )
    page.settle()
    return x, y


@pytest.mark.parametrize(("valid", "dark"), [(True, False), (False, True), ("unknown", False)])
def test_page_draws_without_a_problem(opened: Callable[..., Page], valid: Any, dark: bool) -> None:
    """No error, no request but the file itself, and everything of the run is on the charts."""
    data = synthetic_run(valid)
    page = opened(render(data), dark=dark)
    counts = page.evaluate("REPRISE")

    assert page.problems == []
    assert len(page.requests) == 1
    assert (counts["lanes"], counts["threads"]) == (5, 11)
    assert len(rows(data.history, 0)) == counts["operations"] == counts["total"]
    assert (3 if valid is False else 0) == counts["findings"]


@pytest.mark.parametrize("width", [390, 1400])
def test_nothing_of_a_failure_is_cut_off(opened: Callable[..., Page], width: int) -> None:
    """Commands and findings wrap."""
    assert opened(render(synthetic_run(False)), width=width).evaluate(CUT_OFF) == []


def test_the_picture_of_crashes_is_readable_on_a_phone(opened: Callable[..., Page]) -> None:
    """No heading reaches into the next, and the shaded row ends with the verdict's count."""
    by_point = {"none": {"kills": 9, "kills_before_snapshot": 7}}
    results = RunResult(valid=True, facts={"crashes_by_point": by_point})
    page = opened(render(ReportData(results=results)), width=390)

    assert page.evaluate(
        "[...document.querySelectorAll('.stations b')]"
        ".every((heading) => heading.scrollWidth <= heading.clientWidth)"
    )
    assert page.evaluate("document.querySelector('.of-verdict .total').innerText") == "7"


def test_clocks_are_drawn(opened: Callable[..., Page]) -> None:
    """A run whose nemesis set clocks wrong has a chart of their offsets, and a run without has
    none.
    """
    readings = [
        {"node": node, "at_ns": second * 10**9, "wall_ns": (second + offset) * 10**9}
        for node in ("n1", "n2")
        for second, offset in ((1, 0), (2, 7), (3, -2))
    ]
    value = {"nodes": ["n1", "n2"], "readings": readings}
    bump = Operation(process=-1, type="info", f="bump-clock", time_ns=3 * 10**9, value=value)
    data = synthetic_run(True)
    page = opened(render(msgspec.structs.replace(data, history=[*data.history, bump])))

    assert page.problems == []
    assert page.evaluate("REPRISE.clocks") == 2
    assert page.evaluate("document.querySelector('canvas[aria-label=\"Clock offsets\"]') !== null")
    assert opened(render(data)).evaluate("REPRISE.clocks") == 0


def test_nodes_of_another_system_are_running(opened: Callable[..., Page]) -> None:
    """A lone server is no follower, and has no log to apply."""
    data = synthetic_run(True)
    ends = [event for event in data.trace if isinstance(event, (Started, Stopped))]
    page = opened(render(msgspec.structs.replace(data, trace=ends)))
    legend = page.evaluate("[...document.querySelectorAll('.panel')][1].innerText")

    assert page.problems == []
    assert legend.startswith("Nodes")
    assert "running" in legend
    assert "follower" not in legend
    assert "crash point" not in legend


@pytest.mark.parametrize(
    ("action", "name"),
    [("hold", "held message"), ("disk-flip", "disk with inverted bits"), ("of-mine", "of-mine")],
)
def test_the_chart_names_faults_in_plain_words(
    opened: Callable[..., Page], action: str, name: str
) -> None:
    """A fault of the user keeps its own name."""
    data = msgspec.structs.replace(synthetic_run(True), history=[])
    fault = Fault(at_ns=0, node="n1", incarnation=0, action=action, target="n1")
    page = opened(render(msgspec.structs.replace(data, trace=[fault])))
    _, y = middle(page, "Faults")
    chart = "document.querySelector('canvas[aria-label=Faults]').getBoundingClientRect()"

    page.mouse("mouseMoved", page.evaluate(f"{chart}.x + GUTTER + 2"), y)

    assert page.evaluate("document.getElementById('tip').innerText").startswith(name)


def test_no_chart_is_blank(opened: Callable[..., Page]) -> None:
    """Every canvas shows more than its background."""
    page = opened(render(synthetic_run(False)))
    colours = page.evaluate(
        "[...document.querySelectorAll('canvas')].map((chart) => {"
        " const pixels = chart.getContext('2d').getImageData(0, 0, chart.width, chart.height).data;"
        " return new Set(new Uint32Array(pixels.buffer)).size; })"
    )

    assert len(colours) == 8
    assert min(colours) > 5


def test_rates_are_coloured_by_operation_or_by_outcome(opened: Callable[..., Page]) -> None:
    """The button changes lines and legend of both charts."""
    page = opened(render(synthetic_run(True)))
    legend = (
        "[...document.querySelectorAll('.panel')].filter((panel) => "
        "/^(Rate|Latency:)/.test(panel.innerText))"
        ".map((panel) => [...panel.querySelectorAll('.legend span')].map((item) => "
        "item.innerText).sort().join())"
    )

    assert page.evaluate(legend) == ["cas,read,register,write"] * 2
    page.evaluate("document.getElementById('grouping').click()")
    assert page.evaluate(legend) == ["fail,info,ok"] * 2
    assert page.problems == []


def test_page_fits_the_width_it_is_made_for(opened: Callable[..., Page]) -> None:
    """At 1280 pixels nothing has to be scrolled sideways."""
    page = opened(render(synthetic_run(False)), width=1280)

    assert page.evaluate("document.documentElement.scrollWidth <= innerWidth")


def test_wheel_zooms_around_the_pointer(opened: Callable[..., Page]) -> None:
    """Scrolling up shows less time, and what is under the pointer stays there."""
    page = opened(render(synthetic_run(True)))
    x, y = middle(page, "Replicas")
    page.mouse("mouseWheel", x, y, deltaX=0, deltaY=-400)
    left, right = window(page)

    assert right - left < 15_000_000 * 0.6
    assert left < 15_000_000 / 2 < right


def test_drag_zooms_and_double_click_resets(opened: Callable[..., Page]) -> None:
    """The stretch that was dragged over fills the charts; a double click shows the whole
    run again.
    """
    page = opened(render(synthetic_run(True)))
    x, y = middle(page, "Latency of operations")
    page.mouse("mousePressed", x, y, button="left", clickCount=1)
    page.mouse("mouseMoved", x + 100, y, button="left", buttons=1)
    page.mouse("mouseReleased", x + 100, y, button="left", clickCount=1)
    left, right = window(page)

    assert 0 < left < right < 15_000_000
    assert right - left < 15_000_000 / 5

    for count in (1, 2):
        page.mouse("mousePressed", x, y, button="left", clickCount=count)
        page.mouse("mouseReleased", x, y, button="left", clickCount=count)

    assert window(page) == (0, 15_000_000)


@pytest.mark.long("reports")
def test_shift_drag_moves_the_window(opened: Callable[..., Page]) -> None:
    """With shift held the charts are moved along the axis, not zoomed."""
    page = opened(render(synthetic_run(True)))
    page.evaluate("REPRISE.view.show(4e6, 8e6)")
    x, y = middle(page, "Latency of operations")
    page.mouse("mousePressed", x, y, button="left", clickCount=1, modifiers=8)
    page.mouse("mouseMoved", x + 120, y, button="left", buttons=1, modifiers=8)
    page.mouse("mouseReleased", x + 120, y, button="left", clickCount=1, modifiers=8)
    left, right = window(page)

    assert left < 4_000_000
    assert right - left == pytest.approx(4_000_000)


def test_a_failure_opens_on_its_story(opened: Callable[..., Page]) -> None:
    """The story begins high on the first screen, and scrolling past the charts does not zoom."""
    page = opened(render(synthetic_run(False)), width=1280)
    left, right = window(page)
    titles = page.evaluate("[...document.querySelectorAll('.panel h3')].map((h) => h.innerText)")

    assert left < 2_910_000 < right < left + 15_000_000 / 10
    assert titles[:4] == ["Events of the finding", "Faults", "Replicas", "Operations"]
    assert page.evaluate("document.querySelector('.lines').getBoundingClientRect().top") < 480
    page.mouse("mouseWheel", *middle(page, "Replicas"), deltaX=0, deltaY=200)
    assert window(page) == (left, right)


def test_finding_jumps_to_its_time(opened: Callable[..., Page]) -> None:
    """A click on a finding's time shows that stretch of the charts."""
    page = opened(render(synthetic_run(False)))
    page.evaluate("REPRISE.view.whole()")
    page.evaluate("document.querySelector('#finding-1 .jump').click()")
    page.settle()
    left, right = window(page)

    assert left < 2_910_000 < right
    assert right - left < 15_000_000 / 10


def test_the_button_of_a_finding_goes_to_its_moment_after_a_long_wait(
    opened: Callable[..., Page],
) -> None:
    """The chart of its story ends long before."""
    data = synthetic_run(False)
    with patch.object(
        story_chart, "_before_a_long_wait", lambda lines, _: [lines[0].at_us - 400_000]
    ):
        page = opened(render(data))
    page.evaluate("document.querySelector('#finding-1 .jump').click()")
    page.settle()
    left, right = window(page)

    assert left < 2_910_000 < right
    assert "at=2.91" in page.evaluate("location.href")


def test_hovering_shows_the_state_of_a_replica(opened: Callable[..., Page]) -> None:
    """The pointer over a replica says what it was, in words."""
    page = opened(render(synthetic_run(False)))
    page.evaluate("REPRISE.view.whole()")
    x, _ = middle(page, "Replicas")
    top = page.evaluate(
        "document.querySelector('canvas[aria-label=\"Replicas\"]').getBoundingClientRect().top"
    )
    page.mouse("mouseMoved", x + 300, top + 15)
    tip = page.evaluate("document.getElementById('tip').innerText")

    assert "n1 follower, term 2" in tip
    assert "applied index" in tip

    page.mouse("mouseMoved", 5, 5)

    assert page.evaluate("document.getElementById('tip').hidden")


def test_keys_move_and_zoom(opened: Callable[..., Page]) -> None:
    """Without a mouse the same stretches can be reached."""
    page = opened(render(synthetic_run(True)))
    page.evaluate("document.getElementById('stage').focus()")
    for key in ("+", "+", "ArrowRight"):
        page.command(
            "Input.dispatchKeyEvent",
            {"type": "keyDown", "key": key, "text": key if len(key) == 1 else ""},
        )
    page.settle()
    left, right = window(page)

    assert right - left == pytest.approx(15_000_000 * 0.36)
    assert left > (15_000_000 - (right - left)) / 2


def test_large_history_draws(opened: Callable[..., Page]) -> None:
    """A hundred thousand operations of two thousand processes arrive packed, and share the rows of
    fifty threads.
    """
    history = [
        Operation(
            index=2 * number + end,
            time_ns=number * 100_000 + end * (50_000 + 997 * (number % 4_001)),
            process=number % 50 + 50 * (number // 2_500),
            type=("invoke", "ok")[end],
            f="write",
            value=number,
        )
        for number in range(100_000)
        for end in (0, 1)
    ]
    page = opened(render(ReportData(results=RunResult.from_json({"valid": True}), history=history)))
    counts = page.evaluate("REPRISE")

    assert page.problems == []
    assert (counts["operations"], counts["total"]) == (100_000, 100_000)
    unpacked = page.evaluate(
        "loadOperations(JSON.parse(document.getElementById('data').textContent).operations)"
        ".then(({start, length, process}) => [start[99999], length[99999], process[99999]])"
    )
    last = history[-2]
    assert unpacked == [
        last.time_ns / 1_000,
        (history[-1].time_ns - last.time_ns) // 1_000,
        last.process,
    ]
    assert counts["threads"] == 50


def test_index_opens(opened: Callable[..., Page]) -> None:
    """The index of a store is a page without problems, too."""
    row = IndexRow(
        verdict="invalid",
        workload="registry",
        world="sim",
        seed="7",
        duration="15.000 s",
        name="registry",
        started="20261124T031001.000Z",
        remark="n3 halted",
        link="registry/20261124T031001.000Z/report.html",
    )
    page = opened(
        render_index(
            [row, msgspec.structs.replace(row, verdict="valid", remark="", link="")], "store"
        )
    )

    assert page.problems == []
    assert page.evaluate(
        "[...document.querySelectorAll('td .word')].map((word) => word.innerText)"
    ) == ["invalid", "valid"]
