"""What a crash state of a cluster costs, beside the least that anything could do with it.

    sudo python benchmarks/cluster_state_cost.py [--system etcd] [--states 30]
    sudo python benchmarks/cluster_state_cost.py --habits [A,B+C] [--states 5]
    sudo python benchmarks/cluster_state_cost.py --old-data [--states 4]

It makes one recording, and tries the same states in two ways, in turns. *Judged* is the way of a
search. *Bare* writes the disks to memory, starts the programs on one loopback device, and waits
until they have a leader and agree: no isolation, history, reads or write. The figures are the
processor time of the whole machine, which must be idle.

``--habits`` gives the example store each habit of tests/support/habits, and then all that fit
together. It prints the seconds that a judged state takes by the clock. Their median may be 1.5
times that of the plain store, plus the habit's own delay; otherwise the exit code is 1.

``--old-data`` gives the example store, and the example of ``explore --run``, each kind of old data
in `old_data.py`. It prints the processor time and the peak memory of a state, which a busy machine
hardly changes. Both may be twice those of an empty store; otherwise the exit code is 1.
"""

from __future__ import annotations

import argparse
import asyncio
import os
import resource
import runpy
import shlex
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable
from concurrent.futures import ProcessPoolExecutor
from contextlib import ExitStack, closing, suppress
from functools import partial
from multiprocessing import get_context
from pathlib import Path
from statistics import fmean, median
from typing import NamedTuple

from msgspec.structs import replace

from reprise.cluster.systems.system import Node, System
from reprise.cluster.worlds.disks.crash_images.crash_states import basic_states
from reprise.cluster.worlds.disks.crash_images.image_files import opened_disk, write_image
from reprise.cluster.worlds.linux import entering
from reprise.cluster.worlds.system.calls import CallThread, call
from reprise.commands.campaign.explore.checked_states import CheckedStates
from reprise.commands.campaign.explore.program.steps import ProgramSteps
from reprise.commands.campaign.explore.program.trials import WorkerTasks
from reprise.commands.campaign.explore.program.workplace import make_private, new_work_folder
from reprise.commands.campaign.run.executor import Processes
from reprise.commands.campaign.subjects.catalogue import subject_of
from reprise.commands.campaign.systems.crash_states.recorded_run import RecordedRun
from reprise.commands.campaign.systems.crash_states.resumed_run import tried_state
from reprise.commands.campaign.systems.crash_states.states import StateOrder
from reprise.commands.campaign.systems.crash_states.survey import Survey
from reprise.commands.campaign.systems.resolved_run import resolve
from reprise.commands.campaign.systems.testbed import OF_REAL_RUNS
from reprise.harness.scenario import Scenario
from reprise.harness.store import RunFolder
from reprise.nemesis.episodes.recording_stages import CRASH_OF_ALL, STAGE

ROOT = Path(__file__).resolve().parents[1]
NEW_NETWORK_AND_MOUNTS, DETACH = 0x40020000, 2
PRELOAD = ["reprise.commands.campaign.search.many_seeds", *OF_REAL_RUNS]
WITH_HABITS = str(ROOT / "tests/support/habits/system.py")
SUITE = runpy.run_path(WITH_HABITS)
RATIO_MAX = 1.5
OLD_DATA = str(ROOT / "benchmarks/old_data.py")
OLD_RATIO_MAX = 2.0


class StateCost(NamedTuple):
    """The mean of the states after the first, which copies the old data once."""

    cpu_s: float
    peak_mb: float
    first_cpu_s: float


def busy_s() -> float:
    """Return the time for which the processors of this machine have worked."""
    user, nice, system, _, _, *interrupts = map(int, Path("/proc/stat").read_text().split()[1:8])
    return (user + nice + system + sum(interrupts)) / 100


def judged(order: StateOrder) -> object:
    """Try a state as a search does."""
    with tried_state(order) as (tried, _):
        return tried


def bare(order: StateOrder) -> None:
    """Start the nodes of a state, and wait until they agree."""
    system, cluster = resolve(order.scenario).system, order.state.cluster
    nodes = []
    for number, name in enumerate(cluster.nodes, 1):
        folder, address = Path(cluster.home, name), f"10.77.0.{number}"
        place = {"data": folder / "data", "folder": folder, "address": address, "port": system.port}
        nodes.append(Node(name, number=number, runs=subprocess.check_call, **place))
    entering.call("unshare", NEW_NETWORK_AND_MOUNTS)
    script = ["mount --make-rprivate /", f"mount -t tmpfs disks {Path(cluster.home).parent}"]
    script += ["ip link set lo up", *(f"ip address add {node.address}/32 dev lo" for node in nodes)]
    subprocess.run(["sh", "-ec", "\n".join(script)], check=True)
    members = [node for node in nodes if node.name in cluster.members]
    with ExitStack() as running:
        for node in members:
            node.nodes, node.rejoined = tuple(nodes), cluster.nodes[node.name].has_rejoined
            node.data.mkdir(parents=True)
            write_image(cluster.nodes[node.name].disk, str(node.data))
            variables = [f"{name}={value}" for name, value in system.environment(node).items()]
            command = ["env", *variables, *map(str, system.command(node))]
            log = running.enter_context((node.folder / "log").open("wb"))
            process = running.enter_context(subprocess.Popen(command, stdout=log, stderr=log))
            running.callback(process.kill)
        asyncio.run(asyncio.wait_for(agreement(system, members), 30))


async def agreement(system: System, nodes: list[Node]) -> None:
    """Wait until the nodes are ready and equal, and have a leader."""
    thread = CallThread()

    async def state_of(node: Node) -> object:
        await call(thread, system.ready, node)
        return await call(thread, (await call(thread, system.client, node)).local_state)

    while True:
        await asyncio.sleep(0.2)
        with suppress(Exception):
            first, *others = [await asyncio.wait_for(state_of(node), 2) for node in nodes]
            if await call(thread, system.leader, nodes) and all(first == other for other in others):
                return


def planned_recording(system: str, **options: object) -> Scenario:
    """Return the first recording of a search."""
    subject = subject_of(system)
    size = subject.usual_size("local")
    scenario = Scenario(workload="append", system=system, world="local", options=options, **size)
    return subject.searching.recording_plan(scenario, ["append"]).scenario(0, seed=1)


def record(planned: Scenario, owner: int) -> object:
    """Make a recording for the process `owner`."""
    recorded = RecordedRun(owner)
    with tempfile.TemporaryDirectory() as folder:
        recorded.execute(planned, RunFolder(Path(folder)))
    return recorded.recording


def survey_of(system: str, *, power: bool, **options: object) -> Survey:
    """Make one recording, and return the survey of its states."""
    survey = Survey(power=power)
    survey.take(record(planned_recording(system, **options), os.getpid()))
    return survey


def beside_bare(system: str, states: int) -> None:
    """Print the mean and the median of each way."""
    survey = survey_of(system, power=False)
    costs_s = {bare: [], judged: []}
    with closing(Processes(1, PRELOAD, reuse=False)) as executor:
        while len(costs_s[bare]) < states and (order := survey.next_order()):
            for way, costs in costs_s.items():
                before_s = busy_s()
                [tried] = executor.map(way, [order])
                if order.goals:  # the control pays for the start of the executor
                    costs.append(busy_s() - before_s)
            survey.learn(tried)
    for way, costs in costs_s.items():
        print(f"{way.__name__:8}mean {fmean(costs):.2f} CPU s, median {median(costs):.2f} CPU s")
    print(f"ratio of the means: {fmean(costs_s[judged]) / fmean(costs_s[bare]):.2f}")


def timed_states(habit: str, states: int) -> tuple[list[float], list[str]]:
    """Return the seconds of each state of a store with this habit, and what was amiss."""
    survey = survey_of(WITH_HABITS, power=True, habit=habit, snapshot_every=50)
    seconds, amiss = [], []
    with closing(Processes(1, PRELOAD, reuse=False)) as executor:
        while len(seconds) < states and (order := survey.next_order()):
            began_s = time.monotonic()
            [tried] = executor.map(judged, [order])
            if order.goals:
                seconds.append(time.monotonic() - began_s)
            if tried.outcome != "passed":
                amiss.append(f"{tried.outcome}: {tried.what}")
            amiss += [f"waited out {words}" for words in tried.waited_out]
            survey.learn(tried)
    return seconds, [*dict.fromkeys(amiss), *SUITE["wrong_gaps"](habit, survey.gaps)]


def beside_plain(asked: str, states: int) -> bool:
    """Print a row for each habit; return whether all its states pass in their time."""
    plain_s, are_right = 0.0, []
    for habit in ["Server", *(asked.split(",") if asked else [*SUITE["HABITS"], "All"])]:
        seconds, amiss = timed_states(habit, states)
        if not seconds:
            print(f"{habit:19} no states; {'; '.join(amiss)}", flush=True)
            if not plain_s:
                return False
            are_right.append(False)
            continue
        plain_s = plain_s or median(seconds)
        limit_s = RATIO_MAX * plain_s + SUITE["delay_s"](habit)
        amiss += ["too slow"] if median(seconds) > limit_s else []
        figures = f"median {median(seconds):.1f} s of at most {limit_s:.1f} s"
        longest = f"longest of {len(seconds)}: {max(seconds):.1f} s"
        print(f"{habit:19} {'; '.join([figures, longest, *amiss])}", flush=True)
        are_right.append(not amiss)
    return all(are_right)


def used_s() -> float:
    """Return the processor time of this process, and of its children that have ended."""
    children = resource.getrusage(resource.RUSAGE_CHILDREN)
    return time.process_time() + children.ru_utime + children.ru_stime


def peak_mb() -> float:
    """Return the most memory that this process has had. `getrusage` would count its parent's."""
    return int(Path("/proc/self/status").read_text().partition("VmHWM:")[2].split()[0]) / 1000


def measured(order: StateOrder) -> tuple[object, float, float, StateOrder]:
    """Try a state in a new process; also return all that this has used. As in a search, the order
    travels back.
    """
    return judged(order), used_s(), peak_mb(), order


def cost_in_a_cluster(kind: str, states: int) -> StateCost:
    """Add what the search takes to build and send a state to what a worker takes to try it."""
    planned, survey = planned_recording(OLD_DATA, old_data=kind), Survey(power=True)
    stages = [fault.value.get(STAGE) for fault in planned.faults]
    planned = replace(planned, faults=planned.faults[: stages.index(CRASH_OF_ALL) + 1])
    with closing(Processes(1, PRELOAD, reuse=False)) as executor:
        [recording] = executor.map(partial(record, owner=os.getpid()), [planned])
        survey.take(recording)
        began_s = time.process_time()
        if (control := survey.next_order()) is None:
            raise SystemExit(f"{kind}: no states; {'; '.join(survey.gaps)}")
        building_s = time.process_time() - began_s
        [(tried, first_s, *_)] = executor.map(measured, [control])
        survey.learn(tried)
        began_s = time.process_time()
        orders = [*iter(survey.next_order, None)]
        building_s += time.process_time() - began_s
        began_s = time.process_time()
        ends = [*executor.map(measured, orders[:states])]
        sending_s = time.process_time() - began_s
    if not ends or any(end[0].outcome != "passed" for end in ends):
        raise SystemExit(f"{kind}: not all states have passed")
    cpu_s = building_s / len(orders) + sending_s / len(ends) + fmean(end[1] for end in ends)
    return StateCost(cpu_s, peak_mb() + max(end[2] for end in ends), first_s)


def cost_of_a_program(kind: str, _states: int) -> StateCost:
    """Do in one process what ``explore --run`` and a worker do with each of its basic states."""
    python = f"{shlex.quote(sys.executable)} -S"
    db = f"{python} {shlex.quote(str(ROOT / 'examples/crash_states/db.py'))}"
    old = f"{shlex.quote(sys.executable)} {shlex.quote(OLD_DATA)} {kind} {{data}}"
    opens = " 3<>{data}/old-0" if kind == "one-file" else ""
    steps = ProgramSteps(
        prepare=f"{old} && {db} init {{data}}",
        run=f"{db} load {{data}}",
        check=f"{db} verify {{data}} {{output}}{opens}",
    )
    make_private(folder := new_work_folder())
    with tempfile.TemporaryDirectory() as scratch, ExitStack() as undo:
        undo.callback(os.rmdir, folder)
        undo.callback(entering.call, "umount2", folder.encode(), DETACH)
        tasks = WorkerTasks(steps, folder, Path(scratch), ext4=True)
        undo.callback(tasks.workplace.close)
        began_s = used_s()
        tasks.use(first := tasks.first_run(120))
        tasks.require_copy()
        first_s = used_s() - began_s
        disk = undo.enter_context(opened_disk(first.recording, ext4=True))
        checked = CheckedStates(disk, lambda states: ((one, tasks.check(one)) for one in states))
        began_s = used_s()
        checked.try_all(basic_states(disk), lambda: True)
        return StateCost((used_s() - began_s) / checked.tried.total(), peak_mb(), first_s)


def beside_empty(title: str, cost_of: Callable[[str, int], StateCost], states: int) -> bool:
    """Print a row for each kind of old data; return whether all keep within the ratio."""
    costs = []
    for kind in runpy.run_path(OLD_DATA)["KINDS"]:
        with ProcessPoolExecutor(1, get_context("spawn")) as fresh:
            costs.append(cost := fresh.submit(cost_of, kind, states).result())
        print(
            f"{title:14}{kind:12}{cost.cpu_s:6.3f} CPU s ({cost.cpu_s / costs[0].cpu_s:.2f} times)"
            f"{cost.peak_mb:6.0f} MB ({cost.peak_mb / costs[0].peak_mb:.2f} times)"
            f"   the first: {cost.first_cpu_s:.2f} CPU s",
            flush=True,
        )
    cpu_s, peak, _ = (OLD_RATIO_MAX * figure for figure in costs[0])
    return all(cost.cpu_s <= cpu_s and cost.peak_mb <= peak for cost in costs)


def main() -> int:
    """Make one of the three comparisons."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--system", default="etcd")
    parser.add_argument("--habits", nargs="?", const="", help="these, or else all")
    parser.add_argument("--old-data", action="store_true")
    parser.add_argument("--states", type=int, help="by default 30; 5 of a habit; 4 with old data")
    given = parser.parse_args()
    if given.old_data:
        ways = {"cluster": cost_in_a_cluster, "explore --run": cost_of_a_program}
        are_cheap = [beside_empty(*way, given.states or 4) for way in ways.items()]
        return 0 if all(are_cheap) else 1
    if given.habits is not None:
        return 0 if beside_plain(given.habits, given.states or 5) else 1
    beside_bare(given.system, given.states or 30)
    return 0


if __name__ == "__main__":
    sys.exit(main())
