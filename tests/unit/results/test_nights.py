"""Nights: what is new comes first, trends, pruning that spares failures, and the webhook."""

from __future__ import annotations

import json
import threading
from collections.abc import Iterator
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path
from typing import Any

import pytest

import reprise
from reprise.commands.campaign.nightly.webhook import post_summary
from reprise.harness.records.night_plan import NightPlan, PlanEntry
from reprise.harness.records.night_progress import (
    EntryDone,
    EntryOutcome,
    NightProgress,
    RunLine,
    fold,
)
from reprise.harness.run_result import RunResult
from reprise.harness.store import Store
from reprise.reports.night_summary import PastNight, night_view
from reprise.reports.results.nights import write_trends


def night(store: Path, start: str, runs: list[tuple[str, Any]]) -> None:
    """A finished night with a stored run for each (start time, verdict)."""
    lines = []
    for started, valid in runs:
        folder = Store(store).create("set", started)
        folder.write_scenario('workload = "set"\n')
        folder.write_results(RunResult.from_json({"valid": valid}))
        lines.append(
            {
                "world": "sim",
                "valid": valid,
                "seeds": 40,
                "wall_s": 20.0,
                "operations": 30,
                "latency_ms": [2.0, 9.0],
                "report": f"/elsewhere/store/set/{started}/report.html",
            }
        )
    path = store / "nights" / "plan" / start
    path.mkdir(parents=True)
    (path / "journal.jsonl").touch()
    entry = {"name": "seeds", "kind": "search", "grade": "passed", "runs": lines}
    (path / "results.json").write_text(json.dumps({"entries": [entry]}))


@pytest.mark.slow
def test_trends_are_a_frame_and_a_picture(tmp_path: Path, old_store: Path) -> None:
    """One row per run and night; nights of the first release have what they recorded."""
    night(tmp_path, "20260101T000000Z", [("a", True)])
    assert not write_trends(tmp_path, "plan", tmp_path / "trends.png")
    night(tmp_path, "20260102T000000Z", [("b", False)])
    frame = reprise.load_nights(tmp_path)

    assert frame["seeds_per_second"].tolist() == [2.0, 2.0]
    assert frame["seeds_until_found"].dropna().tolist() == [40]
    assert frame["latency_p99_ms"].tolist() == [9.0, 9.0]
    assert write_trends(tmp_path, "plan", tmp_path / "trends.png")
    assert (tmp_path / "trends.png").read_bytes().startswith(b"\x89PNG")
    old = reprise.load_nights(old_store)
    assert len(old) == 2
    assert old["operations"].isna().all()


def summary(verdicts: dict[str, bool], past: list[dict[str, str]]) -> list[tuple[str, bool, str]]:
    """(name, new, flaky) of the rows of a night after `past`, newest first."""
    steps = [
        PlanEntry(
            name=name,
            kind="run",
            budget_s=1,
            expect="valid",
            keep_going=False,
            fresh=False,
            scenarios=(),
        )
        for name in verdicts
    ]
    lines = []
    for number, valid in enumerate(verdicts.values()):
        run = RunLine(
            world="sim",
            workload="set",
            seed=1,
            seeds=1,
            valid=valid,
            wall_s=1,
            words="",
            report="",
            command="",
        )
        lines.append(EntryDone(number, EntryOutcome(state="done", wall_s=1, runs=(run,))))
    progress: NightProgress = fold(lines)
    before = [PastNight(started="", counts={}, grades=grades) for grades in past]
    view = night_view(
        NightPlan(name="n", text="", steps=tuple(steps)), progress, started="", past=before
    )
    return [(row.name, row.new, row.flaky) for row in view.rows]


def test_what_is_new_since_the_last_night_comes_first() -> None:
    """A failure that was there before follows the new one; an entry that only sometimes passes has
    its rate.
    """
    rows = summary(
        {"fine": True, "known": False, "fresh": False},
        [{"fine": "passed", "known": "failed", "fresh": "passed"}, {"known": "failed"}],
    )

    assert rows == [
        ("fresh", True, "not passed in 1 of 2 (50%)"),
        ("known", False, ""),
        ("fine", False, ""),
    ]
    assert [new for _, new, _ in summary({"first night": False}, [])] == [False]


@pytest.fixture
def chat() -> Iterator[tuple[str, list[Any]]]:
    """A chat on loopback that keeps what it gets, and refuses what comes to /gone."""
    got: list[Any] = []

    class Handler(BaseHTTPRequestHandler):
        def do_POST(self) -> None:
            body = self.rfile.read(int(self.headers["Content-Length"]))
            got.append((self.headers["Content-Type"], json.loads(body)))
            self.send_response(410 if self.path == "/gone" else 200)
            self.end_headers()

        def log_message(self, *_: Any) -> None:
            """Stay silent."""

    with HTTPServer(("127.0.0.1", 0), Handler) as server:
        thread = threading.Thread(target=server.serve_forever)
        thread.start()
        yield f"http://127.0.0.1:{server.server_port}", got
        server.shutdown()
        thread.join()


def test_the_summary_is_sent_as_json(chat: tuple[str, list[Any]]) -> None:
    """The text arrives whole; a refusal is a reason without the address."""
    address, got = chat

    assert post_summary(f"{address}/hook", "night: 1 failed\n  ü") == ""
    assert got == [("application/json", {"text": "night: 1 failed\n  ü"})]
    assert post_summary(f"{address}/gone", "") == "it answered 410"
