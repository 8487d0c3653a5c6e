"""Queues and stacks: linearizable, or without lost and invented elements."""

from reprise.harness.check.models.record import each_key, linearizable_model
from reprise.harness.check.operations import INSERT, LIST, REMOVE, WHOLE, OperationSpec
from reprise.harness.checkers.objects.total_queue import TotalQueue

CONVENTIONS = {
    "queue": {
        "enqueue": OperationSpec(argument=WHOLE, effect=INSERT, completion_counts=True),
        "dequeue": OperationSpec(result=WHOLE, effect=REMOVE),
        "drain": OperationSpec(result=WHOLE, completed=LIST),
    },
    "stack": {
        "push": OperationSpec(argument=WHOLE, effect=INSERT, completion_counts=True),
        "pop": OperationSpec(result=WHOLE, effect=REMOVE),
    },
}

_QUEUE = linearizable_model("queue", "linearizable queues", "queue")

MODELS = {
    "queue": _QUEUE,
    "fifo-queue": _QUEUE,
    "unordered-queue": linearizable_model(
        "queue", "linearizable queues without an order", "unordered-queue"
    ),
    "stack": linearizable_model("stack", "linearizable stacks", "stack"),
    "total-queue": each_key(
        "queue", "every element that was enqueued is dequeued once", TotalQueue
    ),
}
