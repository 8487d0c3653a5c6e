"""Stores in containers get crash states, and a rebuilt node has all that it had beside its disk."""

import json
import os
import shutil
import subprocess
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from pathlib import Path

import docker_lab
import pytest
from msgspec.structs import replace

import reprise
from reprise.cluster.trace import Fault
from reprise.cluster.worlds.hosts.docker.base import known_base
from reprise.cluster.worlds.hosts.docker.daemon import connect
from reprise.cluster.worlds.linux.short_path import same_path
from reprise.commands.campaign.subjects.catalogue import subject_of
from reprise.harness.records.cluster_states import STAGES_PASSED
from reprise.harness.scenario import Scenario, StateAim, dump_scenario
from reprise.harness.store import RunFolder
from reprise.nemesis.episodes.recording_stages import (
    CATCHING_UP,
    CRASH_OF_ALL,
    NEW_MEMBER,
    RESTARTS,
    UNDER_LOAD,
)

pytestmark = [pytest.mark.real, pytest.mark.slow]

ROOT = Path(__file__).parents[2]
HABITS = "tests/support/habits"
NODES = ("n1", "n2", "n3")
PRIVATE = "what only the host may keep"
WORLDS = ["local", "docker"]
START = """\
set -e
grep -q 'may keep' /private/key
if [ ! -e /data/begun ]; then
    echo made > /usr/local/lib/made-at-first
    touch /data/begun
    sync /data/begun /data
fi
test -e /usr/local/lib/made-at-first
eval "$AT_EACH_START"
peers=$(for one in n1 n2 n3; do getent hosts $one | awk -v n=$one '{print n "=" $1}'; done)
export PYTHONPATH=/code/examples/raft_store:/code/benchmarks/raft_store OWN_FOLDER=/data
exec python3 -S -B /code/tests/support/habits/habit_server.py \\
    "$(hostname)" /data "$(echo $peers | tr ' ' ,)" n1,n2,n3 50 "$HABIT"
"""
"""The first start leaves a file among the installed programs, which all later ones need."""
SYSTEM = """\
import runpy
from pathlib import Path
from reprise import System

example = runpy.run_path(str(Path(__file__).parent / "code/examples/raft_store/system.py"))


class Store(System):
    compose = "compose.yaml"
    port = 7000
    faults = ("kill", "power", "partition")
    leader = example["RaftStore"].leader

    def client(self, node):
        return example["Client"](node)
"""


def copy_code(folder):
    for part in ("examples/raft_store", "benchmarks/raft_store", HABITS):
        shutil.copytree(ROOT / part, folder / part, ignore=shutil.ignore_patterns("__pycache__"))


@pytest.fixture
def composed(tmp_path, require):
    """Return a function that describes the store with habits in a compose file."""
    require("compose", "resolves the file")
    docker_lab.image()
    with closing(connect()) as client:
        image = known_base(client, os.environ.get("REPRISE_BASE_IMAGE", ""))

    def described(habit, at_each_start="true"):
        project = tmp_path / "project"
        copy_code(project / "code")
        (project / "code/start.sh").write_text(START)
        (project / "private").mkdir()
        (project / "private/key").write_text(PRIVATE)
        service = {
            "image": image,
            "command": ["sh", "/code/start.sh"],
            "environment": {"HABIT": habit, "AT_EACH_START": at_each_start},
            "volumes": ["./code:/code:ro", "./private:/private", "/data"],
        }
        file = {
            "services": dict.fromkeys(NODES, service),
            "x-reprise": {"keep_variables": ["HABIT", "AT_EACH_START"]},
        }
        (project / "compose.yaml").write_text(json.dumps(file))
        (project / "store.py").write_text(SYSTEM)
        return project / "store.py"

    return described


def states_of(stage, system, world, store, **options):
    """Record a life with little more than this stage, and try the kills of that."""
    subject = subject_of(str(system))
    size = subject.usual_size(world)
    given = Scenario(workload="append", system=str(system), world=world, options=options, **size)
    life = subject.searching.recording_plan(given, ["append"]).scenario(0, seed=1)
    faults = [
        fault for fault in life.faults if fault.value["stage"] in (UNDER_LOAD, CRASH_OF_ALL, stage)
    ]
    drawn = replace(life.drawn, states=StateAim(stage=stage, loss="kill"))
    scenario = dump_scenario(replace(life, faults=faults, drawn=drawn))
    return reprise.run(scenario=scenario, store=store)


def command(*words):
    words = [ROOT / "reprise", *map(str, words)]
    return subprocess.run(words, capture_output=True, text=True, check=False)


def explored(system, store, *words, verdict="VALID"):
    """Return the counts of eight states that pass."""
    words = ["--phase", "life", "--power", "--crashes", 8, "--store", store, "--json", *words]
    done = command("explore", "--system", system, *words)
    assert done.stdout.startswith(verdict), done.stdout + done.stderr
    counts = json.loads(done.stdout.splitlines()[-1])["crash_states"]
    assert (counts["states"], counts["unknown"]) == (8, 0)
    return counts


@pytest.mark.long("bugs")
@pytest.mark.parametrize("world", WORLDS)
def test_a_bug_in_a_compose_file_is_found_and_replayed_without_the_files_of_the_host(
    composed, tmp_path, world
):
    """The store also refuses a disk from another address."""
    system = composed("BoundToHost+CommitBeforeSnapshot")

    result = states_of(CATCHING_UP, system, world, tmp_path / "store")

    [cause] = result.causes
    assert "is beyond the log" in cause
    for part in ("state", "nodes"):
        files = [path for path in (result.folder / part).rglob("*") if path.is_file()]
        assert "commit" in {path.name for path in files}
        assert not [path for path in files if PRIVATE.encode() in path.read_bytes()]
        assert "passwd" not in {path.name for path in files}
    assert "1 of 1 repeats failed again" in command("replay", result.folder, "--times", 1).stdout


@pytest.mark.long("containers")
@pytest.mark.parametrize("world", WORLDS)
def test_a_container_that_changes_a_file_beside_its_disk_gets_no_states(composed, tmp_path, world):
    """Its name is that of a configuration."""
    system = composed("Server", "echo start >> /usr/local/lib/node.conf")

    result = states_of(UNDER_LOAD, system, world, tmp_path / "store")

    assert result.valid == "unknown"
    reason = "changes /usr/local/lib/node.conf, which is not on its disk; put it into a volume"
    assert reason in result.findings[0]["what"]


@pytest.mark.long("systems")
@pytest.mark.parametrize("world", WORLDS)
def test_the_compose_file_of_etcd_passes_its_states(tmp_path, require, world):
    """Its user is not root, and its image has no shell."""
    require("compose", "resolves the file")
    subprocess.run([ROOT / "examples/compose/base-images.sh"], check=True)

    counts = explored(ROOT / "examples/compose/etcd/compose.yaml", tmp_path, "--world", world)

    assert counts["gaps"] == []


@pytest.mark.long("containers")
@pytest.mark.parametrize("world", WORLDS)
def test_a_state_has_the_folder_the_owners_and_the_address_of_its_moment(tmp_path, world):
    """Each of the restarts rewrites the configuration."""
    system = ROOT / HABITS / "system.py"
    if world == "docker":  # a container sees only the folder of the system's file
        docker_lab.image()
        copy_code(project := tmp_path / "project")
        base = f"runpy.run_path('{project / HABITS}/system.py')['Habits']"
        (system := project / "store.py").write_text(f"import runpy\nclass Store({base}): ...")
    habit = "RewrittenConfig+AnotherUser+BoundToHost+FormedBySetup"

    result = states_of(RESTARTS, system, world, tmp_path / "store", habit=habit)

    assert result.valid is True, result.findings
    assert result.data["facts"][STAGES_PASSED] == {RESTARTS: 1}
    assert not (result.folder / "folders").exists()
    assert str(tmp_path) not in Path("/proc/self/mountinfo").read_text()


@pytest.mark.long("containers")
def test_a_log_in_the_folder_of_a_node_is_rebuilt_and_named_as_a_gap(tmp_path):
    """No power loss reaches it, so the disk control denies the pass."""
    system = ROOT / HABITS / "system.py"
    counts = explored(system, tmp_path, "-o", "habit=SecondDisk", verdict="UNKNOWN")

    [gap] = counts["gaps"]
    assert gap.startswith("no crash state is aimed at {folder}/*/log")


@pytest.mark.skipif(os.geteuid() != 0, reason="it mounts")
def test_a_thread_returns_to_the_mounts_of_the_machine_after_a_state(tmp_path):
    """Docker must see the disks of its next run."""
    link, own = tmp_path / "links/home", Path("/proc/thread-self/ns/mnt")

    def visit():
        before = own.readlink(), Path.cwd()
        with same_path(link, tmp_path), ThreadPoolExecutor() as others:
            assert others.submit(link.readlink).result() == tmp_path
        return before == (own.readlink(), Path.cwd())

    with ThreadPoolExecutor() as threads:
        assert threads.submit(visit).result()
    assert not link.is_symlink()


def test_only_a_life_is_explored_in_docker():
    """The other phases would run without containers, and not say so."""
    done = command("explore", "--system", "etcd", "--phase", "load", "--world", "docker")

    assert "--world needs --system and --phase life" in done.stderr


@pytest.mark.long("containers")
def test_the_recording_of_containers_ends_at_a_change_of_members(composed, tmp_path):
    """The wiped disk gets the files of its image again."""
    system = composed("Server")
    hooks = [
        f'    {name} = example["RaftStore"].{name}\n' for name in ("remove_member", "add_member")
    ]
    system.write_text(SYSTEM + "".join(hooks))

    result = states_of(NEW_MEMBER, system, "local", tmp_path / "store")

    assert result.valid == "unknown"
    assert "got a new container, which is not recorded" in result.findings[0]["what"]
    trace = RunFolder(result.folder).read_trace()
    assert "add" in [event.action for event in trace if isinstance(event, Fault)]
