"""The main job tries rollbacks and replays under data keys of each age, and says which.

Method: appliers that are wrong only under keys of one age. The load only writes keys and no nemesis
runs, so all that finds them was aimed at.
"""

import msgspec
import pytest

from reprise.cluster.reference.encryption.key_applier import KeyApplier
from reprise.cluster.reference.machine.components import Components
from reprise.cluster.worlds.tape import Tape
from reprise.commands.campaign.reference.guarantees import EARNING, needed_under_keys
from reprise.commands.campaign.reference.main_job import as_main_job
from reprise.commands.campaign.reference.plan import make_plan
from reprise.commands.campaign.reference.simulation import simulate_plan
from reprise.commands.campaign.search.choices import MAIN_JOB_SEEDS
from reprise.commands.cli import main
from reprise.harness.checkers.reference.registry.key_model import KEY_AGES
from reprise.harness.errors import UserMistake
from reprise.harness.run_result import Summary
from reprise.harness.scenario import Scenario
from reprise.reports.job_lines import job_guarantees
from reprise.reports.reference.job_gaps import gaps_phrase, keys_phrase
from reprise.workloads.reference.poisons import POISONS
from reprise.workloads.reference.registry import turn

pytestmark = pytest.mark.slow


def simulated(parts=None, groups=1, **options):
    calm = {"put_percent": 100, "loss_percent": 0, "halt_strike": "none", "snapshot_threshold": 8}
    scenario = Scenario(
        workload="registry",
        nodes=3,
        groups=groups,
        concurrency=1,
        time_limit_s=1.0,
        nemesis=["none"],
        options={**EARNING, **calm, **options},
    )
    tape = Tape(0)
    plan = make_plan(scenario, tape)
    return simulate_plan(msgspec.structs.replace(plan, parts=parts or plan.parts), tape).results


def wrong_under(age, right, wrong):
    """Return parts that decide `wrong` in place of `right` under a key of this `age`."""

    class Wrong(KeyApplier):
        def decide(self, row, registration, index, row_index):
            decision = super().decide(row, registration, index, row_index)
            is_of_age = self._age_of(registration.dek_id) == age
            return wrong if decision == right and is_of_age else decision

        def _age_of(self, key_id):
            keys = self.state.keys
            if key_id not in keys:
                return ""
            if self.state.active(keys[key_id].purpose) != key_id:
                return "retired"
            is_first = keys[key_id].index == min(key.index for key in keys.values())
            return "first" if is_first else "newer"

    return Components(key_applier=Wrong)


@pytest.mark.parametrize("age", KEY_AGES)
@pytest.mark.parametrize(
    ("right", "wrong", "line"),
    [
        ("rollback", "noop_older", "rollbacks halted the replica"),
        ("noop_older", "rollback", "replays of an older epoch changed nothing"),
        ("noop", "advance", "replays of an equal epoch changed nothing"),
    ],
)
def test_a_mistake_under_keys_of_one_age_gets_the_cross_at_its_line(age, right, wrong, line):
    """The finding names that age."""
    results = simulated(wrong_under(age, right, wrong), data_key=age)

    lines = job_guarantees([Summary.of_run(results)], ["one seed"])
    assert [line.words for line in lines if line.mark == "✗"] == [line]
    assert f"under the {age} key" in results.evidence[0]["what"]


@pytest.mark.parametrize("rollback", ["new-row", "after-restore"])
@pytest.mark.parametrize(
    ("age", "rotated", "cutovers", "groups"),
    [("first", "raft", 0, 1), ("newer", "raft", 2, 1), ("retired", "storage", 2, 2)],
)
def test_a_run_replays_under_each_age_and_rolls_back_under_its_own(
    age, rotated, cutovers, groups, rollback
):
    """Only a single Raft group can encrypt its log."""
    options = {"data_key": age, "rotated": rotated, "cutovers": cutovers, "rollback": rollback}

    results = simulated(groups=groups, **options)

    replays = {f"{kind}_replays_under_{age}_key" for kind in ("equal", "older") for age in KEY_AGES}
    assert results.valid is True
    assert {fact for fact in results.facts if "_under_" in fact} == {
        *replays,
        f"rollbacks_under_{age}_key",
    }
    assert results.facts["rotations"] == 2
    assert results.facts["raft_cutovers"] == (cutovers == 2 and groups == 1)
    assert (results.facts["epochs_begun"] > 0) == (cutovers > 0)


@pytest.mark.parametrize("first_seed", [0, 1, 17, 1_798_983_616])
def test_any_seeds_of_a_job_have_each_life_of_keys_and_each_poison(first_seed):
    """Nothing of that is left to a draw."""
    seeds = range(first_seed, first_seed + MAIN_JOB_SEEDS)
    turns = [turn({"data_key": "in-turn"}, seed) for seed in seeds]

    with_keys = [turn for turn in turns if turn["data_key"] != "none"]
    assert len({(turn["data_key"], turn["rotated"], turn["cutovers"]) for turn in with_keys}) == 18
    assert {turn["poison"] for turn in turns if turn not in with_keys} == {*POISONS}


@pytest.mark.parametrize(
    ("options", "needed"),
    [({}, 9), ({"durability": "every"}, 3), ({"poison": "none"}, 6), ({"poison": "kek"}, 0)],
)
def test_a_pass_needs_all_that_the_options_allow_under_each_age(options, needed):
    """That is a rollback and two kinds of replay, under three ages."""
    scenario = as_main_job(Scenario(workload="registry"), {"options": options})

    assert len(needed_under_keys(scenario)) == needed


@pytest.mark.parametrize(
    "chosen", [{"bug": "B-S1b"}, {"compat": "original"}, {"options": {"poison": "malformed"}}]
)
def test_what_needs_nodes_without_keys_gets_them(chosen):
    """A bug of their applier would otherwise not be planted at all."""
    scenario = as_main_job(Scenario(workload="registry", world="local", **chosen), chosen)

    assert make_plan(scenario, Tape(0)).node.encryption is False


def test_a_poison_that_halts_no_node_with_keys_is_refused():
    """The run could never pass."""
    with pytest.raises(UserMistake, match="the poison kek needs a cluster without keys"):
        simulated(data_key="first", poison="kek")


def test_the_verdict_names_what_was_not_tried_under_keys():
    """One run has only one rollback."""
    run = simulated(data_key="retired")

    assert keys_phrase([run]).endswith("but no rollback under a first or newer key")
    assert gaps_phrase([run]).startswith("no crash within a change of keys")
    assert "second Raft group" in gaps_phrase([run])
    assert "second Raft group" not in gaps_phrase([run, simulated(groups=2)])


def test_the_job_begins_at_the_first_seed_that_it_is_given(tmp_path, monkeypatch, capsys):
    """Six seeds have keys of each age."""
    monkeypatch.setattr("reprise.commands.campaign.search.choices.MAIN_JOB_SEEDS", 6)
    job = ["run", "--world", "sim", "--time-limit", "1", "--nodes", "3", "--store", str(tmp_path)]

    assert main([*job, "--first-seed", "600", "-o", "durability=data"]) == 0
    assert "under the first key, a newer one and a retired one" in capsys.readouterr().out
    assert "seed = 60" in (tmp_path / "latest/scenario.toml").read_text()
    assert main([*job, "--first-seed", "600", "--seed", "1"]) == 254
