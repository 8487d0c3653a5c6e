"""The entries of a replicated store show its planted defects, and pass the correct one."""

from pathlib import Path

import pytest

import reprise
from reprise.cluster.raft_events import KINDS
from reprise.commands.cli import main
from reprise.commands.cli.exit_codes import Exit

pytestmark = [pytest.mark.real, pytest.mark.slow]

ROOT = Path(__file__).parents[2]
EXAMPLE = ROOT / "examples/raft_store"
DEFECTIVE = ROOT / "benchmarks/raft_store/system.py"
REFUSING = DEFECTIVE.with_name("refusing_system.py")
RECEIVING = "at create of snapshot.new while installing a snapshot"
INTERRUPTED = "system: interrupted installs after the event started"
ENTRIES = {
    "old_disk": "system follower: old disk",
    "snapshot_pending": f"system follower: power loss {RECEIVING}",
    "equal_epoch": "system follower: replay",
    "ceiling_skipped": "system: restart after a clock was ahead",
    "members_forgotten": "system: restart while a member is out",
    "install_keeps_members": "system: restart while a member is out",
    "match_never_falls": "system: restart while a member is out",
    "log_behind_snapshot": INTERRUPTED,
    "download_not_truncated": INTERRUPTED,
    "failed_install_ignored": INTERRUPTED,
    "log_cut_before_snapshot": "system: interrupted snapshots after the event applied",
}
RULES = {
    "old_disk": "rollbacks",
    "snapshot_pending": "nodes",
    "equal_epoch": "errors",
    "ceiling_skipped": "linearizable",
    "members_forgotten": "raft states",
    "install_keeps_members": "raft states",
    "match_never_falls": "nodes",
    "log_behind_snapshot": "errors",
    "download_not_truncated": "nodes",
    "failed_install_ignored": "raft states",
    "log_cut_before_snapshot": "errors",
}


def run(store, *entries, system=REFUSING, workload="register", **options):
    return reprise.run(
        workload,
        system=str(system),
        world="sim",
        nemesis=["episodes"],
        options={"recovery_timeout_s": 5, **options},
        drawn={"kind": "everyday faults", "entries": [*entries], "writes_max": 20},
        rate=20.0,
        concurrency=3,
        time_limit_s=120.0,
        seed=1,
        store=store,
    )


def subclass(folder, *lines):
    """Return a file with a system that differs from the example in these `lines`."""
    head = [
        "import runpy",
        f"class Store(runpy.run_path({str(EXAMPLE / 'system.py')!r})['RaftStore']):",
    ]
    file = folder / "store.py"
    file.write_text("\n".join([*head, *(f"    {line}" for line in lines), ""]))
    return file


@pytest.mark.long("bugs")
@pytest.mark.parametrize("defect", ENTRIES)
def test_its_entry_shows_a_planted_defect(tmp_path, defect):
    """The failure replays exactly."""
    result = run(tmp_path, ENTRIES[defect], defect=defect)

    assert result.data["checkers"][RULES[defect]]["valid"] is False
    assert main(["replay", str(result.folder), f"--store={tmp_path}"]) == Exit.VALID


@pytest.mark.long("bugs")
def test_the_finding_about_a_merged_snapshot_names_the_install(tmp_path):
    """It is made with writes held, before any calm."""
    # After the first entry, the follower always has keys that are deleted while it is cut off.
    entries = "system follower: replay", "system follower: snapshot transfer"

    result = run(tmp_path, *entries, defect="install_merges")

    [found] = result.data["checkers"]["nodes"]["evidence"]
    assert found["circumstances"].endswith("partition; in this episode it has installed a snapshot")


@pytest.mark.long("runs")
def test_the_correct_store_refuses_an_old_disk_and_installs_a_snapshot(tmp_path):
    """Its files alone show the install, and its steps. They cannot show that there was none."""
    result = run(tmp_path, ENTRIES["old_disk"], "system follower: snapshot transfer")

    facts = result.data["facts"]
    assert result.valid is True
    assert (facts["rollbacks_refused"], facts["replays_compared"]) == (1, 0)
    assert len(facts["everyday_faults_done"]) == 2
    assert RECEIVING in facts["places_seen"]["system follower"]


@pytest.mark.long("runs")
def test_the_correct_store_passes_the_other_entries(tmp_path):
    """Each has its effect."""
    entries = [*dict.fromkeys(ENTRIES.values()), f"system follower: partition {RECEIVING}"]

    result = run(tmp_path, *entries)

    assert result.valid is True
    assert {*result.data["facts"]["everyday_faults_done"]} == {*entries}


@pytest.mark.long("runs")
def test_a_node_that_must_catch_up_may_not_exit_on_its_old_disk(tmp_path):
    """The example refuses."""
    system = subclass(tmp_path, 'on_old_disk, old_disk_message = "catch up", ""')

    result = run(tmp_path, ENTRIES["old_disk"], system=system)

    assert "was used before" in result.data["checkers"]["errors"]["evidence"][0]["what"]


@pytest.mark.long("runs")
@pytest.mark.parametrize(("hint", "installs"), [("installing a snapshot", 1), ("never", None)])
def test_a_hint_alone_decides_whether_a_snapshot_was_installed(tmp_path, hint, installs):
    """Without an install the entry is not done."""
    system = subclass(tmp_path, f"snapshot_received = {hint!r}")

    entry = "system follower: snapshot transfer"

    facts = run(tmp_path, entry, system=system, workload="append").data["facts"]

    assert facts["replays_after_installs"] == (2 if installs else 0)
    assert facts["episodes"].get("snapshots installed") == installs
    assert ("everyday_faults_done" in facts) is bool(installs)


@pytest.mark.long("runs")
def test_replicas_are_compared_under_a_promise(tmp_path):
    """No rule of that promise can see that each replica has read its own clock."""
    result = reprise.run(
        str(EXAMPLE / "stamps.py"),
        system=str(DEFECTIVE),
        world="sim",
        nemesis=["none"],
        options={"defect": "clock_in_apply", "recovery_timeout_s": 3},
        rate=10.0,
        time_limit_s=1.0,
        seed=1,
        store=tmp_path,
    )

    assert [finding["checker"] for finding in result.data["evidence"]] == ["raft states", "nodes"]


@pytest.mark.long("runs")
def test_lint_calls_the_client_with_the_long_values_of_a_search(tmp_path, capsys):
    """This client is right with short ones."""
    system = subclass(
        tmp_path,
        "def client(self, node):",
        "    from types import SimpleNamespace",
        "    good = super().client(node)",
        "    read = (lambda key: 0) if self.value_bytes else good.read",
        "    return SimpleNamespace(read=read, write=good.write, close=good.close)",
    )

    assert main(["lint", f"--system={system}", "--quiet"]) == Exit.INVALID
    assert "with value_bytes=4096, which a search sets" in capsys.readouterr().out


@pytest.mark.long("runs")
def test_a_setup_that_times_out_once_does_not_end_a_search(tmp_path, capsys):
    """The seed is tried again, and the lost run is counted."""
    system = subclass(
        tmp_path,
        "def setup(self, nodes):",
        "    import os",
        f"    if not os.path.exists(mark := {str(tmp_path / 'was-late')!r}):",
        "        os.mkdir(mark)",
        "        raise TimeoutError('no stream yet')",
    )
    words = ["register", f"--system={system}", "--seeds=1", "--nemesis=none", "--time-limit=1"]

    assert main(["search", *words, f"--store={tmp_path}"]) == Exit.VALID
    assert "tried again, since the system's setup timed out: no stream" in capsys.readouterr().out


@pytest.mark.long("runs")
@pytest.mark.parametrize("fault", ["kill", "power loss"])
def test_the_correct_store_survives_a_crash_after_each_kind_of_event(tmp_path, fault):
    """Each strikes, so its episode has brought the event about."""
    entries = [f"system: {fault} after the event {kind}" for kind in KINDS]

    result = run(tmp_path, *entries, system=EXAMPLE / "system.py")

    assert result.valid is True
    assert {*result.data["facts"]["everyday_faults_struck"]} == {*entries}


@pytest.mark.long("runs")
@pytest.mark.parametrize(
    "fault",
    [
        "crash of an old leader after the event acknowledged",
        "crash of an old leader after the event voted",
        "second crash after the event acknowledged",
        "interrupted snapshots after the event applied",
    ],
)
def test_the_correct_store_survives_the_faults_at_its_log(tmp_path, fault):
    """Each strikes, in each of its rounds."""
    result = run(tmp_path, f"system: {fault}", system=EXAMPLE / "system.py")

    assert result.valid is True
    assert [*result.data["facts"]["everyday_faults_struck"]] == [f"system: {fault}"]
    assert "everyday_faults_done_in_part" not in result.data["facts"]
