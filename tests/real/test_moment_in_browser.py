"""The selected moment, the filter and the Raft logs of one page in a real browser."""

from collections.abc import Callable, Iterator
from pathlib import Path

import msgspec
import pytest
from browser import Browser, Page
from log_traces import appended, kill_and_replay, started
from system_runs import MS, stored_run, write_logs

from reprise.harness.history.operation import Operation
from reprise.harness.run_result import RunResult
from reprise.reports.loading import read_run
from reprise.reports.page import render

pytestmark = [pytest.mark.real, pytest.mark.slow]

KILL = ".lines .sign-stopped"
N1 = ".replica[data-node=n1]"


@pytest.fixture(scope="module")
def report(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """n1 is killed and replays. n2 appends more often than the page has room for."""
    run = stored_run(tmp_path_factory.mktemp("run"))
    ticks = [(ms, b"tick %d of k%d\n" % (ms, ms % 20)) for ms in range(1, 900, 10)]
    write_logs(run, {"n1": ticks, "n2": ticks})
    busy = [started(0, node="n2"), *(appended(ms, ms, ms, node="n2") for ms in range(1, 900))]
    history = [
        Operation(time_ns=(ms + took_ms) * MS, type=kind, f="write", value=[key, 1], node=node)
        for ms, node, key in ((50, "n1", "k1"), (150, "n2", "k1"), (250, "n2", "k11"))
        for kind, took_ms in (("invoke", 0), ("ok", 20))
    ]
    found = {"what": "a replay changed a row", "node": "n1", "index": 4, "time_ns": 414 * MS}
    verdict = {"valid": False, "evidence": [found]}
    data = msgspec.structs.replace(
        read_run(run),
        results=RunResult.from_json({**verdict, "checkers": {"registry": verdict}}),
        history=history,
        trace=sorted([*kill_and_replay(), *busy], key=lambda event: event.at_ns),
    )
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr("reprise.reports.reference.replica_logs.STATES_MAX", 80)
        run.report.write_text(render(data), encoding="utf-8")
    return run.report


@pytest.fixture(scope="module")
def tab(require: Callable[[str, str], str], report: Path) -> Iterator[Page]:
    with Browser(require("chromium", "shows whether the parts of a page move")) as browser:
        yield browser.page(report)


@pytest.fixture
def page(tab: Page) -> Iterator[Page]:
    """The shared page at its finding, without a filter."""
    tab.evaluate("document.activeElement.blur()")
    tab.evaluate("document.getElementById('replica-logs').open = true")
    follow(tab, "#text=")
    yield tab
    assert tab.problems == []


def follow(page: Page, fragment: str) -> None:
    page.evaluate(
        f"new Promise((done) => {{ onhashchange = () => done(); location.hash = {fragment!r}; }})"
    )
    page.settle()


def click(page: Page, selector: str, x: str = "box.width / 2", y: str = "box.height / 2") -> None:
    element = f"document.querySelector({selector!r})"
    page.evaluate(f"{element}.scrollIntoView({{block: 'center', behavior: 'instant'}})")
    page.settle()
    point = page.evaluate(f"((box) => [box.x + {x}, box.y + {y}])({element}.getClientRects()[0])")
    for kind in ("mousePressed", "mouseReleased"):
        page.mouse(kind, *point, button="left", clickCount=1)


def press(page: Page, *keys: str) -> None:
    for key in keys:
        text = key if len(key) == 1 else ""
        page.command("Input.dispatchKeyEvent", {"type": "keyDown", "key": key, "text": text})
    page.settle()


def texts(page: Page, selector: str) -> list[str]:
    """Return the texts of those elements that are shown."""
    return page.evaluate(
        f"[...document.querySelectorAll({selector!r})]"
        ".filter((one) => one.checkVisibility()).map((one) => one.textContent)"
    )


def times(page: Page) -> list[str]:
    """Return the selected time in the story, in the logs and in the bar."""
    return texts(page, "[aria-current] time, #moment b")


@pytest.mark.long("reports")
def test_a_click_on_a_kill_in_the_story_shows_what_will_be_replayed(page: Page) -> None:
    """Charts and logs move there, and the Raft logs are in view with the story."""
    page.evaluate("REPRISE.view.show(800e3, 900e3)")

    click(page, f"{KILL} time")

    assert times(page) == ["0.3000 s", "0.300", "0.3000 s"]
    assert page.evaluate("[REPRISE.view.left, REPRISE.view.right]") == [250_000, 350_000]
    assert texts(page, f"{N1} small")[:7] == ["", "S", "", "A", "C", "D", ""]
    assert texts(page, f"{N1} .replayed") == ["1", "1"]
    assert texts(page, f"{N1} .not-durable.lost") == ["2"]
    assert texts(page, f"{N1} p") == [
        (
            "Killed with entries 3 to 4 applied and in no snapshot. "
            "The next start replays entries 3 to 4. The next start lacks entry 7."
        )
    ]
    assert page.evaluate(f"document.querySelector('{N1}').getClientRects()[0].bottom < innerHeight")


@pytest.mark.long("reports")
@pytest.mark.parametrize("size", [(1280, 720), (390, 660)])
def test_the_bar_takes_at_most_a_fifth_of_the_window(require, report, size) -> None:
    """Only the reader opens the Raft logs."""
    with Browser(require("chromium", "shows the size of the bar")) as browser:
        page = browser.page(report, width=size[0], height=size[1])
        follow(page, "#at=0.3")

        assert (
            0 < page.evaluate("document.getElementById('moment-bar').offsetHeight") <= size[1] / 5
        )


def test_a_chart_a_log_and_an_entry_each_move_the_others(page: Page) -> None:
    """A click three pixels before the mark of the kill selects the kill."""
    page.evaluate("REPRISE.view.show(200e3, 400e3)")

    click(page, "canvas[aria-label=Replicas]", x="(GUTTER + box.width) / 2 - 3", y="35")
    assert times(page) == ["0.3000 s", "0.300", "0.3000 s"]
    click(page, "#logs [data-at='401000']")
    assert times(page) == ["0.4000 s", "0.401", "0.4010 s"]
    click(page, f"{N1} [data-index='4']")
    assert times(page) == ["0.4140 s", "0.414", "0.4140 s"]


def test_a_log_that_the_page_lacks_is_not_shown_as_the_present_one(page: Page) -> None:
    """At a line of the story each log is exact."""
    assert texts(page, ".replica.old") == []

    follow(page, "#at=0.75")

    assert texts(page, ".replica.old p") == ["As at 0.720 s; later changes are left out."]


def test_opening_the_source_of_a_line_selects_nothing(page: Page) -> None:
    """The fold opens."""
    fold = "<details id=source><summary>in apply</summary>code</details>"
    page.evaluate(f"document.querySelector('{KILL} .text').innerHTML += '{fold}'")

    click(page, "#source summary")

    assert page.evaluate("document.getElementById('source').open")
    assert texts(page, "#moment b") == ["0.4140 s"]


def test_the_filter_narrows_story_logs_and_operations(page: Page) -> None:
    """The key k1 does not find k11, and the finding stays in the logs."""
    page.evaluate("REPRISE.view.whole()")

    click(page, "#filter-nodes [value=n2]")
    assert {*texts(page, ".lines .who, .log-line b, .replica b")} == {"n2"}
    assert page.evaluate("REPRISE.boxes") == 2

    click(page, "#filter-key")
    press(page, *"k1")
    assert {line.split()[-1] for line in texts(page, ".log-line")} == {"k1"}
    assert texts(page, "#stage .filtered") == ["The filter shows 1 of 3 operations."]
    assert texts(page, ".log-finding b") == ["finding 1"]


def test_the_keyboard_selects_and_filters(page: Page) -> None:
    """A letter in the filter is no shortcut, and typing does not scroll the page."""
    page.evaluate("document.querySelector('.lines').focus()")

    press(page, "End", "ArrowUp")
    assert texts(page, "#moment b") == ["0.4000 s"]
    press(page, "k", "k", "j")
    assert texts(page, "#moment b") == ["0.3000 s"]
    page.evaluate("scrollTo(0, 0)")
    press(page, "/", *"kILLED")
    assert texts(page, ".lines time, #moment b") == ["0.3000 s", "0.3000 s"]
    assert page.evaluate("scrollY") == 0
    press(page, "Escape")
    assert texts(page, ".filtered") == []


@pytest.mark.long("reports")
def test_the_address_keeps_moment_and_filter_past_a_plain_anchor(page: Page) -> None:
    """A page that is opened with it shows the same."""
    click(page, f"{KILL} time")
    click(page, "#filter-nodes [value=n1]")
    press(page, "/", *"ss kill")
    follow(page, "#checkers")
    address = page.evaluate("location.href")

    page.navigate("about:blank", "!window.DONE")
    page.navigate(address, "Boolean(window.DONE)")

    assert "#checkers&at=0.3&" in address
    assert times(page) == ["0.3000 s", "0.300", "0.3000 s"]
    assert texts(page, ".lines time, [aria-pressed=true]") == ["0.3000 s", "n1"]
    assert page.evaluate("document.getElementById('checkers').getClientRects()[0].y < innerHeight")


def go_back(page: Page) -> None:
    page.evaluate("new Promise((done) => { onpopstate = () => done(); history.back(); })")
    page.settle()


def window(page: Page) -> list[float]:
    return page.evaluate("[REPRISE.view.left, REPRISE.view.right]")


def test_back_undoes_a_filter_and_a_jump(page: Page) -> None:
    """All letters of the filter are one step, and the keyboard goes on in the charts."""
    page.evaluate("document.querySelector('.jump').focus(); document.activeElement.click()")
    assert page.evaluate("document.activeElement.id") == "stage"
    press(page, "/", *"kill")

    go_back(page)
    assert texts(page, ".filtered") == []
    assert page.evaluate("location.hash").startswith("#charts&at=0.414&")
    go_back(page)
    assert page.evaluate("[location.hash, Boolean(window.DONE)]") == ["", True]


def test_the_address_keeps_the_zoom(page: Page) -> None:
    """Back leaves it."""
    opening = window(page)
    page.evaluate("REPRISE.view.show(200e3, 250e3)")
    page.wait_until("location.hash === '#charts&from=0.2&to=0.25'")

    page.evaluate("window.DONE = false; location.reload()")
    page.wait_until("Boolean(window.DONE)")
    assert window(page) == [200_000, 250_000]
    page.evaluate("history.back()")
    page.wait_until("!location.hash && Boolean(window.DONE)")
    assert window(page) == opening


@pytest.mark.long("reports")
@pytest.mark.parametrize("part", ["checkers", "facts"])
def test_a_shared_address_lands_on_its_part(page: Page, part: str) -> None:
    """The charts above it are drawn first, and a fold opens."""
    address = page.evaluate("location.href").partition("#")[0]

    page.navigate("about:blank", "!window.DONE")
    page.navigate(f"{address}#{part}", "Boolean(window.DONE)")
    page.settle()

    assert 0 <= page.evaluate(f"{part}.getClientRects()[0].y / innerHeight") < 0.9
    assert page.evaluate("facts.open") == (part == "facts")


def test_a_key_and_a_finger_read_an_operation(page: Page) -> None:
    """Its values stay when the finger has left."""
    follow(page, "#charts&at=0.1&from=0&to=0.3")

    press(page, "n")
    assert texts(page, "#tip b") == ['ok: write ["k1",1]']
    assert texts(page, "#moment b") == ["0.1500 s"]
    press(page, "Escape")
    assert texts(page, "#tip") == []
    press(page, "Enter")
    assert texts(page, "#tip") != []

    chart = "document.querySelector('canvas[aria-label=Operations]')"
    page.evaluate(f"{chart}.scrollIntoView({{block: 'center'}})")
    box = page.evaluate(f"{chart}.getBoundingClientRect().toJSON()")
    finger = {"x": box["x"] + 104 + (box["width"] - 104) * 260 / 300, "y": box["y"] + 9}
    for kind, points in (("touchStart", [finger]), ("touchEnd", [])):
        page.command("Input.dispatchTouchEvent", {"type": kind, "touchPoints": points})
    page.settle()
    assert texts(page, "#tip b") == ['ok: write ["k11",1]']


def test_the_time_axis_of_a_phone_has_two_ticks(page: Page) -> None:
    """That holds at any zoom."""
    pens = [{"left": 7, "right": 7 + span, "span": span, "width": 330} for span in range(99, 999)]

    assert page.evaluate(f"Math.min(...{pens}.map((pen) => ticks(pen).found.length))") >= 2


def test_nonsense_in_the_address_does_no_harm(page: Page) -> None:
    """Its text is neither markup nor a pattern."""
    follow(page, "#%&at=soon&line=-4&node=n99&key=(&text=<img src=x>[")

    assert texts(page, "#moment b") == ["0.4140 s"]
    assert page.evaluate("document.getElementById('filter-text').value") == "<img src=x>["


@pytest.mark.long("reports")
def test_the_chart_outlines_the_operation_that_a_finding_names(require, tmp_path: Path) -> None:
    """Another client has begun one at the same moment."""
    run = stored_run(tmp_path)
    history = [
        Operation(time_ns=ms * MS, type=kind, process=process, f="write", value=["k1", process])
        for kind, ms in (("invoke", 50), ("ok", 70))
        for process in (0, 1)
    ]
    verdict = {"valid": False, "evidence": [{"what": "it was lost", "operations": [3]}]}
    results = RunResult.from_json({**verdict, "checkers": {"set": verdict}})
    data = msgspec.structs.replace(read_run(run), results=results, history=history)
    run.report.write_text(render(data), encoding="utf-8")

    with Browser(require("chromium", "draws the chart")) as browser:
        page = browser.page(run.report)
        page.evaluate("REPRISE.view.whole()")
        page.settle()

        assert page.evaluate("[REPRISE.boxes, REPRISE.outlines]") == [2, 1]
