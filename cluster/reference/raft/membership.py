"""Membership changes: when one may start, how it ends, and how a removed leader steps down.

A change is a log entry, in force on a node as soon as its log holds it (thesis section 4.1);
`configuration` defines the valid changes. A leader may start a change when the previous one is
finished and the leader has committed an entry of its own term. Without the second condition, two
leaders could each complete a change of one voter with majorities that do not overlap (Ongaro,
raft-dev 2015).

The leader that commits a joint configuration ends it; this need not be the leader that started it.
A leader that is not a voter of the committed configuration hands leadership to the voter with the
longest matching log and becomes a follower; until then it leads without counting its own log
(thesis section 4.2.2). Removed peers receive no messages. Their elections fail in the pre-vote and
at voters that hear from their leader (section 4.2.3).
"""

from reprise.cluster.reference.raft.configuration import (
    Configuration,
    ConfigurationChange,
    configuration_after,
    encode_configuration,
)
from reprise.cluster.reference.raft.errors import NotLeader, NotNow
from reprise.cluster.reference.raft.messages import Entry, TimeoutNow
from reprise.cluster.reference.raft.peer import Peer
from reprise.cluster.reference.raft.progress import Progress

CAUGHT_UP_ENTRIES = 16
"""How many committed entries a learner may lack when it becomes a voter."""


class Membership(Peer):
    """Change the configuration of the cluster."""

    __slots__ = ()

    def change(
        self, change: ConfigurationChange, now_ns: int, expected_index: int = -1
    ) -> tuple[int, int]:
        """Append an entry with the configuration after `change`; return its (index, term).

        Like a proposal, the change is complete when this entry is returned as committed. A joint
        configuration then ends without another call. `expected_index`, if not negative, is the
        index that the present configuration must have. Raise NotLeader, NotNow (retry) or
        ChangeRefused, without effect.
        """
        if self.role != "leader":
            raise NotLeader(self.leader)
        if self.transferee:
            raise NotNow(f"leadership is on its way to {self.transferee}")
        if not self._may_change():
            raise NotNow("this leader has not committed an entry of its own term yet")
        if self._is_changing():
            raise NotNow("a change of membership is still on its way")
        present = self.configuration
        if expected_index not in (-1, present.index):
            raise NotNow(f"the configuration is of entry {present.index}, not {expected_index}")
        changed = configuration_after(present, change)
        for name in change.promotes:
            if not self._has_caught_up(self._progress[name]):
                raise NotNow(f"{name} has not caught up yet")
        return self._append_configuration(changed, now_ns)

    def configuration_at(self, index: int) -> Configuration:
        """Return the configuration in force after entry `index`, if that is not compacted."""
        return self.log.configuration_at(index)

    # Decisions.

    def _may_change(self) -> bool:
        """Whether an entry of this term is committed, so no earlier change can still complete."""
        return self.log.term_at(self.commit) == self.term

    def _is_changing(self) -> bool:
        """Whether the newest configuration is uncommitted or joint."""
        configuration = self.configuration
        return configuration.index > self.commit or bool(configuration.outgoing)

    def _has_caught_up(self, progress: Progress) -> bool:
        """Whether a learner can become a voter without delaying commits (thesis section 4.2.1)."""
        return progress.state == "replicate" and progress.match + CAUGHT_UP_ENTRIES >= self.commit

    def _must_leave_joint(self, configuration: Configuration) -> bool:
        return bool(configuration.outgoing)

    def _must_step_down(self, configuration: Configuration) -> bool:
        """Whether this leader is not a voter of the committed `configuration`."""
        return self.id not in configuration.voters

    # Effects.

    def _append_configuration(self, configuration: Configuration, now_ns: int) -> tuple[int, int]:
        index = self.log.last_index + 1
        self.log.extend((Entry(index, self.term, encode_configuration(configuration)),))
        self._follow_configuration(now_ns)
        return index, self.term

    def _follow_configuration(self, now_ns: int) -> None:
        """Replicate to the members of the configuration in force and to no other node."""
        progress = self._progress
        self._progress = {
            name: progress.get(name) or Progress(name, self.log.last_index, now_ns)
            for name in self.configuration.members
            if name != self.id
        }

    def _after_commit(self, now_ns: int) -> None:
        """After a committed change: end a joint configuration, or step down if removed."""
        configuration = self.configuration
        if configuration.index > self.commit:
            return
        if self._must_leave_joint(configuration):
            final = Configuration(configuration.voters, (), configuration.learners)
            self._append_configuration(final, now_ns)
        elif self._must_step_down(configuration):
            self._hand_over_leadership(configuration)
            self._become_follower(self.term, "", now_ns)

    def _hand_over_leadership(self, configuration: Configuration) -> None:
        """Ask the voter with the highest match index to start an election at once."""
        voters = [self._progress[name] for name in configuration.voters]
        newest = max(voters, key=lambda progress: progress.match)
        self._send_now(TimeoutNow(self.id, newest.name, self.term))
