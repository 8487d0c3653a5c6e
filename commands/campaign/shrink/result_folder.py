"""Write the result of ``reprise shrink`` into the folder ``shrunk`` of a run: the smallest run that
still fails, a regression test for it, and the most similar run that passes.
"""

from __future__ import annotations

from typing import Any

import msgspec

from reprise.cluster.atomic_files import write_atomically
from reprise.cluster.command_name import stored_command
from reprise.commands.campaign.run.outcome import Finished, store_run
from reprise.commands.campaign.shrink.regression_test import write_test
from reprise.commands.campaign.shrink.seed_count import NOT_MEASURED
from reprise.harness.records.explanation import EXPLANATION_FILE
from reprise.harness.records.shrunk import FailureRate, Shrunk, ShrunkFiles
from reprise.harness.store import RunFolder


class ShrunkFolder(ShrunkFiles):
    """The files of a shrunk run, for writing."""

    def write(
        self,
        finished: Finished,
        shrunk: Shrunk,
        passing: Finished | None,
        others: FailureRate = NOT_MEASURED,
    ) -> None:
        """Write everything but the pages; earlier results are replaced.

        `others` is the failure rate with other seeds.
        """
        _replace_run(finished, self.run)
        if passing is not None:
            self.passing.mkdir(exist_ok=True)
            _replace_run(passing, RunFolder(self.passing))
        write_test(self.run, finished.scenario, shrunk.cause, others)
        write_atomically(self.about, msgspec.json.format(msgspec.json.encode(shrunk), indent=2))


def _replace_run(finished: Finished, folder: RunFolder) -> None:
    """Store a run, and delete the history and the explanation of an earlier one."""
    folder.history.unlink(missing_ok=True)
    (folder.path / EXPLANATION_FILE).unlink(missing_ok=True)
    command = stored_command("replay", str(folder.path))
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
