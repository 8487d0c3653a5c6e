"""Test commands: where they are found, when they run, and what their ends mean.

Runs have the plan of a real one, in virtual time; only the processes are left out.
"""

from __future__ import annotations

from itertools import combinations
from pathlib import Path

import pytest
from msgspec.structs import replace
from tiny_world import TinyWorld

from reprise.cluster.systems.compose.antithesis import DRIVERS, FOLDER, LAST, with_commands
from reprise.cluster.systems.compose.composed import composed
from reprise.cluster.systems.compose.deployment import Container, Deployment, Mount
from reprise.cluster.trace import Fault
from reprise.cluster.worlds.assertion_writes import AssertionWrite
from reprise.cluster.worlds.images.command_files import command_files
from reprise.cluster.worlds.system.assertions import complete_setup
from reprise.cluster.worlds.tape import Tape
from reprise.commands.campaign.systems.options import system_with_options
from reprise.commands.campaign.systems.plan import plan_system
from reprise.commands.campaign.systems.resolved_run import resolve
from reprise.harness.checkers.checker import Run
from reprise.harness.errors import UserMistake
from reprise.harness.history.faults import healing_position
from reprise.harness.history.journal import HistoryJournal
from reprise.harness.runner import interpreter
from reprise.harness.scenario import At, ExactFault, Scenario
from reprise.workloads import antithesis

MS = 1_000_000
BOX = Container(image="box", image_id="1", command=("run",), names=("box",))
PAUSE = ExactFault(f="pause", when=At(time_s=0.5), targets=["db"])
RESUME = replace(PAUSE, f="resume")
QUICK, ENDLESS = (250, 0), (10**9, 0)
"""Milliseconds and exit code."""


def deployment(*paths: str, **settings) -> Deployment:
    containers = {"db": BOX, "app": replace(BOX, settings=settings)}
    return with_commands(Deployment(containers=containers), {"app": dict.fromkeys(paths, True)})


class World(TinyWorld):
    """Its commands end as `script` says, and its faults only leave an event."""

    nodes, first_start_ns = ("db", "app"), 0

    def __init__(self, script) -> None:
        super().__init__()
        self.commands, self.script, self.events, self.spans = self, script, [], []

    async def await_setup(self):
        pass

    def able(self, nodes):
        return nodes

    async def run(self, _node, path, why_stop):
        name, began_ns = Path(path).name, self.now_ns()
        took_ms, code = self.script[name]
        while not (reason := why_stop()) and self.now_ns() < began_ns + took_ms * MS:
            await self.sleep(50 * MS)
        self.spans.append((name, began_ns, self.now_ns()))
        return (None, reason) if reason else (code, "its last line")

    def trace(self):
        return self.events

    async def not_ready(self, _names):
        return {}


class NotesFaults:
    """A nemesis that makes no fault, and waits as the `real` one does."""

    def __init__(self, real) -> None:
        self.real = real

    async def setup(self, _world):
        pass

    undo = setup

    async def invoke(self, world, operation):
        if operation.f == "catch-up":
            return await self.real.invoke(world, operation)
        if operation.f == "pause":
            world.events.append(
                Fault(at_ns=world.now_ns(), node="db", incarnation=0, action="pause", target="db")
            )
        return operation.completed("info")


def run(script, seed=0, faults=(PAUSE,), **options):
    """Return the verdict, the name and times of each command by its end, and the history."""
    system = composed(deployment(*(f"main/{name}" for name in script)), Path("/compose.yaml"))()
    system.final_timeout_s = 5.0
    scenario = Scenario(
        workload="test-commands",
        system="compose.yaml",
        world="local",
        nodes=1,
        concurrency=3,
        time_limit_s=3.0,
        nemesis=["none"],
        faults=[*faults],
        options=options,
    )
    tape, journal, world = Tape(seed), HistoryJournal(), World(script)
    test = plan_system(resolve(scenario, system), tape, ()).test
    test = replace(test, nemesis=NotesFaults(test.nemesis))

    async def main():
        if await antithesis.begin(test, world, journal):
            await interpreter.run(test, world, journal, tape.stream("generator"))

    world.kernel.run(main())
    assert not journal.first_error, journal.first_error
    history = journal.operations
    ran = Run(nodes=world.nodes, history=history, trace=world.events, options={}, final_state={})
    return test.checkers[0].check(ran), world.spans, history


def overlaps(spans) -> set[str]:
    """The pairs of kinds that ran at the same time."""
    return {
        "+".join(sorted(name.partition("_")[0] for name in (span[0], other[0])))
        for span, other in combinations(spans, 2)
        if span[1] < other[2] and other[1] < span[2]
    }


@pytest.mark.slow
def test_each_kind_runs_when_it_may():
    """Over some seeds every command runs, and all that may overlap do."""
    kinds = ("first_", "anytime_", *DRIVERS, *LAST)
    script = {f"{kind}{letter}": (400, 0) for kind in kinds for letter in "ab"}
    seen, together = set(), set()
    for seed in range(30):
        verdict, spans, history = run(script, seed)
        first, *load, last = names = [name for name, _, _ in spans]
        drivers = [name for name in load if name.startswith(DRIVERS)]

        assert verdict.valid is True
        assert first.startswith("first_")
        assert all(name.startswith((*DRIVERS, "anytime_")) for name in load)
        assert len(drivers) == 1 or not any("singleton" in name for name in drivers)
        assert last.startswith(LAST)
        assert [
            operation.f
            for operation in history[healing_position(history) :]
            if operation.type == "invoke"
        ] == [last]
        seen |= {*names}
        together |= overlaps(spans)

    assert seen == {*script}
    assert together == {
        "parallel+parallel",
        "anytime+parallel",
        "anytime+serial",
        "anytime+singleton",
    }


@pytest.mark.parametrize("kind", ["first_", "anytime_", "serial_driver_", *LAST])
def test_an_exit_code_of_any_kind_is_a_finding(kind):
    """It names the command, its node and its last line."""
    verdict, spans, _ = run({"parallel_driver_a": QUICK, f"{kind}bad": (100, 3)})

    assert verdict.valid is False
    assert verdict.evidence[0]["what"] == f"{kind}bad on app ended with exit code 3: its last line"
    assert (len(spans) == 1) == (kind == "first_")


@pytest.mark.parametrize(
    ("script", "faults", "reason"),
    [
        ({"parallel_driver_a": QUICK}, [RESUME], "no test command ended under faults"),
        ({"first_a": QUICK, "serial_driver_a": ENDLESS, "eventually_a": QUICK}, [], "no driver"),
        ({"singleton_driver_a": QUICK, "finally_a": QUICK}, [PAUSE], "no test command ended"),
        ({"singleton_driver_a": (4000, 0)}, [PAUSE], "no test command ended"),
        ({"serial_driver_a": ENDLESS, "eventually_a": QUICK}, [PAUSE], "no test command ended"),
        ({"serial_driver_a": ENDLESS, "anytime_a": QUICK}, [PAUSE], "did not end in time"),
        ({"serial_driver_a": QUICK, "eventually_a": ENDLESS}, [PAUSE], "did not end in time"),
        ({"serial_driver_a": QUICK, "first_a": ENDLESS}, [PAUSE], "did not end in time"),
        (
            {"serial_driver_a": (100, None), "anytime_a": QUICK, "finally_a": (100, 1)},
            [PAUSE],
            "lacks its last command",
        ),
    ],
)
def test_a_run_that_proves_nothing_is_unknown(script, faults, reason):
    """Its commands ended too early, too late or never."""
    verdict, _, _ = run(script, faults=faults)

    assert verdict.valid == "unknown"
    assert reason in verdict.evidence[0]["what"]


def test_a_run_that_is_meant_to_have_no_faults_can_pass():
    """So does every other workload with ``--nemesis none``."""
    script = {"parallel_driver_a": QUICK, "anytime_a": ENDLESS, "eventually_a": QUICK}

    assert run(script, faults=[])[0].valid is True


@pytest.mark.parametrize(("last", "end"), [("eventually_a", "info"), ("finally_a", "ok")])
def test_a_driver_is_killed_only_for_an_eventually_command(last, end):
    """The faults end without waiting for it."""
    verdict, _, history = run({"singleton_driver_a": (5000, 0), "anytime_a": QUICK, last: QUICK})
    healed = history[healing_position(history) :]

    assert verdict.valid is True
    assert [operation.type for operation in healed if operation.f == "singleton_driver_a"] == [end]


@pytest.mark.parametrize(("last", "valid"), [("eventually_a", True), ("finally_a", "unknown")])
def test_only_an_eventually_command_cancels_an_anytime_command(last, valid):
    """A check may watch without end."""
    verdict, _, _ = run({"parallel_driver_a": QUICK, "anytime_a": ENDLESS, last: QUICK})

    assert verdict.valid == valid


def test_listed_commands_keep_the_rules():
    """Shrinking lists commands, and moves them in time."""
    script = dict.fromkeys(("first_a", "parallel_driver_a", "serial_driver_a"), QUICK)
    steps = [{"f": name, "client": client} for client, name in enumerate(script)]

    _, spans, _ = run(script, exact_operations=steps)

    assert [name for name, _, _ in spans] == [*script]
    assert overlaps(spans) == set()


def test_an_option_chooses_a_command_and_with_it_its_template():
    """A wrong name is refused with the right ones."""
    templates = deployment("a/anytime_x", "b/anytime_x", "b/finally_y").templates

    def drawn(**given):
        options = {"templates": templates, **given}
        return {antithesis.swarm(Tape(n).stream("plan"), options)["template"] for n in range(20)}

    assert drawn() == {"a", "b"}
    assert drawn(last="finally_y") == {"b"}
    with pytest.raises(UserMistake, match="option template: 'c' is not allowed; allowed: 'a', 'b'"):
        drawn(template="c")


def test_no_file_is_passed_over_in_silence():
    """Only helpers are."""
    [note] = deployment("a/anytime_x", "a/helper_y", "a/driver_z").notes

    assert note.endswith("do not run: a/driver_z")
    with pytest.raises(ValueError, match="v1/a needs a driver"):
        deployment("a/first_x", "a/finally_y")
    with pytest.raises(ValueError, match="a/anytime_x is not executable"):
        with_commands(Deployment(containers={"db": BOX}), {"db": {"a/anytime_x": False}})


def test_faults_spare_a_container_that_only_drives_others():
    """The file can say otherwise."""
    driver = "a/serial_driver_x"
    alone = with_commands(Deployment(containers={"db": BOX}), {"db": {driver: True}})

    assert deployment(driver).containers["app"].settings == {"spare": True}
    assert deployment(driver, spare=False).containers["app"].settings == {"spare": False}
    assert deployment("a/anytime_x").containers["app"].settings == {}
    assert alone.containers["db"].settings == {}


def test_commands_are_found_behind_links_and_in_mounts(tmp_path):
    """A link leads to a file of the image, not of this machine."""
    template, mounted = tmp_path / f"root{FOLDER}/a", tmp_path / "mounted"
    (template / "helper_modules").mkdir(parents=True)
    mounted.mkdir()
    (tmp_path / "root/check").touch(0o755)
    (mounted / "anytime_z").touch(0o755)
    (template / "anytime_x").symlink_to("/check")
    (template / "anytime_y").symlink_to(mounted / "anytime_z")
    mounts = (Mount(kind="bind", target=f"{FOLDER}/b", source=str(mounted)),)

    found = command_files(replace(BOX, mounts=mounts), str(tmp_path / "root"))

    assert found == {"a/anytime_x": True, "a/anytime_y": False, "b/anytime_z": True}


def test_only_its_own_line_completes_the_setup():
    """It may come in pieces."""
    others = [b"[1]\nnoise\n", b'{"antithesis_setup": {"status": "begun"}}\n']
    pieces = [b'{"antithesis_setup": {"sta', b'tus": "complete"}}\n']

    assert not complete_setup(AssertionWrite(0, 1, data) for data in others)
    assert complete_setup(AssertionWrite(0, 1, data) for data in others + pieces)


def test_without_volumes_docker_has_no_power_losses_by_default():
    """They could take nothing there."""
    kind = composed(deployment("a/anytime_x"), Path("/compose.yaml"))

    for world, has_them in (("docker", False), ("local", True)):
        system = system_with_options(kind, Scenario(workload="test-commands", world=world))
        assert ("power" in system.faults) == has_them
