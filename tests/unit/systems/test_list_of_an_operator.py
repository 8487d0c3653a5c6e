"""A search has an operator's work as far as the description of its store allows."""

from pathlib import Path

import pytest
from msgspec.structs import replace

from reprise.cluster.systems.described import described
from reprise.cluster.systems.system import System, has_backups
from reprise.commands.campaign.seeds.recording_plan import plan_recordings
from reprise.commands.campaign.seeds.seed_plan import SeedPosition, plan_seed
from reprise.commands.campaign.systems.faults import everyday_list
from reprise.commands.campaign.systems.resolved_run import resolve
from reprise.commands.campaign.systems.restorable import why_no_restore
from reprise.commands.campaign.systems.search_coverage import left_out
from reprise.commands.campaign.systems.validation import check_system
from reprise.harness.errors import UserMistake
from reprise.harness.scenario import At, Drawn, ExactFault, Scenario
from reprise.nemesis.episodes.planned_fault_steps import draw_planned_fault
from reprise.nemesis.episodes.planned_faults import PLANNED_FAULTS
from reprise.nemesis.episodes.steps import check_steps
from tests.unit.systems.test_everyday_faults import DRAW

RAFT = str(Path(__file__).parents[3] / "examples/raft_store/system.py")
STORE = Scenario(system=RAFT, workload="register", nodes=3, world="local")
TWO = {"versions": "old=,new="}
RESTORE = "system leader: backup and restore"
TOML = '[system]\ncommand = ["db"]\nprotocol = "redis"\n'


def entries(scenario=STORE, **attributes):
    """Return the steps of each entry, for a system with these further attributes."""
    listing = replace(scenario, nemesis=["episodes"], drawn=Drawn(kind=PLANNED_FAULTS))
    run = resolve(listing)
    vars(run.system).update(attributes)
    return {
        fault.name: draw_planned_fault(fault, "n1", 20.0, DRAW) for fault in everyday_list(run, {})
    }


def with_fault(f="episode", **value):
    return replace(STORE, faults=[ExactFault(f=f, when=At(time_s=1.0), value=value)])


@pytest.mark.parametrize(
    ("entry", "operations"),
    [
        ("silence and a restart after the operation snapshot", ["maintain all snapshot"]),
        ("silence and a restart after a change of members", ["remove n1", "restore n1"]),
    ],
)
def test_no_client_works_between_an_operation_and_the_comparison_after_a_restart(entry, operations):
    """Writes and a restart of all come afterwards."""
    steps = entries()[f"system: {entry}"]

    for operation in operations:
        before, after = steps[: steps.index(operation)], steps[steps.index(operation) :]
        silence = after[: next(at for at, step in enumerate(after) if "await-writes" in step)]
        assert before[-2] == "hold-clients"
        assert any(step.startswith("kill") for step in silence)
        assert silence[-1] == "await-agreement"
    assert steps[-2:] == ["kill all", "await-work"]


def test_a_wipe_needs_a_promise_and_follows_an_agreement():
    """Without the promise, the search says what it lacks."""
    steps = entries()["system follower: wiped disk"]
    without = replace(STORE, options={"first_members": "one"})

    gaps = [gap.message for gap in left_out(without, resolve(without).system, {}, {"register"})]

    assert steps[steps.index("wipe follower") - 1] == "await-agreement"
    assert not any("wiped" in name for name in entries(without))
    assert "no member was wiped: that needs on_wiped_disk" in gaps


def test_several_versions_keep_the_list_and_add_to_it():
    """A downgrade needs its promise."""
    versions = replace(STORE, options=TWO)

    found = entries(versions)

    assert found.keys() - entries().keys() == {
        "system: upgrade after a whole life",
        "system: downgrade",
        "system: faults with mixed versions",
    }
    assert found.keys() >= entries().keys()
    assert "system: downgrade" not in entries(versions, may_downgrade=False)
    for steps in found.values():
        check_steps({"steps": steps}, ("n1", "n2", "n3"))


@pytest.mark.parametrize(
    ("options", "last"),
    [
        (TWO, ["upgrade", "downgrade"]),
        ({**TWO, "first_versions": "old,new"}, ["change of members", "return of a follower"]),
    ],
)
def test_a_recording_ends_with_the_upgrade_unless_the_cluster_is_meant_to_be_mixed(options, last):
    """It has its crash states in both cases."""
    given = replace(STORE, options=options)

    plan = plan_recordings(given, resolve(given).system, ["append"])

    assert not plan.obstacle
    assert [fault.value["stage"] for fault in plan.scenario(0, seed=1).faults][-2:] == last


def test_a_seed_with_a_promise_leaves_the_restore_to_another():
    """Its rules do not know what a restore may take back."""
    place = SeedPosition(5, due={RESTORE: 9, "system: slow joiner": 15})
    promise = replace(STORE, workload="jobs")

    plans = [
        plan_seed(scenario, resolve(scenario).system, set(), place) for scenario in (STORE, promise)
    ]

    assert [RESTORE in plan.drawn.entries for plan in plans] == [True, False]


def test_a_restore_to_new_nodes_is_placed_like_any_other():
    """It begins its seed, and a workload that cannot be restored does not get it."""
    elsewhere = "system leader: restore to new nodes"
    place = SeedPosition(5, due={"system follower: wiped disk": 6, elsewhere: 9})

    plain, promise = (
        plan_seed(scenario, resolve(STORE).system, set(), place).drawn.entries
        for scenario in (STORE, replace(STORE, workload="jobs"))
    )

    assert (plain[0], elsewhere in promise) == (elsewhere, False)


def test_a_seed_begins_with_its_restore_and_ends_with_its_upgrade():
    """Otherwise earlier losses could be taken back, and later faults would miss the old version."""
    upgrade, versions = "system: upgrade after a whole life", replace(STORE, options=TWO)
    due = dict.fromkeys(["system: burst", RESTORE, upgrade, "system: slow joiner"], 1)

    plan = plan_seed(versions, resolve(versions).system, set(), SeedPosition(5, due=due))

    assert plan.drawn.entries == (RESTORE, "system: burst", upgrade)


def test_a_system_with_further_services_gets_no_restore(tmp_path):
    """They keep their data, so a hook that restores nothing would pass."""
    hooks = 'save_backup = [["true"]]\nrestore_backup = [["true"]]\n'
    service = '[services.cache]\ncommand = ["db"]\nport = 7001\n'
    kinds = [described(TOML + hooks + more, tmp_path / "db.toml") for more in ("", service)]

    reasons = [why_no_restore(STORE, kind()) for kind in kinds]

    assert reasons == ["", "that needs a system without further services"]


@pytest.mark.parametrize(
    ("scenario", "words"),
    [
        (
            replace(with_fault(steps=["restore-backup"]), system="nats", workload="set"),
            "nats cannot save or restore a backup here: that needs the methods save_backup and",
        ),
        (with_fault(steps=["upgrade all"]), r"they need versions \(-o versions=old=PROGRAM"),
        (
            replace(with_fault("upgrade"), options={"versions": "old=/no/such/db,new="}),
            "version old: there is no program /no/such/db",
        ),
    ],
)
def test_a_step_that_the_system_cannot_have_is_refused_in_one_line(scenario, words):
    """Nothing has started by then."""
    with pytest.raises(UserMistake, match=words):
        check_system(scenario)


def test_toml_has_the_hooks_and_the_promises():
    """A hook that it lacks is that of any system."""
    keys = 'save_backup = [["a", "{backup}"]]\nrestore_backup = [["b"]]\nrestores_online = true\n'

    kind = described(f'{TOML}{keys}on_wiped_disk = "refuse"', Path("db.toml"))

    assert has_backups(kind)
    assert (kind.restores_online, kind.on_wiped_disk) == (True, "refuse")
    assert kind.promote_member is System.promote_member
    assert not kind.unknown_placeholders


@pytest.mark.parametrize(
    ("keys", "words"),
    [
        ('save_backup = [["a"]]', "save_backup: it has no effect without restore_backup"),
        ('on_wiped_disk = "halt"', 'allowed: "refuse" or "catch up"'),
        ('wiped_disk_message = "gone"', 'no effect without on_wiped_disk = "refuse"'),
    ],
)
def test_half_a_promise_is_refused(keys, words):
    """It would silently test nothing."""
    with pytest.raises(ValueError, match=words):
        described(TOML + keys, Path("db.toml"))


def test_new_nodes_need_the_word_of_the_description():
    """Without it a member returns as it was, and the search says what it lacks."""
    fixed = {"joins_as_new_node": False, "restores_to_new_nodes": False}
    snapshot = "system: snapshot while a member is out"
    vars(system := resolve(STORE).system).update(fixed)

    gaps = [gap.message for gap in left_out(STORE, system, {}, {"register"})]

    assert entries().keys() - entries(**fixed).keys() == {
        "system: member with a new name and address",
        "system leader: restore to new nodes",
    }
    assert (entries()[snapshot][0], entries(**fixed)[snapshot][0]) == ("replace n1", "remove n1")
    assert "no member joined under a new name and address: that needs joins_as_new_node" in gaps
    assert "no backup was restored to new nodes: that needs restores_to_new_nodes" in gaps
