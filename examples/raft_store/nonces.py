"""A promise of the Raft store about the nonces that its nodes hand out."""

from reprise import Promise, always, operation, read


class Nonces(Promise):
    """A node never uses an epoch and a counter twice."""

    nonce = operation(weight=5)
    leases = read()

    @always()
    def no_nonce_repeats(self) -> None:
        given = [call.result for call in self.acknowledged(self.nonce)]
        assert len(given) == len(set(given))
