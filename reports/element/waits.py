"""For the report of a finding: the lines that say where the threads of stuck nodes waited, from the
stacks that the run took of them; see `harness.records.stuck_nodes`.
"""

from collections.abc import Sequence

from reprise.harness.records.stuck_nodes import ThreadWait, telling
from reprise.reports.element.crashes import FRAMES_MAX, ShownStack, code_of
from reprise.reports.element.steps import DEAD_WAIT, STUCK, WAIT, StoryStep
from reprise.reports.wording import time_phrase


def wait_steps(waits: Sequence[ThreadWait]) -> list[StoryStep]:
    """Return a step for each wait. That of a stuck node has the time at which it fell silent."""
    return [_step(wait) for wait in waits if wait.dead or _is_worth_a_line(wait, waits)]


def _is_worth_a_line(wait: ThreadWait, waits: Sequence[ThreadWait]) -> bool:
    """Idle threads say nothing, but a node without any stack must say why."""
    return bool(telling(wait.frames)) or wait is next(
        other for other in waits if other.node == wait.node
    )


def _step(wait: ThreadWait) -> StoryStep:
    who = "a thread" if wait.threads == 1 else f"{wait.threads} threads"
    if (dead := wait.dead) is None:
        text = f"had {who} here when Reprise stopped waiting"
        return StoryStep(wait.time_ns, wait.node, WAIT, text, stack=_stack(wait))
    link = f"from {dead.peer}" if dead.is_incoming else f"to {dead.peer}:{dead.port}"
    fate = "no longer has it"
    if wait.power_lost_ns is not None:
        fate = f"lost power at {time_phrase(wait.power_lost_ns)}"
    if not wait.is_stuck:
        text = f"has {who} watching a dead connection {link}, which {fate}; that may be harmless"
        return StoryStep(wait.time_ns, wait.node, DEAD_WAIT, text, stack=_stack(wait))
    quiet_ns = max(0, dead.quiet_since_ns)
    text = (
        f"is stuck on a connection {link}, which {fate}; nothing has passed on it since "
        f"{time_phrase(quiet_ns)}, and at {time_phrase(wait.time_ns)} it still has {who} waiting"
    )
    return StoryStep(quiet_ns, wait.node, STUCK, text, stack=_stack(wait))


def _stack(wait: ThreadWait) -> ShownStack:
    first = telling(wait.frames)
    rest = [frame for frame in wait.frames if frame not in first]
    rest = [frame for frame in rest if frame.is_own or not first][: max(0, FRAMES_MAX - len(first))]
    more = len(wait.frames) - len(first) - len(rest)
    remark = f"and {more:,} more in results.json" if more else ""
    if wait.why_missing:
        remark = f"no {'lines' if wait.frames else 'stack'}: {wait.why_missing}"
    return ShownStack(
        [frame.words for frame in first], [frame.words for frame in rest], remark, code_of(first)
    )
