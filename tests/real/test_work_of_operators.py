"""Joins, wipes, restores and upgrades pass the correct store, and show planted mistakes."""

import json
import re

import pytest

import reprise
from reprise.commands.cli import main
from reprise.harness.errors import HarnessError
from tests.real.test_raft_store import EXAMPLE, run, subclass

pytestmark = [pytest.mark.real, pytest.mark.slow]

STORE = EXAMPLE / "system.py"
RESTORE, WIPE = "system leader: backup and restore", "system follower: wiped disk"
OTHERS = (
    "system follower: backup and restore",
    "system leader: wiped disk",
    "system: silence and a restart after the operation snapshot",
    "system: silence and a restart after a change of members",
    "system: slow joiner",
    "system: election in a join",
    "system: kill of a joiner",
    "system: removal in a failover",
    "system: life of a new member",
    "system: upgrade after a whole life",
    "system: downgrade",
)
BACKUP_AND_RESTORE = ["save-backup leader", "await-writes 5", "restore-backup", "await-calm"]
TWO = "old=,new="


def exact(store, system, f="episode", value=None, *, world="sim", workload="set", **options):
    fault = {"f": f, "when": {"kind": "at", "time_s": 1.0}, "value": value or {}}
    return reprise.run(
        workload,
        system=str(system),
        world=world,
        faults=[fault],
        options=options,
        rate=20.0,
        time_limit_s=2.0,
        seed=1,
        store=store,
    )


@pytest.mark.long("runs")
def test_the_correct_store_is_restored_and_a_wiped_node_catches_up(tmp_path):
    """Both lines are earned."""
    result = run(tmp_path, RESTORE, WIPE, system=STORE, workload="append")

    facts = result.data["facts"]
    assert result.valid is True
    assert (facts["restores_proven"], facts["starts_on_wiped_disks"]) == (1, 1)
    assert {*facts["everyday_faults_done"]} == {RESTORE, WIPE}


@pytest.mark.long("runs")
@pytest.mark.parametrize("entry", OTHERS)
def test_the_correct_store_passes_each_other_entry(tmp_path, entry):
    """Each has its effect."""
    result = run(tmp_path, entry, system=STORE, workload="append", versions=TWO)

    assert result.valid is True
    assert {*result.data["facts"]["everyday_faults_done"]} == {entry}


@pytest.mark.long("bugs")
@pytest.mark.parametrize(
    "lines",
    [
        pytest.param(
            [
                "def save_backup(self, node, path):",
                "    path.write_bytes((node.data / 'snapshot').read_bytes()[9:])",
            ],
            id="lacks-the-log",
        ),
        pytest.param(["def restore_backup(self, node, path): pass"], id="restores-nothing"),
    ],
)
def test_a_backup_that_lacks_applied_writes_is_a_finding(tmp_path, lines):
    """The first of these has only the last snapshot."""
    system = subclass(tmp_path, *lines)

    result = run(tmp_path, RESTORE, system=system, workload="set", snapshot_every=10000)

    found = result.data["checkers"]["set"]["evidence"][0]
    assert result.valid is False
    assert "got a backup" in found["circumstances"]


@pytest.mark.long("runs")
@pytest.mark.parametrize(
    ("line", "words"),
    [
        pytest.param(
            "def save_backup(self, node, path): path.touch()",
            "save_backup has left an empty backup at n",
            id="empty",
        ),
        pytest.param(
            "def restore_backup(self, node, path): raise OSError('no such\\ncommand')",
            r"restore_backup fails at n\d: no such command; .* nodes/n\d/kept/last-backup/backup",
            id="fails",
        ),
    ],
)
def test_a_bad_hook_ends_the_run_with_one_line(tmp_path, line, words):
    """The store is not blamed."""
    system = subclass(tmp_path, line)

    with pytest.raises(HarnessError) as raised:
        exact(tmp_path, system, value={"steps": BACKUP_AND_RESTORE}, ready_timeout_s=5)

    line, *more = str(raised.value).splitlines()
    assert re.search(words, line)
    assert all(line.strip().startswith("logs of all nodes: ") for line in more)


@pytest.mark.long("runs")
def test_a_restore_without_a_backup_is_unknown(tmp_path):
    """Nothing is wiped."""
    result = exact(tmp_path, STORE, value={"steps": ["restore-backup"]})

    assert result.valid == "unknown"
    assert "no step save-backup" in result.data["evidence"][0]["what"]


@pytest.mark.long("bugs")
def test_a_node_that_must_refuse_a_wiped_disk_may_not_go_on(tmp_path):
    """The example catches up."""
    system = subclass(tmp_path, 'on_wiped_disk = "refuse"')

    result = run(tmp_path, WIPE, system=system)

    [found] = result.data["checkers"]["wipes"]["evidence"]
    assert "must refuse a wiped disk, but still ran" in found["what"]


@pytest.mark.long("runs", gate=["promote_member"])
@pytest.mark.parametrize("hook", ["remove_member", "add_member", "promote_member"])
def test_a_hook_for_members_that_keeps_failing_ends_the_run_with_one_line(tmp_path, hook):
    """It is tried again until the recovery timeout, and the store is not blamed."""
    system = subclass(tmp_path, f"def {hook}(self, node, members): raise OSError('no such tool')")
    steps = ["remove n3", "await-calm"]

    with pytest.raises(HarnessError, match=f"n3: {hook} fails: no such tool; see whether"):
        exact(tmp_path, system, value={"steps": steps}, recovery_timeout_s=3)


@pytest.mark.long("systems")
def test_a_member_of_etcd_that_was_replaced_refuses_a_wiped_disk_too(tmp_path, require):
    """It does so in other words."""
    require("etcd", "is the store")
    steps = ["await-writes 5", "kill n2", "remove n2", "await-calm", "await-agreement", "wipe n2"]

    result = exact(tmp_path, "etcd", value={"steps": steps}, world="local")

    assert (result.valid, result.facts["wipes_refused"]) == (True, 1)


@pytest.mark.long("systems")
@pytest.mark.parametrize(
    ("system", "program", "variables", "steps"),
    [
        ("etcd", "etcdctl", "ETCDCTL_ENDPOINTS=other ETCD_NAME=other", ["save-backup n1"]),
        ("postgresql", "postgresql", "PGSSLMODE=require PGTARGETSESSIONATTRS=standby", ["kill n1"]),
        ("postgresql-replica", "postgresql", "PGSSLMODE=require PGPORT=1", ["kill n2"]),
    ],
    ids=["etcd", "postgresql", "postgresql-replica"],
)
def test_a_database_that_ships_ignores_the_variables_of_an_operator(
    tmp_path, require, monkeypatch, *, system, program, variables, steps
):
    """They are meant for another installation."""
    require(program, "reads these variables")
    for variable in variables.split():
        monkeypatch.setenv(*variable.split("="))

    assert exact(tmp_path, system, value={"steps": steps}, world="local").valid is True


AS_NOBODY = """
from reprise.cluster.systems.etcd import Etcd

class AsNobody(Etcd):
    nodes, user = 1, "nobody"

    def lacks_for_backups(self, world):
        return ""

    def restore_backup(self, node, path):
        assert not path.parent.stat().st_mode & 0o022
        super().restore_backup(node, path)
"""


@pytest.mark.long("runs")
def test_only_the_user_of_a_container_may_write_its_backup(tmp_path, require):
    """The folder is one of this machine."""
    require("docker", "runs the node")
    (system := tmp_path / "as_nobody.py").write_text(AS_NOBODY)

    result = exact(tmp_path, system, value={"steps": BACKUP_AND_RESTORE}, world="docker")

    assert result.valid is True, result.findings


@pytest.mark.long("runs")
def test_an_exact_upgrade_needs_no_keys(tmp_path):
    """It hits all nodes."""
    result = exact(tmp_path, STORE, "upgrade", versions=TWO)

    last = {node: starts[-1][0] for node, starts in result.data["versions"].items()}
    assert result.valid is True
    assert last == dict.fromkeys(("n1", "n2", "n3"), "new")


@pytest.mark.long("runs")
def test_a_node_that_is_killed_at_its_stop_timeout_keeps_its_version(tmp_path):
    """The next version has not promised to start after a crash."""
    deaf = """def launcher(self, node): return ['sh', '-c', 'trap "" TERM; exec "$@"', 'sh']"""
    system = subclass(tmp_path, deaf, "upgrades_after_crash, stop_timeout_s = False, 0.5")

    result = exact(tmp_path, system, value={"steps": ["upgrade n1", "await-calm"]}, versions=TWO)

    assert result.valid == "unknown"
    assert "n1 did not stop cleanly in time" in result.data["evidence"][0]["what"]
    assert {version for version, *_ in result.data["versions"]["n1"]} == {"old"}


@pytest.mark.long("bugs")
def test_the_next_version_starts_on_the_crash_states_of_the_old_one(tmp_path):
    """This one cannot cope with half a snapshot, which no clean stop leaves."""
    script = 'test "$0" = new && test -e snapshot.new && { echo fatal: a stray file; exit 1; }'
    script += '; exec "$@"'
    launcher = f"['sh', '-c', {script!r}, node.version]"
    lines = [f"def launcher(self, node): return {launcher}", "may_downgrade, draws = False, {}"]
    options = ["-o", f"versions={TWO}", "-o", "recovery_timeout_s=5", f"--store={tmp_path}"]

    code = main(["explore", f"--system={subclass(tmp_path, *lines)}", "--phase=life", *options])

    results = [json.loads(file.read_text()) for file in tmp_path.glob("*/2*/results.json")]
    crashes = [result["crash_state"] for result in results if result["valid"] is False]
    assert code == 1
    assert {crash["upgrade"] for crash in crashes} == {"new"}


@pytest.mark.long("systems")
@pytest.mark.parametrize("entry", [RESTORE, WIPE, "system: life of a new member"])
def test_etcd_is_restored_refuses_a_wiped_disk_and_joins_as_a_learner(tmp_path, require, entry):
    """Its revisions go back at the restore."""
    require("etcdctl", "saves and restores the backup")
    result = reprise.run(
        "append+lock+register",
        system="etcd",
        world="local",
        nemesis=["episodes"],
        drawn={"kind": "everyday faults", "entries": [entry]},
        rate=60.0,
        time_limit_s=120.0,
        store=tmp_path,
    )

    facts = result.data["facts"]
    shown = (
        facts["restores_proven"],
        facts.get("wipes_refused"),
        facts["faults"].get("add-learner"),
    )
    assert result.valid is True
    assert [bool(count) for count in shown] == [entry == RESTORE, entry == WIPE, "life" in entry]
