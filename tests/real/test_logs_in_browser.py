"""The logs and the sequence diagram of a page in a real browser."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from pathlib import Path

import pytest
from browser import CUT_OFF, Browser, Page
from system_runs import MS, crash, stored_run, write_activity, write_logs

from reprise.cluster.worlds.activity import DiskCall, MessageRecord
from reprise.reports.loading import write_report

pytestmark = [pytest.mark.real, pytest.mark.slow]

MARKUP = '<b id="injected">x</b> </script><script>window.INJECTED = 1</script>'
IN_VIEW = """(() => {
    const box = document.querySelector("#logs .rows").getBoundingClientRect();
    const isShown = ({top, bottom, height}) => height && top >= box.top && bottom <= box.bottom;
    const rows = [...document.querySelectorAll("#logs li")];
    return rows.filter((row) => isShown(row.getBoundingClientRect())).map((row) => row.textContent);
})()"""


@pytest.fixture(scope="module")
def browser(require: Callable[[str, str], str]) -> Iterator[Browser]:
    with Browser(require("chromium", "shows whether the logs scroll")) as running:
        yield running


@pytest.fixture(scope="module")
def report(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """Two nodes log in each millisecond, and the finding is at 510 ms."""
    run = stored_run(tmp_path_factory.mktemp("run"), events=crash(300, 310, "n1"), world="sim")
    ticks = [(ms, b"tick %d;\n" % ms) for ms in range(900)]
    write_logs(run, {"n1": [*ticks, (900, MARKUP.encode() + b"x" * 400)], "n2": ticks})
    message = MessageRecord(102 * MS, "n3", "n1", 7001, 9, MARKUP.encode(), MS)
    write_activity(run, [message, DiskCall(104 * MS, "n2", "write", MARKUP)])
    write_report(run)
    return run.report


def box(page: Page, selector: str) -> dict[str, float]:
    return page.evaluate(f"document.querySelector({selector!r}).getBoundingClientRect().toJSON()")


@pytest.mark.long("reports")
def test_the_logs_stand_beside_the_charts_and_open_at_the_finding(browser, report) -> None:
    """Lines of both nodes from just before it are in view."""
    page = browser.page(report)

    shown = page.evaluate(IN_VIEW)

    assert page.problems == []
    assert box(page, "#logs")["left"] >= box(page, "#stage")["right"]
    assert {"0.505 n1 tick 505;", "0.505 n2 tick 505;"} <= {*shown}
    assert "0.510 finding 1 element 7 was added and then lost" in shown


def test_a_click_on_a_chart_takes_the_logs_there_and_a_button_back(browser, report) -> None:
    """The chart begins after a gutter of 104 pixels, and the run lasts 910 ms."""
    page = browser.page(report)
    page.evaluate("document.querySelector('#charts').scrollIntoView({behavior: 'instant'})")
    page.evaluate("document.querySelector('#whole').click()")
    chart = box(page, "canvas[aria-label=Nodes]")
    x = chart["left"] + 104 + (chart["width"] - 104) * 800 / 910

    for kind in ("mousePressed", "mouseReleased"):
        page.mouse(kind, x, chart["top"] + 5, button="left", clickCount=1)
    there = page.evaluate(IN_VIEW)
    page.evaluate("document.querySelector('.jump').click()")

    assert "0.800 n1 tick 800;" in there
    assert "0.505 n1 tick 505;" in page.evaluate(IN_VIEW)


def test_a_node_can_be_hidden_without_losing_the_place(browser, report) -> None:
    """The finding stays."""
    page = browser.page(report)

    page.evaluate("document.querySelector('#filter-nodes [value=n2]').click()")

    shown = page.evaluate(IN_VIEW)
    assert "0.505 n2 tick 505;" in shown
    assert not [row for row in shown if "n1 tick" in row]
    assert "0.510 finding 1 element 7 was added and then lost" in shown


def test_an_arrow_leads_from_the_lifeline_of_its_sender_to_that_of_its_receiver(
    browser, report
) -> None:
    """A write stands on the lifeline of its node."""
    page = browser.page(report)

    names = [box(page, f".sequence .names b:nth-child({number})") for number in (2, 3, 4)]
    n1, n2, n3 = (name["left"] + name["width"] / 2 for name in names)
    arrow, write = box(page, ".lifelines .arrow.left"), box(page, ".lifelines .write")

    assert (arrow["left"], arrow["right"]) == pytest.approx((n1, n3), abs=1)
    assert write["left"] + write["width"] / 2 == pytest.approx(n2, abs=1)


@pytest.mark.long("reports")
@pytest.mark.parametrize("width", [390, 1400])
def test_markup_of_a_program_is_text_and_nothing_is_cut_off(browser, report, width: int) -> None:
    """It is in a log, in a message and in the name of a file."""
    page = browser.page(report, width=width)

    assert page.evaluate("document.querySelector('main').innerText").count(MARKUP) == 3
    assert page.evaluate("!window.INJECTED && !document.getElementById('injected')")
    assert page.evaluate(CUT_OFF) == []
