"""Validate the values of the operations that a scenario file lists one by one, before the run
starts.

A client that got a value of the wrong type would fail in the middle of the run.
"""

from collections.abc import Mapping
from typing import Annotated, Any, Final, Literal, TypedDict

import msgspec

from reprise.harness.history.joint import plain_name, workload_of
from reprise.harness.scenario import ScenarioError, workloads_in
from reprise.harness.typed_values import WrongValue, converted

_Word = Annotated[int, msgspec.Meta(ge=0, lt=1 << 32)]
_Transfer = TypedDict("_Transfer", {"from": str, "to": str, "amount": int})


class _Registration(TypedDict, total=False):
    dek_id: _Word
    writer: str
    full_node_id: int
    epoch: _Word
    payload: str


_KEYED = tuple[str, Any]
_REGISTER: Final = {"read": _KEYED, "write": _KEYED, "cas": tuple[str, tuple[Any, Any]]}
_REGISTRY: Final = {
    "register": _Registration,
    "propose_raw": _Registration,
    "write": _KEYED,
    "write-beside": _KEYED,
}
_TRANSACTIONS: Final = {"txn": list[tuple[Literal["r", "w", "append"], int | str, Any]]}

_TYPES: Final[dict[str, Mapping[str, Any]]] = {
    "append": _TRANSACTIONS,
    "bank": {"transfer": _Transfer, "read": dict[str, Any] | list[str]},
    "cas-register": _REGISTER,
    "counter": {"add": int},
    "lifecycle": {
        **_REGISTER,
        **_REGISTRY,
        "bootstrap": tuple[_Word, _Word],
        "rotate": tuple[Literal["storage", "raft"], _Word],
        "mistake": str,
    },
    "lock": {"release": int | None, "write": tuple[int, Any]},
    "long-fork": _TRANSACTIONS,
    "mvcc": {"write": tuple[list[_KEYED], int], "read-past": int},
    "register": _REGISTER,
    "registry": _REGISTRY,
    "repeat": {"add": int, "repeat": int},
    "session": _REGISTER,
    "set": {"add": int},
    "wr": _TRANSACTIONS,
}
"""Workload -> operation -> type of its value, where that matters."""


def check_listed_values(workload: str, options: Mapping[str, Any]) -> None:
    """Raise ScenarioError for the first listed operation whose value has a wrong type. The options
    themselves have been checked.
    """
    for option in ("operations", "exact_operations") if workloads_in(workload)[0] in _TYPES else ():
        for number, step in enumerate(msgspec.to_builtins(options.get(option, ()))):
            types = _TYPES.get(workload_of(step["f"]) or workload, {})
            try:
                converted(step.get("value"), types.get(plain_name(step["f"]), Any), "value")
            except WrongValue as reason:
                raise ScenarioError(
                    f"options.{option}[{number}].value: {step.get('value')!r} is not allowed for "
                    f"{step['f']}; {reason}"
                ) from None
