"""Keys are distributed over the Raft groups of the nodes."""

from __future__ import annotations

import pytest

from reprise.cluster.reference.group_keys import key_in, keys_over
from reprise.cluster.reference.machine.key_ranges import group_of
from reprise.cluster.worlds.tape import Tape
from reprise.commands.campaign.reference.plan import make_plan
from reprise.harness.errors import UserMistake
from reprise.harness.scenario import Scenario
from reprise.workloads.catalogue import WORKLOADS


def test_with_one_group_keys_have_their_plain_names() -> None:
    """Runs of a single group stay what they were."""
    assert keys_over(1, "r", 3) == ("r0", "r1", "r2")
    assert key_in(0, "set", 1) == "set"


@pytest.mark.parametrize("groups", [2, 3, 16])
def test_every_group_gets_its_share_of_the_keys(groups: int) -> None:
    """Key number n belongs to group n modulo the number of groups, also where few keys
    are wanted.
    """
    keys = keys_over(groups, "r", 2 * groups)

    assert [group_of(key, groups) for key in keys] == [*range(groups), *range(groups)]
    assert len(set(keys)) == len(keys)
    assert len(keys_over(groups, "r", 1)) == groups


def test_workloads_whose_keys_belong_together_need_one_group() -> None:
    """They are refused in one line that gives the reason."""
    refused = {name for name, entry in WORKLOADS.items() if entry.one_group}

    assert refused == {"bank", "counter", "lock", "long-fork", "mvcc", "queue", "session"}
    for name in refused:
        with pytest.raises(UserMistake, match=f"^groups: {name} needs nodes with one group, not 2"):
            make_plan(Scenario(workload=name, groups=2), Tape(0))
