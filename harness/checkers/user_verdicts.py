"""Give the verdict of a user's checker the types that results, pages and searches rely on.

Nothing is refused and nothing is dropped: the checker has found a bug, and an error about the form
of its finding would lose that.
"""

import inspect
import math
from collections.abc import Collection, Iterable, Mapping
from collections.abc import Set as AbstractSet
from typing import Any, Final, TypedDict

import msgspec

from reprise.cluster.error_line import signed_message, without_particulars
from reprise.harness.checkers.checker import Verdict
from reprise.harness.checkers.finding import Finding
from reprise.harness.history.operation import Operation

_DEPTH_MAX: Final = 12
_Step = TypedDict("_Step", {"from": str, "to": str, "type": str})
"""An edge in a cycle of transactions."""
_TYPES: Final[Mapping[str, Any]] = {
    **inspect.get_annotations(Finding),
    # Pages have a form for these further fields of our own checkers.
    **dict.fromkeys(("times", "rows_differing", "contradicts"), int),
    "steps": list[_Step],
    "cycles": list[list[_Step]],
    # Only Reprise may excuse a finding.
    **dict.fromkeys(("is_accepted", "is_consequence")),
    "hides": None,  # only the asserts of a promise do
    "rows": None,  # only replicas of the reference cluster have these
    **dict.fromkeys(("unsynced", "zeros"), list[str]),
}


def validated(verdict: Verdict, checker: str, nodes: Collection[str]) -> Verdict:
    """Return `verdict` with facts and findings that JSON can hold, all of this `checker`."""
    facts = _plain(verdict.facts)
    if not isinstance(facts, dict):
        facts = {} if facts is None else {checker: facts}
    evidence = _listed(verdict.evidence)
    if not evidence and verdict.valid is not True:
        outcome = "invalid" if verdict.valid is False else "unknown"
        evidence = [f"the checker returned {outcome}, and gave no reason"]
    return Verdict(
        valid=verdict.valid,
        facts=facts,
        evidence=[_finding(found, checker, nodes) for found in evidence],
    )


def _listed(evidence: Any) -> list[Any]:
    if isinstance(evidence, Iterable) and not isinstance(evidence, str | Mapping):
        return [*evidence]
    return [evidence] if evidence else []


def _finding(given: Any, checker: str, nodes: Collection[str]) -> Finding:
    fields = dict(given) if isinstance(given, Mapping) else {"what": given}
    if isinstance(shown := fields.get("operations"), list | tuple):
        fields["operations"] = [
            item.index if isinstance(item, Operation) else item for item in shown
        ]
    fields = _plain(fields)
    fields.pop("checker", None)
    what = fields.pop("what", None) or fields.get("message") or fields
    found = Finding(checker=checker, what=str(what))
    for name, value in fields.items():
        found[name if _fits(name, value) else f"given_{name}"] = value
    is_named = found.invariant or found.signed_as
    text = found.message or ("" if is_named else found.what.partition("\n")[0])
    if (signed := signed_message(text, nodes)) != without_particulars(text, nodes):
        found.update(signed_message=signed)
    if (general := without_particulars(found.message, nodes)) != found.message:
        found.update(given_message=found.message, message=general)
    return found


def _fits(name: str, value: Any) -> bool:
    try:
        msgspec.convert(value, _TYPES.get(name, Any))
        for item in value if name == "operations" else ():
            if isinstance(item, dict):
                msgspec.convert({"f": "", **item}, Operation)
    except msgspec.ValidationError:
        return False
    return True


def _plain(value: Any, depth: int = 0) -> Any:
    """Return `value` in the types of JSON; what has no such form becomes a text."""
    if hasattr(type(value), "tolist"):  # the numbers and arrays of NumPy
        value = value.tolist()
    if isinstance(value, float):
        return float(value) if math.isfinite(value) else str(value)
    if value is None or type(value) in (bool, int):
        return value
    if depth < _DEPTH_MAX and isinstance(value, Mapping):
        return {_text(key): _plain(item, depth + 1) for key, item in value.items()}
    if depth < _DEPTH_MAX and isinstance(value, list | tuple | AbstractSet):
        items = [_plain(item, depth + 1) for item in value]
        return sorted(items, key=str) if isinstance(value, AbstractSet) else items
    try:
        return msgspec.json.decode(msgspec.json.encode(value))
    except (TypeError, ValueError, RecursionError):
        return _text(value)


def _text(value: Any) -> str:
    return str(value).encode(errors="backslashreplace").decode()
