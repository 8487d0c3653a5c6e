"""An element whose add has timed out, and that is read and then missing."""

import pytest
from checker_traces import history, only

from reprise.harness.checkers.signature import cause_in, rough_cause_in
from reprise.workloads.system_promises import PROMISES


def verdict_of(promise, *ends):
    """Elements whose adds have these `ends` are all read once, and then gone."""
    adds = [f"{n} {end} add {n}" for n, outcome in enumerate(ends) for end in ("invoke", outcome)]
    reads = [[*range(len(ends)), 9], [9]]
    lines = [*adds, "9 invoke add 9", "9 ok add 9"]
    lines += [line for read in reads for line in ("9 invoke read", f"9 ok read {read}")]
    return PROMISES["set"][promise]().check(only(history(*lines)))


@pytest.mark.parametrize(("ends", "lost"), [(["info"], 0), (["info", "ok"], 1)])
def test_a_durable_set_promises_only_what_it_has_acknowledged(ends, lost):
    """One replica may have had the other, and some quorums showed it."""
    verdict = verdict_of("durable", *ends)

    assert (verdict.valid, len(verdict.evidence)) == (not lost, lost)


def test_in_a_linearizable_set_its_loss_has_a_signature_of_its_own():
    """To accept that hides no true loss. A line of an earlier release still accepts both."""
    [ghost], [true] = (verdict_of("linearizable", end).evidence for end in ("info", "ok"))

    assert cause_in(ghost) != cause_in(true) == rough_cause_in(ghost)
