"""``replay --debug``: stop a simulated node of the reference cluster in Python's debugger.

A first replay finds the step, and a second one stops there. Both run today's code, so the step is
right after an edit too.
"""

from __future__ import annotations

import pdb  # noqa: T100 - it is the subject of this module
import sys
from bdb import BdbQuit
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from itertools import count

from reprise.cluster.worlds.reference.simulator.scheduler import DebuggerQuit
from reprise.commands.campaign.reference.hunk_watch import (
    WatchedLines,
    lines_of_hunks,
    watching_lines,
)
from reprise.commands.campaign.reference.step_watch import (
    CodeStep,
    StepWatch,
    running_step,
    without_breakpoints,
)
from reprise.commands.campaign.reference.wrong_step import (
    Visit,
    first_wrong_step,
    last_visit,
    nearest_event,
)
from reprise.commands.campaign.repeating.interface import Conclusion, RepeatJob, ReplayInspection
from reprise.commands.campaign.run.outcome import Finished
from reprise.commands.campaign.run.replay import chosen_cause, failure_of
from reprise.harness.checkers.finding import Finding
from reprise.harness.checkers.finding_order import summary
from reprise.harness.errors import UserMistake
from reprise.harness.records.explanation import read_explanation
from reprise.harness.records.failure_cause import causes_of, findings_of
from reprise.harness.scenario import Scenario
from reprise.reports.wording import event_phrase

_Tape = Mapping[str, list[int]]


def debug(job: RepeatJob, scenario: Scenario, look: ReplayInspection) -> Conclusion:
    """Stop at the first wrong step, or at the one nearest to the time of `look`. If a bisection has
    found a guilty hunk, stop where a node enters it for the last time before the wrong step.
    """
    guilty = _guilty_lines(job) if look.until_s is None else {}
    recorded, watch = job.run.read_tape(), StepWatch(lambda _: None)
    visits: list[Visit] = []
    with (
        job.progress("looking for the step", 0),
        without_breakpoints(),
        watching_lines(guilty, lambda node: visits.append(Visit(node, len(watch.step_of_event)))),
    ):
        finished = watch.simulate(scenario, recorded, judge=look.until_s is None)
    trace = finished.trace
    is_same = finished.results.fingerprint == job.run.read_results().fingerprint
    candidates = [
        event_index
        for event_index, step in enumerate(watch.step_of_event)
        if step is not None and look.debugged in ("", trace[event_index].node)
    ]
    lines = [] if is_same else ["this is not the same run: reprise replay says what differs"]
    if look.until_s is not None:
        event_index = nearest_event(round(look.until_s * 1e9), trace, candidates)
        if event_index is None:
            raise UserMistake(f"--debug: {look.debugged} is never started in this run")
    elif not (findings := _findings(job, finished)):
        text = "the failure is not reproduced, so no step goes wrong; reprise replay says why"
        return Conclusion(summary={"identical": is_same}, text=text, end="unconfirmed")
    elif first := first_wrong_step(findings, finished.history, trace, candidates):
        event_index = first.event_index
        lines.append(f"{first.found.checker}: {summary(first.found)}")
        if first.is_near:
            lines.append("no finding names a step; this is the last one before that showed")
    else:
        raise UserMistake(
            f"--debug: no finding is about a step of {look.debugged or 'a node'}; "
            "give a time from the report with --until"
        )
    event = trace[event_index]
    node, step = event.node, f"at {event.at_ns / 1e9:.4f} s: {event_phrase(event)}"
    if (visit := last_visit(visits, event_index, node, look.debugged or "")) is None:
        lines += ["no node executes the guilty hunk before that"] if guilty else []
        lines.append(f"{node} is stopped {step}")
        _Debugger(watch.step_of_event[event_index], lines).stop_at_step(scenario, recorded)
    else:
        lines.append(f"{node} goes wrong {step}")
        node = visits[visit].node
        lines.append(f"{node} is stopped in the guilty hunk, at its last pass before that")
        _Debugger(visit, lines).stop_in_lines(scenario, recorded, guilty)
    return Conclusion(
        summary={"identical": is_same, "node": node, "until_ns": event.at_ns},
        text="the replay has ended",
        end="confirmed" if is_same else "unconfirmed",
    )


def _guilty_lines(job: RepeatJob) -> WatchedLines:
    """Raises UserMistake if the run has not failed."""
    cause = failure_of(job.run, "stop at; give --until", UserMistake, job.cause)
    return lines_of_hunks(
        read_explanation(job.run.path).guilty_hunks.get(cause.signature.words, ())
    )


def _findings(job: RepeatJob, finished: Finished) -> list[Finding]:
    """Return the findings of the replay, or those with the cause that the user has chosen."""
    chosen = chosen_cause(job.run, job.cause) if job.cause else None
    causes = [chosen] if chosen else causes_of(finished.results)
    return [found for cause in causes for found in findings_of(cause.signature, finished.results)]


class _Debugger:
    """Prompts at the step, or the visit of some lines, with this `number`."""

    def __init__(self, number: int | None, heading: Sequence[str]) -> None:
        self._number, self._heading = number, "\n".join(heading)
        self._numbers = count()
        self._tracer_before = sys.gettrace()
        self._pdb = pdb.Pdb(nosigint=True, skip=[__name__, StepWatch.__module__])
        self._pdb.reset()

    def stop_at_step(self, scenario: Scenario, recorded: _Tape) -> None:
        self._replay(scenario, recorded, self._count)

    def stop_in_lines(self, scenario: Scenario, recorded: _Tape, lines: WatchedLines) -> None:
        with watching_lines(lines, lambda _: self._count(running_step())):
            self._replay(scenario, recorded, lambda _: self._end_if_asked())

    def _replay(
        self, scenario: Scenario, recorded: _Tape, on_step: Callable[[CodeStep], None]
    ) -> None:
        try:
            with suppress(BdbQuit, DebuggerQuit):
                StepWatch(on_step).simulate(scenario, recorded, judge=False)
        finally:
            sys.settrace(self._tracer_before)

    def _count(self, step: CodeStep) -> None:
        if next(self._numbers) == self._number:
            self._pdb.message(self._heading)
            self._prompt(step)
        self._end_if_asked()

    def _end_if_asked(self) -> None:
        if self._pdb.quitting:  # also if the harness has caught the BdbQuit of a later prompt
            raise DebuggerQuit

    def _prompt(self, step: CodeStep) -> None:
        """`Pdb.set_trace` would stop only after the step, when its function may have returned."""
        self._pdb.botframe = step.frames[-1][0]  # the stack that it shows is the node's alone
        if step.raised:
            self._pdb.interaction(None, step.raised)
        else:
            for frame, _ in step.frames:
                frame.f_trace = self._pdb.trace_dispatch
            self._pdb.interaction(step.frames[0][0], None)
        if not self._pdb.quitting:
            sys.settrace(self._pdb.trace_dispatch)
