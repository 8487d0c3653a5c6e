"""Checks that a system serves again after the last fault, and quotes the error that clients saw.

It judges like `availability`, whose facts it reports, except that the operation which succeeds may
be slow: the run tries new ones only until the limit, and its timeouts bound the rest. If all nodes
are ready and operations fail that never succeeded, the client may be wrong, and nothing is known
about the system.

Where every node served before the first fault, every node must serve again.
"""

from collections.abc import Iterator, Sequence
from itertools import takewhile
from typing import Any

import msgspec

from reprise.cluster.node_names import is_majority, service_of
from reprise.harness.checkers.checker import Run, Verdict
from reprise.harness.checkers.evidence import finding, obstructed, untested
from reprise.harness.checkers.finding import Finding
from reprise.harness.checkers.invariant_names import name_of
from reprise.harness.checkers.run.availability import (
    CATCH_UP,
    RECOVERY_LIMIT_NS,
    Availability,
    healed_at_ns,
)
from reprise.harness.checkers.run.rejoin import broken_at, damaged_nodes
from reprise.harness.checkers.traits import Traits
from reprise.harness.history.operation import (
    COMPARE,
    NEMESIS,
    READ_BACK,
    RUNS_OUT,
    WRITE_AGAIN,
    Operation,
)
from reprise.harness.history.paired import paired

AWAIT_SERVICE = "await-service"
"""The wait of the nemesis before its first fault."""
DEFECT = "the client raised "
"""How `harness.runner.workers` begins the error of a defective client."""
TIMEOUT = "TimeoutError"


class Recovery:
    """Reports a system that did not recover."""

    name = "availability"
    traits = Traits(promise="progress", scope="each workload")

    def __init__(self, limit_ns: int = RECOVERY_LIMIT_NS) -> None:
        """`limit_ns`: time after the last fault within which an operation must succeed."""
        self._limit_ns = limit_ns

    def check(self, run: Run) -> Verdict:
        # Nodes tell what they hold also if the system does not serve.
        history = [
            operation
            for operation in run.history
            if operation.f not in (COMPARE, WRITE_AGAIN, READ_BACK)
        ]
        run = msgspec.structs.replace(run, history=history)
        verdict = Availability(self._limit_ns).check(run)
        if verdict.facts["recovered_after_ns"] >= 0:
            evidence = [*self._left_out(run, verdict.facts["healed_at_ns"])]
            return Verdict(valid=not evidence, facts=verdict.facts, evidence=evidence)
        if verdict.valid is not False:
            return verdict
        errors = [
            operation.error
            for operation in run.history
            if operation.process != NEMESIS and operation.error
        ]
        what = ""
        if errors and errors[-1].startswith(DEFECT):
            what = f"the system's client does not work: {errors[-1]}"
        elif is_majority(damaged_nodes(run.trace), run.nodes, or_half=True):
            what = "nothing could be read in the end: no majority of the nodes has undamaged files"
            return untested(self.name, verdict.facts, what)
        elif errors and _never_worked(run.history, verdict.facts["healed_at_ns"]):
            what = (
                "all nodes are ready, but what failed has never succeeded; check the client: "
                f"{errors[-1]}"
            )
        slow = bool(errors) and errors[-1].startswith(TIMEOUT)
        if what:
            what += " (a slow system needs a longer final_timeout_s)" if slow else ""
            return obstructed(self.name, verdict.facts, what)
        last = f"; the last error: {errors[-1]}" if errors else ""
        advice = longer_wait(f"{'final' if slow else 'recovery'}_timeout_s")
        evidence = [
            {
                **found,
                "what": f"did not recover after the last fault: {found['what']}{last}",
                "advice": advice,
            }
            for found in verdict.evidence
        ]
        return msgspec.structs.replace(verdict, evidence=evidence)

    def _left_out(self, run: Run, healed_ns: int) -> Iterator[dict[str, Any]]:
        """Yield a finding for each node with good disks at which such operations failed for the
        whole limit.
        """
        nodes, everywhere = _nodes_with_clients(run), served_everywhere(run)
        last = [
            operation
            for operation in run.history
            if operation.time_ns >= healed_ns and operation.type != "invoke"
        ]
        for node in sorted({*nodes} - broken_at(run.trace)):
            tried = [
                operation
                for operation in last
                if operation.node == node and operation.f in everywhere
            ]
            failed = bool(tried) and all(operation.type != "ok" for operation in tried)
            if failed and tried[-1].time_ns - tried[0].time_ns >= self._limit_ns:
                what = (
                    f"{node} does not serve again within {self._limit_ns / 1e9:.0f} s after "
                    "the last "
                    "fault, although other nodes do and all did at first; the last error: "
                    f"{tried[-1].error}"
                )
                yield finding(self.name, "cluster-recovers", what, node=node, time_ns=healed_ns)


class LockAwareRecovery:
    """Judges like `Recovery`, but a lock that may still be held is no finding, unless its holder
    has let the lease run out.
    """

    name, traits = Recovery.name, Recovery.traits

    def __init__(self, limit_ns: int) -> None:
        self._recovery = Recovery(limit_ns)

    def check(self, run: Run) -> Verdict:
        """See `Checker`."""
        # That the last holder could give the lock back does not show that anybody can get it.
        history = [operation for operation in run.history if operation.f != "release"]
        verdict = self._recovery.check(msgspec.structs.replace(run, history=history))
        if (
            verdict.valid is not False
            or _must_run_out(run.history)
            or not _may_be_held(run.history)
        ):
            return verdict
        what = (
            "the lock was refused after the last fault, but it may still be held: an acquire or a "
            "release got no answer; let recovery_timeout_s be longer than its lease"
        )
        return untested(self.name, verdict.facts, what)


def is_about_recovery(found: Finding) -> bool:
    """Return whether a finding says that a node or the system did not serve again in time."""
    return name_of(found.invariant) == "cluster-recovers"


def longer_wait(option: str = "recovery_timeout_s") -> str:
    """Return the `Finding.advice` for a wait that this `option` limits."""
    return f"if your program may take longer, raise {option}"


def _must_run_out(history: Sequence[Operation]) -> bool:
    """Return whether the last grant of the lock has a lease that its client no longer renews.

    Such a client promises short leases, so an acquire of unknown outcome is no excuse either.
    """
    grants = [call for call in paired(history) if call.f == "acquire" and call.ok]
    return bool(grants) and max(grants, key=lambda grant: grant.returned).argument == RUNS_OUT


def _may_be_held(history: Sequence[Operation]) -> bool:
    """Return whether the load may have left the lock with a holder."""
    held: set[int | None] = set()
    for operation in history:
        if (operation.f, operation.type) == ("acquire", "ok"):
            # One of unknown outcome may have waited behind this one.
            held = {operation.value} | (held & {None})
        elif (operation.f, operation.type) == ("acquire", "info"):
            held.add(None)
        elif (operation.f, operation.type) == ("release", "ok"):
            held.discard(operation.value)
    healed_ns = healed_at_ns(history)
    granted = [
        operation for operation in history if (operation.f, operation.type) == ("acquire", "ok")
    ]
    return bool(held) and not (granted and granted[-1].time_ns > healed_ns)


def served_everywhere(run: Run) -> set[str]:
    """Return the operations that succeeded at every node before the first fault."""
    calm = takewhile(
        lambda operation: operation.process != NEMESIS or operation.f == AWAIT_SERVICE, run.history
    )
    served = {(operation.node, operation.f) for operation in calm if operation.type == "ok"}
    nodes = _nodes_with_clients(run)
    return {f for _, f in served if all((node, f) in served for node in nodes)}


def _nodes_with_clients(run: Run) -> list[str]:
    asked = {
        service_of(operation.node) for operation in run.history if operation.process != NEMESIS
    }
    return [node for node in run.nodes if service_of(node) in asked]


def _never_worked(history: Sequence[Operation], healed_ns: int) -> bool:
    """Return whether all nodes became ready after the last fault, and no kind of operation that was
    tried then has ever succeeded.
    """
    waits = [
        operation.value["behind"]
        for operation in history
        if operation.f == CATCH_UP and operation.value
    ]
    clients = [operation for operation in history if operation.process != NEMESIS]
    tried = {
        operation.f
        for operation in clients
        if operation.type == "invoke" and operation.time_ns >= healed_ns
    }
    return (
        bool(waits)
        and not waits[-1]
        and tried.isdisjoint(operation.f for operation in clients if operation.type == "ok")
    )
