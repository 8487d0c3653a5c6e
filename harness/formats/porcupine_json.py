"""Porcupine's operations as JSON: one object after the other, or all in one array.

    {"ClientId": 0, "Input": {"Op": "put", "Key": "x", "Value": "1"}, "Call": 10,
      "Output": {}, "Return": 30}

The content of Input and Output depends on the model. Two kinds are understood and become ``get``,
``put`` and ``append`` of [key, value]:

* a key-value store: ``Op``, ``Key``, ``Value``, in any case; an Op may also be 0, 1 or 2;
* etcd's robustness tests: requests that read, put or delete a single key without conditions. A
  deletion puts nil, and a long value is represented by its hash. Requests that change no key are
  ignored. Their report is a folder with a file for each client, which are one history.

Operations may be in any order. They are sorted by time, calls before returns at the same time, as
in Porcupine: intervals are closed, so operations that touch overlap. An Output with an ``Error``
has an unknown outcome, one with a ``ClientError`` failed. An operation that returns at infinity
(the largest 64-bit integer or more), or has no ``Return``, has an unknown outcome too.

Porcupine judges intervals and only draws clients, so ``ClientId`` may be missing. An operation gets
another process if that of its client is busy, or ended with an unknown outcome.
"""

import re
from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import Any, Final, Literal

import msgspec

from reprise.harness.formats.source import UNREADABLE, HistorySource, reason_of
from reprise.harness.formats.unpacking import open_decoded
from reprise.harness.history.operation import Kind, Operation

OF_CLIENTS: Final = "client-*/operations.json"
"""The files of a report of etcd's robustness tests."""

_NEVER: Final = (1 << 63) - 1
"""The return time of an operation that never returned."""

_BETWEEN: Final = re.compile(rb"\}[\s,]*\{")
_INFINITY: Final = re.compile(rb'"Return"\s*:\s*(?:Infinity|1[eE]\+?\d{3,})')
"""What Python and jq write for infinity; it is no number of JSON."""

_FS: Final[dict[Any, str]] = {
    **dict.fromkeys((0, "0", "get", "read", "r"), "get"),
    **dict.fromkeys((1, "1", "put", "write", "set", "w"), "put"),
    **dict.fromkeys((2, "2", "append"), "append"),
}
_OF_NO_KEY: Final = frozenset(("leaseGrant", "defragment", "compact"))


class _Entry(msgspec.Struct, rename="pascal"):
    """One operation in Porcupine's format."""

    call: int
    return_: int | float | Literal["Infinity", "+Inf", "Inf", "inf"] | None = msgspec.field(
        name="Return", default=None
    )
    client_id: int = msgspec.field(name="ClientId", default=0)
    input: Any = None
    output: Any = None


class _Unsupported(Exception):
    """An operation that is of neither supported kind."""


_decoder = msgspec.json.Decoder(list[_Entry])


def clients_of(folder: Path) -> list[Path]:
    """Return the files of a report of etcd's robustness tests, in the order of their names."""
    return sorted(folder.glob(OF_CLIENTS))


def report_around(path: Path) -> Path | None:
    """Return the report to which `path`, the file or folder of one client among
    several, belongs.
    """
    folder = (path if path.is_dir() else path.parent).absolute()
    own = folder / "operations.json"
    if not folder.name.startswith("client-") or path.absolute() not in (folder, own):
        return None
    clients = clients_of(folder.parent)
    return folder.parent if own in clients and len(clients) > 1 else None


def read(source: HistorySource) -> Iterator[Operation]:
    """Yield the operations of `source`, sorted by time. Raise HistoryDamaged with the number of the
    operation, from 1.
    """
    events: list[tuple[int, int, int, Operation]] = []
    for number, (part, entry) in enumerate(_all_entries(source)):
        try:
            parsed = _parse(entry.input, entry.output)
        except _Unsupported as error:
            raise part.damage(str(error)) from None
        if parsed is None:
            continue
        f, key, given, seen, kind = parsed
        returned = entry.return_
        if returned is None or isinstance(returned, str) or returned >= _NEVER:
            returned, kind = _NEVER, "fail" if kind == "fail" else "info"
        if returned < entry.call:
            raise part.damage("returns before it is called")
        invoked = Operation(process=entry.client_id, f=f, value=[key, given], time_ns=entry.call)
        ended = Operation(
            process=entry.client_id,
            type=kind,
            f=f,
            value=[key, seen if f == "get" else given],
            time_ns=int(returned),
        )
        events += [(entry.call, 0, number, invoked), (int(returned), 1, number, ended)]
    events.sort(key=lambda event: event[:3])
    yield from _with_processes(source, events)


def _all_entries(source: HistorySource) -> Iterator[tuple[HistorySource, _Entry]]:
    """Yield the entries of `source`, or of all files of a report, each with its file, whose `line`
    is the number of the entry.
    """
    if not source.path.is_dir():
        for number, entry in enumerate(_entries(source), 1):
            source.line = number
            yield source, entry
        return
    for path in clients_of(source.path):
        with open_decoded(path) as file:
            part = HistorySource(file, path, source.unit)
            for number, entry in enumerate(_entries(part), 1):
                part.line = number
                yield part, entry


def _entries(source: HistorySource) -> list[_Entry]:
    content = b"".join(source.blocks()).strip()
    source.line = 1
    source.text(content)
    if not content.startswith(b"["):
        content = b"[" + _BETWEEN.sub(b"},{", content) + b"]"
    try:
        return _decoder.decode(_INFINITY.sub(b'"Return":null', content))
    except UNREADABLE as error:
        at = re.search(r"\$\[(\d+)\]", str(error))
        source.line = int(at[1]) + 1 if at else 1
        raise source.damage(
            f"is not an operation in Porcupine's format: {reason_of(error)}"
        ) from None


def _with_processes(
    source: HistorySource, events: list[tuple[int, int, int, Operation]]
) -> Iterator[Operation]:
    """Yield the operations of `events`, each with a process that is free."""
    unused = 1 + max((event.process for *_, event in events), default=0)
    free: dict[int, list[int]] = {}
    """Client -> processes that its operations may use."""
    invoked_by: dict[int, int] = {}
    for _, is_return, number, operation in events:
        source.line = number + 1
        client = operation.process
        if client < 0:
            raise source.damage(f"belongs to client {client}; numbers must not be negative")
        own = free.setdefault(client, [client])
        if is_return:
            process = invoked_by.pop(number)
            if operation.type != "info":
                own.append(process)
        elif own:
            process = invoked_by[number] = own.pop()
        else:
            process = invoked_by[number] = unused
            unused += 1
        yield msgspec.structs.replace(operation, process=process)


def _parse(request: Any, response: Any) -> tuple[str, Any, Any, Any, Kind] | None:
    """Return (f, key, argument, result, type of completion), or None for a request that touches no
    key.
    """
    if not isinstance(request, dict):
        raise _Unsupported(
            f"has the Input {request!r}, which is not a request to a key-value store"
        )
    if not {"Txn", "Range", "LeaseGrant", "LeaseRevoke", "Defragment", "Compact"}.isdisjoint(
        request
    ):
        return _parse_etcd(request, response if isinstance(response, dict) else {})
    fields = {str(name).lower(): value for name, value in request.items()}
    f = fields.get("op", fields.get("kind", fields.get("type")))
    f = f.lower() if isinstance(f, str) else f
    if not isinstance(f, (str, int)) or f not in _FS or "key" not in fields:
        raise _Unsupported(f"has the Input {request!r}, which is not a get, put or append of a key")
    seen: Any = response
    kind: Kind = "ok"
    if isinstance(response, dict):
        found = {str(name).lower(): value for name, value in response.items()}
        seen, kind = found.get("value"), _completion_type(response)
    return _FS[f], fields["key"], fields.get("value") if _FS[f] != "get" else None, seen, kind


def _completion_type(response: Mapping[str, Any]) -> Kind:
    if response.get("ClientError"):
        return "fail"
    unknown = response.get("Error") or response.get("Persisted") or response.get("Unknown")
    return "info" if unknown else "ok"


def _parse_etcd(
    request: Mapping[str, Any], response: Mapping[str, Any]
) -> tuple[str, Any, Any, Any, Kind] | None:
    """Return the same for a request to etcd."""
    wanted = request.get("Type")
    if wanted in _OF_NO_KEY:
        return None
    txn = request.get("Txn") or {}
    done = txn.get("OperationsOnSuccess") or []
    if wanted == "range":
        range_, results = request.get("Range") or {}, [response.get("Range") or {}]
    elif wanted != "txn" or len(done) != 1 or txn.get("Conditions"):
        raise _Unsupported(
            f"is a request of type {wanted!r} to etcd, not a read, put or deletion of one key"
        )
    elif done[0].get("Type") == "put-operation":
        put = done[0].get("Put") or {}
        return "put", put.get("Key"), _value(put.get("Value")), None, _completion_type(response)
    elif done[0].get("Type") == "delete-operation":
        key = (done[0].get("Delete") or {}).get("Key")
        return "put", key, None, None, _completion_type(response)
    else:
        range_ = done[0].get("Range") or {}
        results = (response.get("Txn") or {}).get("Results") or [{}]
    if range_.get("End") or range_.get("Revision"):
        raise _Unsupported("reads several keys, or an old revision")
    pairs = results[0].get("KVs") or []
    seen = _value(pairs[0].get("Value")) if pairs else None
    return "get", range_.get("Start"), None, seen, _completion_type(response)


def _value(value: Any) -> Any:
    """Return a value, or its hash if it is long."""
    if not isinstance(value, dict):
        return value
    return f"hash {value['Hash']}" if value.get("Hash") else value.get("Value", "")
