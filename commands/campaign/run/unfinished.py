"""Store a run that the budget ended before it had a result: it is unknown, and says why."""

from __future__ import annotations

import shlex
from contextlib import suppress

from cluster.command_name import REPRISE
from cluster.systems.catalogue import registered_systems
from commands.campaign.run.outcome import Finished, store_run
from commands.campaign.run.shared_plan import node_names
from commands.campaign.systems.catalogue import is_file, load_system, name_of
from harness.checkers.checker import Run, Verdict
from harness.checkers.evidence import untested
from harness.errors import HarnessError
from harness.history.operation import Operation
from harness.run_result import Summary
from harness.scenario import Scenario
from harness.store import RunFolder
from harness.verdict import judge, results
from harness.version import FORMAT

BUDGET = "budget"
"""The checker that the results of such a run name."""


class _TimeUp:
    name = BUDGET

    def __init__(self, what: str) -> None:
        self._what = what

    def check(self, run: Run) -> Verdict:
        return untested(self.name, {}, self._what)


def store_unfinished(scenario: Scenario, folder: RunFolder, times: str) -> Summary:
    """Complete `folder`, which may have logs and a part of a history. `times` says what the run
    spent its time on.
    """
    spent = "; ".join(filter(None, [times, _waiting_for(folder)]))
    what = (
        f"the time was up before the first run had a result{f' ({spent})' if spent else ''}; "
        "give more (--budget), or make the runs shorter (--time-limit)"
    )
    is_named = is_file(scenario.system) or scenario.system in registered_systems()
    system = name_of(load_system(scenario.system)) if is_named else ""
    nodes = node_names(scenario.nodes)
    run = Run(nodes=nodes, history=[], trace=[], options={}, final_state={})
    found = results(
        judge([_TimeUp(what)], run, stimuli={}, harness_facts={}),
        format=FORMAT,
        name=folder.test_name,
        workload=scenario.workload,
        world=scenario.world,
        seed=scenario.seed,
        nodes=list(nodes),
        fingerprint="",
        duration_ns=0,
        **({"system": system} if system else {}),
        command=shlex.join([REPRISE, "run", "--scenario", str(folder.scenario)]),
        started=folder.start_time,
    )
    store_run(Finished(scenario=scenario, results=found, history=[], trace=[], draws={}), folder)
    return Summary.of(found).replace(run=str(folder.path), report=str(folder.report))


def _waiting_for(folder: RunFolder) -> str:
    """Return the oldest operation of the history that has no completion, or ``""``."""
    with suppress(OSError, HarnessError):
        operations = folder.read_history().operations
        pending: dict[int, Operation] = {}
        for one in operations:
            # The nemesis has the same type for the beginning and the end of a fault.
            if pending.pop(one.process, None) is None:
                pending[one.process] = one
        for one in pending.values():
            return f"{one.f}, begun at {one.time_ns / 1e9:.1f} s, had not ended"
    return ""
