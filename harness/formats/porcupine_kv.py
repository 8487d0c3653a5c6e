"""Porcupine's key-value logs: one map per line, with the key in a field of its own.

    {:process 0, :type :invoke, :f :append, :key "0", :value "x 0 0 y"}
    {:process 0, :type :ok, :f :append, :key "0", :value "x 0 0 y"}

Values are strings, ``append`` joins them, and ``get`` of a key that was never written returns
``""``. The operations have ``[key, value]`` as their value.
"""

from collections.abc import Iterator, Mapping
from typing import Any

from reprise.harness.formats.edn import EdnDamaged
from reprise.harness.formats.jepsen_edn import operation_of, operations
from reprise.harness.formats.source import HistorySource
from reprise.harness.history.operation import Operation


def read(source: HistorySource) -> Iterator[Operation]:
    """Yield the operations of `source`. Raise HistoryDamaged with the line number."""
    return operations(source, _operation)


def _operation(fields: Mapping[str, Any]) -> Operation:
    if "key" not in fields:
        raise EdnDamaged("has an operation without a :key", 0)
    return operation_of({**fields, "value": [fields["key"], fields.get("value")]})
