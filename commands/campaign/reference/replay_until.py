"""``replay --until`` for the reference cluster: replay a simulated run up to a given time, stop it
there, and write the nodes' disks and the trace so far into a folder for inspection.
"""

from __future__ import annotations

import shutil
from pathlib import Path
from typing import Any

import msgspec

from reprise.cluster.trace import Event
from reprise.cluster.worlds.reference.simulator.files import contents
from reprise.cluster.worlds.reference.simulator.world import SimWorld
from reprise.cluster.worlds.tape import Tape
from reprise.commands.campaign.reference.plan import make_plan
from reprise.commands.campaign.reference.simulation import simulate_plan
from reprise.commands.campaign.repeating.interface import Conclusion, RepeatJob
from reprise.commands.campaign.systems.repeats import folder_for_repeats
from reprise.harness.errors import UserMistake
from reprise.harness.scenario import Scenario
from reprise.harness.store import RunFolder

_SHOWN = "{role} in term {term}, log to {last_index}, commit index {commit}, applied {applied}"


class _Reached(BaseException):
    """Ends the simulation. It has the trace so far, and the state of each running replica."""

    def __init__(self, trace: list[Event], states: list[dict[str, Any]]) -> None:
        self.trace, self.states = trace, states


class _WorldUntil(SimWorld):
    """Writes the disks of its nodes into `folder` at `until_ns`, and raises `_Reached`."""

    def __init__(self, *arguments: Any, until_ns: int, folder: RunFolder, **options: Any) -> None:
        super().__init__(*arguments, **options)
        self.kernel.at(until_ns + 1, self._stop, folder)  # after the events of that very time

    def _stop(self, folder: RunFolder) -> None:
        states: list[dict[str, Any]] = []
        for name, slot in self._slots.items():
            _write(contents(slot.disk.image(), ""), folder.node(name) / "data")
            if slot.node is not None:
                slot.disk.faults.heal()  # a state is partly read from the disk
                states += filter(None, map(slot.node.state, range(self.groups)))
        raise _Reached([*self.trace()], states)


def replay_until(job: RepeatJob, scenario: Scenario, until_s: float) -> Conclusion:
    """Replay the run up to a time, and keep its files as they are then."""
    folder = RunFolder(folder_for_repeats(job.run, job.copy) / f"until-{until_s:g}s")
    shutil.rmtree(folder.path, ignore_errors=True)
    until_ns, tape = round(until_s * 1e9), Tape(scenario.seed, job.run.read_tape())
    plan = make_plan(scenario, tape)

    def make_world(*arguments: Any, **options: Any) -> SimWorld:
        return _WorldUntil(*arguments, until_ns=until_ns, folder=folder, **options)

    try:
        with job.progress("replaying", 0):
            ended_ns = simulate_plan(plan, tape, make_world=make_world).results.duration_ns
    except _Reached as reached:
        trace, states = reached.trace, reached.states
    else:
        raise UserMistake(f"--until: the replay has ended after {ended_ns / 1e9:.3f} s")
    folder.write_trace(trace)
    states_file = folder.path / "states.json"
    states_file.write_bytes(msgspec.json.format(msgspec.json.encode(states)))
    stored = job.run.trace
    same = stored.exists() and stored.read_bytes().startswith(folder.trace.read_bytes())
    lines = [
        f"replayed up to {until_s:.3f} s"
        + ("" if same else ", but not the same run: reprise replay says what differs"),
        *(line for node in plan.test.nodes for line in _state_lines(node, states)),
        f"  disks:   {folder.path / 'nodes'}",
        f"  states:  {states_file}",
        f"  trace:   {folder.trace}",
    ]
    return Conclusion(
        summary={"identical": same, "until_ns": until_ns, "folder": str(folder.path)},
        text="\n".join(lines),
        end="confirmed" if same else "unconfirmed",
    )


def _state_lines(node: str, states: list[dict[str, Any]]) -> list[str]:
    has_groups = any(state["group"] for state in states)
    return [
        f"  {node}{', group {group}' if has_groups else ''}: {_SHOWN}".format_map(state)
        for state in states
        if state["node"] == node
    ] or [f"  {node}: down"]


def _write(files: dict[str, bytes | None], folder: Path) -> None:
    folder.mkdir()
    for name, content in files.items():
        if content is None:
            (folder / name).mkdir()
        else:
            (folder / name).write_bytes(content)
