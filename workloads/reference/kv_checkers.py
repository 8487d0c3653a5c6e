"""Checkers that all workloads on the reference cluster share: what the cluster guarantees whatever
its clients do.

A workload adds a checker for its own operations. It also says which log request belongs to an
acknowledged operation, so that the durability checker can look for it.
"""

from typing import Any

from reprise.cluster.reference.node.fatal_errors import EXIT_MISTAKE
from reprise.harness.checkers.checker import Checker
from reprise.harness.checkers.reference.durability.acknowledged import Durability, Logged
from reprise.harness.checkers.reference.raft.liveness import Liveness
from reprise.harness.checkers.reference.raft.replica_agreement import Agreement
from reprise.harness.checkers.reference.restart_loop import RestartLoop
from reprise.harness.checkers.run.availability import Availability
from reprise.harness.checkers.run.crash_facts import CrashFacts
from reprise.harness.checkers.run.stats import Stats
from reprise.harness.checkers.run.unexpected_exits import UnexpectedExits
from reprise.harness.checkers.run.wrong_answers import WrongAnswers


def shared_checkers(
    logged: Logged, *, may_fail: tuple[str, ...] = (), aside: tuple[str, ...] = ()
) -> tuple[Checker, ...]:
    """Return the shared checkers.

    None of the operations `may_fail` needs to succeed. Operations `aside` read single nodes, so
    their success does not show that the cluster is available.
    """
    return (
        Durability(logged),
        Agreement(),
        RestartLoop(),
        Availability(aside=aside),
        Liveness(),
        CrashFacts(),
        Stats(may_fail),
        WrongAnswers(),
        UnexpectedExits(defect_code=EXIT_MISTAKE),
    )


def logged_transaction(operations: list[list[Any]]) -> tuple[str, str, Any, Any]:
    """Return the log request of a transaction with these micro-operations."""
    return "txn", "", [[*operation, None][:3] for operation in operations], None
