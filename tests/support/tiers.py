"""The pytest plug-in that divides the tests into the gate and the long tier.

A test is long if it has the mark ``long("PART")``. With ``long("PART", gate=["ID"])`` the cases
with these ids stay in the gate. Every other test is in the gate. CONTRIBUTING.md says how to run
each tier.
"""

import subprocess
from collections.abc import Callable, Generator
from fnmatch import fnmatchcase
from functools import cache
from pathlib import Path

import pytest
from durations import FILE, recorded, round_recorded
from tier_parts import PARTS, files_changed_since, parts_touched_by

_SLOW_S = 0.1
"""A test that has taken longer gets the mark ``slow``."""
TIERS = pytest.StashKey[dict[str, list[pytest.Item]]]()
"""The collected tests of ``quick``, ``gate`` and ``long``, whether they run or not."""
_CHANGED = pytest.StashKey[list[str]]()
_NOTES = pytest.StashKey[list[str]]()
"""Lines for the summary that say which tests were left out."""


def pytest_addoption(parser: pytest.Parser) -> None:
    add = parser.getgroup("the long tier").addoption
    add("--long", action="store_true", help="Run the long tier in place of the gate.")
    add("--part", action="append", choices=PARTS, help="Run only this part; may be repeated.")
    add("--since", metavar="COMMIT", help="Run only what the changes since this commit touch.")


@pytest.hookimpl(tryfirst=True)
def pytest_configure(config: pytest.Config) -> None:
    options = config.option
    options.durations_path = config.rootpath / FILE  # for pytest-split, which comes next
    notes = config.stash[_NOTES] = []
    if hasattr(config, "workeroutput"):  # under xdist only the workers collect
        config.workeroutput["notes"] = notes
    if (options.part or options.since) and not options.long:
        raise pytest.UsageError("--part and --since need --long")
    config.stash[_CHANGED] = _changed_files(options.since, config.rootpath) if options.since else []


def _changed_files(base: str, root: Path) -> list[str]:
    try:
        return files_changed_since(base, root)
    except subprocess.CalledProcessError:
        raise pytest.UsageError(f"--since: git knows no ancestor {base}; name a commit") from None


def pytest_sessionfinish(session: pytest.Session, exitstatus: int) -> None:
    """A change need not touch any long test."""
    if session.config.option.since and exitstatus == pytest.ExitCode.NO_TESTS_COLLECTED:
        session.exitstatus = pytest.ExitCode.OK


def pytest_unconfigure(config: pytest.Config) -> None:
    if config.getoption("store_durations", default=False) and not hasattr(config, "workeroutput"):
        round_recorded(config.rootpath)


@cache
def has_long_tests(file: Path) -> bool:
    """Tell from the text of a file, which is faster than importing it."""
    return b"mark.long(" in file.read_bytes()


def _is_case(item: pytest.Item, pattern: str) -> bool:
    return fnmatchcase(item.name.partition("[")[2].removesuffix("]"), pattern)


def _part_of(item: pytest.Item) -> str | None:
    """Return the part of a long test, and None for a test of the gate."""
    # The mark of the file comes first: a test that it imports may have another.
    mark = item.parent.get_closest_marker("long") or item.get_closest_marker("long")
    if mark is None or not has_long_tests(item.path):
        return None
    is_in_gate = any(_is_case(item, pattern) for pattern in mark.kwargs.get("gate", ()))
    return None if is_in_gate else mark.args[0]


def pytest_ignore_collect(collection_path: Path, config: pytest.Config) -> bool | None:
    if config.option.long and collection_path.match("test_*.py"):
        return None if has_long_tests(collection_path) else True
    return None


@pytest.hookimpl(wrapper=True)
def pytest_pycollect_makeitem(collector: pytest.Collector, name: str) -> Generator:
    """Refuse a mark that names an unknown part or case."""
    items = yield
    if isinstance(items, list) and items and (mark := items[0].get_closest_marker("long")):
        if not mark.args or mark.args[0] not in PARTS:
            raise collector.CollectError(f"{name}: the mark long needs one of {', '.join(PARTS)}")
        for pattern in mark.kwargs.get("gate", ()):
            if not any(_is_case(item, pattern) for item in items):
                raise collector.CollectError(f"{name} has no case {pattern!r} for the gate")
    return items


@pytest.hookimpl(wrapper=True)
def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> Generator:
    """Keep the tests of one tier."""
    for item in items:
        if recorded(config.rootpath).get(item.nodeid, 0) > _SLOW_S:
            item.add_marker("slow")
    gate = [item for item in items if not _part_of(item)]
    config.stash[TIERS] = {
        "quick": [item for item in gate if not any(map(item.get_closest_marker, ("slow", "real")))],
        "gate": gate,
        "long": [item for item in items if _part_of(item)],
    }
    if config.option.long:
        _keep_chosen_parts(config, items)
    yield  # to -k and -m, which the counts must heed
    if not config.option.long:
        _keep_gate_and_named_tests(config, items)


def _deselect(
    config: pytest.Config, items: list[pytest.Item], is_unwanted: Callable[[pytest.Item], bool]
) -> set[pytest.Item]:
    """Remove the unwanted tests from `items`, and return them."""
    unwanted = set(filter(is_unwanted, items))
    items[:] = [item for item in items if item not in unwanted]
    config.hook.pytest_deselected(items=list(unwanted))
    return unwanted


def _keep_chosen_parts(config: pytest.Config, items: list[pytest.Item]) -> None:
    """A changed file of tests adds its own long tests."""
    options, changed = config.option, config.stash[_CHANGED]
    parts = {*(options.part or ()), *parts_touched_by(changed)}
    if options.since:
        config.stash[_NOTES].append(f"parts: {', '.join(sorted(parts)) or 'none'}")
    elif not parts:
        parts = {*PARTS}

    def is_chosen(item: pytest.Item) -> bool:
        part = _part_of(item)
        return part in parts or (part is not None and item.nodeid.partition("::")[0] in changed)

    _deselect(config, items, lambda item: not is_chosen(item))


def _keep_gate_and_named_tests(config: pytest.Config, items: list[pytest.Item]) -> None:
    def is_named(item: pytest.Item) -> bool:
        return item.session.isinitpath(item.path)

    if long := _deselect(config, items, lambda item: bool(_part_of(item)) and not is_named(item)):
        config.stash[_NOTES].append(f"left out: {len(long)} of the long tier, which --long runs")


@pytest.hookimpl(optionalhook=True)
def pytest_testnodedown(node) -> None:
    if hasattr(node, "workeroutput"):  # a worker that crashed has none
        node.config.stash[_NOTES][:] = node.workeroutput["notes"]


def pytest_terminal_summary(terminalreporter: pytest.TerminalReporter) -> None:
    for note in terminalreporter.config.stash[_NOTES]:
        terminalreporter.write_line(note)
