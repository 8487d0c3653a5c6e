"""The names of planned faults and of their crash sites: how they are written and parsed.

A *planned fault* is one fault that a search wants to have tried on a system. Its name reads
``SERVICE[ ROLE]: FAULT``, and may end in a *crash site*: an operation on a kind of file in one
phase of a node, a child process, the end of a maintenance operation, or a Raft event. Scenarios and
results store these names, and a name is all that a run needs to inject its fault.
"""

import re
from typing import Final, NamedTuple

SERVING, STARTING, CATCHING_UP = "serving", "starting", "catching up"
STARTING_CLEANLY: Final = "starting after a stop"
INSTALLING: Final = "installing a snapshot"
"""All that a follower does from its return until it agrees, if it gets a snapshot meanwhile."""
RUNNING: Final = "running "
"""The phases of a node. This one is followed by the name of a maintenance operation."""
AFTER_FIRST_START: Final = "power loss after the first start"
TRANSFER: Final = "snapshot transfer"
"""The two faults that a verdict speaks of."""
BUSY, IDLE = "busy", "idle"
CHILDREN_MAX: Final = 8
TOP_FOLDER: Final = "."
"""In place of files: the folder that holds them all."""

_AT_FILES: Final = re.compile(r"(.+?) at (\w+) of (.*) while (.+)", re.DOTALL)
_OF_CHILD: Final = re.compile(r"(.+) of child (\d) while (\w+)")
_AFTER_MAINTENANCE: Final = re.compile(r"(.+) after the operation (.+)")
_AFTER_EVENT: Final = re.compile(r"(.+) after the event (\w+)")


OVERWRITE: Final = "overwrite"
"""In place of an operation: the writes to these files were seen to need no new blocks."""


class FileSite(NamedTuple):
    """An `operation` on the `files` that match a shell pattern, in one `phase` of a node."""

    operation: str
    files: str
    phase: str

    def __str__(self) -> str:
        return f"at {self.operation} of {self.files} while {self.phase}"


class ChildSite(NamedTuple):
    """The child process with this `number`, while its node is `BUSY` or `IDLE`."""

    number: int
    moment: str

    def __str__(self) -> str:
        return f"of child {self.number} while {self.moment}"


class MaintenanceSite(NamedTuple):
    """The time just after the maintenance operation with this `name`."""

    name: str

    def __str__(self) -> str:
        return f"after the operation {self.name}"


class EventSite(NamedTuple):
    """The time just after a node has printed a Raft event of this `kind`."""

    kind: str

    def __str__(self) -> str:
        return f"after the event {self.kind}"


CrashSite = FileSite | ChildSite | MaintenanceSite | EventSite


def fault_and_site(text: str) -> tuple[str, CrashSite | None]:
    """Return the parts of what follows the colon in the name of a planned fault."""
    if found := _AT_FILES.fullmatch(text):
        return found[1], FileSite(found[2], found[3], found[4])
    if found := _OF_CHILD.fullmatch(text):
        return found[1], ChildSite(int(found[2]), found[3])
    if found := _AFTER_MAINTENANCE.fullmatch(text):
        return found[1], MaintenanceSite(found[2])
    if found := _AFTER_EVENT.fullmatch(text):
        return found[1], EventSite(found[2])
    return text, None


def site_from(text: str) -> CrashSite | None:
    """Return the crash site that is written as `text`."""
    return fault_and_site(f"fault {text}")[1]


def is_in_install(site: CrashSite | None) -> bool:
    """Return whether `site` is a step in the install of a snapshot."""
    return isinstance(site, FileSite) and site.phase == INSTALLING


def target_name(service: str, role: str = "") -> str:
    """Return what comes before the colon."""
    return f"{service} {role}".strip()


def planned_fault_name(target: str, fault: str, site: CrashSite | None = None) -> str:
    """Return the name of a planned fault."""
    return f"{target}: {fault} {site}" if site else f"{target}: {fault}"


def target_and_fault(name: str) -> tuple[str, str]:
    """Return what comes before and after the colon in the name of a planned fault."""
    target, _, fault = name.partition(": ")
    return target, fault
