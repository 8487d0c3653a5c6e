"""``replay --debug``: stop a simulated node of the reference cluster in Python's debugger.

A first replay finds the step, and a second one stops there. Both run today's code, so the step is
right after an edit too.
"""

from __future__ import annotations

import pdb  # noqa: T100 - it is the subject of this module
import sys
from bdb import BdbQuit
from contextlib import suppress
from itertools import count

from cluster.worlds.reference.simulator.scheduler import DebuggerQuit
from commands.campaign.reference.step_watch import Step, StepWatch, without_breakpoints
from commands.campaign.reference.wrong_step import first_wrong_step, nearest_event
from commands.campaign.repeating.interface import Conclusion, Job, Look
from commands.campaign.run.outcome import Finished
from commands.campaign.run.replay import chosen_cause, failure_of
from harness.checkers.finding import Finding
from harness.checkers.finding_order import summary
from harness.errors import UserMistake
from harness.records.failure_cause import causes_of, findings_of
from harness.scenario import Scenario
from reports.wording import event_phrase


def debug(job: Job, scenario: Scenario, look: Look) -> Conclusion:
    """Stop at the first wrong step, or at the one nearest to the time of `look`."""
    if look.until_s is None:
        failure_of(job.run, "stop at; give --until", UserMistake, job.cause)
    recorded, watch = job.run.read_tape(), StepWatch(lambda _: None)
    with job.progress("looking for the step", 0), without_breakpoints():
        finished = watch.simulate(scenario, recorded, judge=look.until_s is None)
    trace = finished.trace
    is_same = finished.results.fingerprint == job.run.read_results().fingerprint
    candidates = [
        place
        for place, step in enumerate(watch.step_of_event)
        if step is not None and look.debugged in ("", trace[place].node)
    ]
    lines = [] if is_same else ["this is not the same run: reprise replay says what differs"]
    if look.until_s is not None:
        place = nearest_event(round(look.until_s * 1e9), trace, candidates)
        if place is None:
            raise UserMistake(f"--debug: {look.debugged} is never started in this run")
    elif not (findings := _findings(job, finished)):
        text = "the failure is not reproduced, so no step goes wrong; reprise replay says why"
        return Conclusion(summary={"identical": is_same}, text=text, end="unconfirmed")
    elif first := first_wrong_step(findings, finished.history, trace, candidates):
        place = first.place
        lines.append(f"{first.found.checker}: {summary(first.found)}")
        if first.is_near:
            lines.append("no finding names a step; this is the last one before that showed")
    else:
        raise UserMistake(
            f"--debug: no finding is about a step of {look.debugged or 'a node'}; "
            "give a time from the report with --until"
        )
    event = trace[place]
    lines.append(f"{event.node} is stopped at {event.at_ns / 1e9:.4f} s: {event_phrase(event)}")
    debugger = _Debugger(watch.step_of_event[place], "\n".join(lines))
    try:
        with suppress(BdbQuit, DebuggerQuit):
            StepWatch(debugger.on_step).simulate(scenario, recorded, judge=False)
    finally:
        debugger.detach()
    return Conclusion(
        summary={"identical": is_same, "node": event.node, "until_ns": event.at_ns},
        text="the replay has ended",
        end="confirmed" if is_same else "unconfirmed",
    )


def _findings(job: Job, finished: Finished) -> list[Finding]:
    """Return the findings of the replay, or those with the cause that the user has chosen."""
    chosen = chosen_cause(job.run, job.cause) if job.cause else None
    causes = [chosen] if chosen else causes_of(finished.results)
    return [found for cause in causes for found in findings_of(cause.signature, finished.results)]


class _Debugger:
    """Prompts at the step with this `number`."""

    def __init__(self, number: int | None, heading: str) -> None:
        self._number, self._heading = number, heading
        self._numbers = count()
        self._tracer_before = sys.gettrace()
        self._pdb = pdb.Pdb(nosigint=True, skip=[__name__, StepWatch.__module__])
        self._pdb.reset()

    def on_step(self, step: Step) -> None:
        if next(self._numbers) == self._number:
            self._pdb.message(self._heading)
            self._prompt(step)
        if self._pdb.quitting:  # also if the harness has caught the BdbQuit of a later prompt
            raise DebuggerQuit

    def detach(self) -> None:
        sys.settrace(self._tracer_before)

    def _prompt(self, step: Step) -> None:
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
