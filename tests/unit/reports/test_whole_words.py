"""What a reader needs is not cut off, and reads as English."""

import re

from reprise.reports.facts import single_facts
from reprise.reports.findings import FindingContext, cards
from reprise.reports.svg import Bar, timeline


def test_the_operation_of_a_finding_has_its_whole_label_in_the_picture():
    """Also if its bar is short, and the last one."""
    label = "read() -> 1, which no order of the operations explains"
    bars = [Bar(label="w", process=0, begin=at, end=at + 1, told=False) for at in range(0, 20, 2)]

    picture = timeline([*bars, Bar(label=label, process=1, begin=20, end=21)])

    [x] = re.findall(r'<text x="([\d.]+)"[^>]*>read\(\) -&gt; 1, which .* explains</text>', picture)
    assert float(x) + 7 * len(label) <= 960


def test_long_values_are_shown_where_they_differ():
    """Their beginnings are equal."""
    same = [*range(200)]
    sides = {"expected": same, "actual": [*same, 777], "expected_entry": 0, "actual_entry": 0}
    found = {"what": "differs", "rows": [{"key": "k", **sides}]}

    [card] = cards([found], FindingContext(history=(), trace=()))

    assert card.rows[0].expected.endswith("199]")
    assert card.rows[0].actual.endswith("199,777]")


def test_a_cluster_that_has_not_recovered_has_no_time_for_it():
    """The row is no sentence with a gap."""
    [fact] = single_facts({"recovered_after_ns": -1})

    assert (fact.name, fact.value) == ("time to recover", "never")
