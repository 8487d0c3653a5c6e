"""A trigger that a system can never fire is refused before the start."""

import re
from pathlib import Path

import msgspec
import pytest

from reprise.commands.campaign.systems.possible_triggers import ACTIONS, STEPS_INSTEAD
from reprise.commands.campaign.systems.validation import check_system
from reprise.commands.cli import main
from reprise.harness.errors import UserMistake
from reprise.harness.scenario import Scenario

WORLDS = Path(__file__).parents[3] / "cluster" / "worlds"


def check(when, system="etcd", nodes=3, fault=None, **more):
    faults = [{**(fault or {"f": "kill", "targets": ["n1"]}), "when": {"kind": "event", **when}}]
    given = {"system": system, "nodes": nodes, "world": "local", "faults": faults, **more}
    check_system(msgspec.convert({"workload": "set", **given}, Scenario))


def test_the_refusal_has_the_line_and_the_steps(tmp_path, capsys):
    """Nothing starts, so there is no store."""
    (file := tmp_path / "at.toml").write_text(
        'workload = "set"\n[[faults]]\nf = "kill"\ntargets = ["there"]\n'
        '[faults.when]\nkind = "event"\nevent = "restarted"\nafter = { event = "snapshot" }\n'
    )
    store = tmp_path / "store"

    assert main(["run", "--scenario", str(file), "--system", "etcd", "--store", str(store)]) == 254

    [line] = capsys.readouterr().err.splitlines()
    assert "line 8: faults[0].when.after.event: only the reference cluster reports" in line
    assert "`arm-disk follower kill before rename FILES 1` and `await-crash`" in line
    assert not store.exists()


@pytest.mark.parametrize(
    ("when", "system", "nodes", "says"),
    [
        ({"event": "point", "point": "mine"}, "etcd", 3, "event: .*`arm-disk"),
        ({"event": "applied"}, "etcd", 3, "event: .*`await-writes 1`"),
        ({"event": "stopped", "cause": "halt"}, "etcd", 3, "cause: .*`await-log"),
        ({"event": "role", "role": "candidate"}, "etcd", 3, "role: .*`kill leader`"),
        ({"event": "restarted", "on": "pre_candidate"}, "etcd", 3, "on: .*`kill leader`"),
        ({"event": "fault", "action": "kill"}, "etcd", 3, 'action: .*cause = "kill"'),
        ({"event": "fault", "action": "heel"}, "etcd", 3, "did you mean 'heal'.* partition"),
        ({"event": "leader-changed"}, "etcd", 1, "event: with one node"),
        ({"event": "role", "role": "leader"}, "rabbitmq", 3, "event: rabbitmq does not tell"),
        ({"event": "stopped", "on": "leader"}, "redis", 1, "on: redis does not tell"),
    ],
)
def test_a_trigger_that_cannot_fire_is_refused(when, system, nodes, says):
    """The message begins with the key that is wrong."""
    with pytest.raises(UserMistake, match=says):
        check(when, system, nodes)


@pytest.mark.parametrize(
    "when",
    [
        {"event": "restarted", "after": {"event": "stopped", "cause": "power"}},
        {"event": "role", "role": "leader"},
        {"event": "leader-changed"},
        {"event": "fault"},
        {"event": "fault", "action": "cut"},
        {"event": "operation", "f": "add", "on": "follower"},
    ],
)
def test_a_trigger_that_systems_fire_is_taken(when):
    """These are the events that their worlds record."""
    check(when)


def test_the_advised_steps_can_be_written_as_they_stand():
    """A step that is renamed must not stay in the advice."""
    steps = re.findall("`(.*?)`", " ".join(STEPS_INSTEAD.values()))
    check({"event": "restarted"}, fault={"f": "episode", "value": {"steps": steps}})


def test_every_fault_that_the_world_of_a_system_records_may_be_awaited():
    """A new one needs its word in `ACTIONS`."""
    files = [*WORLDS.glob("system/*.py"), WORLDS / "hosts" / "simulator" / "world.py"]
    source = "".join(file.read_text() for file in files)
    assert {"cut", "pause"} <= {*re.findall(r'\.record_fault\("([\w-]+)"', source)} <= ACTIONS
