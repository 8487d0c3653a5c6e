"""Test a user's unmodified programs in the deterministic simulator
(`cluster.worlds.hosts.simulator`), where a seed repeats a run exactly.

This is the side outside the simulator. It starts the simulation, in which nodes, clients and faults
all run, gets the history back, and runs the checkers on it. A failure may be simulated twice, to
confirm that it repeats.
"""

from __future__ import annotations

import os
import pickle
import platform
import sys
import tempfile
import time
from collections.abc import Callable, Mapping, Sequence
from functools import cache, partial
from hashlib import blake2b
from pathlib import Path
from typing import Any

import msgspec

from reprise.cluster.systems.compose.deployment import containers_of, deployment_in
from reprise.cluster.systems.secrets_around import secrets_in_simulation, secrets_of_system
from reprise.cluster.systems.system import System
from reprise.cluster.worlds.activity import ACTIVITY
from reprise.cluster.worlds.disks.mounted.backing import Losable
from reprise.cluster.worlds.errors import WorldMissing
from reprise.cluster.worlds.hosts.namespaces.unprivileged import require_isolation
from reprise.cluster.worlds.hosts.simulator.armed_calls import ArmedCall
from reprise.cluster.worlds.hosts.simulator.call_log import first_different_call
from reprise.cluster.worlds.hosts.simulator.clock_page import why_runs_may_differ
from reprise.cluster.worlds.hosts.simulator.departures import blame
from reprise.cluster.worlds.hosts.simulator.hosts import PASSED_ON
from reprise.cluster.worlds.hosts.simulator.moved_folders import Move, renamed
from reprise.cluster.worlds.hosts.simulator.server import SimulationEnd
from reprise.cluster.worlds.hosts.simulator.simulator import simulate
from reprise.cluster.worlds.hosts.simulator.supervisor import Simulation
from reprise.cluster.worlds.images.cache import images_for
from reprise.cluster.worlds.look import Look
from reprise.cluster.worlds.system.programs import (
    program_versions,
    report_usage,
    service_versions,
    version_of,
)
from reprise.cluster.worlds.tape import Tape
from reprise.commands.campaign.project.copies import relative_paths
from reprise.commands.campaign.project.extensions import project_folders, registered_files
from reprise.commands.campaign.project.files import hash_of
from reprise.commands.campaign.project.keeping import UsedFiles
from reprise.commands.campaign.project.libraries import SYSTEM_FILE, library_hashes, program_hashes
from reprise.commands.campaign.project.moves import as_now, folders_seen
from reprise.commands.campaign.project.systems import absolute_paths, is_file
from reprise.commands.campaign.run.cutting_off import cut_time_s
from reprise.commands.campaign.run.outcome import Finished
from reprise.commands.campaign.run.process_note import client_crash
from reprise.commands.campaign.run.refusals import offering_another_world
from reprise.commands.campaign.run.stages import START, report_simulated, report_stage
from reprise.commands.campaign.run.world_errors import world_errors
from reprise.commands.campaign.systems import runner
from reprise.commands.campaign.systems.checking import judge_system
from reprise.commands.campaign.systems.crash_stacks import StackTaker
from reprise.commands.campaign.systems.execution import store_scenario
from reprise.commands.campaign.systems.node_stacks import NodeStacks
from reprise.commands.campaign.systems.observation import Observed
from reprise.commands.campaign.systems.options import name_rule
from reprise.commands.campaign.systems.plan import all_methods, plan_system
from reprise.commands.campaign.systems.preparation import preparation_of
from reprise.commands.campaign.systems.resolved_run import ResolvedRun, resolve
from reprise.commands.campaign.systems.testbed import OF_EARLY_CHECKS
from reprise.commands.campaign.systems.validation import try_system
from reprise.harness.checkers.checker import Run, Verdict
from reprise.harness.checkers.evidence import finding
from reprise.harness.checkers.run.assertions import Assertions
from reprise.harness.checkers.run.cut_off import OpenWait
from reprise.harness.checkers.traits import Traits
from reprise.harness.errors import UserMistake
from reprise.harness.generator import SECOND_NS
from reprise.harness.history.journal import HistoryJournal
from reprise.harness.scenario import Scenario, dump_scenario
from reprise.harness.store import RunFolder
from reprise.harness.user_imports import importable_beside

RecordedTape = Mapping[str, Sequence[int]] | None


class _Obstacle:
    """Returns unknown: the simulation could not follow the programs."""

    name = "simulation"
    traits = Traits(promise="none", time_may_settle=False, explains_unknown=True)

    def __init__(self, ending: SimulationEnd) -> None:
        self._ending = ending

    def check(self, run: Run) -> Verdict:
        what = f"{self._ending.obstacle}; {_real_time_instead()}"
        found = finding(self.name, "stimulus", what, time_ns=self._ending.load_ns)
        return Verdict(valid="unknown", evidence=[found])


def _real_time_instead() -> str:
    """Return the advice for a program that the simulator cannot follow."""
    try:
        require_isolation()
    except WorldMissing as missing:
        return f"it needs real time, but {missing}"
    return "use --world local"


def run_simulator(
    run: ResolvedRun,
    recorded: RecordedTape = None,
    interrupt: Callable[[], None] | None = None,
    *,
    load: bool = True,
    moves: tuple[Move, ...] = (),
    **wanted: Any,
) -> SimulationEnd:
    """Simulate `run`; `wanted` are fields of `Simulation`, or viewers of `simulate`.
    Raises UserMistake and RunFailed.
    """
    scenario, file = run.scenario, Path(run.scenario.system)
    real = str(file.parent.resolve() / file.name)
    if is_file(scenario.system) and real != scenario.system:
        # Nodes see one name of its folder, however the user wrote it.
        scenario = msgspec.structs.replace(scenario, system=real)
        run = resolve(scenario)
    once = partial(_simulate, interrupt=interrupt, moves=moves, modules=_modules_for(scenario))
    with offering_another_world(scenario, try_system):
        prepared = preparation_of(run, partial(once, recorded=None, load=False), moves)
        archive = prepared.archive if prepared else None
        ending = once(run, recorded, load=load, archive=archive, **wanted)
    if ending.crash is not None:
        raise client_crash(scenario.system, *ending.crash)
    if prepared is not None:
        prepared.add_to(ending)
    ending.executed = as_now(ending.executed, moves)
    report_usage([(program,) for program in ending.executed], ending.opened)
    # A seed that is not stored would only spend time on their hashes.
    ending.opened = as_now(ending.opened, moves) if wanted.get("folder") or not load else []
    return ending


def _modules_for(scenario: Scenario) -> str:
    """Return the runner's module, and those that it loads once, or each run would import them."""
    modules = [runner.__name__]
    if is_file(scenario.system):
        modules += ["reprise.commands.public_api", "charset_normalizer"]
    modules += OF_EARLY_CHECKS if scenario.drawn.kind else []
    return " ".join(modules)


def _simulate(
    run: ResolvedRun,
    recorded: RecordedTape,
    interrupt: Callable[[], None] | None,
    *,
    load: bool,
    moves: tuple[Move, ...],
    modules: str,
    at_crash: Callable[[ArmedCall], None] | None = None,
    at_look: Callable[[Look], None] | None = None,
    **wanted: Any,
) -> SimulationEnd:
    versions: dict[str, str] = {}

    def ask(command: Sequence[str]) -> str:
        return versions.setdefault(" ".join(command), _version(tuple(command), os.getenv("PATH")))

    scenario, system = run.scenario, run.system
    program_versions(system, ask)
    service_versions(system, lambda command, _service: ask(command))
    deployment = deployment_in(system)
    moves = () if deployment else moves  # containers see no path of this machine
    with world_errors():
        images = images_for(containers_of(system))
    mask = secrets_of_system(system).mask()
    task = runner.Task(
        deployment=deployment,
        image_roots={node: image.root for node, image in images.items()},
        secrets=secrets_in_simulation(system),
        scenario=scenario,
        recorded=recorded or {},
        load=load,
        versions={command: mask.text(text) for command, text in versions.items()},
        files=registered_files(),
        project=project_folders(),
        folder=str(Path.cwd()),
        # The clients run as root of a namespace: without HOME they would look into the real /root.
        environment={name: os.environ[name] for name in (*PASSED_ON, "HOME") if name in os.environ},
    )
    named = [sys.executable, sys.base_prefix, __file__, dump_scenario(scenario), task.folder]
    named += [*task.environment.values(), *task.files[0], *task.files[1], *task.files[2].values()]
    named += task.project
    named += task.image_roots.values()
    named += deployment.host_paths() if deployment else []
    files = [task.files[2].get(name, name) for name in (*task.files[0], *task.files[1])]
    if is_file(scenario.system):
        named.append(Path(scenario.system).read_text(errors="replace"))
        files.append(scenario.system)
    named += [str(module) for file in files for module in importable_beside(Path(file))]
    simulation = Simulation(
        task=pickle.dumps(_in_old_project(task, moves)),
        nodes=run.nodes,
        seed=scenario.seed,
        name_rule=name_rule(scenario),
        zeros=scenario.zeros,
        containers={**containers_of(system)},
        images=images,
        named=" ".join(named),
        moves=moves,
        **wanted,
    )
    with world_errors():
        report = partial(_report, scenario)
        return simulate(modules, simulation, interrupt, report, at_crash, at_look=at_look)


def _in_old_project(task: runner.Task, moves: Sequence[Move]) -> runner.Task:
    """Return `task` with the paths that the project had in the run which is replayed."""
    move = next((move for move in moves if move.is_project), None)
    if move is None:
        return task
    as_then = partial(renamed, folders={move.now: move.then})
    workloads, nemeses, files = task.files
    scenario = msgspec.structs.replace(
        task.scenario,
        system=as_then(task.scenario.system),
        options=absolute_paths(relative_paths(task.scenario.options, move.now), Path(move.then)),
    )
    return msgspec.structs.replace(
        task,
        scenario=scenario,
        files=(workloads, nemeses, as_then(files)),
        project=as_then(task.project),
        versions={as_then(command): text for command, text in task.versions.items()},
    )


def _report(scenario: Scenario, simulated_ns: int, load_ns: int) -> None:
    if load_ns:
        report_simulated(load_ns, scenario.time_limit_s)
    else:
        report_stage(START, f"{simulated_ns / 1e9:.1f} simulated seconds of waiting for the nodes")


def simulate_system(
    scenario: Scenario,
    *,
    recorded: RecordedTape = None,
    interrupt: Callable[[], None] | None = None,
    folder: RunFolder | None = None,
    twice: bool = False,
    with_stacks: bool = False,
    loses_only: tuple[Losable, ...] | None = None,
    moves: tuple[Move, ...] = (),
    system: System | None = None,
) -> Finished:
    """Simulate `scenario` and judge the run; `folder` gets its files. Raises UserMistake and
    RunFailed.

    A failure is run `twice` if asked; if the second run differs, it stays one, with a finding about
    that. The second run takes the stacks at armed crashes, and so does a run `with_stacks`.
    For `system` see `resolve`.
    """
    taker, stacks, began_ns = StackTaker(), NodeStacks(), time.time_ns()
    if folder is not None:
        scenario = store_scenario(scenario, folder)
    path = str(folder.path) if folder else ""
    run = resolve(scenario, system)
    ending = run_simulator(
        run,
        recorded,
        interrupt,
        folder=path,
        loses_only=loses_only,
        moves=moves,
        cut_s=cut_time_s(),
        at_crash=taker.take if with_stacks else None,
        at_look=stacks.take,
    )
    observed = _left_by(ending, folder) if ending.result is None else _observed(ending.result)
    if folder is not None:
        folder.begin()
    tape = Tape(scenario.seed, recorded)
    methods = observed.methods or all_methods(scenario.workload)
    plan = plan_system(run, tape, methods, observed.first_start_ns)
    if ending.obstacle:
        checkers = (_Obstacle(ending), Assertions())
        test = msgspec.structs.replace(plan.test, checkers=checkers, stimuli={})
        plan = msgspec.structs.replace(plan, test=test)
    digest = blake2b(ending.fingerprint.encode(), digest_size=16)
    digest.update(msgspec.json.encode(observed.journal.operations if ending.result else ()))
    finished = judge_system(run, plan, observed, stacks.seen, digest.hexdigest())
    environment = finished.results.environment | _environment(scenario, ending)
    results = finished.results.replace(
        environment=environment, events=ending.calls, folders=folders_seen(moves)
    )
    if ending.refused or ending.ignored:
        results = results.replace(refused=ending.refused, ignored=ending.ignored)
    if reason := why_runs_may_differ():
        results = results.replace(may_not_repeat=reason)
    if folder is not None and results.valid is True:
        (folder.path / ACTIVITY).unlink(missing_ok=True)  # only a finding has a diagram
    is_repeated = twice and results.valid is False
    again = run_simulator(run, at_crash=taker.take) if is_repeated else ending
    if again.fingerprint != ending.fingerprint:
        what = f"a second run of this seed was not the same; {first_difference(run)}"
        results.evidence.append(finding(_Obstacle.name, "stimulus", what))
    elif with_stacks or is_repeated:
        finished = msgspec.structs.replace(finished, stacks=taker.stacks)
    used = _with_opened(finished.used, ending, moves, began_ns)
    return msgspec.structs.replace(finished, results=results, cpu_parts=ending.cpu_parts, used=used)


def _with_opened(
    used: UsedFiles, ending: SimulationEnd, moves: tuple[Move, ...], began_ns: int
) -> UsedFiles:
    opened = [path for path in (*ending.executed, *ending.opened) if path.startswith("/")]
    commands = [as_now(command, moves) for command in used.commands]
    return msgspec.structs.replace(
        used,
        opened=opened,
        commands=commands,
        is_observed=not used.deployment,
        began_ns=began_ns,
    )


def _left_by(ending: SimulationEnd, folder: RunFolder | None) -> Observed:
    """Return what is known of a run whose runner has returned nothing: its history so far."""
    journal, wait = HistoryJournal(), None
    if folder is not None and folder.history.exists():
        journal.operations = folder.read_history().operations
    if ending.spinning is not None:
        node, spun_s = ending.spinning
        wait = OpenWait(f"{node} (a thread spins)", round(spun_s * SECOND_NS))
    return Observed(
        methods=frozenset(),
        journal=journal,
        trace=ending.trace,
        duration_ns=ending.load_ns,
        is_cut_off=not ending.obstacle,
        wait=wait,
    )


def client_methods(
    run: ResolvedRun, folder: RunFolder, interrupt: Callable[[], None]
) -> frozenset[str]:
    """Start the system of `run` and return the names that its client has. Raises UserMistake
    and RunFailed.
    """
    ending = run_simulator(run, None, interrupt, load=False, folder=str(folder.path))
    if ending.result is None:
        raise UserMistake(
            f"{run.scenario.system} cannot be simulated: {ending.obstacle}; {_real_time_instead()}"
            + (
                f"\n{blame(ending.refused, ending.ignored)}"
                if ending.refused or ending.ignored
                else ""
            )
        )
    return _observed(ending.result).methods


def _observed(result: bytes) -> Observed:
    """Return what the runner has returned, or raise it."""
    observed: Observed | Exception = pickle.loads(result)  # noqa: S301 - from our runner
    if isinstance(observed, Exception):
        raise observed
    for operation in observed.journal.operations:
        # JSON leaves out a default only if it is that very object.
        msgspec.structs.force_setattr(operation, "type", sys.intern(operation.type))
    return observed


def first_difference(run: ResolvedRun) -> str:
    """Simulate `run` twice, and say which system call is the first that differs."""
    with tempfile.TemporaryFile("w+") as first, tempfile.TemporaryFile("w+") as second:
        for file in (first, second):
            run_simulator(run, calls=f"/proc/{os.getpid()}/fd/{file.fileno()}")
        found = first_different_call(first, second) or "two more runs made the same system calls"
    return "; ".join(filter(None, [found, why_runs_may_differ()]))


@cache
def _version(command: tuple[str, ...], _path: str | None) -> str:
    return version_of(command)


def _environment(scenario: Scenario, ending: SimulationEnd) -> dict[str, str]:
    """Return what a run depends on besides Reprise: kernel, processor, and the hashes of the
    programs.
    """
    found = {"kernel": platform.release(), "processor": _processor()}
    found |= program_hashes(ending.executed) | library_hashes(ending.opened)
    if is_file(scenario.system):
        found[SYSTEM_FILE] = hash_of(Path(scenario.system))
    return found


@cache
def _processor() -> str:
    about = Path("/proc/cpuinfo").read_text().partition("\n\n")[0].splitlines()
    flags = [line for line in about if line.startswith("flags")]
    return blake2b("".join(flags).encode(), digest_size=6).hexdigest()
