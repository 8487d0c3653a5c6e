"""Partitioned logs like Kafka's."""

from typing import Any

from reprise.harness.check.models.record import each_key
from reprise.harness.check.operations import LIST, WHOLE, Form, OperationSpec
from reprise.harness.checkers.partitioned_log.checker import LogOrder


def _is_moves(value: Any) -> bool:
    return value is None or (isinstance(value, list) and all(map(_is_move, value)))


def _is_move(micro: Any) -> bool:
    if not isinstance(micro, list) or not micro:
        return False
    if micro[0] == "send":
        return len(micro) == 3 and (not isinstance(micro[2], list) or _are_messages([micro[2]]))
    if micro[0] != "poll" or len(micro) > 2:
        return False
    polled = micro[1] if len(micro) == 2 else None
    return polled is None or (
        isinstance(polled, dict)
        and all(isinstance(pairs, list) and _are_messages(pairs) for pairs in polled.values())
    )


def _are_messages(pairs: list[Any]) -> bool:
    """Whether all are [offset, value]. One loop, because a poll may return a whole log."""
    for pair in pairs:
        if not isinstance(pair, list) or len(pair) != 2:
            return False
        offset = pair[0]
        if offset is not None and (type(offset) is not int or offset < 0):
            return False
    return True


MOVES = Form(
    "a list of sends [send, key, value] and polls [poll, {key: [[offset, value] ...]}]", _is_moves
)

_MOVE = OperationSpec(
    argument=WHOLE, result=WHOLE, invoked=MOVES, completed=MOVES, completed_always=True
)

CONVENTIONS = {
    "kafka": {
        **dict.fromkeys(("send", "poll", "txn"), _MOVE),
        **dict.fromkeys(("assign", "subscribe"), OperationSpec(argument=WHOLE, invoked=LIST)),
        **dict.fromkeys(("crash", "debug-topic-partitions"), OperationSpec()),
    }
}

MODELS = {"kafka": each_key("kafka", "logs that keep their order", LogOrder, vacuous=False)}
