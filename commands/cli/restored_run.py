"""For ``reprise check``: judge the stored history of a run in which a backup was restored. A
restore takes acknowledged writes back, so the history is judged across its restores, as the run
itself has done.
"""

from pathlib import Path
from tempfile import TemporaryDirectory

from reprise.cluster.trace import Restored
from reprise.harness.check.models import Judge
from reprise.harness.check.request import CheckRequest
from reprise.harness.checkers.checker import Checker, Run, Verdict
from reprise.harness.checkers.objects.further_rules import WithRule
from reprise.harness.checkers.objects.late_writes import LATE_WRITES
from reprise.harness.checkers.run.restores import across_restores, restores_in
from reprise.harness.formats import jsonl
from reprise.harness.store import RunFolder


def restores_beside(history: Path) -> list[Restored]:
    """Return the restores of the run that has stored the file `history`. Raise NotARunFolder."""
    folder = history.resolve().parent
    # The history of one store among several is in `stores/NAME` of its run.
    run = RunFolder(folder.parent.parent if folder.parent.name == "stores" else folder)
    is_of_run = history.resolve().name == run.history.name and run.trace.is_file()
    return restores_in(run.read_trace()) if is_of_run else []


def ask_across(restores: list[Restored], model: Judge, question: CheckRequest) -> Verdict:
    """Return the verdict of `model` on a history with these `restores`."""
    checker: Checker = _Model(model, question)
    # The model `bank` demands only the total, and so allows lost transfers too.
    if question.workload in LATE_WRITES and question.workload != "bank":
        checker = WithRule(checker, LATE_WRITES[question.workload])
    model.ask(question)  # refuses a history that does not fit, with the line in its own file
    run = Run(nodes=(), history=question.transactions, trace=restores, options={}, final_state={})
    question.notes.append(
        f"the run has restored a backup ({len(restores)}): "
        "each write since that backup has taken effect before the restore, or never"
    )
    return across_restores(checker).check(run)


class _Model:
    """A model of ``check`` as a checker of runs."""

    def __init__(self, model: Judge, question: CheckRequest) -> None:
        self.name, self.traits = model.convention, model.traits
        self._model, self._question = model, question

    def check(self, run: Run) -> Verdict:
        """See `Checker`."""
        with TemporaryDirectory(prefix="reprise-") as folder:
            path = Path(folder, "history.jsonl")
            with path.open("wb") as file:
                jsonl.write(iter(run.history), file)
            return self._model.ask(self._question.about(path, is_cut_off=run.is_cut_off))
