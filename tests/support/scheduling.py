"""Which tests run in the same pytest-xdist worker, one after the other."""

import re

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
    "tests/power/test_planted_catalogue.py",
    "tests/test_quality.py",
    "tests/power/test_disk_images.py",
)
"""The groups and files that take longest: the suite would wait for one that starts late."""


class FileScheduling(LoadFileScheduling):
    """The tests of a group stay together, and otherwise those of a file."""

    def _split_scope(self, nodeid: str) -> str:
        groups = (name for name, pattern in GROUPS.items() if re.search(pattern, nodeid))
        return next(groups, None) or super()._split_scope(nodeid)

    def _assign_work_unit(self, node) -> None:
        for scope in reversed(FIRST):
            if scope in self.workqueue:
                self.workqueue.move_to_end(scope, last=False)
        super()._assign_work_unit(node)
