"""The verdicts of ``reprise lint``, which drops replies of a database on purpose to test its
client. `LostReply` tells what the client did after one lost reply, and `problem_of` whether that
would make a history wrong, as a reported failure or a repeated write does. Pure.
"""

from collections.abc import Sequence

import msgspec

REPLIES_MAX = 30
"""More replies of one operation are not lost."""


class LostReply(msgspec.Struct, frozen=True):
    """What followed a lost reply."""

    outcome: str
    """What the client said: ok, refused or unknown."""
    effects: int
    """How often the operation had taken effect in the end."""
    asked_again: bool = True
    """Whether the client sent something afterwards, and may know the outcome from that."""


class MethodLint(msgspec.Struct, frozen=True):
    """The verdict about one method."""

    method: str
    lost: int
    """How many replies were lost."""
    confirmed: int
    """How many of them left an operation that had taken effect."""
    problem: str
    """What is wrong, and what to do; ``""``: nothing."""
    failure: str = ""
    """Why it could not be checked: what fails without any fault."""


def problem_of(lost: Sequence[LostReply]) -> str:
    """Return what is wrong with a client that ended so after lost replies, and what to do."""
    if any(call.effects > 1 for call in lost):
        return "took effect twice: turn off the retries of the client library"
    failed = [call for call in lost if call.outcome == "refused" and call.effects]
    if failed:
        advice = (
            "failed, but took effect: raise Fail only if the database refused the operation, "
            "not for a broken connection or a timeout"
        )
        if all(call.asked_again for call in failed):
            advice += (
                "; if it did refuse, the client may have sent the request twice: turn off the "
                "retries of the client library"
            )
        return advice
    if any(call.outcome == "ok" and not call.effects for call in lost):
        return "returned, but took no effect: return only when the database has confirmed it"
    if any(call.outcome == "ok" and not call.asked_again for call in lost):
        return (
            "returned without an answer: let errors and timeouts out of the method, so that the "
            "outcome counts as unknown"
        )
    return ""


def problem_of_repeat(first: object, second: object, effects: int) -> str:
    """Return what is wrong with a method that gave these answers to two calls with one id."""
    if effects > 1:
        return (
            "took effect twice when it was repeated: send the session and the number that it is "
            "given as the request's id, and make no id of your own"
        )
    if first != second:
        return (
            f"returned {first!r}, and {second!r} when it was repeated: return only the part of the "
            "answer that stays the same"
        )
    return ""
