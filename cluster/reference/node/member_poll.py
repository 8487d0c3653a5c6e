"""`MemberPoll`: before a *cutover*, the log entry that turns encryption on, the leader asks every
member whether it can encrypt.

A member without data keys would halt at the first encrypted entry, and one that cannot be reached
may be started without them. So the change is refused, with no effect, unless every voter and
learner answers in time and is capable.
"""

from collections.abc import Callable, Sequence

from reprise.cluster.reference.encryption.identity import full_node_id
from reprise.cluster.reference.raft.messages import Capability, CapabilityRequest
from reprise.cluster.requests import Reply, refused


class MemberPoll:
    """The question of one request. `proceed` handles it again, after every member has agreed."""

    def __init__(
        self,
        request: int,
        members: Sequence[str],
        proceed: Callable[[int], None],
        *,
        now_ns: int,
        timeout_ns: int,
        retry_ns: int,
    ) -> None:
        self._request = request
        self._missing = dict.fromkeys(members)
        self._proceed = proceed
        self._deadline_ns = now_ns + timeout_ns
        self._retry_ns = retry_ns
        self._next_ns = now_ns
        self._unfit = ""

    def take(self, reply: Capability) -> None:
        """Note a member's answer; a repeated one changes nothing."""
        if reply.sender not in self._missing:
            return
        del self._missing[reply.sender]
        if not reply.capable:
            self._unfit = (
                f"{reply.sender} is started without data keys; restart it with a key, "
                "then try again"
            )
        elif reply.full_node_id != full_node_id(reply.sender):
            self._unfit = (
                f"{reply.sender} writes under the id {reply.full_node_id:016x}, not "
                f"{full_node_id(reply.sender):016x}; install this release there, then try again"
            )

    def due(self, leader: str, term: int, now_ns: int) -> Sequence[CapabilityRequest]:
        """Return the questions to send now: they and their answers can be lost."""
        if now_ns < self._next_ns:
            return ()
        self._next_ns = now_ns + self._retry_ns
        return [CapabilityRequest(leader, name, term) for name in self._missing]

    def is_over(self, now_ns: int) -> bool:
        """Return whether to call `finish`."""
        return bool(self._unfit) or not self._missing or now_ns >= self._deadline_ns

    def finish(self, complete: Callable[[int, Reply], None], now_ns: int) -> None:
        """Go on with the request, or refuse it and name who cannot take part."""
        objection = self._unfit
        if self._missing and not objection:
            silent = ", ".join(self._missing)
            objection = f"no answer from {silent}; start or remove it, then try again"
        if objection:
            complete(self._request, refused("FailedPrecondition", objection))
        else:
            self._proceed(now_ns)


def capability(request: CapabilityRequest, *, capable: bool) -> Capability:
    """Return a member's answer: whether it is started with data keys."""
    name = request.to
    return Capability(name, request.sender, request.term, capable, full_node_id(name))
