"""`Judge`: the definition of one model of ``reprise check``, the command that checks a history
file.

A model, such as ``cas-register``, names its operations and the function that returns a verdict. The
functions here build the three usual kinds: linearizable objects, checkers that look at all keys
together, and checkers that judge each key alone.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import TYPE_CHECKING, Any, Final

import msgspec

from reprise.harness.check.operations import ANY_INITIAL
from reprise.harness.checkers.checker import Checker, Run, Verdict, check_safely, merge_valid
from reprise.harness.checkers.evidence import EVIDENCE_MAX
from reprise.harness.checkers.linearizable.sequential import MODELS as SEQUENTIAL
from reprise.harness.checkers.linearizable.sequential import Model
from reprise.harness.checkers.traits import Traits, traits_of
from reprise.harness.history.journal import without_collector
from reprise.harness.history.operation import Operation
from reprise.harness.history.paired import other_ends
from reprise.harness.history.values import frozen, thawed

if TYPE_CHECKING:
    from reprise.harness.check.encoding import EncodedCalls
    from reprise.harness.check.request import CheckRequest
    from reprise.harness.checkers.linearizable.calls import Column
    from reprise.harness.history.columns import Columns


STEPS_PER_S: Final = 1_200_000
"""Steps that the compiled searches try in a second; converts a budget of time."""


class Judge(msgspec.Struct, frozen=True):
    """One model.

    `convention` names its operations in the ``CONVENTIONS`` of its file, `words` describe a valid
    history, and `ask` returns the verdict on a `CheckRequest`. `transactions`: consistency models
    can be named; `settings`: arguments that its checker takes; `initial`: the value before the
    first write can be given; `any_initial`: it can be unknown; `nil`: a read of nil may be left
    out; `sequential`: the name of the sequential semantics of a linearizable model (see
    `linearizable_model`). `traits` say how it judges a run with restores.
    """

    convention: str
    words: str
    ask: Callable[[Any], Verdict]
    transactions: bool = False
    settings: tuple[str, ...] = ()
    initial: bool = False
    nil: bool = False
    sequential: str = ""
    any_initial: bool = False
    traits: Traits = Traits(judges_part=True)


def linearizable_model(
    convention: str,
    description: str,
    sequential: str,
    *,
    initial: bool = False,
    any_initial: bool = False,
    nil: bool = False,
    settings: tuple[str, ...] = (),
    completed: Callable[[CheckRequest, EncodedCalls], EncodedCalls] = lambda _, encoded: encoded,
    semantics: Model | None = None,
    columns: Callable[[CheckRequest], Columns] = lambda request: request.columns,
) -> Judge:
    """Return a model in which every key is linearizable.

    `sequential` names the object in `harness.checkers.linearizable.sequential`, and so the monitor
    that `harness.checkers.linearizable.certificate` may have for it; `semantics` defines a new one.
    `nil` is for registers. `columns` returns the history of a request, and `completed` its calls
    with what the columns do not say.
    """
    if semantics is not None:
        SEQUENTIAL[sequential] = semantics

    def ask(request: CheckRequest) -> Verdict:
        from reprise.harness.check.linearizable import linearizable  # noqa: PLC0415 - other models do not need it
        from reprise.harness.checkers.linearizable.search import SearchLimits  # noqa: PLC0415 - as above

        refused = request.refused if nil else None  # loads the columns, too

        def judged(silent: Column | None) -> Verdict:
            with request.refusing():
                return linearizable(
                    columns(request),
                    request.specs,
                    sequential,
                    SearchLimits(steps_max=max(1, int(request.budget_s * STEPS_PER_S))),
                    refused=refused,
                    silent=silent,
                    initial=request.initial,
                    completed=lambda encoded: completed(request, encoded),
                )

        return request.with_either_nil(judged) if nil else judged(None)

    return Judge(
        convention,
        description,
        ask,
        settings=settings,
        initial=initial,
        nil=nil,
        sequential=sequential,
        any_initial=any_initial or initial,
    )


def across_keys(convention: str, description: str, make: Callable[..., Checker]) -> Judge:
    """Return a model whose checker, `make(keyed=...)`, looks at all keys together."""

    def ask(request: CheckRequest) -> Verdict:
        return _check(make(keyed=request.keyed), request.operations, request)

    return Judge(convention, description, ask)


def each_key(
    convention: str,
    description: str,
    make: Callable[..., Checker],
    *,
    settings: tuple[str, ...] = (),
    vacuous: bool = True,
    any_initial: bool = False,
) -> Judge:
    """Return a model whose checker, ``make(**settings)``, judges every key alone.

    With `vacuous`, a history in which nothing could go wrong is valid (`CheckRequest.idle`). With
    `any_initial`, the checker takes that argument for an excerpt.
    """

    def ask(request: CheckRequest) -> Verdict:
        excerpt = {"any_initial": True} if request.initial is ANY_INITIAL else {}
        checker = make(**request.settings, **excerpt)

        def judged(history: Sequence[Operation]) -> Verdict:
            verdict = _check(checker, history, request)
            return request.idle(verdict) if vacuous else verdict

        if not request.keyed:
            return judged(request.operations)
        verdicts = {key: judged(part) for key, part in _by_key(request.operations).items()}
        facts: dict[str, Any] = {}
        for verdict in verdicts.values():
            facts = {
                name: _merged(name, facts.get(name), value) for name, value in verdict.facts.items()
            }
        evidence = [
            {**found, "key": thawed(key), "what": f"key {thawed(key)!r}: {found['what']}"}
            for key, verdict in verdicts.items()
            for found in verdict.evidence
            if verdict.valid is False
        ]
        valid = merge_valid([verdict.valid for verdict in verdicts.values()])
        return Verdict(valid=valid, facts=facts, evidence=evidence[:EVIDENCE_MAX])

    traits = traits_of(make)
    return Judge(
        convention, description, ask, settings=settings, any_initial=any_initial, traits=traits
    )


def _check(checker: Checker, history: Sequence[Operation], request: CheckRequest) -> Verdict:
    """Return the verdict on a history. Checkers make no reference cycles to collect."""
    run = Run(
        nodes=(),
        history=history,
        trace=(),
        options={},
        final_state={},
        is_cut_off=request.is_cut_off,
    )
    with without_collector():
        return check_safely(checker, run)


def _by_key(history: Sequence[Operation]) -> dict[Any, list[Operation]]:
    """Return the history of every key, without the key in its values."""
    found: dict[Any, list[Operation]] = {}
    for operation, other in zip(history, other_ends(history), strict=True):
        invoked = operation if operation.type == "invoke" else history[other]
        value = operation.value[1] if isinstance(operation.value, list) else None
        part = found.setdefault(frozen(invoked.value[0]), [])
        part.append(msgspec.structs.replace(operation, value=value))
    return found


def _merged(name: str, known: Any, value: Any) -> Any:
    """Return one fact of all keys: counts are added, of times the longest is kept."""
    if known is None:
        return value
    if isinstance(value, dict):
        return {
            part: _merged(name, known.get(part), value.get(part)) for part in {**known, **value}
        }
    if value is None:
        return known
    return max(known, value) if name.endswith("_ns") else known + value
