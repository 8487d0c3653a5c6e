"""`OperationKind`: what a workload declares about one kind of its operations, such as ``add``.

Checkers use it to demand that each kind gets an *answer* at all, and again after the faults. An
answer is a success, or a refusal that belongs to the workload, such as a compare-and-set that found
another value. The *ending* is the final operations of a run, after all faults are healed.
"""

import msgspec

from reprise.cluster.requests import EXPECTED_REFUSAL, LOCK_IS_HELD, MISMATCH, TOKEN_REFUSED
from reprise.harness.history.operation import Operation


class OperationKind(msgspec.Struct, frozen=True):
    """The operations with one `name` in the history."""

    name: str
    reads: bool = False
    is_tried_again: bool = False
    """Whether the ending repeats it until it works, and no checker of keys or reads judges that."""
    may_lag: bool = False
    """Of a read: whether what was acknowledged may take time to show."""
    is_users: bool = False
    """Whether a user has declared it. It may then remove data, or fail with good reason."""
    refusals: tuple[str, ...] = ()
    """The messages of the refusals that a user has declared."""
    listed: tuple[int, ...] = ()
    """The positions of the arguments that come from a short list of values."""
    needs_result_of: tuple[str, ...] = ()
    needs_argument_of: tuple[str, ...] = ()


def is_answer(event: Operation) -> bool:
    """Return whether an event is a success, or a refusal that belongs to its workload."""
    if event.type != "fail":
        return event.type == "ok"
    is_of_shipped = event.error in (MISMATCH, LOCK_IS_HELD, TOKEN_REFUSED)
    return is_of_shipped or event.error_code == EXPECTED_REFUSAL
