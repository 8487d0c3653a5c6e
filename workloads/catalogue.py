"""The workloads by name. Add a new workload to `WORKLOADS`.

The modules of `workloads.reference` are imported at their first use, so the run of a system loads
none of them.
"""

import ast
from collections import UserDict
from collections.abc import Callable, Mapping
from functools import cached_property
from importlib import import_module
from pathlib import Path
from types import ModuleType
from typing import Any

import msgspec

from reprise.cluster.worlds.tape import Stream
from reprise.harness.runner.test import Workload
from reprise.workloads import (
    antithesis,
    append,
    bank,
    counter,
    jobs,
    lock,
    queue,
    register,
    repeat,
    watch,
)
from reprise.workloads import set as growing_set

_Make = Callable[[Mapping[str, Any]], Workload]


def _without_turns(options: Mapping[str, Any], _seed: int) -> dict[str, Any]:
    return dict(options)


def _never(_options: Mapping[str, Any]) -> bool:
    return False


class WorkloadEntry(msgspec.Struct, frozen=True):
    """What a campaign needs of a workload. `make` creates it, `swarm` draws open options, `nemeses`
    are its default faults.
    """

    make: _Make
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
    opcode: int = 0
    """Opcode of its log entries, by default that of the key-value store; crash points around
    applying an entry wait for one of these.
    """
    turn: Callable[[Mapping[str, Any], int], dict[str, Any]] = _without_turns
    """Returns the options with those that a seed chooses by its number, and not by a draw."""
    asks_for_keys: Callable[[Mapping[str, Any]], bool] = _never
    """Whether these options give its nodes data keys."""
    encryption: bool = False
    """Whether its nodes always have data keys."""
    one_group: str = ""
    """Why it needs nodes with one Raft group; `""` if it runs on several."""
    systems_only: bool = False
    operations: _Make | None = None
    """Creates it without the client and the checkers of the reference cluster."""
    aside: tuple[str, ...] = ()
    """The names of those among these checkers that need the trace of the reference cluster."""

    def has_keys(self, options: Mapping[str, Any]) -> bool:
        """Return whether its nodes have data keys with these options, or may with some seeds."""
        return self.encryption or self.asks_for_keys(options)

    def make_for_system(self, options: Mapping[str, Any]) -> Workload:
        """Return the workload that `workloads.on_systems` completes."""
        return (self.operations or self.make)(options)


_CRASHES = ("crash-replay", "kill", "power", "pause", "partition", "snapshot")

_NEED_TRACE = ("durability", "agreement", "restart loop", "liveness")

_ONE_KEY = "it has one key"

_REPLAYED = {"replayed_noops": 1, "crash_points_hit": 1, "kills": 1, "power_losses": 1}


def entry_of(module: ModuleType, make: _Make | None = None, **fields: Any) -> WorkloadEntry:
    """Return the entry of a workload's module, which may leave out `swarm` and `OPTIONS`."""
    return WorkloadEntry(
        make or module.workload,
        getattr(module, "swarm", _as_given),
        _CRASHES,
        _description(module.__doc__),
        options=getattr(module, "OPTIONS", {}),
        **fields,
    )


def _description(docstring: str | None) -> str:
    return (docstring or "").partition("\n")[0].rstrip(".")


def _as_given(_draw: Stream, options: Mapping[str, Any]) -> dict[str, Any]:
    """Draw no options."""
    return dict(options)


def _shared(module: ModuleType, **fields: Any) -> WorkloadEntry:
    """Return the entry of a workload for systems and for the reference cluster, whose client and
    checkers are in the module of the same name in `workloads.reference`.
    """
    name = module.__name__.rpartition(".")[2]

    def make(options: Mapping[str, Any]) -> Workload:
        workload: Workload = import_module(f"reprise.workloads.reference.{name}").workload(options)
        return workload

    return entry_of(module, make, operations=module.operations, aside=_NEED_TRACE, **fields)


class _ReferenceOnly:
    """A workload in a `module` of `workloads.reference`, with further `fields` of its entry."""

    systems_only = False

    def __init__(self, module: str, **fields: Any) -> None:
        self._module, self._fields = module, fields

    @cached_property
    def entry(self) -> WorkloadEntry:
        """Its entry, for which the module is imported."""
        module = import_module(f"reprise.workloads.reference.{self._module}")
        return entry_of(
            module,
            opcode=getattr(module, "OPCODE", 0),
            turn=getattr(module, "turn", _without_turns),
            asks_for_keys=getattr(module, "has_data_keys", _never),
            **self._fields,
        )

    @property
    def words(self) -> str:
        """Its description, for which the module is only read."""
        file = Path(__file__).with_name("reference") / f"{self._module}.py"
        return _description(ast.get_docstring(ast.parse(file.read_bytes())))


class _Catalogue(UserDict[str, Any]):
    """Name -> entry. The names and the `rows` can be listed without an import."""

    @property
    def rows(self) -> dict[str, WorkloadEntry | _ReferenceOnly]:
        return self.data

    def __getitem__(self, name: str) -> WorkloadEntry:
        row = self.rows[name]
        return row.entry if isinstance(row, _ReferenceOnly) else row


WORKLOADS = _Catalogue(
    {
        "append": _shared(append),
        "bank": _shared(bank, one_group="a transfer changes accounts of several groups"),
        "cas-register": _ReferenceOnly("cas_register"),
        "counter": _shared(counter, one_group=_ONE_KEY),
        "jobs": entry_of(jobs, systems_only=True),
        "lifecycle": _ReferenceOnly("lifecycle", encryption=True),
        "lock": _shared(lock, one_group="its keys change together"),
        "long-fork": _ReferenceOnly(
            "long_fork", one_group="it reads keys of several groups together"
        ),
        "mvcc": _ReferenceOnly("mvcc", one_group="each group has a clock of its own"),
        "queue": _shared(queue, one_group=_ONE_KEY),
        "register": _shared(register),
        "registry": _ReferenceOnly("registry", over_many=_REPLAYED),
        "repeat": entry_of(repeat, systems_only=True),
        "session": _ReferenceOnly(
            "session", one_group="reads at single nodes have no common order between groups"
        ),
        "set": _shared(growing_set),
        antithesis.TEST_COMMANDS: entry_of(antithesis, systems_only=True),
        "watch": entry_of(watch, systems_only=True),
        "wr": _ReferenceOnly("write_read"),
    }
)

ON_REFERENCE = tuple(name for name, row in WORKLOADS.rows.items() if not row.systems_only)
"""Those that ship and run on the reference cluster."""
