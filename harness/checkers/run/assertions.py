"""Checks the assertions inside a program: an ``always`` is never false, and an ``unreachable`` is
never reached. A node may fail them after its disk was broken on purpose. A whole line that cannot
be read may be a failed assertion, so the verdict is then unknown.

What must happen in some run, not in each, is only counted; `never_met` words it for a search.

A search can list an assertion that no seed has reached only if the program declares its assertions
in advance. A program in Rust calls ``antithesis_init()`` for that. For a program in Python, write a
catalogue with the module ``antithesis.catalog``, and put its path in
``ANTITHESIS_ASSERTION_CATALOG``.
"""

from collections.abc import Mapping, Sequence
from typing import Any

from reprise.cluster.error_line import without_particulars
from reprise.cluster.trace import Asserted, AssertionsUnread, Event, Fault, Started
from reprise.harness.checkers.checker import Run, Verdict
from reprise.harness.checkers.evidence import EVIDENCE_MAX, concluded, finding
from reprise.harness.checkers.run.rejoin import broken_at
from reprise.harness.checkers.traits import Tick, Traits

_NEVER_SHOWN = 10


class Assertions:
    """Checks the assertions that the world has read."""

    name = "assertions"
    traits = Traits(
        promise="nodes",
        judges_part=True,
        time_may_settle=False,
        scope="the run",
        ticks=(
            Tick(
                "the program's assertions held",
                "{assertions_checked:assertion}",
                is_optional=True,
                counter="assertions_checked",
            ),
        ),
    )

    def check(self, run: Run) -> Verdict:
        """See `Checker`. A program without assertions has no facts.

        ``assertions_checked`` counts those that were reached and could have failed.
        ``assertions_reached`` and ``assertions_sometimes_true`` have 1 or 0 for each message that
        must be so in some run. ``assertions_excused``, ``assertion_lines_torn`` and
        ``assertion_lines_unreadable`` are left out if they are 0.
        """
        events = [event for event in run.trace if isinstance(event, Asserted)]
        unread = [event for event in run.trace if isinstance(event, AssertionsUnread)]
        if not events and not unread:
            return Verdict(valid=True)
        reached: dict[str, int] = {}
        true: dict[str, int] = {}
        for event in events:
            if event.rule in ("always", "sometimes", "reachable"):
                reached[event.message] = reached.get(event.message, 0) | (
                    event.outcome != "declared"
                )
            if event.rule == "sometimes":
                true[event.message] = true.get(event.message, 0) | (event.outcome == "true")
        checked = {
            event.message
            for event in events
            if event.rule == "unreachable"
            or (event.rule.startswith("always") and event.outcome != "declared")
        }
        violated = [event for event in events if event.is_violated]
        unexcused = [event for event in violated if not _is_excused(event, run.trace)]
        first: dict[tuple[str, str, str], Asserted] = {}
        for violation in unexcused:
            first.setdefault((violation.node, violation.message, violation.rule), violation)
        evidence = [
            _finding(violation.message or violation.place, violation_message(violation), violation)
            for violation in first.values()
        ]
        for found in evidence:
            found["signed_as"] = without_particulars(found["invariant"], run.nodes)
        unreadable = [report for report in unread if not report.torn]
        counts = {
            "assertions_excused": len(violated) - len(unexcused),
            "assertion_lines_torn": sum(report.count for report in unread if report.torn),
            "assertion_lines_unreadable": sum(report.count for report in unreadable),
        }
        facts = {
            "assertions_checked": len(checked),
            "assertions_reached": reached,
            "assertions_sometimes_true": true,
            **{name: count for name, count in counts.items() if count},
        }
        if unreadable and not evidence:
            evidence = [
                _finding("stimulus", unread_message(report), report) for report in unreadable
            ]
            return Verdict(valid="unknown", facts=facts, evidence=evidence[:EVIDENCE_MAX])
        return concluded(self.name, facts, evidence, idle="")


def _finding(invariant: str, what: str, event: Event) -> dict[str, Any]:
    if event.node:
        return finding(Assertions.name, invariant, f"{event.node}: {what}", event)
    return finding(Assertions.name, invariant, f"a client: {what}", time_ns=event.at_ns)


def _is_excused(event: Asserted, trace: Sequence[Event]) -> bool:
    """Return whether the disk of the node was broken before `event`.

    A process may assert before its start is recorded, so starts count by their numbers.
    """
    before = [
        other
        for other in trace
        if (isinstance(other, Fault) and other.at_ns < event.at_ns)
        or (isinstance(other, Started) and other.incarnation <= event.incarnation)
    ]
    return event.node in broken_at(before)


def violation_message(event: Asserted) -> str:
    """Return an assertion with its outcome, line and details."""
    outcome = event.outcome
    if outcome != "declared" and event.rule in ("reachable", "unreachable"):
        outcome = "reached"
    text = f'{event.rule} "{event.message}" was {outcome}'
    text += f" at {event.place}" if event.place else ""
    return text + (f", with {event.details}" if event.details else "")


def unread_message(event: AssertionsUnread) -> str:
    """Say which lines could not be read."""
    more = f" (and {event.count - 1:,} more)" if event.count > 1 else ""
    if event.torn:
        return f"a line of its assertions was cut short: {event.line}{more}"
    return (
        f"a line of its assertions cannot be read: {event.line}{more}; "
        "let only the SDK write to that file, or set assertions = false"
    )


def never_met(facts: Mapping[str, Any]) -> list[str]:
    """Return a sentence for each assertion that no run with these summed `facts` has met."""
    reached = facts.get("assertions_reached", {})
    lines = [
        f'sometimes "{message}" was never true'
        for message, runs in sorted(facts.get("assertions_sometimes_true", {}).items())
        if not runs and reached.get(message)
    ]
    lines += [
        f'the assertion "{message}" was never reached'
        for message in sorted(reached)
        if not reached[message]
    ]
    if len(lines) > _NEVER_SHOWN + 1:
        more = len(lines) - _NEVER_SHOWN
        lines[_NEVER_SHOWN:] = [f"{more:,} more assertions were never met: see the facts of --json"]
    return lines
