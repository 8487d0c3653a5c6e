"""The restart policy of a service, and whether Docker would start it again. Pure."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from math import inf
from typing import Any, Final

import msgspec

_FIRST_DELAY_NS: Final = 100_000_000
_DELAY_MAX_NS: Final = 60_000_000_000
_STEADY_NS: Final = 10_000_000_000
"""Docker doubles its delay at each restart, unless the container has run for so long."""


class RestartPolicy(msgspec.Struct, frozen=True, kw_only=True):
    """When a container is started again. `attempts_max` is 0 if there is no limit."""

    only_on_failure: bool = False
    attempts_max: int = 0

    def allows(self, exit_code: int, exits_ns: Sequence[int]) -> bool:
        """Return whether a start follows the last of these exits, which has `exit_code`."""
        if self.only_on_failure and exit_code == 0:
            return False
        return not self.attempts_max or _attempts(exits_ns) <= self.attempts_max


def restart_policy(service: Mapping[str, Any]) -> RestartPolicy | None:
    """Return the policy in the keys of a service; None if they ask for no restart."""
    if (policy := service.get("deploy", {}).get("restart_policy")) is not None:
        condition, attempts = policy.get("condition"), str(policy.get("max_attempts"))
    else:
        condition, _, attempts = str(service.get("restart") or "no").partition(":")
    # Without a condition Compose never restarts, whatever its specification says.
    if not condition or condition in ("no", "none"):
        return None
    if condition != "on-failure":
        return RestartPolicy()
    attempts_max = int(attempts) if attempts.isdecimal() else 0
    return RestartPolicy(only_on_failure=True, attempts_max=attempts_max)


def _attempts(exits_ns: Sequence[int]) -> int:
    """A run restarts sooner than Docker. An exit does not count while that would still wait."""
    count, delay_ns, start_ns = 0, 0, -inf
    for exit_ns in exits_ns:
        if exit_ns >= start_ns:
            was_steady = exit_ns - start_ns >= _STEADY_NS
            delay_ns = _FIRST_DELAY_NS if was_steady else min(2 * delay_ns, _DELAY_MAX_NS)
            start_ns = exit_ns + delay_ns
            count += 1
    return count
