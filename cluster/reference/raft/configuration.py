"""Cluster configurations, the changes between them, and their encoding in log entries.

Values and pure functions; `membership` decides when a configuration may change. A configuration is
in force as long as its entry is in the log, committed or not (thesis section 4.1), so `log` keeps
track of the configurations.

A change of one voter takes one step: majorities of the two configurations always overlap. A change
of several voters goes through a *joint* configuration, in which every decision needs a majority of
the new voters and one of the old (`outgoing`); it is left as soon as it is committed (thesis
section 4.3; etcd-io/raft `confchange` does the same). *Learners* receive the log and have no vote.

An entry with a configuration contains ``0x02`` and the msgpack array ``[voters, outgoing,
learners]``: the whole configuration, not the difference, so that a peer can start at any entry. No
other entry begins with that byte.
"""

import msgspec

from reprise.cluster.reference.raft.errors import ChangeRefused

_TAG = b"\x02"

_Names = tuple[str, ...]


class Configuration(msgspec.Struct, frozen=True, array_like=True, gc=False):
    """The members by role; `index` is that of the log entry (0 for the first configuration)."""

    voters: tuple[str, ...] = ()
    outgoing: tuple[str, ...] = ()
    """The old voters; only in a joint configuration."""
    learners: tuple[str, ...] = ()
    index: int = 0

    @property
    def members(self) -> tuple[str, ...]:
        """All members, each once: those that the leader replicates to, and the leader."""
        leaving = [name for name in self.outgoing if name not in self.voters]
        return (*self.voters, *leaving, *self.learners)

    def has_vote(self, name: str) -> bool:
        """Whether `name` counts in elections and for commits."""
        return name in self.voters or name in self.outgoing


NOBODY = Configuration()
"""The configuration of a peer that was not added to a cluster yet."""


class ConfigurationChange(msgspec.Struct, frozen=True, kw_only=True, forbid_unknown_fields=True):
    """A membership change: new learners, learners that become voters, members to remove.

    All take effect at once.
    """

    adds: tuple[str, ...] = ()
    promotes: tuple[str, ...] = ()
    removes: tuple[str, ...] = ()


def configuration_after(configuration: Configuration, change: ConfigurationChange) -> Configuration:
    """Return the configuration after `change`; it is joint if several voters change.

    `configuration` must not be joint. `index` of the result is 0. Raise ChangeRefused for an
    invalid change.
    """
    _validate(configuration, change)
    leaving = change.removes
    voters = (*(name for name in configuration.voters if name not in leaving), *change.promotes)
    if not voters:
        raise ChangeRefused("nobody would be left to vote")
    learners = (
        *(name for name in configuration.learners if name not in (*leaving, *change.promotes)),
        *change.adds,
    )
    moved = len(change.promotes) + sum(1 for name in configuration.voters if name in leaving)
    return Configuration(voters, configuration.voters if moved > 1 else (), learners)


def _validate(configuration: Configuration, change: ConfigurationChange) -> None:
    """Raise ChangeRefused unless every name occurs once and has the required role."""
    named = (*change.adds, *change.promotes, *change.removes)
    if not named:
        raise ChangeRefused("the change names nobody")
    if len(set(named)) < len(named) or "" in named:
        raise ChangeRefused(f"a name stands twice, or is empty: {', '.join(named)}")
    for name in change.adds:
        if name in configuration.members:
            raise ChangeRefused(f"{name} is a member already")
    for name in change.promotes:
        if name not in configuration.learners:
            raise ChangeRefused(f"{name} is no learner")
    for name in change.removes:
        if name not in configuration.members:
            raise ChangeRefused(f"{name} is no member")


def encode_configuration(configuration: Configuration) -> bytes:
    """Return the entry data for `configuration`; its `index` is not part of the data."""
    names = (configuration.voters, configuration.outgoing, configuration.learners)
    return _TAG + msgspec.msgpack.encode(names)


def is_configuration(data: bytes) -> bool:
    """Whether the data of an entry is a configuration."""
    return data[:1] == _TAG


def decode_configuration(data: bytes, index: int) -> Configuration:
    """Return the configuration in the data of entry `index`.

    Raise ValueError if the data cannot be decoded.
    """
    try:
        voters, outgoing, learners = _names(data[1:])
    except msgspec.DecodeError as error:
        raise ValueError(f"entry {index} holds no configuration: {error}") from error
    return Configuration(voters, outgoing, learners, index)


_names = msgspec.msgpack.Decoder(tuple[_Names, _Names, _Names]).decode
