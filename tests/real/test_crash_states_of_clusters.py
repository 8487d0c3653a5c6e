"""The crash states of the example's Raft store show real bugs, and lead to their fix."""

import json
import os
import shutil
import signal
import subprocess
import time
from contextlib import suppress
from pathlib import Path

import pytest
from msgspec.structs import replace

import reprise
from benchmarks.raft_defects import TWO_DEFECTS, WITH_TWO, defects_met
from reprise.commands.campaign.subjects.catalogue import subject_of
from reprise.harness.records.cluster_states import STAGES_PASSED
from reprise.harness.scenario import Scenario, StateAim, dump_scenario
from reprise.nemesis.episodes.recording_stages import (
    CATCHING_UP,
    CRASH_OF_ALL,
    RESTARTS,
    UNDER_LOAD,
)

pytestmark = [pytest.mark.real, pytest.mark.slow]

ROOT = Path(__file__).parents[2]
DEFECTIVE = str(ROOT / "benchmarks/raft_store/system.py")
HABITS = str(ROOT / "tests/support/habits/system.py")
EXPLORE = ["explore", "--system", DEFECTIVE, "--phase", "life"]


def command(*words, **how):
    words = [ROOT / "reprise", *map(str, words)]
    return subprocess.run(words, capture_output=True, text=True, check=False, **how)


def states_of(stage, store, *, system=DEFECTIVE, workload="append", loss="kill", **options):
    """Record a life with little more than this stage and those `before`, and try its states."""
    accept, aim, before = (options.pop(name, ()) for name in ("accept", "aim", "before"))
    stages = (UNDER_LOAD, CRASH_OF_ALL, *before, stage)
    subject = subject_of(system)
    size = subject.usual_size("local")
    given = Scenario(workload=workload, system=system, world="local", options=options, **size)
    life = subject.searching.recording_plan(given, [workload]).scenario(0, seed=1)
    faults = [fault for fault in life.faults if fault.value["stage"] in stages]
    drawn = replace(life.drawn, states=StateAim(stage=stage, loss=loss, **dict(aim)))
    scenario = dump_scenario(replace(life, faults=faults, drawn=drawn, accept=[*accept]))
    return reprise.run(scenario=scenario, store=store)


def subclass(folder, *lines):
    head = ["import runpy", f"class Store(runpy.run_path({DEFECTIVE!r})['DefectiveStore']):"]
    (folder / "store.py").write_text("\n".join([*head, *(f"    {line}" for line in lines), ""]))
    return str(folder / "store.py")


@pytest.mark.long("explore")
def test_an_exploration_counts_its_states_and_keeps_none_that_pass(tmp_path):
    """The store has no defect. The path of a socket would not fit below this temporary folder."""
    (temporary := tmp_path / ("tmp" * 30)).mkdir()
    words = [*EXPLORE, "--power", "--crashes", 6, "--store", tmp_path / "store", "--json"]

    done = command(*words, env={**os.environ, "TMPDIR": str(temporary)})

    assert done.stdout.startswith("VALID but thin"), done.stdout + done.stderr
    counts = json.loads(done.stdout.splitlines()[-1])["crash_states"]
    assert (counts["states"], counts["unknown"], counts["gaps"]) == (6, 0, [])
    assert f"of {counts['kinds']} kinds of file operation, in 6 states of 1" in done.stdout
    assert not [*temporary.glob("reprise-state-*"), *tmp_path.glob("store/*/*/state")]
    assert not [*temporary.glob("reprise-shared-*")]


def test_states_share_old_files_and_a_kept_one_has_them_all(tmp_path):
    """Each start needs the old files as they were, and each state spoils them afterwards."""
    system = subclass(
        tmp_path,
        "def prepare(self, node):",
        "    for name in ('changed', 'idle', 'removed'):",
        "        (node.data / name).write_text('old')",
        "def command(self, node):",
        "    check = 'test $(cat changed idle removed) = oldoldold || exit 9'",
        "    spoil = 'echo new >changed; rm removed'",
        "    is_state = 'test $(stat -f -c %t .) != 65735546'  # not on FUSE",
        "    script = f'{check}; if {is_state}; then {spoil}; fi; exec \"$@\"'",
        "    once = f'test -e ../begun && exec \"$@\"; {is_state} && touch ../begun; {script}'",
        "    return ['sh', '-c', once, 'sh', *super().command(node)]",
    )

    result = states_of(
        CATCHING_UP, tmp_path / "store", system=system, defect="commit_before_snapshot"
    )

    [cause] = result.causes
    assert "is beyond the log" in cause
    for name in ("changed", "idle", "removed"):
        assert (result.folder / "state/n1/data" / name).read_text() == "old"
    assert (result.folder / "nodes/n1/data/changed").read_text() == "new\n"
    assert "1 of 1 repeats failed again" in command("replay", result.folder, "--times", 1).stdout


@pytest.mark.long("explore")
def test_a_crash_within_an_install_is_found_shown_and_replayed_from_a_copy(tmp_path):
    """A copy has neither the times nor the modes of the files."""
    result = states_of(CATCHING_UP, tmp_path / "store", defect="commit_before_snapshot")

    [cause] = result.causes
    assert "is beyond the log" in cause
    crash = result.data["crash_state"]
    around = crash["operations"][result.findings[0]["node"]]
    assert "rename commit.new commit" in around["before"]
    assert "rename snapshot.new snapshot" in around["after"]
    copy = shutil.copytree(result.folder, tmp_path / "copy", copy_function=shutil.copyfile)
    assert "1 of 1 repeats failed again" in command("replay", copy, "--times", 1).stdout
    assert "<li>rename commit.new commit</li>" in (copy / "replayed/report.html").read_text()
    shutil.rmtree(copy / "state")
    assert "state is missing or damaged" in command("replay", copy).stderr


@pytest.mark.long("bugs")
@pytest.mark.parametrize(
    ("defect", "stage", "checker"),
    [
        ("mark_outlasts_install", CATCHING_UP, "nodes"),
        ("mark_before_snapshot", "maintenance snapshot", "nodes"),
        ("idle_epochs", RESTARTS, "errors"),
    ],
)
def test_the_stage_of_a_real_bug_shows_it(tmp_path, defect, stage, checker):
    """Each is modelled on a released store."""
    every = 50 if stage == CATCHING_UP else 10_000
    result = states_of(stage, tmp_path, defect=defect, recovery_timeout_s=8, snapshot_every=every)

    assert result.data["checkers"][checker]["valid"] is False


@pytest.mark.long("bugs")
def test_two_bugs_with_one_symptom_each_keep_a_run(tmp_path):
    """The logs of the nodes tell which bug a run has met. No spare run is left over."""
    settings = ["-o", f"defect={WITH_TWO}", "-o", "snapshot_every=50"]

    done = command(*EXPLORE, *settings, "--store", tmp_path, "--json")

    result = json.loads(done.stdout.splitlines()[-1])
    [cause] = result["causes"]
    runs = [window["run"] for window in cause["windows"]]
    assert cause["cause"].startswith("nodes")
    assert all([name] in map(defects_met, runs) for name in TWO_DEFECTS), done.stdout
    assert f"fails in {len(runs)} separate windows" in done.stdout
    assert all(Path(run, "report.html").exists() for run in runs)
    page = Path(result["report"])
    others = [Path(run).name for run in runs if Path(run).name != page.parent.name]
    assert all(f"{name}/report.html" in page.read_text() for name in others)
    named = {*runs, *(group["run"] for group in (cause, *result["set_aside"]))}
    assert {str(state.parent.resolve()) for state in tmp_path.glob("*/2*/state")} <= named


@pytest.mark.long("bugs")
def test_the_same_store_without_its_bug_passes_that_stage(tmp_path):
    """It is the control of both defects with a mark."""
    result = states_of(CATCHING_UP, tmp_path, defect="keeps_clean_state", loss="power loss")

    assert result.valid is True, result.findings
    assert result.data["facts"][STAGES_PASSED] == {CATCHING_UP: 1}


@pytest.mark.long("bugs")
@pytest.mark.parametrize("workload", ["append", "set", "register"])
def test_without_local_state_the_history_shows_writes_that_a_power_loss_takes(tmp_path, workload):
    """This server never syncs."""
    (tmp_path / "lazy.py").write_text(
        f"import sys; sys.path.insert(0, {str(ROOT / 'examples/raft_store')!r})\n"
        "import files, server\n"
        "files.Folder.sync = lambda *_: None\n"
        "server.run(server.Server, sys.argv[1:-1])\n"
    )
    system = subclass(
        tmp_path,
        f"server = {str(tmp_path / 'lazy.py')!r}",
        "def client(self, node):",
        "    client = super().client(node)",
        "    if hasattr(client, 'local_state'):",
        "        del type(client).local_state",
        "    return client",
    )
    how = {"system": system, "workload": workload, "snapshot_every": 10_000}

    result = states_of(UNDER_LOAD, tmp_path / "store", loss="power loss", **how)

    assert result.valid is False
    assert "nodes" not in result.data["checkers"]
    assert result.data["crash_state"]["loss"] == "power loss"


@pytest.mark.long("explore")
def test_a_state_has_the_prepared_files_the_paths_and_the_notes_of_its_recording(tmp_path):
    """`prepare` is not called again."""
    system = subclass(
        tmp_path,
        "def prepare(self, node):",
        "    node.write('where', str(node.data))",
        "    self.key = 'from prepare'",
        "def after_start(self, node):",
        "    assert (node.folder / 'where').read_text() == str(node.data)",
        "    assert self.key == 'from prepare'",
    )

    assert states_of(UNDER_LOAD, tmp_path / "store", system=system).valid is True


@pytest.mark.long("explore")
def test_a_store_with_files_beside_its_disk_gets_no_states(tmp_path):
    """They would lack its data."""
    system = subclass(
        tmp_path,
        "def command(self, node):",
        "    return [node.folder if one == node.data else one for one in super().command(node)]",
    )

    result = states_of(UNDER_LOAD, tmp_path / "store", system=system)

    assert result.valid == "unknown"
    assert "which is not on its disk" in result.findings[0]["what"]


def processes_with(variable):
    found = []
    for file in Path("/proc").glob("[0-9]*/environ"):
        with suppress(OSError):
            found += [int(file.parent.name)] if variable.encode() in file.read_bytes() else []
    return found


@pytest.mark.long("proofs")
@pytest.mark.parametrize("number", [signal.SIGINT, signal.SIGKILL])
def test_nothing_is_left_of_states_that_are_interrupted(tmp_path, number):
    """After a kill, the next run cleans up."""
    (temporary := tmp_path / "tmp").mkdir()
    variables, mark = {**os.environ, "TMPDIR": str(temporary)}, f"TMPDIR={temporary}"
    words = [ROOT / "reprise", *EXPLORE, "--store", tmp_path / "store"]
    with subprocess.Popen(words, env=variables, stdout=subprocess.DEVNULL) as process:
        while len([*temporary.glob("reprise-state-*")]) < 2:
            assert process.poll() is None
            time.sleep(0.05)
        # A kill of all leaves no worker that could clean up.
        for pid in processes_with(mark) if number == signal.SIGKILL else [process.pid]:
            with suppress(ProcessLookupError):
                os.kill(pid, number)
    if number == signal.SIGKILL:
        command(
            "run", "set", "--system", DEFECTIVE, "--time-limit", 1, "--store", tmp_path / "next"
        )
    end_s = time.monotonic() + 30
    while processes_with(mark) and time.monotonic() < end_s:
        time.sleep(0.1)

    assert not processes_with(mark)
    assert not [*temporary.glob("reprise-state-*")]
    assert str(tmp_path) not in Path("/proc/self/mountinfo").read_text()


@pytest.mark.long("explore")
def test_states_that_end_in_an_exception_make_an_exploration_unknown_and_keep_a_run(tmp_path):
    """Its traceback names the hook."""
    system = subclass(
        tmp_path,
        "def prepare(self, node):",
        "    self.key = object()",
        "def environment(self, node):",
        "    return {'KEY': str(self.key)}",
    )
    words = ["explore", "--system", system, "--phase", "life", "--store", tmp_path / "store"]

    done = command(*words, "--json")

    found = json.loads(done.stdout.splitlines()[-1])
    assert done.returncode == 2, done.stdout + done.stderr
    assert "ended in an error" in found["evidence"][0]["what"]
    assert "in environment" in Path(found["run"], "error.txt").read_text()


@pytest.mark.long("explore")
def test_a_reproducer_whose_states_all_have_an_accepted_cause_is_no_evidence(tmp_path):
    """It has their sighting, and not the tick of a stage that has passed."""
    system = subclass(
        tmp_path,
        "def prepare(self, node):",
        "    self.is_recorded = object()",
        "def command(self, node):",
        "    said = 'true' if hasattr(self, 'is_recorded') else 'echo panic: rebuilt'",
        "    return ['sh', '-c', f'{said}; exec \"$@\"', 'sh', *super().command(node)]",
    )
    accept = ["log: no-unexpected-failure (panic: rebuilt)"]

    result = states_of(UNDER_LOAD, tmp_path / "store", system=system, accept=accept)

    assert result.valid == "unknown"
    assert STAGES_PASSED not in result.data["facts"]
    assert "panic: rebuilt" in result.data["accepted"][0]["cause"]


@pytest.mark.long("proofs")
def test_states_that_wait_for_a_wrong_replica_keep_a_search_from_passing_but_not_from_going_on(
    tmp_path,
):
    """Their recovery timeout is longer than the budget. The store promises no single log and
    prints no events, since either would show its bug at once.
    """
    silent = """["sh", "-c", 'exec "$@" >/dev/null', "sh", *super().command(node)]"""
    store = subclass(tmp_path, "one_log = False", f"def command(self, node): return {silent}")
    words = ["explore", "--system", store, "--phase", "life"]
    options = ["-o", "defect=mark_before_snapshot", "-o", "recovery_timeout_s=300"]

    done = command(*words, "--budget", "100s", *options, "--store", tmp_path / "store", "--json")

    found = json.loads(done.stdout.splitlines()[-1])
    assert done.returncode == 2, done.stdout + done.stderr
    assert found["crash_state"]
    assert Path(found["run"], "nodes/n1/node.log").exists()
    assert found["crash_states"]["cut_off"] > 4


@pytest.mark.long("bugs")
def test_a_replica_with_wrong_data_does_not_wait_for_a_generous_timeout(tmp_path):
    """That is longer than a test may take."""
    how = {"defect": "mark_outlasts_install", "snapshot_every": 50, "recovery_timeout_s": 3000}

    result = states_of(CATCHING_UP, tmp_path, **how)

    [found] = result.data["checkers"]["nodes"]["evidence"]
    assert "applies a new write, so its data is wrong" in found["circumstances"]


@pytest.mark.long("bugs")
def test_a_recovery_that_damages_the_disk_shows_only_in_a_second_life(tmp_path):
    """The first start has loaded the snapshot that it then removes."""
    how = {"system": HABITS, "habit": "CleansUpTooMuch", "snapshot_every": 10_000}
    aim = {"second_life": True, "kind": "create snapshot.new | write snapshot.new"}

    result = states_of(CATCHING_UP, tmp_path, aim=aim, before=["maintenance snapshot"], **how)

    assert result.data["crash_state"]["second_life"]
    assert "the snapshot is gone" in result.causes[0]
    assert "1 of 1 repeats failed again" in command("replay", result.folder, "--times", 1).stdout


@pytest.mark.long("bugs")
def test_a_store_that_dies_of_zeros_fails_at_a_partial_loss(tmp_path):
    """A loss of all that is unsynced leaves none."""
    how = {"system": HABITS, "habit": "DiesOfZeros", "snapshot_every": 10_000}

    result = states_of(UNDER_LOAD, tmp_path, loss="partial loss", **how)

    assert "the log has zeros" in result.causes[0]
    assert result.data["crash_state"]["loss"] == "partial loss"


@pytest.mark.long("explore")
def test_a_second_life_whose_maintenance_works_at_no_node_proves_nothing(tmp_path):
    """The recording of this stage has no maintenance."""
    system = subclass(
        tmp_path,
        "maintenance = ('snapshot',)",
        "def client(self, node):",
        "    client = super().client(node)",
        "    client.snapshot = lambda: 1 / 0",
        "    return client",
    )
    how = {"system": system, "aim": {"second_life": True}, "snapshot_every": 10_000}

    result = states_of(UNDER_LOAD, tmp_path / "store", **how)

    assert result.valid == "unknown"
    assert "snapshot worked at no node" in result.findings[0]["what"]
