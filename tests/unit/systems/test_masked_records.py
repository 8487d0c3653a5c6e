"""Checkers see what programs have said, and what is stored of it has no secrets."""

from io import BytesIO
from types import SimpleNamespace

import msgspec
import pytest

from reprise.cluster.error_line import signed_message
from reprise.cluster.masking.active_masks import cut_to, in_force
from reprise.cluster.masking.mask import Secrets
from reprise.cluster.masking.records import masked_record
from reprise.cluster.trace import Asserted, Stopped
from reprise.commands.campaign.run.outcome import judge_run
from reprise.harness.checkers.checker import Verdict
from reprise.harness.checkers.evidence import finding
from reprise.harness.history.journal import HistoryJournal
from reprise.harness.history.operation import NEMESIS, Operation
from reprise.harness.history.shown import brief
from reprise.harness.log_gist import gist
from reprise.harness.scenario import Scenario

PASSWORD = "Gq7Lm2/Xv9Tz4Rk8w"
SECRETS = Secrets((PASSWORD, "backup", 'a"b\\c1d2e3'), ("node-2", "node-3"))


@pytest.fixture(autouse=True)
def _with_secrets():
    with in_force(SECRETS):
        yield


class DifferentErrors:
    """Fails if clients have seen two different errors, and quotes them and the trace."""

    name = "errors"

    def check(self, run):
        errors = sorted({operation.error for operation in run.history if operation.error})
        what = f"{errors}, and then {run.trace[0].message}"
        evidence = [finding(self.name, "one-error", what, errors=errors)] * (len(errors) > 1)
        return Verdict(valid=not evidence, facts={"errors": {what: 1}}, evidence=evidence)


def test_a_checker_tells_two_secrets_apart_and_the_run_stores_neither():
    """That covers the results, the trace, and the history as it is written during the run."""
    journal = HistoryJournal(file := BytesIO())
    for name in ("node-2", "node-3"):
        read = journal.record(Operation(process=0, f="read"), 0)
        journal.record(read.completed("fail", error=f"failed: {name}"), 0)
    journal.harness_error(0, f"cannot log in with {PASSWORD}")
    journal.close()
    ending = Stopped(node="n1", incarnation=1, cause="error", exit_code=1, message=PASSWORD)
    test = SimpleNamespace(
        name="test", nodes=("n1",), options={}, checkers=[DifferentErrors()], stimuli={}
    )
    plan = SimpleNamespace(scenario=Scenario(workload="set"), test=test, drawn={})

    finished = judge_run(
        plan=plan, journal=journal, trace=[ending], state={}, raft=None, draws={}, fingerprint=""
    )

    stored = repr(finished) + file.getvalue().decode()
    assert finished.results.checkers["errors"].valid is False
    assert "failed: ***" in stored
    assert not [secret for secret in ("node-2", "node-3", PASSWORD[:6]) if secret in stored]


@pytest.mark.parametrize(
    ("record", "stored"),
    [
        ({"restore a backup": 2}, {"restore a backup": 2}),
        (["kill node-2"], ["kill node-2"]),
        (["failed: no access with backup"], ["failed: no access with ***"]),
        (["db://me:backup@host"], ["db://me:***@host"]),
        ({"what": "it said backup"}, {"what": "it said ***"}),
        ({f"tried {PASSWORD}": [(PASSWORD, 1)]}, {"tried ***": [("***", 1)]}),
        ([repr('a"b\\c1d2e3')], ["'***'"]),
        ([object, PASSWORD], [object, "***"]),
    ],
)
def test_a_secret_that_may_be_a_name_is_masked_only_where_a_program_is_quoted(record, stored):
    """Any other is masked everywhere. So the names of faults and nodes stay whole."""
    assert masked_record(record) == stored


def test_a_struct_keeps_its_type_and_its_names():
    """Only its quotes change."""
    event = Asserted(node="node-2", incarnation=1, message="no backup", rule="always", outcome="")
    fault = Operation(process=NEMESIS, f="backup", value={"node": "node-2"})

    assert masked_record(event) == msgspec.structs.replace(event, message="no ***")
    assert masked_record(fault) == fault


def test_text_is_real_unless_it_is_cut():
    """A rule may still have to match it."""
    assert cut_to(f"a {PASSWORD}", 100) == f"a {PASSWORD}"
    assert cut_to(f"a {PASSWORD}", 10) == "a ***"


@pytest.mark.parametrize("shorten", [brief, gist, signed_message, lambda text: brief([text])])
def test_no_part_of_a_secret_outlasts_a_cut_or_a_signature(shorten):
    """Nothing would find that part later."""
    for length in range(300):
        shown = masked_record(shorten(f"{'x ' * 200:.{length}} {PASSWORD} {'y ' * 150}"))

        assert not [part for part in ("Gq7", "/Xv", "k8w") if part in shown], shown
