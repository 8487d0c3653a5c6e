"""Write the result of shrinking: the smallest run, its test and the closest run that passes."""

from __future__ import annotations

import shlex
from pathlib import Path
from typing import Any

import msgspec

from cluster.command_name import REPRISE
from commands.campaign.extensions import is_file
from commands.campaign.run.outcome import Finished, store_run
from harness.records.shrunk import Shrunk, ShrunkFiles
from harness.scenario import dump_scenario
from harness.store import RunFolder, write_atomically

_TEST = '''"""The smallest run that fails with {words!r}, written by ``reprise shrink``.

It fails until the failure is fixed.
Run it with ``./reprise test {name}``, or with pytest where Reprise is installed.
"""

import reprise

SCENARIO = {scenario}


def test_the_failure_is_gone(tmp_path):
    """The scenario (operations: {operations}, faults: {faults}, nodes: {nodes}) is valid."""
    result = reprise.run(scenario=SCENARIO, store=tmp_path)

    findings = [f"{{one['checker']}}: {{one['what']}}" for one in result.findings]
    assert result.valid is True, "\\n".join(findings)
'''


class ShrunkFolder(ShrunkFiles):
    """The files of a shrunk run, for writing."""

    def write(self, finished: Finished, shrunk: Shrunk, passing: Finished | None) -> None:
        """Write everything but the pages; earlier results are replaced."""
        _replace_run(finished, self.run)
        if passing is not None:
            self.passing.mkdir(exist_ok=True)
            _replace_run(passing, RunFolder(self.passing))
        faults, operations, nodes = shrunk.after
        scenario = finished.scenario
        if is_file(scenario.workload):  # the test runs in any folder
            copy = self.run.path.absolute() / Path(scenario.workload).name
            scenario = msgspec.structs.replace(scenario, workload=str(copy))
        text = dump_scenario(scenario)
        self.test.write_text(
            _TEST.format(
                words=shrunk.cause.words,
                name=self.test,
                scenario=_literal(text),
                operations=operations,
                faults=faults,
                nodes=nodes,
            ),
            encoding="utf-8",
        )
        write_atomically(self.about, msgspec.json.format(msgspec.json.encode(shrunk), indent=2))


def _literal(text: str) -> str:
    """Return `text` as a Python literal, over several lines if possible."""
    return repr(text) if "'''" in text or text.endswith("'") else f"r'''\n{text}'''"


def _replace_run(finished: Finished, folder: RunFolder) -> None:
    """Store a run, and delete the history of an earlier one."""
    folder.history.unlink(missing_ok=True)
    command = f"{REPRISE} replay {shlex.quote(str(folder.path))}"
    results = finished.results.replace(command=command, started="")
    store_run(msgspec.structs.replace(finished, results=results), folder)


def summary_of(shrunk: Shrunk, folder: ShrunkFolder) -> dict[str, Any]:
    """Return the summary that ``--json`` prints."""
    faults, operations, nodes = shrunk.after
    return {
        "run": shrunk.run,
        "cause": msgspec.to_builtins(shrunk.cause),
        "operations": operations,
        "faults": faults,
        "nodes": nodes,
        "before": dict(zip(("faults", "operations", "nodes"), shrunk.before, strict=True)),
        "complete": shrunk.complete,
        "tried": shrunk.tried,
        "wall_s": shrunk.wall_s,
        "replays": shrunk.replays,
        "identical": shrunk.identical,
        "sibling": shrunk.sibling.left_out if shrunk.sibling else None,
        "passing": str(folder.passing) if shrunk.sibling else None,
        "scenario": str(folder.run.scenario),
        "test": str(folder.test),
        "page": str(folder.page),
        "report": str(folder.run.report),
    }
