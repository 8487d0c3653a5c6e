"""Nodes join and are restored under new names and addresses, and their members are compared."""

from pathlib import Path

import pytest

import reprise
from reprise.commands.cli import main
from reprise.harness.errors import UserMistake
from tests.real.test_raft_store import EXAMPLE, run, subclass
from tests.real.test_work_of_operators import exact

pytestmark = [pytest.mark.real, pytest.mark.slow]

STORE = Path(__file__).parents[1] / "support" / "identities" / "system.py"
NEW_MEMBER = "system: member with a new name and address"
SNAPSHOT = "system: snapshot while a member is out"
RESTORE = "system leader: restore to new nodes"
REPLACEMENT = ["replace n3", "await-members", "await-calm"]


def seen_in(result):
    """Return what the episodes of a run have noted."""
    return (result.folder / "history.jsonl").read_text()


@pytest.mark.long("runs")
@pytest.mark.parametrize("entry", [NEW_MEMBER, SNAPSHOT, RESTORE])
def test_the_correct_store_passes_under_new_names_and_addresses(tmp_path, entry):
    """Its servers end unless their machines really have these."""
    result = run(tmp_path, entry, system=STORE, workload="append")

    assert result.valid is True, result.findings
    assert {*result.facts["everyday_faults_done"]} == {entry}
    assert result.facts["member_comparisons_after_changes"] > 0


@pytest.mark.long("runs", gate=["local"])
@pytest.mark.parametrize("world", ["sim", "local", "docker"])
def test_a_partition_hits_a_new_member_at_its_new_address(tmp_path, require, world):
    """It leads, so the others elect another leader only if they are cut off from it."""
    if world == "docker":
        require("docker", "runs the nodes")
    steps = [*REPLACEMENT, "lead n3", "await-calm", "cut n3", "await-leader", "await-writes 5"]
    system = EXAMPLE / "system.py" if world == "docker" else STORE

    result = exact(tmp_path, system, value={"steps": [*steps, "await-calm"]}, world=world)

    assert result.valid is True, result.findings
    assert "n3 serves as n3new1 at " in seen_in(result)
    assert "writes acknowledged without n3" in seen_in(result)


@pytest.mark.long("runs")
def test_a_store_that_keeps_the_old_address_of_a_peer_is_caught(tmp_path):
    """Nothing answers there."""
    options = {"server": "KeepsOldAddress", "recovery_timeout_s": 3}

    result = exact(tmp_path, STORE, value={"steps": REPLACEMENT}, **options)

    [found] = result.data["checkers"]["rejoin"]["evidence"]
    assert result.valid is False
    assert "n3 served no client" in found["what"]


@pytest.mark.long("bugs")
def test_that_store_passes_if_its_member_returns_under_the_old_name(tmp_path):
    """So only a new identity shows its mistake."""
    steps = ["remove n3", "await-calm"]

    assert exact(tmp_path, STORE, value={"steps": steps}, server="KeepsOldAddress").valid is True


@pytest.mark.long("bugs")
def test_a_snapshot_that_forgets_the_members_is_caught(tmp_path):
    """The restart of all brings the first members back, and the new one is left out."""
    result = run(tmp_path, SNAPSHOT, system=STORE, server="SnapshotForgetsMembers")

    [found] = result.data["checkers"]["rejoin"]["evidence"]
    assert "n3 served no client" in found["what"]


@pytest.mark.long("bugs")
def test_a_return_that_a_restart_forgets_is_caught_by_the_lists_alone(tmp_path):
    """The store serves on, so no other checker sees it."""
    result = run(tmp_path, SNAPSHOT, system=STORE, server="ListIgnoresLog", snapshot_every=10000)

    checkers = result.data["checkers"]
    assert [name for name in checkers if checkers[name]["valid"] is False] == ["members"]
    assert "without the member n3new1" in checkers["members"]["evidence"][0]["what"]


@pytest.mark.long("runs")
def test_nodes_that_agree_on_a_removed_member_are_caught(tmp_path):
    """The report of the run says so too."""
    options = {"server": "ListsRemovedMembers", "recovery_timeout_s": 3}

    result = exact(tmp_path, STORE, value={"steps": REPLACEMENT}, **options)

    [found] = result.data["checkers"]["members"]["evidence"]
    assert result.valid is False
    assert "although n3 at 10.77.0.3 is no member any more" in found["what"]
    main(["report", str(result.folder)])
    assert "is no member any more" in (result.folder / "report.html").read_text()


@pytest.mark.long("runs")
def test_a_method_members_that_serves_something_else_is_no_finding(tmp_path):
    """It earns no pass either, since a store that has lost its members looks the same."""
    client = "made = super().client(node); made.members = lambda: [node.number]; return made"
    system = subclass(tmp_path, f"def client(self, node): {client}")

    result = exact(tmp_path, system, value={"steps": ["kill n1", "await-calm"]})

    assert (result.valid, result.facts["member_comparisons"]) == ("unknown", 0)
    assert "give it another name" in result.findings[0]["what"]


@pytest.mark.parametrize(
    ("step", "attribute"),
    [("replace n3", "joins_as_new_node"), ("restore-to-new-nodes", "restores_to_new_nodes")],
)
def test_a_store_that_has_not_allowed_new_nodes_gets_none(tmp_path, step, attribute):
    """One line names the attribute."""
    system = subclass(tmp_path, f"{attribute} = False")

    with pytest.raises(UserMistake, match=f"new name and address here: that needs {attribute}$"):
        exact(tmp_path, system, value={"steps": [step]})


@pytest.mark.long("systems")
@pytest.mark.parametrize("entry", [NEW_MEMBER, SNAPSHOT, RESTORE])
def test_etcd_takes_new_members_and_is_restored_to_new_nodes(tmp_path, require, entry):
    """Its members list each other rightly."""
    require("etcdctl", "saves and restores the backup")
    result = reprise.run(
        "append",
        system="etcd",
        world="local",
        nemesis=["episodes"],
        drawn={"kind": "everyday faults", "entries": [entry]},
        rate=20.0,
        time_limit_s=120.0,
        store=tmp_path,
    )

    assert result.valid is True, result.findings
    assert {*result.facts["everyday_faults_done"]} == {entry}
    assert result.facts["member_comparisons_after_changes"] > 0
