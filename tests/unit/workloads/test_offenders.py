"""The values of a failed assertion, which the story of a promise follows."""

import runpy

import pytest

from reprise.workloads.promise.calls import Call
from reprise.workloads.promise.offenders import offending_values

CALLS = [Call("order", (700_000 + n, 2), f"id-{n}", ok=True) for n in (1, 2, 3)]


@pytest.mark.parametrize(
    ("rule", "first"),
    [
        ("assert {call.args[0] for call in calls} <= {*seen}", [700_002]),
        ("assert {*seen}.issuperset({call.args[0] for call in calls})", [700_002]),
        ("for call in calls: assert call.args[0] in seen, f'only {seen}'", [700_002]),
        ("for call in calls: assert seen.count(call.args[0]) < 2", [700_003]),
        ("assert all(call.args[0] in seen for call in calls)", [700_002]),
        ("assert len(seen) == len(set(seen))", [700_003]),
        ("assert {700_001: 2, 700_003: 4} == {700_001: 2, 700_003: 2}", [700_003]),
        ("raise AssertionError('id-2 is late.')", ["id-2"]),
        ("assert len(seen) == 2, 'the total is not 2'", []),
    ],
)
def test_the_offending_value_comes_first(tmp_path, rule, first):
    """A count that equals an argument by chance is not followed."""
    (tmp_path / "rule.py").write_text(f"def rule(calls, seen):\n    {rule}\n")

    with pytest.raises(AssertionError) as raised:
        runpy.run_path(str(tmp_path / "rule.py"))["rule"](CALLS, [700_001, 700_003, 700_003])

    assert offending_values(raised.value, CALLS)[:1] == first
