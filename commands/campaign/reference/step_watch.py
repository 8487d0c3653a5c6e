"""Find the code behind each trace event of a simulated run of the reference cluster. A *step* is
the moment at which a node does what an event reports; its stack is taken while the node's code is
still on it. Reports and ``replay --debug`` use these stacks.

Most events are emitted where their step is taken. Those of Raft and of the state machine are
emitted later by the replica, so these two objects get a subclass that reports the step itself.
Watching draws nothing and takes no simulated time: the run is the same as without it.
"""

from __future__ import annotations

import inspect
import sys
import traceback
from collections.abc import Callable, Iterable, Iterator, Mapping
from contextlib import contextmanager
from functools import cache
from pathlib import Path
from types import CodeType, FrameType, TracebackType
from typing import Any, Final, NamedTuple

import msgspec

from reprise.cluster import reference
from reprise.cluster.reference.raft.core import Raft
from reprise.cluster.trace import Applied, Committed, Event, Halted, RoleChanged, Stopped
from reprise.cluster.worlds.tape import Tape
from reprise.commands.campaign.reference.plan import make_plan
from reprise.commands.campaign.reference.simulation import simulate_plan
from reprise.commands.campaign.run.outcome import Finished
from reprise.harness.scenario import Scenario

NODE_CODE: Final = Path(reference.__file__).parent
_REPORTING_FILES: Final = ("crash_points.py", "probe.py", "trace_events.py")
_REPORTING_FUNCTIONS: Final = ("_decided", "_emit_", "_report_", "_trace_")
"""These only put a step into the trace. Their caller has taken it."""


class CodeStep(NamedTuple):
    """The frames of a node with their lines, innermost first. If the step is an exception that has
    ended the node or halted a replica, `raised` is its traceback.
    """

    frames: list[tuple[FrameType, int]]
    raised: TracebackType | None = None


class StepWatch:
    """Calls `on_step` at each step of a node, and numbers the steps from 0."""

    def __init__(self, on_step: Callable[[CodeStep], None]) -> None:
        self.step_of_event: list[int | None] = []
        """By index in the trace; None for an event that no node caused, such as a fault."""
        self._on_step = on_step
        self._steps = 0
        self._is_decided = False
        """Whether the entry that is being applied has its step already."""
        self._fields: dict[type[Event], tuple[str, ...]] = {}
        self._not_emitted: dict[tuple[Any, ...], int | None] = {}
        """The kind, node and `_fields` of an event that is yet to come -> its step."""

    def simulate(
        self, scenario: Scenario, recorded: Mapping[str, list[int]], *, judge: bool
    ) -> Finished:
        """Repeat a run from its tape. Unless it is to `judge` the run, no time goes to checkers."""
        tape = Tape(scenario.seed, recorded)
        plan = make_plan(scenario, tape)
        parts = msgspec.structs.replace(
            plan.parts,
            raft=_with_subclass(plan.parts.raft or Raft, self._watched_raft),
            machine=_with_subclass(plan.parts.machine, self._watched_machine),
        )
        test = plan.test if judge else msgspec.structs.replace(plan.test, checkers=(), stimuli={})
        plan = msgspec.structs.replace(plan, parts=parts, test=test)
        return simulate_plan(plan, tape, observers=[self._observe])

    def _watched_raft(self, base: Any) -> type:
        def assign(raft: Any, name: str, value: Any) -> None:
            if name == "role":
                self._expect([RoleChanged], raft.id, running_step(), role=value)
            elif name == "commit":
                self._expect([Committed], raft.id, running_step(), index=value)
            base.__setattr__(raft, name, value)

        def decided(raft: Any, event: type[Event], **fields: Any) -> None:
            self._expect([event], raft.id, running_step(), **fields)
            base._decided(raft, event, **fields)  # noqa: SLF001 - this overrides it

        return _subclass(base, __setattr__=assign, _decided=decided)

    def _watched_machine(self, base: Any) -> type:
        def assign(machine: Any, name: str, value: Any) -> None:
            if name == "applied" and not self._is_decided:
                self._expect([Applied], "", running_step(), index=value)
            elif name == "halted" and value is not None:
                self._expect([Applied, Halted], "", _raised_or_running(), index=value.index)
            base.__setattr__(machine, name, value)

        def register(machine: Any, applier: Any, index: int, registration: Any) -> Any:
            """Its step is the line that returns the decision, which is off the stack afterwards."""

            def at_return(frame: FrameType, event: str, _value: object) -> None:
                if event == "return" and frame.f_code.co_name == "decide":
                    self._is_decided = True
                    self._expect([Applied], "", running_step(), index=index)

            before = sys.getprofile()
            sys.setprofile(at_return)
            try:
                return base._apply_registration(machine, applier, index, registration)  # noqa: SLF001
            finally:
                sys.setprofile(before)
                self._is_decided = False

        return _subclass(base, __setattr__=assign, _apply_registration=register)

    def _expect(
        self, kinds: Iterable[type[Event]], node: str, at: CodeStep, /, **fields: Any
    ) -> None:
        """Note a step whose events come later. A state machine does not know its `node`, but no
        other node runs until they have come.
        """
        step = self._take(at)
        for kind in kinds:
            self._fields[kind] = tuple(fields)
            self._not_emitted[kind, node, *fields.values()] = step

    def _observe(self, event: Event) -> None:
        kind = type(event)
        if kind is Stopped:
            self._not_emitted.clear()
            self.step_of_event.append(self._take(_raised()))
            return
        values = [getattr(event, name) for name in self._fields.get(kind, ())]
        node = "" if kind in (Applied, Halted) else event.node
        step = self._not_emitted.pop((kind, node, *values), None)
        self.step_of_event.append(self._take(running_step()) if step is None else step)

    def _take(self, step: CodeStep) -> int | None:
        if not step.frames:
            return None
        self._on_step(step)
        self._steps += 1
        return self._steps - 1


@contextmanager
def without_breakpoints() -> Iterator[None]:
    """Let ``breakpoint()`` do nothing, for a run that Reprise repeats for its own purposes."""
    before, sys.breakpointhook = sys.breakpointhook, lambda *_, **__: None
    try:
        yield
    finally:
        sys.breakpointhook = before


def _subclass(base: type, **methods: Callable[..., Any]) -> type:
    return type(base.__name__, (base,), {"__slots__": (), **methods})


def _with_subclass(make: Callable[..., Any], subclass: Callable[[Any], type]) -> Callable[..., Any]:
    """A seeded bug may have replaced `make` by any function, so only its result tells the class."""

    def make_watched(*arguments: Any) -> Any:
        made = make(*arguments)
        made.__class__ = subclass(type(made))
        return made

    return make_watched


def running_step() -> CodeStep:
    """Return where the node stands that has called this, by way of a hook."""
    stack = traceback.walk_stack(inspect.currentframe())
    return CodeStep([call for call in stack if _takes_steps(call[0].f_code)])


def _raised() -> CodeStep:
    """The simulator ends a node while it handles the exception, if there is one."""
    raised = sys.exc_info()[2]
    calls = [call for call in traceback.walk_tb(raised) if _takes_steps(call[0].f_code)]
    return CodeStep(calls[::-1], raised)


def _raised_or_running() -> CodeStep:
    """Return where the error was raised that a node is handling, with all its callers."""
    step = _raised()
    if not step.frames:
        return running_step()
    callers = traceback.walk_stack(step.frames[-1][0].f_back)
    own = [call for call in callers if _takes_steps(call[0].f_code)]
    return CodeStep([*step.frames, *own], step.raised)


@cache
def _is_node_file(name: str) -> bool:
    file = Path(name)
    return file.is_relative_to(NODE_CODE) and file.name not in _REPORTING_FILES


def _takes_steps(code: CodeType) -> bool:
    return _is_node_file(code.co_filename) and not code.co_name.startswith(_REPORTING_FUNCTIONS)
