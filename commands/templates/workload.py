"""Unique ids: no two operations get the same one."""

from collections import Counter

from reprise import Promise, always, operation


class NewNamePromise(Promise):
    """What the system promises. For arguments, reads, rules and models, see docs/workloads.md."""

    name = "unique ids"

    # Each operation calls the method with its name on the system's client.
    new_id = operation()

    @always()
    def no_id_repeats(self) -> None:
        """A rule is a method with asserts. This one looks at the whole run."""
        ids = Counter(repr(call.result) for call in self.acknowledged(self.new_id))
        for given_id, times in ids.items():
            assert times == 1, f"the id {given_id} was given out {times} times"
