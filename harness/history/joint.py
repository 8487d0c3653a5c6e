"""Name and split the operations of a *joint* run, in which several workloads run at once.

Each operation has its workload before its name, as in ``set/add``, so that each checker can get the
part of the history that it understands. Operations of the nemesis, and those that belong to no
workload, have no prefix.
"""

from collections.abc import Iterable, Sequence
from functools import lru_cache
from typing import Final

from msgspec.structs import replace

from reprise.harness.errors import UserMistake
from reprise.harness.history.operation import NEMESIS, Operation

JOINABLE: Final = (
    "append",
    "bank",
    "counter",
    "jobs",
    "lock",
    "queue",
    "register",
    "repeat",
    "set",
    "watch",
)
"""The shipped workloads that can be part of a joint run."""

OF_CONVENTION: Final = {
    "bank": "bank",
    "counter": "counter",
    "fenced-lock": "lock",
    "queue": "queue",
    "register": "register",
    "set": "set",
    "txn": "append",
}
"""The convention of a model of ``check`` -> the workload whose operations it reads."""
CHOOSE_A_MODEL: Final = "choose the --model of one of them"

_NAMES_MAX: Final = 1024
"""A run has few names of operations, and takes each apart many times for each event."""

BLANK: Final = Operation(process=NEMESIS, type="info", f="")


def may_join(workload: str) -> bool:
    """Return whether a joint run can have a workload of this name. A file must hold a promise."""
    return workload in JOINABLE or workload.endswith(".py")


def qualified(workload: str, f: str) -> str:
    """Return the name that the operation `f` of `workload` has in a joint run."""
    return f"{workload}/{f}"


@lru_cache(maxsize=_NAMES_MAX)
def workload_of(f: str) -> str:
    """Return the workload in the name of an operation, ``""`` if it has none."""
    workload = f.rpartition("/")[0]
    return workload if may_join(workload) else ""


def plain_name(f: str) -> str:
    """Return the name of an operation without its workload."""
    return f.rpartition("/")[2] if workload_of(f) else f


def workloads_among(fs: Iterable[str]) -> list[str]:
    """Return the workloads in these names of operations; none unless the run was joint."""
    return sorted({*map(workload_of, dict.fromkeys(fs))} - {""})


def require_workload(workload: str, among: Sequence[str], where: object, how: str) -> None:
    """Raise UserMistake unless `workload` is `among` those of a history; say `how` to choose."""
    if workload not in among:
        raise UserMistake(f"{where} has the workloads {', '.join(among)}; {how}")


def part_of(history: Sequence[Operation], workload: str, *, places: bool = True) -> list[Operation]:
    """Return `history` as if `workload` had run alone.

    With `places` a blank, which no checker reads, stands for each operation of another workload, so
    that findings name positions of the whole history.
    """
    names = {
        f: (workload_of(f), plain_name(f))
        for f in dict.fromkeys(operation.f for operation in history)
    }
    part = []
    for operation in history:
        owner, f = names[operation.f]
        if not owner:
            part.append(operation)
        elif owner == workload:
            part.append(replace(operation, f=f))
        elif places:
            part.append(BLANK)
    return part
