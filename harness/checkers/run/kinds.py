"""`Kind`: what a workload of a system declares about one kind of its operations."""

import msgspec

from harness.history.operation import Operation


class Kind(msgspec.Struct, frozen=True):
    """The operations with one `name` in the history."""

    name: str
    reads: bool = False
    refusal: str = ""
    """The error that is a definite answer, such as the mismatch of a compare-and-set."""
    is_tried_again: bool = False
    """Whether the ending repeats it until it works, and no checker of keys or reads judges that."""
    may_lag: bool = False
    """Of a read: whether what was acknowledged may take time to show."""
    is_users: bool = False
    """Whether a user has declared it. It may then remove data, or fail with good reason."""
    needs_result_of: tuple[str, ...] = ()
    needs_argument_of: tuple[str, ...] = ()

    def is_answer(self, event: Operation) -> bool:
        """Return whether an event of this kind is a definite answer."""
        return event.type == "ok" or (bool(self.refusal) and event.error == self.refusal)
