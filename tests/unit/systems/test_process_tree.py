"""Which process of a node may be killed alone."""

import pytest

from reprise.cluster.worlds.linux.process_tree import ProcessFacts, renumbered, victims_among


def chain(*commands: str) -> list[ProcessFacts]:
    """Each process is the child of the one before; the first has the id 1."""
    return [ProcessFacts(at + 1, at, tuple(command.split())) for at, command in enumerate(commands)]


def victims(processes: list[ProcessFacts]) -> set[int]:
    return {victim.pid for victim in victims_among(processes)}


@pytest.mark.parametrize(
    ("commands", "expected"),
    [
        ([], set()),
        (["app"], set()),
        (["app -v", "app -v", "convert"], {2, 3}),
        (["tini -- start.sh", "/bin/sh start.sh", "app"], set()),
        (["unheard-of --flag app -v", "/opt/app -v", "/opt/app -v"], {3}),
        (["node /opt/yarn.js start", "node app.js", "node job.js"], {3}),
        (["app", "sh -c job", "convert"], {3}),
        (["app", "logger"], set()),
    ],
)
def test_wrappers_and_the_main_process_are_spared(commands, expected) -> None:
    """A wrapper is known by its name, or because its command ends with that of its child."""
    assert victims(chain(*commands)) == expected


def test_pipes_of_logs_and_health_checks_are_spared() -> None:
    """A worker that reads its jobs from a pipe is not."""
    processes = [
        ProcessFacts(1, 0, ("app",), writes=("pipe:[1]",)),
        ProcessFacts(2, 1, ("shipper",), reads="pipe:[1]"),
        ProcessFacts(3, 1, ("worker",), reads="pipe:[2]"),
        ProcessFacts(4, 0, ("check",)),
        ProcessFacts(5, 4, ("curl",)),
    ]

    assert victims(processes) == {3}


def test_a_child_that_replaces_another_takes_its_number():
    """Counted by age, the third child would be the second once that was killed, and get no turn."""
    assert renumbered([], [11, 12, 13]) == [11, 12, 13]
    assert renumbered([11, 12, 13], [11, 13]) == [11, 12, 13]
    assert renumbered([11, 12, 13], [11, 13, 14, 15]) == [11, 14, 13, 15]
    assert renumbered([11, 14, 13], [21, 22]) == [21, 22, 13]
