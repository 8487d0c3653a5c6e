"""What a run reports of a queue or stack after dozens of unknown outcomes."""

import pytest
from checker_traces import history, only

from reprise.harness.check.run_checker import LinearizableObject

NAMES = {"queue": ("enqueue", "dequeue"), "stack": ("push", "pop")}
UNKNOWN = 40

pytestmark = pytest.mark.parametrize("model", NAMES)


def after_an_outage(model, inserted, removed):
    insert, remove = NAMES[model]
    steps = []
    for number in range(UNKNOWN):
        steps += [("info", insert, 100 + number), ("info", remove, "")]
    steps += [("ok", insert, value) for value in inserted]
    steps += [("ok", remove, value) for value in removed]
    lines = []
    for process, (outcome, f, value) in enumerate(steps):
        argument = value if f == insert else ""
        lines += [f"{process} invoke {f} {argument}", f"{process} {outcome} {f} {value}"]
    verdict = LinearizableObject(model).check(only(history(*map(str.strip, lines))))
    assert verdict.facts["search_steps"] == 0
    return verdict


def test_each_unknown_removal_explains_one_missing_element(model):
    """As many elements may be missing as removals have an unknown outcome."""
    assert after_an_outage(model, range(UNKNOWN), [""]).valid is True


def test_one_more_missing_element_is_a_finding_with_both_counts(model):
    """The message shows the empty removal, although 81 operations of the finding precede it."""
    verdict = after_an_outage(model, range(UNKNOWN + 1), [""])

    (found,) = verdict.evidence
    assert verdict.valid is False
    assert len(found["operations"]) == 2 * UNKNOWN + 2
    assert found["operations"][found["contradicts"]]["process"] == 121
    assert found["what"].endswith(
        "of process 121, from event 242 to 243\nand 79 more: 41 elements are missing, and "
        "operations with an unknown outcome can have taken only 40 in time"
    )


def test_a_wrong_empty_answer_is_shown_with_three_operations(model):
    """An element that is removed later was inside, whatever the unknown removals took."""
    verdict = after_an_outage(model, [0, 900], ["", 900])

    assert verdict.valid is False
    assert [operation["process"] for operation in verdict.evidence[0]["operations"]] == [81, 82, 83]


def test_a_wrong_order_is_shown_with_four_operations(model):
    """Two elements in the wrong order are named without the unknown outcomes."""
    verdict = after_an_outage(model, [0, 1, 2], [2, 1] if model == "queue" else [1, 2])

    assert verdict.valid is False
    assert [operation["process"] for operation in verdict.evidence[0]["operations"]] == [
        81,
        82,
        83,
        84,
    ]
