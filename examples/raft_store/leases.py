"""A promise of the Raft store about keys with a lifetime."""

from reprise import Promise, eventually, operation, read, unique


class Leases(Promise):
    """A key with a lifetime of two seconds goes away."""

    lease = operation(unique(), weight=3)
    leases = read()

    @eventually(leases)
    def every_key_expires(self, left: list[int]) -> None:
        assert not left, f"{len(left)} keys have not expired, such as {left[0]}"
