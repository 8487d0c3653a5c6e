"""Runs searches as plain Python, and compiled by numba once that pays.

Compiling takes ten seconds, and loading compiled code half a second. Most histories are settled
sooner by plain Python, so that is where a process begins. `compile_now` changes to compiled code,
for the rest of the process: drivers call it for large histories, and after `PLAIN_STEPS_MAX` steps.
Verdicts do not depend on it. Without numba, or if it cannot be loaded, everything runs as plain
Python.

A function that is called from outside is a `kernel`; what it calls is `compiled` with it.

Rules for both: use numbers, columns and named tuples of columns, no objects. No arithmetic may
overflow, because Python integers do not wrap. Allocate nothing, because references are not counted:
with tuples of columns, counting took five to ten times as long as the search.

Compiled code is cached on disk beside the module or, if that is not writable, in the cache of the
user (numba's order), so only the first run on a machine compiles. Without a writable place every
run does. Numba only notices changes in the file of a function, not in functions inlined from other
files. Therefore a file in the cache holds the hash of all sources, and everything is recompiled
when it changes.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from functools import cache, wraps
from hashlib import sha256
from importlib import import_module
from importlib.util import find_spec
from pathlib import Path
from typing import Any, TypeVar, cast

from reprise.harness.checkers.linearizable.calls import Column

Function = TypeVar("Function", bound=Callable[..., Any])

SOURCES = (
    "calls",
    "compiled",
    "configurations",
    "encoding",
    "jit_search",
    "jit_step",
    "search_kernel",
    "vector_kernel",
    "vectors",
)
"""Modules whose code or constants are compiled."""

COMPILED = find_spec("numba") is not None
"""Whether numba is installed."""

PLAIN_STEPS_MAX = 200_000
"""Steps that plain Python tries in a process before searches are compiled; they take as long as
compiling does."""

PLAIN_ROWS_MAX = 100_000
"""Operations up to which a history is given to plain Python first."""

QUICK_STEPS_MAX = PLAIN_STEPS_MAX // 5
_STEPS_PER_ROW = 8
"""Steps that a key may take in any case for each of its operations; without backtracking it takes
one.
"""

_listeners: list[Callable[[], None]] = []
"""Called when compilation begins."""

_OPTIONS = {"forceinline": True, "_nrt": False}
"""Functions are inlined, because passing every column of every tuple took a quarter of the time."""


class _State:
    """Which code runs, and what it has done so far."""

    def __init__(self) -> None:
        self.compiles = False
        self.is_broken = not COMPILED
        self.fetch: Callable[[], None] | None = None
        self.has_fetched = False
        self.plain_steps = 0
        self.gives_up = False
        self.parts: list[Callable[..., Any]] = []
        """All functions that kernels call."""


_state = _State()


def compiled(function: Function) -> Function:
    """Return `function`, and compile it with the kernels that call it."""
    _state.parts.append(function)
    if _state.compiles:
        _register(function)
    return function


def kernel(function: Function) -> Function:
    """Return `function` so that it runs compiled after `compile_now`."""
    found: list[Callable[..., Any]] = []

    @wraps(function)
    def run(*arguments: Any) -> Any:
        if not _state.compiles:
            return function(*arguments)
        if not found:
            found.append(_compile(function))
        return found[0](*arguments)

    result: Any = run
    return cast(Function, result)


def can_compile() -> bool:
    """Return whether searches run as plain Python now, and could be compiled."""
    return not _state.compiles and not _state.is_broken


def compile_now() -> bool:
    """Use compiled code from now on. Return False if there is no compiler, or it cannot
    be loaded.
    """
    if _state.gives_up:
        raise TimeoutError("the history is too hard for a quick check")
    if can_compile():
        try:
            if _state.fetch:
                _state.has_fetched = True
                _state.fetch()
            _compiler()
            for function in _state.parts:
                _register(function)
            _state.compiles = True
        except Exception:  # noqa: BLE001 - installed, but unusable: a library is missing or does not fit
            _state.is_broken = True
    return _state.compiles


@contextmanager
def only_if_quick() -> Iterator[None]:
    """Let searches in the block raise TimeoutError where they would be compiled, or have tried
    `QUICK_STEPS_MAX` steps. Later searches are as if these had not been.
    """
    before = {**vars(_state)}
    _state.gives_up, _state.compiles, _state.is_broken = True, False, False
    _state.plain_steps = PLAIN_STEPS_MAX - QUICK_STEPS_MAX
    try:
        yield
    finally:
        vars(_state).update(before)


@contextmanager
def providing_compiler(fetch: Callable[[], None]) -> Iterator[None]:
    """Without numba, let the block call `fetch` once, when compiling pays; it tries to install
    numba. Runs never do: other seeds may be under way.
    """
    if COMPILED or _state.compiles or _state.has_fetched:
        yield
        return
    _state.fetch, _state.is_broken = fetch, False
    try:
        yield
    finally:
        _state.fetch, _state.is_broken = None, not _state.compiles


def is_usable() -> bool:
    """Return whether numba is installed or may be fetched, and has not failed to load."""
    return not _state.is_broken


def plain_steps_max(rows: int, keys: int, rows_of_key: int) -> int:
    """Return how many steps plain Python should try for each key before searches are compiled; 0 if
    compiling pays at once.

    `rows` are all operations, `rows_of_key` those of the largest key.
    """
    left = PLAIN_STEPS_MAX - _state.plain_steps
    if rows > PLAIN_ROWS_MAX or left <= 0:
        return 0
    return max(left // max(keys, 1), _STEPS_PER_ROW * rows_of_key)


def count_steps(steps: int) -> None:
    """Count `steps` that a search has tried in plain Python."""
    _state.plain_steps += steps


def _register(function: Callable[..., Any]) -> None:
    import_module("numba.extending").register_jitable(**_OPTIONS)(function)


def _compile(function: Callable[..., Any]) -> Any:
    numba = _compiler()
    try:
        found: Any = numba.njit(cache=True, **_OPTIONS)(function)
        delete_stale_cache(Path(found.stats.cache_path))
    except (RuntimeError, OSError):  # no writable place for a cache
        found = numba.njit(**_OPTIONS)(function)
    return found


@cache
def _compiler() -> Any:
    """Import numba only when something must be compiled, because the import takes half a second."""
    numba: Any = import_module("numba")
    event: Any = import_module("numba.core.event")

    class CompilationStarted(event.Listener):  # type: ignore[misc]  # numba has no types
        def on_start(self, _: object) -> None:
            for listener in _listeners:
                listener()

        def on_end(self, _: object) -> None:
            """Do nothing."""

    event.register("numba:compile", CompilationStarted())
    return numba


def on_compilation(listener: Callable[[], None]) -> None:
    """Call `listener` whenever compilation begins, which takes many seconds. Loading from the cache
    does not call it.
    """
    if listener not in _listeners:
        _listeners.append(listener)


@cache
def delete_stale_cache(folder: Path) -> None:
    """Delete compiled code of other sources from a cache. Raise OSError if that is impossible."""
    sources_folder = Path(__file__).parent
    sources = b"".join((sources_folder / f"{name}.py").read_bytes() for name in SOURCES)
    current, note = sha256(sources).hexdigest(), folder / "compiled-from"
    if note.exists() and note.read_text(encoding="ascii") == current:
        return
    folder.mkdir(parents=True, exist_ok=True)
    for stale in folder.glob("*.nb[ic]"):
        stale.unlink(missing_ok=True)
    note.write_text(current, encoding="ascii")


def column(numbers: Column) -> Any:
    """Return `numbers` in the fastest form for kernels: a plain list if they run as
    plain Python.
    """
    return numbers if _state.compiles else numbers.tolist()
