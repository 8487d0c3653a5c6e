"""The ids of the requests of the workload ``repeat``.

An id is a session and a number within it. The history has only the *element* that the request adds,
whose last digit is that number and whose other digits are the session. So a listed or shrunk load
cannot give one id two elements.
"""

from typing import Final

from reprise.cluster.requests import NO_CLIENT
from reprise.harness.history.operation import Operation

REPEAT: Final = "repeat"
"""The workload, and its operation that sends a request again. The first copy is an ``add``."""
ELEMENT, ANSWER = "element", "answer"
"""The fields of the value with which both operations succeed."""
_NUMBERS: Final = 10


def id_of(element: int) -> tuple[int, int]:
    """Return the session and the number of the request that adds `element`."""
    return divmod(element, _NUMBERS)


def first_of(session: int) -> int:
    """Return the element of the first request of `session`. That of the next is greater by 1."""
    return session * _NUMBERS + 1


def is_answer(completion: Operation) -> bool:
    """Return whether the store has answered a copy of a request, if only with a refusal."""
    is_refusal = completion.type == "fail" and completion.error_code != NO_CLIENT
    return completion.type == "ok" or is_refusal
