"""The first line of a result agrees with its verdict."""

from __future__ import annotations

from typing import Any

import pytest

from reprise.commands.cli.output import print_summary
from reprise.harness.checkers.checker import Run, Verdict
from reprise.harness.checkers.run.stats import Stats
from reprise.harness.run_result import Summary
from reprise.harness.verdict import judge, results


@pytest.mark.parametrize(
    ("summary", "line"),
    [
        ({"valid": True, "seeds": 100}, "VALID  set on sim: 100 seeds in 2.5 s, all valid"),
        (
            {"valid": "unknown", "seeds": 100},
            "UNKNOWN  set on sim: 100 seeds in 2.5 s, each valid on its own",
        ),
        (
            {"valid": False, "seeds": 1, "seeds_not_valid": [4], "seed": 4},
            "INVALID  set on sim, seed 4: 1 seed in 2.5 s, 1 not valid",
        ),
        (
            {"valid": True, "seeds": 3, "interrupted": True},
            "VALID  set on sim: 3 seeds in 2.5 s, all valid; interrupted",
        ),
    ],
)
def test_many_seeds_in_one_line(
    summary: dict[str, Any], line: str, capsys: pytest.CaptureFixture[str]
) -> None:
    """Seeds that are valid one by one and together prove nothing are not called all valid."""
    usual = {"workload": "set", "world": "sim", "seed": 0, "seeds_not_valid": [], "wall_s": 2.5}
    usual["interrupted"] = False
    rest = {"facts": {}, "evidence": [], "report": "report.html", "command": "./reprise"}
    print_summary(Summary.from_json({**usual, **rest, **summary}))

    assert capsys.readouterr().out.splitlines()[0] == line


def test_the_result_names_the_options_of_the_system(capsys: pytest.CaptureFixture[str]) -> None:
    """Two runs that differ only in them do not look alike."""
    of_system = {"promise": "", "promise_source": "", "program": "", "stepped_aside": []}
    about = {"workload": "set", "system": "consul", "seed": 0, "disk_rule": "ext4", "report": ""}
    print_summary(
        Summary.from_json(
            {
                "valid": True,
                "evidence": [],
                **about,
                **of_system,
                "system_options": {"reads": "stale"},
            }
        )
    )

    assert capsys.readouterr().out.splitlines()[2] == "  options:   reads=stale"


class Ids:
    """A checker as users write it."""

    name = "ids"

    def check(self, _run: Run) -> Verdict:
        """Count something."""
        facts = {"ids_seen": 1234, "gapless": True, "share": 0.5, "ids_lost": 0}
        return Verdict(valid=True, facts=facts)


def test_the_numbers_of_a_users_checker_are_listed(capsys: pytest.CaptureFixture[str]) -> None:
    """With ``--verbose``, unless they are zero. Their names are the labels."""
    run = Run(nodes=("n1",), history=[], trace=[], options={}, final_state={})
    judged = judge([Stats(), Ids()], run, stimuli={}, harness_facts={"harness_errors": 0})
    about = {"workload": "ids.py", "world": "sim", "seed": 0}
    print_summary(Summary.of_run(results(judged, **about)), verbose=True)

    lines = [line for line in capsys.readouterr().out.splitlines() if line.startswith("   ")]
    assert lines == ["     1,234  ids seen", "       0.5  share"]
