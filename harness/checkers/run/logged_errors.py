"""Reports lines of a program's log that tell of an error, such as a panic.

Which lines these are is decided by the patterns of the system under test. Errors of a node whose
disk was broken on purpose are expected, until it starts with a healed disk. So is the error with
which a node ends while another that it needs is away.
"""

from collections.abc import Iterator, Sequence
from typing import Any

from cluster.telling_line import follows_from, without_particulars
from cluster.trace import Logged, Stopped
from harness.checkers.checker import Run, Verdict
from harness.checkers.evidence import capped, finding
from harness.checkers.exits import excused_exits, message_of
from harness.checkers.run.rejoin import broken_at
from harness.checkers.traits import Traits


class LoggedErrors:
    """Checks the lines that the world found in the logs."""

    name = "log"
    traits = Traits(promise="nodes", judges_part=True, scope="the run")

    def check(self, run: Run) -> Verdict:
        """See `Checker`; facts ``logged_errors``, ``logged_errors_expected``."""
        lines = [event for event in run.trace if isinstance(event, Logged)]
        unforced = [one for one in lines if one.node not in broken_at(run.trace, one.at_ns)]
        found = [*self._findings(unforced, run)] if unforced else []
        facts = {"logged_errors": len(found), "logged_errors_expected": len(lines) - len(found)}
        return Verdict(valid=not found, facts=facts, evidence=capped(found))

    def _findings(self, lines: Sequence[Logged], run: Run) -> Iterator[dict[str, Any]]:
        last_words = {
            (one.node, one.incarnation): message_of(one, run.nodes)
            for one in run.trace
            if isinstance(one, Stopped) and one.cause == "error"
        }
        excused = excused_exits(run.trace)
        dying: dict[tuple[str, int], str] = {}
        previous: dict[tuple[str, int], str] = {}
        for one in lines:
            process, what = (one.node, one.incarnation), f"{one.node} logged: {one.line}"
            message = without_particulars(one.error or one.line, run.nodes)
            if process in previous and follows_from(message, previous[process]):
                message = previous[process]
            previous[process] = message
            # From its fatal error on, all that a process logs is about that error. A logger and
            # the runtime often both print it, with more or fewer words around it.
            fatal = last_words.get(process)
            if fatal and (message in fatal or fatal in message):
                dying[process] = fatal
            if process in dying and process in excused:
                continue
            message = dying.get(process, message)
            yield finding(self.name, "no-unexpected-failure", what, one, message=message)
