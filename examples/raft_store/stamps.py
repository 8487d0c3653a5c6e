"""A promise of the Raft store about rows that get the time of the server.

A client cannot know that time. Whether all nodes have the same is left to `local_state`.
"""

from reprise import Promise, always, argument_of, operation, read, unique


class Stamps(Promise):
    """A row gets the server's time."""

    stamp = operation(unique(), weight=3)
    stamp_of = read(argument_of(stamp))

    @always(stamp_of)
    def a_row_has_a_time(self, found: int | None, row: int) -> None:
        assert found is not None
