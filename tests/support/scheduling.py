"""Which tests run in the same pytest-xdist worker, one after the other."""

import re
from collections.abc import Collection

from xdist.scheduler import LoadFileScheduling

GROUPS = {
    "containers": r"(real|contract|proofs)/.*(docker|container|killed_harness\.py)",
    "hosts": r"(real|contract|proofs)/.*ssh",
    "loop disks": r"real/test_(power_disk_(and_kernel|beside_ext4)|cuts_of_ext4)",
}
"""Group -> pattern of the ids of its tests.

Each start of a container or loop disk removes those of killed runs, which other tests of the group
count. The hosts of the world `ssh` are started once in each worker that needs them.
"""
FIRST = (
    "containers",
    "hosts",
    "tests/real/test_every_shipped_system.py",
    "tests/real/test_many_machines.py",
    "tests/real/test_night_is_killed.py",
    "tests/real/test_two_users.py",
    "tests/real/test_tutorial.py",
    "tests/power/test_planted_catalogue.py",
    "tests/test_quality.py",
    "tests/power/test_disk_images.py",
)
"""The groups and files that take longest: the suite would wait for one that starts late."""
REAL = (*GROUPS, "tests/real/")
"""How the names of the groups and files begin that mostly wait for processes. Others compute."""


def next_scope(waiting: Collection[str], running: Collection[str]) -> str:
    """Choose among the groups and files that are `waiting`, beside those that other workers run.

    One worker computes, and the others run real processes. If all did the same, they would at times
    leave the cores idle, and at other times take them from nodes that have timeouts.
    """
    another_computes = any(not scope.startswith(REAL) for scope in running)
    in_order = [scope for scope in (*FIRST, *waiting) if scope in waiting]
    fitting = (scope for scope in in_order if scope.startswith(REAL) == another_computes)
    return next(fitting, in_order[0])


class FileScheduling(LoadFileScheduling):
    """The tests of a group stay together, and otherwise those of a file."""

    def _split_scope(self, nodeid: str) -> str:
        groups = (name for name, pattern in GROUPS.items() if re.search(pattern, nodeid))
        return next(groups, None) or super()._split_scope(nodeid)

    def _assign_work_unit(self, node) -> None:
        running = [
            next(reversed(scopes))
            for worker, scopes in self.assigned_work.items()
            if scopes and worker is not node
        ]
        self.workqueue.move_to_end(next_scope(self.workqueue, running), last=False)
        super()._assign_work_unit(node)
