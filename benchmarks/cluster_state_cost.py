"""What a crash state of a cluster costs, beside the least that anything could do with it.

    sudo python benchmarks/cluster_state_cost.py [--system etcd] [--states 30]
    sudo python benchmarks/cluster_state_cost.py --habits [A,B+C] [--states 5]

It makes one recording, and tries the same states in two ways, in turns. *Judged* is the way of a
search. *Bare* writes the disks to memory, starts the programs on one loopback device, and waits
until they have a leader and agree: no isolation, history, reads or write. The figures are the
processor time of the whole machine, which must be idle.

``--habits`` gives the example store each habit of tests/support/habits, and then all that fit
together. It prints the seconds that a judged state takes by the clock. Their median may be 1.5
times that of the plain store, plus the habit's own delay; otherwise the exit code is 1.
"""

from __future__ import annotations

import argparse
import asyncio
import runpy
import subprocess
import sys
import tempfile
import time
from contextlib import ExitStack, closing, suppress
from pathlib import Path
from statistics import fmean, median

from reprise.cluster.systems.system import Node, System
from reprise.cluster.worlds.disks.crash_images.image_files import write_image
from reprise.cluster.worlds.linux import entering
from reprise.cluster.worlds.system.calls import CallThread, call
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

ROOT = Path(__file__).resolve().parents[1]
NEW_NETWORK_AND_MOUNTS = 0x40020000
PRELOAD = ["reprise.commands.campaign.search.many_seeds", *OF_REAL_RUNS]
WITH_HABITS = str(ROOT / "tests/support/habits/system.py")
SUITE = runpy.run_path(WITH_HABITS)
RATIO_MAX = 1.5


def busy_s() -> float:
    """Return the time for which the processors of this machine have worked."""
    user, nice, system, _, _, *interrupts = map(int, Path("/proc/stat").read_text().split()[1:8])
    return (user + nice + system + sum(interrupts)) / 100


def judged(order: StateOrder) -> object:
    """Try a state as a search does."""
    with tried_state(order) as (record, _):
        return record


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


def survey_of(system: str, *, power: bool, **options: object) -> Survey:
    """Make one recording, and return the survey of its states."""
    subject, recorded, survey = subject_of(system), RecordedRun(), Survey(power=power)
    size = subject.usual_size("local")
    scenario = Scenario(workload="append", system=system, world="local", options=options, **size)
    with tempfile.TemporaryDirectory() as folder:
        planned = subject.searching.recording_plan(scenario, ["append"]).scenario(0, seed=1)
        recorded.execute(planned, RunFolder(Path(folder)))
    survey.take(recorded.recording)
    return survey


def beside_bare(system: str, states: int) -> None:
    """Print the mean and the median of each way."""
    survey = survey_of(system, power=False)
    costs_s = {bare: [], judged: []}
    with closing(Processes(1, PRELOAD, reuse=False)) as executor:
        while len(costs_s[bare]) < states and (order := survey.next_order()):
            for way, costs in costs_s.items():
                before_s = busy_s()
                [record] = executor.map(way, [order])
                if order.goals:  # the control pays for the start of the executor
                    costs.append(busy_s() - before_s)
            survey.learn(record)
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
            [record] = executor.map(judged, [order])
            if order.goals:
                seconds.append(time.monotonic() - began_s)
            if record.outcome != "passed":
                amiss.append(f"{record.outcome}: {record.what}")
            amiss += [f"waited out {words}" for words in record.waited_out]
            survey.learn(record)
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


def main() -> int:
    """Make one of the two comparisons."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--system", default="etcd")
    parser.add_argument("--habits", nargs="?", const="", help="these, or else all")
    parser.add_argument("--states", type=int, help="by default 30, or 5 for each habit")
    given = parser.parse_args()
    if given.habits is not None:
        return 0 if beside_plain(given.habits, given.states or 5) else 1
    beside_bare(given.system, given.states or 30)
    return 0


if __name__ == "__main__":
    sys.exit(main())
