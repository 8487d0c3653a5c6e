"""Majority decisions, as pure functions (compare etcd-io/raft `quorum/majority.go` and `joint.go`).

A decision needs a majority of the voters and, in a joint configuration, also a majority of the
outgoing voters. Learners never count.
"""

from collections.abc import Iterable, Mapping, Sequence
from typing import Literal

from reprise.cluster.reference.raft.configuration import Configuration

VoteResult = Literal["won", "lost", "pending"]


def majority_value(values: Iterable[int]) -> int:
    """Return the largest value that a majority has reached; `values` has one number per voter.

    The numbers are match indexes (the result may be committed), heartbeat rounds (the result is
    confirmed) or times of contact (the result is the time since which a majority has replied).
    """
    ascending = sorted(values)
    return ascending[(len(ascending) - 1) // 2]


def vote_result(voters: Sequence[str], votes: Mapping[str, bool]) -> VoteResult:
    """Return the state of an election; `votes` maps names to granted or refused.

    ``lost`` means that a majority is no longer possible. Names that are not in `voters` are
    ignored.
    """
    needed = len(voters) // 2 + 1
    granted = sum(1 for name in voters if votes.get(name) is True)
    if granted >= needed:
        return "won"
    refused = sum(1 for name in voters if votes.get(name) is False)
    return "lost" if len(voters) - refused < needed else "pending"


def agreed_value(configuration: Configuration, values: Mapping[str, int]) -> int:
    """Return the largest value that a quorum of `configuration` has reached."""
    agreed = majority_value([values[name] for name in configuration.voters])
    if configuration.outgoing:
        return min(agreed, majority_value([values[name] for name in configuration.outgoing]))
    return agreed


def election_result(configuration: Configuration, votes: Mapping[str, bool]) -> VoteResult:
    """Return the state of an election; in a joint configuration both majorities must be won."""
    result = vote_result(configuration.voters, votes)
    if not configuration.outgoing or result == "lost":
        return result
    other = vote_result(configuration.outgoing, votes)
    return result if other == "won" else other
