"""Compares what transactions answered with what they were asked.

An answer repeats the micro-operations of its invocation, with the results of reads. If it has
others, the recorder mixed something up, and no verdict on the history would mean anything. An
invocation without micro-operations (nil or an empty list, as some recorders write it) fits any
answer.
"""

from collections.abc import Sequence
from itertools import chain
from operator import itemgetter
from typing import Any, Final

_WRITES: Final = frozenset(("w", "write", "append"))
_SHOWN_MAX: Final = 60


def first_unfitting(asked: Sequence[Any], answered: Sequence[Any]) -> tuple[int, str] | None:
    """Return the position of the first answer that does not fit, and why; None if all fit.

    Both hold lists of micro-operations ``[f, key, value]``; an answer of None fits.
    """
    if _all_fit(asked, answered):
        return None
    for position, (question, answer) in enumerate(zip(asked, answered, strict=True)):
        problem = problem_with_answer(question, answer)
        if problem:
            return position, problem
    return None


def _all_fit(asked: Sequence[Any], answered: Sequence[Any]) -> bool:
    """Compare everything at once, as nearly all histories fit. False means that one may not."""
    try:
        if list(map(len, asked)) != list(map(len, answered)):
            return False
        questions, answers = list(chain.from_iterable(asked)), list(chain.from_iterable(answered))
        names = list(map(itemgetter(0), questions))
        return (
            names == list(map(itemgetter(0), answers))
            and list(map(itemgetter(1), questions)) == list(map(itemgetter(1), answers))
            and _WRITES.isdisjoint(
                name
                for name, question, answer in zip(names, questions, answers, strict=True)
                if question[2] != answer[2]
            )
        )
    except (TypeError, LookupError):
        return False


def problem_with_answer(asked: Any, answered: Any) -> str:
    """Return why `answered` does not fit `asked`; empty if it does, or if one has no
    micro-operations.
    """
    if not asked or not isinstance(asked, list) or not isinstance(answered, list):
        return ""
    if len(asked) != len(answered):
        return f"answers {len(answered)} micro-operations, but {len(asked)} were asked"
    for question, answer in zip(asked, answered, strict=True):
        if not (isinstance(question, list) and isinstance(answer, list) and question and answer):
            continue
        if not _fits(question, answer):
            return f"answers {_shown(answer)}, but {_shown(question)} was asked"
    return ""


def _fits(question: list[Any], answer: list[Any]) -> bool:
    f = question[0]
    if f != answer[0]:
        return False
    if f == "poll" or len(question) < 2:
        return True
    if len(answer) < 2 or question[1] != answer[1]:
        return False
    if len(question) < 3 or len(answer) < 3:
        return True
    if f == "send":
        sent = answer[2]
        return bool(sent == question[2] or (isinstance(sent, list) and sent[1:] == [question[2]]))
    return f not in _WRITES or bool(question[2] == answer[2])


def _shown(micro: list[Any]) -> str:
    text = f"[{' '.join(map(str, micro))}]"
    return text if len(text) <= _SHOWN_MAX else f"{text[:_SHOWN_MAX]} ..."
