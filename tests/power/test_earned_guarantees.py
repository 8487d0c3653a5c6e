"""A run of the registry passes only with a replay, and says which guarantees it did
not exercise.
"""

from __future__ import annotations

import json

import pytest

import reprise
from reprise.commands.campaign.reference.guarantees import standing_alone
from reprise.commands.cli import main
from reprise.harness.scenario import Scenario

pytestmark = pytest.mark.slow

WITHOUT_REPLAY = ["registry", "--bug", "B-S1", "--seed", "0"]


@pytest.mark.parametrize("command", [["run"], ["search", "--seeds", "1", "--jobs", "1"]])
def test_a_command_without_a_replayed_entry_is_unknown(command, tmp_path, capsys):
    """The bug that is planted shows at a replay only."""
    assert main([*command, *WITHOUT_REPLAY, "--store", str(tmp_path)]) == 2
    assert "replayed_entries" in capsys.readouterr().out


def test_a_program_and_a_replay_get_the_same_verdict(tmp_path):
    """The stored scenario has the stimulus."""
    result = reprise.run("registry", bug="B-S1", seed=0, store=tmp_path)

    assert result.valid == "unknown"
    assert main(["replay", str(result.folder)]) == 0


@pytest.mark.long("reference")
def test_a_night_names_what_was_not_exercised(tmp_path):
    """One entry has no replay, the other no rollback."""
    plan = tmp_path / "plan.toml"
    entry = '[[entries]]\nname = "{}"\nrun = "registry"\nbudget = "5m"\n[entries.scenario]\n{}\n'
    plan.write_text(
        'name = "night"\n'
        + entry.format("none", 'bug = "B-S1"\nseed = 0')
        + entry.format("some", 'seed = 1\noptions = { poison = "none", durability = "data" }')
    )

    assert main(["nightly", str(plan), "--store", str(tmp_path / "store"), "--quiet"]) == 2
    summary = next((tmp_path / "store").rglob("summary.txt")).read_text()
    assert "unknown on sim, expected valid" in summary
    assert "not exercised on sim: rollbacks halt" in summary


@pytest.mark.long("reference")
def test_the_search_of_a_night_passes_only_with_every_guarantee(tmp_path):
    """Without faults nothing is replayed; the rollback is left out on purpose, and not missed."""
    (tmp_path / "plan.toml").write_text(
        'name = "night"\n[[entries]]\nname = "a"\nsearch = "registry"\nbudget = "1s"\n'
        'scenario = { nemesis = ["none"], options = { poison = "none" } }\n'
    )

    assert main(["nightly", str(tmp_path / "plan.toml"), "--store", str(tmp_path), "--quiet"]) == 2
    summary = next(tmp_path.rglob("summary.txt")).read_text()
    lacking = "replays of an equal epoch are no-ops, synced writes survive"
    assert f"not exercised by any seed: {lacking}; give" in " ".join(summary.split())


def test_the_seeds_of_a_search_count_together(tmp_path, capsys):
    """The first has no replay and is valid, because the second has one."""
    words = ["search", "registry", "--seeds", "2", "--jobs", "1", "--json", "--quiet"]

    assert main([*words, "--store", str(tmp_path)]) == 0
    summary = json.loads(capsys.readouterr().out)
    assert (summary["seeds_not_valid"], summary["seeds_with"]["replayed_entries"]) == ([], 1)


@pytest.mark.parametrize(
    ("more", "gaps"),
    [
        (["-o", "poison=rollback"], []),
        (["-o", "poison=none"], ["rollbacks halt"]),
        (
            ["-o", "poison=none", "--nemesis", "none"],
            ["replays of an equal epoch are no-ops", "rollbacks halt", "synced writes survive"],
        ),
    ],
)
def test_a_valid_run_names_what_it_did_not_exercise(more, gaps, tmp_path, capsys):
    """On the console, on its page and in its results."""
    words = ["run", "registry", "--seed", "1", "-o", "durability=data", *more]

    assert main([*words, "--store", str(tmp_path)]) == 0
    result = reprise.load(tmp_path / "latest")
    _, of_kills, *lines = capsys.readouterr().out.splitlines()
    of_older_epochs = lines.pop(1)
    assert ("not exercised" in of_older_epochs) is ("--nemesis" in more)
    assert "between apply and snapshot" in of_kills
    missing = [line.split()[:2] for line in lines if "not exercised" in line]
    assert missing == [["–", gap.split()[0]] for gap in gaps]
    assert sum("✓" in line for line in lines) == 3 - len(gaps)
    assert result.data.get("not_exercised", []) == gaps
    page = (result.folder / "report.html").read_text()
    assert page.count(">not exercised<") == len(gaps) + (of_kills + of_older_epochs).count("–")


def test_a_run_on_real_nodes_is_set_up_to_exercise_every_guarantee():
    """Unless the user has chosen otherwise; a simulated one keeps what its seed draws."""
    real = Scenario(workload="registry", world="docker", options={"durability": "every"})

    assert standing_alone(real).options == {
        "durability": "every",
        "poison": "rollback",
        "rollback": "after-snapshot",
        "aimed_kill": True,
        "aimed_power_loss": True,
    }
    assert standing_alone(Scenario(workload="registry")).options == {}
