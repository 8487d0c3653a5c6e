"""In a user-defined workload (a `Promise`), tell a refusal that is a proper answer of the
application, such as "sold out", from a failure to serve.

Only the second kind may count against the system's availability. A refusal is expected if the user
has declared it, or if it had become the lasting answer before the first fault.
"""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Callable
from typing import Any, Final

from reprise.cluster.requests import MISSING
from reprise.workloads.promise.parts import Action

_IN_A_ROW: Final = 12
"""An undeclared refusal counts as an answer once a write has got it this often, between its last
success and the first fault. Contention could explain fewer.
"""
_CODES_OF_FAIL: Final = ("failed", MISSING)
_NUMBER_OR_ID: Final = re.compile(r"[\w-]*\d[\w-]*")


class ExpectedRefusals:
    """Expects the refusals that an operation declares. If it `learns`, also that of a write which
    has worked, and was then only refused before any fault: it has used something up.
    """

    def __init__(self, *, learns: bool) -> None:
        self._learns = learns
        self._since_success: dict[str, Counter[str]] = {}

    def succeeded(self, action: Action[Any]) -> None:
        """Note that nothing which `action` needs is used up."""
        if not action.reads:
            self._since_success[action.name] = Counter()

    def see(self, action: Action[Any], error: str, has_faults: Callable[[], bool]) -> bool:
        """Take the error of the next unsuccessful call, and return whether it is expected."""
        code, _, message = error.partition(": ")
        # A lost reply or connection is a fault too, whoever has caused it.
        self._learns = self._learns and code in _CODES_OF_FAIL and not has_faults()
        if code not in _CODES_OF_FAIL:
            return False
        if any(declared in message for declared in action.refusals):
            return True
        counts = self._since_success.get(action.name, Counter())
        reason = _NUMBER_OR_ID.sub("", message)
        if self._learns:
            counts[reason] += 1
        return counts[reason] >= _IN_A_ROW
