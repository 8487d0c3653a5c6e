"""The nemeses and the final healing of a run of the reference cluster (Reprise's own Raft store)
whose scenario lists *exact* faults, each with its targets and its moment, in place of random ones.
"""

from collections.abc import Sequence

from reprise.harness.runner.client import Nemesis
from reprise.harness.scenario import ExactFault
from reprise.nemesis.catalogue import CATALOGUE, classes_of
from reprise.nemesis.reference.last_write import LastWriteNemesis
from reprise.nemesis.reference.membership import MembershipNemesis
from reprise.nemesis.reference.restart_halted import RestartHaltedNemesis

NEMESIS_CLASSES = classes_of(CATALOGUE)


def exact_nemeses() -> list[Nemesis]:
    """Return the nemeses of all operations that a scenario may name, and those of the ending."""
    return [*(make() for make in NEMESIS_CLASSES), LastWriteNemesis(), RestartHaltedNemesis()]


def exact_ending(faults: Sequence[ExactFault]) -> list[str]:
    """Return the operations that undo `faults`, beside those that end every run."""
    changes_members = any(fault.f in MembershipNemesis.fs for fault in faults)
    return ["settle-membership"] if changes_members else []
