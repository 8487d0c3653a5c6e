"""Checks that no node exits with an error of its own, such as a refused start, a violated Raft
invariant or a bug.

Other checkers may miss such an exit: it costs nothing if a majority remains and the node comes
back. A correct node exits with an error only if its disk was broken on purpose. This excuses the
incarnation in which it happened, and every later one that starts while the disk is still broken.
Halts are checked in `registry.checker`.
"""

from collections import Counter
from typing import Any

from reprise.cluster.node_names import service_of
from reprise.cluster.old_disks import PROMISED_DISKS
from reprise.cluster.trace import Fault, HitPoint, Started, Stopped
from reprise.harness.checkers.checker import Run, Verdict
from reprise.harness.checkers.disk_faults import (
    DISK_HEALED,
    ROW_CORRUPT,
    is_disk_fault,
    is_file_damage,
)
from reprise.harness.checkers.evidence import LastCrash, capped, finding
from reprise.harness.checkers.exits import ExitSigner, excused_exits, message_of
from reprise.harness.checkers.trace_views import rare_events
from reprise.harness.checkers.traits import Traits

EXITS_EXCUSED = "exits_during_outages"
"""The fact that counts the exits of nodes while another that they need was away."""
EXCUSED_MESSAGES = "messages_of_allowed_exits"
"""The same by service and message. Only a reader can tell whether the outage was the reason."""

_CORRUPT_ROW = "RegistryValueMalformed"
_INJECTED = "(injected: "
"""In the message of a failure of the store that a crash point caused."""


class UnexpectedExits:
    """Reports exits with an error that no injected disk fault explains.

    `defect_code` is the exit code by which the program tells of a defect, which nothing excuses.
    """

    name = "errors"
    traits = Traits(promise="nodes", judges_part=True, scope="the run")

    def __init__(self, defect_code: int | None = None) -> None:
        self._defect_code = defect_code

    def check(self, run: Run) -> Verdict:
        """See `Checker`; facts ``errors_forced``, ``errors_unforced``."""
        broken: dict[str, bool] = {}
        """Node -> whether its disk is broken now."""
        was_broken: dict[str, bool] = {}
        """Node -> whether its disk was broken at any time in the current incarnation."""
        damaged: dict[str, bool] = {}
        """Node -> whether files of its disk were damaged. Healing the disk does not
        restore them.
        """
        corrupt: dict[str, bool] = {}
        """Node -> whether a row of its store was corrupted on purpose, and not repaired yet."""
        rolled_back: set[str] = set()
        crashes, signer = LastCrash(), ExitSigner(rare_events(run.trace), run.nodes)
        excused = excused_exits(rare_events(run.trace))
        facts: dict[str, Any] = {"errors_forced": 0, "errors_unforced": 0}
        evidence: list[dict[str, Any]] = []
        for event in rare_events(run.trace):
            node = event.node
            if isinstance(event, Fault):
                if is_disk_fault(event):
                    broken[node] = was_broken[node] = True
                    rolled_back |= {node} if event.action in PROMISED_DISKS else set()
                    damaged[node] = damaged.get(node, False) or is_file_damage(event)
                elif event.action == DISK_HEALED:
                    broken[node] = damaged.get(node, False)
            elif isinstance(event, HitPoint):
                corrupt[node] = corrupt.get(node, False) or event.point == ROW_CORRUPT
            elif isinstance(event, Started):
                corrupt[node] = corrupt.get(node, False) and not event.restored
                if node in rolled_back:  # its disk is declared sound while it is down
                    was_broken[node] = broken.get(node, False)
            elif isinstance(event, Stopped):
                injected = _INJECTED in event.message or (
                    corrupt.get(node, False) and _CORRUPT_ROW in event.message
                )
                is_forced = was_broken.get(node, False) or injected
                if event.cause == "error" and is_forced and event.exit_code != self._defect_code:
                    facts["errors_forced"] += 1
                elif event.cause == "error" and (node, event.incarnation) not in excused:
                    facts["errors_unforced"] += 1
                    what = (
                        f"{node} ended with exit code "
                        f"{event.exit_code}{crashes.words(node, event)}: {signer.words(event)}"
                    )
                    found = finding(self.name, "no-unexpected-failure", what, event)
                    found.update(crash_point=crashes.of(node), **signer.fields(event))
                    evidence.append(found)
                was_broken[node] = broken.get(node, False)
            crashes.observe(event)
        if excused:
            facts[EXITS_EXCUSED] = len(excused)
            facts[EXCUSED_MESSAGES] = _by_message(excused, run)
        return Verdict(valid=not evidence, facts=facts, evidence=capped(evidence))


def _by_message(exits: set[tuple[str, int]], run: Run) -> dict[str, int]:
    return dict(
        Counter(
            f"{service_of(event.node)}: {message_of(event, run.nodes)}"
            for event in rare_events(run.trace)
            if isinstance(event, Stopped) and (event.node, event.incarnation) in exits
        )
    )
