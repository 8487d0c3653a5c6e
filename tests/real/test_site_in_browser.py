"""`reprise serve` in a real browser: every view, on a desktop and on a phone, with hostile names in
the store.
"""

from __future__ import annotations

import json
import os
import threading
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest
from browser import CUT_OFF, Browser
from msgspec import structs
from synthetic_runs import synthetic_run

from reprise.harness.records.night_folder import open_night
from reprise.harness.records.night_plan import NightPlan, PlanEntry
from reprise.harness.records.night_progress import EntryDone, EntryOutcome, RunLine
from reprise.harness.run_result import RunResult
from reprise.harness.store import Store
from reprise.reports.night_page import write_pages
from reprise.reports.site.server import make_server

pytestmark = [pytest.mark.real, pytest.mark.slow, pytest.mark.long("reports")]

HOSTILE = '"><script>document.title="broken"</script><img src="missing.png">'


@pytest.fixture(scope="module")
def site(tmp_path_factory: pytest.TempPathFactory) -> Iterator[str]:
    """The address of a server over a store with two runs, a check and a night."""
    root = tmp_path_factory.mktemp("site") / "store"
    store = Store(root)
    for start, valid in (("20260101T000000.000Z", True), ("20260102T000000.000Z", False)):
        data = synthetic_run(valid, operations=200)
        checkers = data.results.checkers
        if valid is False:
            checkers["registry"].evidence[0]["what"] = HOSTILE
        folder = store.create("crash-replay", start)
        folder.write_scenario(data.scenario)
        folder.write_results(
            RunResult.from_json(
                {**data.results.as_json(), "facts": {**data.results.facts, HOSTILE: 1}}
            )
        )
        folder.write_trace(data.trace)
        folder.history.write_text(
            "".join(
                json.dumps(
                    {
                        "time_ns": operation.time_ns,
                        "process": operation.process,
                        "type": operation.type,
                        "f": operation.f,
                        "value": HOSTILE,
                    }
                )
                + "\n"
                for operation in data.history[: 100 if valid else 90]
            )
        )
    for path, content in (
        ("check-register/20260103T000000Z", {"valid": False, "model": "register", "file": HOSTILE}),
        ("nights/nightly/20260104T000000Z", {"ended": True, "counts": {"failed": 1}}),
    ):
        (root / path).mkdir(parents=True)
        (root / path / "results.json").write_text(json.dumps(content))
    server = make_server(root, "127.0.0.1", 0)
    thread = threading.Thread(target=server.serve_forever)
    thread.start()
    yield f"http://127.0.0.1:{server.port}"
    server.shutdown()
    thread.join()
    server.server_close()


@pytest.fixture(scope="module")
def browser(require: Callable[[str, str], str]) -> Iterator[Browser]:
    """One Chromium for all tests of this module."""
    with Browser(require("chromium", "shows the pages of reprise serve")) as running:
        yield running


@pytest.mark.parametrize("width", [1280, 390])
@pytest.mark.parametrize(
    "view",
    [
        ("list", "/", "4 of 4 in store"),
        ("search", "/?q=failed&kind=night", "1 of 4 in store"),
        ("folder", "/folder/crash-replay/20260102T000000.000Z", "history.jsonl"),
        ("check", "/folder/check-register/20260103T000000Z", "results.json"),
        (
            "compare",
            "/compare?run=crash-replay/20260101T000000.000Z&run=crash-replay/20260102T000000.000Z",
            "The history has ended",
        ),
    ],
)
def test_every_view_is_shown_without_a_problem(
    browser: Browser, site: str, view: tuple[str, str, str], width: int
) -> None:
    """No error, no request to anywhere else, nothing to scroll sideways, and hostile names are
    text.
    """
    name, path, shown = view
    page = browser.page(site + path, width=width, height=844)
    text = page.evaluate("document.body.innerText")
    if "REPRISE_SCREENSHOTS" in os.environ:
        page.screenshot(Path(os.environ["REPRISE_SCREENSHOTS"]) / f"{name}-{width}.png")

    assert page.problems == []
    assert all(address.startswith((site, "data:")) for address in page.requests)
    assert shown.casefold() in text.casefold()
    assert page.evaluate("document.title").endswith("Reprise")
    assert page.evaluate("document.documentElement.scrollWidth <= innerWidth")


@pytest.mark.parametrize("width", [1400, 390])
def test_the_page_of_a_night_fits_desktop_and_phone(
    browser: Browser, tmp_path: Path, width: int
) -> None:
    """Hostile names are text, the new failure is marked, and its command names the run in the
    store.
    """
    step = PlanEntry(
        name=HOSTILE,
        kind="run",
        budget_s=9,
        expect="valid",
        keep_going=False,
        fresh=False,
        scenarios=(),
    )
    run = "/gone/store/set/20260101T000000.000Z"
    line = RunLine(
        world="sim",
        workload="set",
        seed=4,
        seeds=1,
        valid=False,
        wall_s=2.0,
        words=HOSTILE,
        report=f"{run}/report.html",
        command=f"./reprise replay {run}",
    )
    for day, valid in ((1, True), (2, False)):
        night = open_night(tmp_path, "night", f"plan {day}", 100, f"2026010{day}T000000Z")
        outcome = EntryOutcome(state="done", wall_s=2.0, runs=(structs.replace(line, valid=valid),))
        with night.writing() as journal:
            journal.write(EntryDone(0, outcome))
        write_pages(NightPlan(name="night", text="", steps=(step,)), night)
    page = browser.page(night.index, width=width, height=844)
    text = page.evaluate("document.body.innerText")

    assert page.problems == []
    assert len(page.requests) == 1
    assert HOSTILE in text
    assert "new" in page.evaluate("document.querySelector('.glance .mark').innerText")
    assert f"/reprise replay {run}" in text
    assert page.evaluate("document.documentElement.scrollWidth <= innerWidth")
    assert page.evaluate(CUT_OFF) == []
    page.evaluate("navigator.clipboard.writeText = async (text) => { window.COPIED = text; }; 0")
    assert page.evaluate("document.querySelector('.copy').click(), COPIED") in text
