"""The pytest plug-in: the fixture `chaos`, and the rule that stores are not collected
(docs/nightly.md#pytest). Every start of pytest loads it, so it imports little.
"""

import re
import shlex
from pathlib import Path
from typing import Any

import pytest

from reprise.child_process import PROGRAM, USUAL_SEED, Answer, call
from reprise.forked_explore import explore

__tracebackhide__ = True
_VERDICTS: dict[object, str] = {True: "valid", False: "invalid", "unknown": "unknown"}
_START_TIME = re.compile(r"\d{8}T\d{6}(\.\d+)?Z(-\d+)?")
_OF_RESULTS = ("scenario.toml", "results.json", "plan.toml", "cause-1")
"""The folder of a run, a night or an exploration has one of these."""


class ChaosResult:
    """A run, a search with its most interesting run, or an exploration. It is true only if it is
    valid.
    """

    def __init__(self, answer: Answer) -> None:
        self.text, self.data = answer.text, answer.data
        self.valid: bool | str = self.data["valid"]
        explored = "causes" in self.data and "evidence" not in self.data
        self.findings = self.data["causes" if explored else "evidence"]
        self.facts = self.data["tried" if explored else "facts"]
        self.folder, self.report = Path(self.data["run"]), Path(self.data["report"])

    def __bool__(self) -> bool:
        return self.valid is True


class Chaos:
    """Runs Reprise, and fails the test unless the verdict is the expected one."""

    def __init__(self, defaults: dict[str, Any], folder_of_test: Path) -> None:
        self._defaults, self._folder = defaults, folder_of_test

    def run(self, workload: str = "", *, expect: bool | str = True, **given: Any) -> ChaosResult:
        """Run `workload` or a `scenario`; the arguments are those of `reprise.run`."""
        return self._judged("run", expect, {"workload": workload, **given})

    def search(self, workload: str = "", *, expect: bool | str = True, **given: Any) -> ChaosResult:
        """Run many `seeds`, or for a `budget` of time; the arguments are those
        of `reprise.search`.
        """
        return self._judged("search", expect, {"workload": workload, **given})

    def explore(
        self, run: Any, check: Any, prepare: Any = None, *, expect: bool | str = True, **given: Any
    ) -> ChaosResult:
        """Check every crash state of `run`; the arguments are those of `reprise.explore`."""
        expected, steps = _expected(expect), {"run": run, "check": check, "prepare": prepare}
        self._find_accepted(given)
        answer = explore({"store": self._defaults["store"], **steps, **given})
        return _as_expected("exploration", expected, answer)

    def _find_accepted(self, given: dict[str, Any]) -> None:
        """Let the file of accepted causes be beside the test, unless the current folder has it."""
        if given.get("accept") and not Path(given["accept"]).exists():
            beside = self._folder / given["accept"]
            given["accept"] = beside if beside.parent.is_dir() else given["accept"]

    def _judged(self, command: str, expect: object, given: dict[str, Any]) -> ChaosResult:
        expected = _expected(expect)
        self._find_accepted(given)
        if str(given["workload"]).endswith(".toml") and "scenario" not in given:
            given["scenario"] = given.pop("workload")
        for name, value in given.items():
            if str(value).endswith((".py", ".toml")) and (self._folder / value).is_file():
                given[name] = self._folder / value
        return _as_expected(command, expected, call(command, {**self._defaults, **given}))


def _expected(expect: object) -> object:
    expected = _VERDICTS.get(expect, expect)
    if expected not in _VERDICTS.values():
        pytest.fail(f"expect: give 'valid', 'invalid' or 'unknown', not {expect!r}")
    return expected


def _as_expected(what: str, expected: object, answer: Answer) -> ChaosResult:
    """Return the result of `answer`, or fail the test."""
    if not answer.data:
        pytest.fail(f"reprise: {answer.text}")
    result, text = ChaosResult(answer), answer.text
    if (verdict := _VERDICTS[result.valid]) != expected:
        if result and (command := result.data["command"]):  # the console offers no replay of a pass
            text += f"\n  reproduce: {shlex.quote(PROGRAM)} {command.partition(' ')[2]}"
        pytest.fail(f"expected {expected}, but the {what} is {verdict}\n{text}")
    print(text)  # noqa: T201 - pytest shows it with -s and -rP
    return result


def pytest_addoption(parser: pytest.Parser) -> None:
    """Add the options for store and seed."""
    group = parser.getgroup("reprise", "fault injection with the fixture chaos")
    group.addoption("--chaos-store", metavar="DIR", help="folder for runs (default: ROOTDIR/store)")
    group.addoption("--chaos-seed", metavar="N", type=int, help="seed of calls that name none")


def pytest_ignore_collect(collection_path: Path) -> bool | None:
    """Leave out stored runs, which hold regression tests and copies of the project.

    A store may have any name, or be the project's own folder. pytest does not ask about the paths
    on its command line.
    """
    folder = collection_path.readlink() if collection_path.is_symlink() else collection_path
    if not _START_TIME.fullmatch(folder.name):
        return None
    return any((collection_path / name).exists() for name in _OF_RESULTS) or None


@pytest.fixture
def chaos(request: pytest.FixtureRequest, pytestconfig: pytest.Config) -> Chaos:
    """Inject faults and check the history: ``chaos.run(...)`` and ``chaos.search(...)``."""
    store = pytestconfig.option.chaos_store or pytestconfig.rootpath / "store"
    store = pytestconfig.invocation_params.dir / store
    return Chaos({"store": store, USUAL_SEED: pytestconfig.option.chaos_seed}, request.path.parent)
