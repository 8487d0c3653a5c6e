"""Which tests run in the same pytest-xdist worker, one after the other."""

import re
from collections.abc import Collection, Mapping

from durations import recorded
from xdist.scheduler import LoadFileScheduling

GROUPS = {
    "containers": r"(real|contract)/.*(docker|container|killed_harness\.py)",
    "hosts": r"(real|contract)/.*ssh",
    "loop disks": r"test_(power_disk_(and_kernel|beside_ext4)|cuts_of_ext4|many_seeds.*ext4)",
    "clean seeds": r"test_many_seeds\.py::test_(every_clean_seed|most_seeds|every_crash_point)",
}
"""Group -> pattern of the ids of its tests.

Each start of a container or loop disk removes those of killed runs, which other tests of the group
count. The hosts of the world `ssh` are started once in each worker that needs them, and so are the
runs of the clean seeds.
"""
SPREAD = r"/test_(many_seeds|page_commands|interrupts)\.py"
"""Files that are too long for one worker, and whose tests share nothing outside the groups."""
REAL = re.compile(r"containers|hosts|loop disks|tests/real/")
"""How the names of the groups and files begin that start processes. The others only compute."""


def scope_of(test: str) -> str:
    """Return the name of the tests that run in one worker with the test of this id."""
    for group, pattern in GROUPS.items():
        if re.search(pattern, test):
            return group
    file = test.partition("::")[0]
    return test if re.search(SPREAD, file) else file


def next_scope(waiting: Mapping[str, float], running: Collection[str]) -> str:
    """Choose among the groups and files that are `waiting`, beside those that other workers run.
    Those with the most seconds come first, or the suite would wait for one that starts late.

    One worker computes, and the others run real processes. If all did the same, they would at times
    leave the cores idle, and at other times take them from nodes that have timeouts.
    """
    another_computes = any(not REAL.match(scope) for scope in running)
    in_order = sorted(waiting, key=waiting.get, reverse=True)
    fitting = (scope for scope in in_order if bool(REAL.match(scope)) == another_computes)
    return next(fitting, in_order[0])


class FileScheduling(LoadFileScheduling):
    """Hands out the tests by `scope_of`, in the order of `next_scope`."""

    def _split_scope(self, nodeid: str) -> str:
        return scope_of(nodeid)

    def _assign_work_unit(self, node) -> None:
        running = [
            next(reversed(scopes))
            for worker, scopes in self.assigned_work.items()
            if scopes and worker is not node
        ]
        seconds = recorded(self.config.rootpath)
        waiting = {
            scope: sum(seconds.get(test, 0) for test in tests)
            for scope, tests in self.workqueue.items()
        }
        self.workqueue.move_to_end(next_scope(waiting, running), last=False)
        super()._assign_work_unit(node)
