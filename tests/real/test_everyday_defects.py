"""Each everyday fault shows the defect that needs it, and no later fault cures that."""

import json
import re
import shutil
from pathlib import Path

import pytest

import reprise
from reprise.commands.cli import main
from reprise.commands.cli.exit_codes import Exit

pytestmark = [pytest.mark.real, pytest.mark.slow]

KNOWN = Path(__file__).parents[2] / "benchmarks" / "everyday" / "known"
LOST, TWICE = "had no effect", "took effect more than once"
DEFECTS = {
    "close-commits": ("shop_system.py", "worker: clean stop", LOST),
    "child-killed": ("shop_system.py", "worker: kill of one process", LOST),
    "half-open": ("shop_system.py", "db: power loss", LOST),
    "stale-lease": ("two_workers.py", "worker: long pause", TWICE),
    "commit-retry": ("no_worker.py", "db: lost replies", TWICE),
}
ALWAYS_BUSY = """
def stale_lease():
    redis = Redis(timeout=30)
    while True:
        jobs = redis("LRANGE", "waiting", 0, 19)
        job = next((job for job in jobs if redis("SET", f"lease:{job}", 1, "NX", "PX", 2000)), None)
        time.sleep(0.02)
        if job is not None:
            end = time.monotonic() + 1.5
            while redis("LLEN", "waiting") < 4 and time.monotonic() < end:
                time.sleep(0.05)
            redis("EVAL", FINISH, 0, job, bug)

"""
"""A worker that keeps each job until the next is waiting, so that a pause finds it with one."""


@pytest.fixture(autouse=True)
def _redis(require):
    require("redis", "keeps the jobs")


def run(folder, design, bug, *later, **drawn):
    system, entry, _ = DEFECTS[design]
    project = shutil.copytree(KNOWN, folder / f"bug-{bug}")
    shop, start = project / "shop.py", 'if role == "web":'
    shop.write_text(shop.read_text().replace(start, ALWAYS_BUSY + start))
    return reprise.run(
        "jobs",
        system=str(project / system),
        world="sim",
        seed=1,
        rate=20.0,
        time_limit_s=60.0,
        nemesis=["episodes"],
        drawn={"kind": "everyday faults", "entries": [entry, *later], "waiting_rate": 4, **drawn},
        options={"design": design, "bug": bug},
        store=folder / "store",
    )


@pytest.mark.long("bugs")
@pytest.mark.parametrize("design", DEFECTS)
def test_an_entry_shows_its_defect_and_the_twin_passes(tmp_path, design):
    """The failure replays exactly."""
    _, entry, symptom = DEFECTS[design]

    failed, passed = (run(tmp_path, design, bug) for bug in ("yes", "no"))

    assert (failed.valid, passed.valid) == (False, True)
    assert symptom in failed.data["evidence"][0]["what"]
    assert passed.data["facts"]["everyday_faults_done"] == {entry: 1}
    assert main(["replay", str(failed.folder), f"--store={tmp_path}"]) == Exit.VALID


@pytest.mark.long("runs")
def test_a_stuck_worker_is_judged_before_the_next_entry_restarts_it(tmp_path):
    """The closing crash is left out too."""
    result = run(tmp_path, "half-open", "yes", "worker: kill")

    assert result.valid is False
    assert result.data["facts"]["episodes"]["episodes"] == 1


@pytest.mark.long("runs")
def test_a_run_ends_soon_after_a_job_has_taken_effect_twice(tmp_path):
    """It does not sit out the long pause, nor watch for late effects."""
    result = run(tmp_path, "commit-retry", "yes", "system: long pause", ends_early=True)

    assert result.valid is False
    assert result.data["duration_ns"] - result.data["evidence"][0]["time_ns"] < 4e9


@pytest.mark.long("runs")
def test_an_entry_is_cut_short_when_the_time_is_used_up(tmp_path):
    """It does not count as done."""
    system = str(KNOWN / "shop_system.py")
    drawn = {"kind": "everyday faults", "entries": ["worker: long pause"], "budget_s": 3.0}
    plan = {"nemesis": ["episodes"], "drawn": drawn, "time_limit_s": 2.0, "rate": 10.0}

    result = reprise.run("jobs", system=system, world="sim", store=tmp_path, **plan)

    assert result.data["facts"]["everyday_faults_begun"] == {"worker: long pause": 1}
    assert "everyday_faults_done" not in result.data["facts"]


@pytest.mark.long("runs")
def test_a_run_that_is_cut_off_says_which_jobs_are_overdue(tmp_path, capsys):
    """The budget ends while it waits for them."""
    # This design leaves its jobs to a worker, which this system does not have.
    words = [
        "search",
        f"--system={KNOWN / 'no_worker.py'}",
        "-o",
        "design=half-open",
        "--world=local",
        "--seed=1",
    ]
    words += ["-o", "recovery_timeout_s=300", "--budget=30s", "--jobs=1", f"--store={tmp_path}"]

    main([*words, "--json", "--quiet"])

    summary = json.loads(capsys.readouterr().out.splitlines()[-1])
    what = summary["evidence"][0]["what"]
    assert summary["valid"] == "unknown"
    assert what.startswith("work was overdue (job")
    assert "s after the acknowledgement" in what


@pytest.mark.long("runs")
def test_each_node_leads_before_the_closing_crash(tmp_path, require):
    """The node that leads already needs no election."""
    require("etcd", "has a leader")
    plan = {"nemesis": ["episodes"], "drawn": {"all_lead": True}, "time_limit_s": 0.1, "rate": 20.0}

    result = reprise.run("set", system="etcd", world="sim", seed=1, store=tmp_path, **plan)

    history = (result.folder / "history.jsonl").read_text()
    assert result.data["facts"]["episodes"]["made to lead"] == 2
    assert len({*re.findall(r"s: lead (n\d)", history)}) == 2
