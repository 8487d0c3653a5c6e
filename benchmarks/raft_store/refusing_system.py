"""The store of system.py, with the promise that a node refuses an old copy of its disk."""

from system import DefectiveStore


class RefusingStore(DefectiveStore):
    """A node halts when the cluster tells it that its epoch is not new."""

    on_old_disk = "refuse"
    old_disk_message = "used before"
