"""The hooks of a system: after each start, and for members that leave and join."""

from __future__ import annotations

import json
import re
from pathlib import Path

import pytest

import reprise
from reprise.cluster.systems.described import described
from reprise.cluster.systems.system import Node, changes_members
from reprise.cluster.worlds.tape import Stream
from reprise.harness.errors import HarnessError
from reprise.nemesis.episodes.program_schedule import draw_program_episode, program_openings
from reprise.nemesis.episodes.schedule import Scope

pytestmark = [pytest.mark.real, pytest.mark.slow]

MIRRORS = Path(__file__).parents[1] / "support" / "fragile" / "mirrors.py"

REPLACEMENT = """
workload = "set"
world = "sim"
nodes = 3
rate = 10.0
time_limit_s = 2.0

[[faults]]
f = "episode"
value = { steps = ["await-writes 3", "remove n3", "kill n1", "restore all", "await-calm"] }
when = { kind = "at", time_s = 0.1 }
"""


@pytest.fixture
def given(tmp_path):
    return {"system": str(MIRRORS), "store": tmp_path / "store", "seed": 1}


@pytest.mark.long("explore")
def test_a_member_is_replaced_while_another_crashes(given):
    """Both are unsealed again, and the new one has all elements, although its first start fails."""
    result = reprise.run(scenario=REPLACEMENT, **given)

    assert result.valid is True, result.data["evidence"]
    assert result.data["facts"]["episodes"]["members removed"] == 1


@pytest.mark.long("explore")
def test_a_member_that_crashes_while_it_joins_is_found(given):
    """It may give up with an error then, but not die of a signal."""
    result = reprise.run(scenario=REPLACEMENT, options={"mistake": "crash at joining"}, **given)

    assert result.valid is False
    assert [finding["node"] for finding in result.data["evidence"]] == ["n3"]
    assert result.data["facts"]["error_exits"] == 1


@pytest.mark.long("explore")
def test_a_member_that_joins_without_data_is_found(given):
    """By an episode that a search draws; kills alone lose nothing here."""
    scope = Scope(nodes=("n1", "n2", "n3"), verbs=("kill", "remove"), tells_leader=False)
    assert "member_replaced" in program_openings(scope)
    steps = draw_program_episode("member_replaced", scope, Stream("episode", 1))
    scenario = re.sub(
        r"steps = .*\]", f"steps = {json.dumps(['await-writes 3', *steps])}", REPLACEMENT
    )

    result = reprise.run(scenario=scenario, options={"mistake": "no copy"}, rate=2.0, **given)

    assert result.valid is False
    assert result.data["evidence"][0]["checker"] == "set"
    assert result.data["facts"]["elements_lost"] > 0


def test_a_stop_that_a_node_ignores_counts_as_a_kill(given):
    """Of two nodes that are asked to stop, n1 has to be killed."""
    scenario = REPLACEMENT.replace('"remove n3", "kill n1"', '"stop n1", "stop n2"')

    result = reprise.run(scenario=scenario, options={"mistake": "no stop"}, **given)

    assert result.valid is True, result.data["evidence"]
    assert result.data["facts"]["kills"] == result.data["facts"]["faults"]["clean-stop"] == 1


def test_a_hook_that_never_succeeds_is_quoted(given):
    """The node listens, but is not ready."""
    with pytest.raises(HarnessError, match="after_start fails: the key is missing"):
        reprise.run("set", world="sim", options={"mistake": "no unsealing"}, **given)


def test_a_system_without_the_hook_cannot_lose_a_member(tmp_path):
    """The scenario is refused before the start."""
    with pytest.raises(HarnessError, match="a system with remove_member"):
        reprise.run(scenario=REPLACEMENT, system="zookeeper", store=tmp_path)


def test_hooks_in_toml_run_on_a_member_with_the_placeholders_of_the_node(tmp_path):
    """A description without them changes no members."""
    plain = '[system]\ncommand = ["db", "--again={rejoined}"]\nprotocol = "redis"\n'
    hooks = 'remove_member = [["ctl", "{member}", "{name}"]]\nafter_start = [["open", "{name}"]]\n'
    ran = []
    place = {"port": 1, "data": tmp_path, "folder": tmp_path}
    n1, n2 = (
        Node(f"n{n}", number=n, address=f"a{n}", runs=lambda c, n=n: ran.append((n, c)), **place)
        for n in (1, 2)
    )
    system = described(plain + hooks, tmp_path / "db.toml")()

    system.remove_member(n2, [n1])
    system.after_start(n2)
    n2.rejoined = True

    assert ran == [(1, ["ctl", "a1", "n2"]), (2, ["open", "n2"])]
    assert system.command(n2) == ["db", "--again=true"]
    assert changes_members(type(system))
    assert not changes_members(described(plain, tmp_path / "db.toml"))
