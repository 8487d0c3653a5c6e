"""The report of a seeded bug of replays says what happened, with real processes too."""

import os
from pathlib import Path

import bug_strikes
import pytest
from msgspec.structs import replace
from page_truth import blames, untruths

from reprise.cluster.reference.bugs.catalogue import CATALOGUE
from reprise.cluster.worlds.reference.local import process
from reprise.commands.campaign.reference import real_worlds
from reprise.commands.campaign.search.reference.bug_score import scenario_of
from reprise.commands.campaign.subjects.single_run import run_seed
from reprise.harness.scenario import After, ExactFault
from reprise.harness.store import RunFolder, Store
from reprise.reports.loading import read_run
from reprise.reports.page import render

pytestmark = [pytest.mark.slow, pytest.mark.real, pytest.mark.long("bugs")]

OF_REPLAYS = [
    *(bug.id for bug in CATALOGUE.values() if bug.replay != "any"),
    *("B-S1c", "HZ-2", "HZ-2b", "HZ-3", "HZ-4", "HZ-6"),
]
HALTING = ("B-S1", "HZ-1", "HZ-2", "HZ-2b")
SEEDS = 60
"""Real processes do not repeat, so there are more seeds than any of these bugs needs."""
STEP_US = 2_000_000


def kill_after(f, nth, target, down_s):
    value = {"duration_ns": int(down_s * 1e9)}
    return ExactFault(f="kill", targets=[target], when=After(f=f, type="ok", nth=nth), value=value)


AIMED = {
    # Another leader proposes the cutover, and a node then replays it.
    "HZ-4": [kill_after("rotate", 2, "leader", 2), kill_after("enable-raft", 1, "follower", 0.3)],
    # Rotations are the last entries that the nodes replay.
    "HZ-6": [kill_after("rotate", 8, "all", 0.3)],
}
"""Real elections take so long that random kills hardly ever come at these moments."""


@pytest.fixture(autouse=True)
def _nodes_record_their_strikes(monkeypatch):
    options, path = real_worlds.LocalOptions, process.module_path
    support = Path(bug_strikes.__file__).parent
    monkeypatch.setattr(
        real_worlds,
        "LocalOptions",
        lambda parts, **given: options(parts=(bug_strikes.__name__, *parts[1:]), **given),
    )
    monkeypatch.setattr(process, "module_path", lambda of: f"{path(of)}{os.pathsep}{support}")


def failing_run(bug, folder, monkeypatch):
    for seed in range(SEEDS):
        record = folder / f"strikes-{seed}.jsonl"
        monkeypatch.setenv(bug_strikes.RECORD, str(record))
        scenario = replace(scenario_of(bug, bug.scenario, seed), world="local")
        if faults := AIMED.get(bug.id):
            scenario = replace(scenario, faults=faults, nemesis=["none"], time_limit_s=8.0)
        store = folder / f"store-{seed}"
        if run_seed(scenario, Store(store), "20260101T000000.000Z").valid is False:
            [results] = {path.resolve() for path in store.glob("*/*/results.json")}
            return RunFolder(results.parent), bug_strikes.recorded_strikes(record)
    pytest.fail(f"{bug.id} was not found in {SEEDS} seeds")


@pytest.mark.parametrize("bug_id", OF_REPLAYS)
def test_the_page_blames_what_the_bug_has_done(bug_id, tmp_path, monkeypatch):
    """It links to the log of that node, and a wrongful halt is drawn as one."""
    folder, struck = failing_run(CATALOGUE[bug_id], tmp_path, monkeypatch)
    data = read_run(folder)
    page = render(data)
    card = blames(page)[0]

    assert untruths(page, data, struck, step_us=STEP_US) == []
    for node in {log.node for log in data.logs}.intersection(card.nodes):
        assert f'href="nodes/{node}/node.log"' in page
        assert (folder.path / "nodes" / node / "node.log").is_file()
    if bug_id in HALTING:
        assert 'class="verdict invalid blames-halt"' in page
        [step] = [line.text for line in card.lines if line.here and line.sign == "applied"]
        # Another node may halt in a replay, although the one on the card does not.
        finding = folder.read_results().evidence[0]["what"]
        assert step.startswith("replayed") or "while replaying" not in finding
