"""Random schedules with membership changes: all safety properties hold, and commits have a quorum.

A leader may only commit what is durable on a quorum of a configuration in force
(`raft_network.Safety.counted`). The same schedules must also find each peer with one wrong
decision.
"""

import random

import pytest
from raft_chaos import Chaos

from reprise.cluster.reference.bugs.commit_bugs import ChangesBeforeOwnCommit, ChangesOverlap
from reprise.cluster.reference.raft.core import Raft
from reprise.cluster.reference.raft.messages import SnapshotMeta
from reprise.cluster.reference.raft.quorum import majority_value

SPARES = 4
ACTS = 600
SEEDS = 3000
LATE_SEEDS = {"ChangesBeforeOwnCommit": 664, "SnapshotsTheFirstConfiguration": 220}
"""Mutant -> the first seed that shows it, which is tried before the others to save time."""


def live(seed, peer=Raft):
    """One network through all its troubles and their end."""
    chaos = Chaos((1, 2, 3, 4, 5)[seed % 5], random.Random(seed).randrange, peer, spares=SPARES)
    for _ in range(ACTS):
        chaos.act()
    chaos.recover()
    return chaos.network


@pytest.mark.slow
def test_random_changes_of_members_keep_every_invariant(thorough):
    """Networks that change their members under all other troubles keep all promises."""
    seen = []
    for seed in range(400 if thorough else 100):
        seen += live(seed).events

    for words in ("has (n", " & ", " + ", "by transfer", "installs snapshot"):
        assert any(words in event for event in seen), words


def test_a_run_with_changes_is_its_tape():
    """The same numbers give the same run, event by event, with changes too."""
    assert live(3).events == live(3).events


class CountsLearners(Raft):
    """R-E4: a copy on a learner counts."""

    def _quorum_commit_index(self):
        matches = [progress.match for progress in self._progress.values()]
        return majority_value([*matches, self.log.stable])


class CommitsWithTheNewHalf(Raft):
    """While joint, only the new voters count for a commit."""

    def _quorum_commit_index(self):
        matches = {name: progress.match for name, progress in self._progress.items()}
        matches[self.id] = self.log.stable
        return majority_value([matches[name] for name in self.configuration.voters])


class RemovedLeaderCountsItself(Raft):
    """R-E5: a leader that its own configuration does not name goes on counting itself."""

    def _quorum_commit_index(self):
        if self.configuration.has_vote(self.id):
            return super()._quorum_commit_index()
        matches = [self._progress[name].match for name in self.configuration.voters]
        return majority_value([*matches, self.log.stable])


class NeverLeavesJoint(Raft):
    """A joint configuration stays."""

    def _must_leave_joint(self, configuration):
        return False

    def _must_step_down(self, configuration):
        return False


class SnapshotsTheFirstConfiguration(Raft):
    """A snapshot says that nothing has changed since the beginning."""

    def meta_at(self, index):
        return SnapshotMeta(index, self.log.term_of(index), self.config.voters)


MUTANTS = [
    ChangesBeforeOwnCommit,
    ChangesOverlap,
    CountsLearners,
    CommitsWithTheNewHalf,
    RemovedLeaderCountsItself,
    NeverLeavesJoint,
    SnapshotsTheFirstConfiguration,
]


def failing_seed(mutant):
    late = LATE_SEEDS.get(mutant.__name__)
    for seed in sorted(range(SEEDS), key=lambda seed: seed != late):
        try:
            live(seed, mutant)
        except Exception as error:  # noqa: BLE001 - the verdict is that anything at all was noticed
            return seed, error
    return None


@pytest.mark.long(
    "bugs",
    gate=[
        "ChangesBeforeOwnCommit",
        "CountsLearners",
        "NeverLeavesJoint",
        "SnapshotsTheFirstConfiguration",
    ],
)
@pytest.mark.slow
@pytest.mark.parametrize("mutant", MUTANTS, ids=lambda mutant: mutant.__name__)
def test_bugs_of_membership_are_found(mutant):
    """A membership with one decision wrong does not survive the random network."""
    assert failing_seed(mutant) is not None
