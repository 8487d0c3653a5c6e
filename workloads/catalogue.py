"""The workloads by name. Add a new workload to `WORKLOADS`."""

from collections.abc import Callable, Mapping
from types import ModuleType
from typing import Any

import msgspec

from cluster.reference.machine.entries import OPCODE_KV, OPCODE_REGISTRATION, OPCODE_ROTATION
from cluster.worlds.tape import Stream
from harness.runner.test import Workload
from workloads import (
    antithesis,
    append,
    bank,
    cas_register,
    counter,
    jobs,
    lock,
    long_fork,
    queue,
    register,
    watch,
    write_read,
)
from workloads import set as growing_set
from workloads.reference import lifecycle, mvcc, registry, session


class WorkloadEntry(msgspec.Struct, frozen=True):
    """What a campaign needs of a workload. `make` creates it, `swarm` draws open options, `nemeses`
    are its default faults.
    """

    make: Callable[[Mapping[str, Any]], Workload]
    swarm: Callable[[Stream, Mapping[str, Any]], dict[str, Any]]
    nemeses: tuple[str, ...]
    words: str
    """Its description: the first sentence of its module."""
    options: Mapping[str, Any] = {}
    """Its own options: name -> type."""
    over_many: Mapping[str, int] = {}
    """Facts with the smallest sums that many seeds with the default faults must reach for
    a pass.
    """
    opcode: int = OPCODE_KV
    """Opcode of its log entries; crash points around applying an entry wait for one of these."""
    encryption: bool = False
    """Whether its nodes have data keys."""
    one_group: str = ""
    """Why it needs nodes with one Raft group; `""` if it runs on several."""
    systems_only: bool = False


_CRASHES = ("crash-replay", "kill", "power", "pause", "partition", "snapshot")

_ONE_KEY = "it has one key"

_REPLAYED = {"replayed_noops": 1, "crash_points_hit": 1, "kills": 1, "power_losses": 1}


def entry_of(module: ModuleType, **fields: Any) -> WorkloadEntry:
    """Return the entry of a workload's module, which may leave out `swarm` and `OPTIONS`."""
    description = (module.__doc__ or "").partition("\n")[0].rstrip(".")
    return WorkloadEntry(
        module.workload,
        getattr(module, "swarm", _as_given),
        _CRASHES,
        description,
        options=getattr(module, "OPTIONS", {}),
        **fields,
    )


def _as_given(_draw: Stream, options: Mapping[str, Any]) -> dict[str, Any]:
    """Draw no options."""
    return dict(options)


WORKLOADS: dict[str, WorkloadEntry] = {
    "append": entry_of(append),
    "bank": entry_of(bank, one_group="a transfer changes accounts of several groups"),
    "cas-register": entry_of(cas_register),
    "counter": entry_of(counter, one_group=_ONE_KEY),
    "jobs": entry_of(jobs, systems_only=True),
    "lifecycle": entry_of(lifecycle, opcode=OPCODE_ROTATION, encryption=True),
    "lock": entry_of(lock, one_group="its keys change together"),
    "long-fork": entry_of(long_fork, one_group="it reads keys of several groups together"),
    "mvcc": entry_of(mvcc, one_group="each group has a clock of its own"),
    "queue": entry_of(queue, one_group=_ONE_KEY),
    "register": entry_of(register),
    "registry": entry_of(registry, over_many=_REPLAYED, opcode=OPCODE_REGISTRATION),
    "session": entry_of(
        session, one_group="reads at single nodes have no common order between groups"
    ),
    "set": entry_of(growing_set),
    antithesis.TEST_COMMANDS: entry_of(antithesis, systems_only=True),
    "watch": entry_of(watch, systems_only=True),
    "wr": entry_of(write_read),
}

ON_REFERENCE = tuple(name for name, entry in WORKLOADS.items() if not entry.systems_only)
"""Those that ship and run on the reference cluster."""
