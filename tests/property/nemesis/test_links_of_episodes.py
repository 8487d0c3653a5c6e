"""After each step of a drawn episode, the links that are cut are those that its steps name.

The model gives each node a side: that of its last cut, or none once it is restored. Two nodes reach
each other if they are on the same side, and no shape cuts their link.
"""

import asyncio
import shlex
from itertools import permutations

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from reprise.cluster.worlds.tape import Stream
from reprise.nemesis.episodes.faults import Faults
from reprise.nemesis.episodes.program_schedule import draw_program_episode, possible_openings
from reprise.nemesis.episodes.schedule import Scope
from reprise.nemesis.partition import links_of


class World:
    """Its leader is the first node that is asked."""

    capabilities = frozenset({"logs"})

    def __init__(self, nodes):
        self.nodes = nodes
        self.links = set()

    def running(self, _node):
        return True

    async def leaders(self, among):
        return among[:1]

    async def cut(self, links):
        self.links = set(links)

    async def heal(self):
        self.links = set()

    async def resume(self, _node):
        pass


async def first_wrong_step(steps, nodes):
    world = World(nodes)
    faults = Faults(world)
    await faults.begin(nodes, 0)
    sides, shapes = {}, {}
    for number, step in enumerate(steps):
        verb, *words = shlex.split("restore all" if step == "await-calm" else step)
        if verb in ("kill", "power", "stop", "pause"):
            faults.note(await faults.nodes_in(words[0]), "down")
        if verb not in ("cut", "restore"):
            continue
        named = await faults.nodes_in(words[0])
        await getattr(faults, verb)(named, *words[1:])
        for node in named:
            sides.pop(node, None)
            shapes.pop(node, None)
        if words[1:]:
            shapes[named[0]] = links_of(words[1], [*dict.fromkeys([*named, *nodes])], nodes)
        elif verb == "cut":
            sides |= dict.fromkeys(named, number)
        apart = {(a, b) for a, b in permutations(nodes, 2) if sides.get(a) != sides.get(b)}
        if world.links != apart.union(*shapes.values()):
            return step
    return None


@pytest.mark.slow
@settings(max_examples=30)
@given(size=st.sampled_from([3, 4, 5]), seed=st.integers(0, 10**6))
def test_the_links_are_what_the_steps_of_any_episode_say(size, seed):
    """Each example has one episode of every opening."""
    scope = Scope(nodes=tuple(f"n{number}" for number in range(1, size + 1)))
    for opening in sorted(possible_openings(scope)):
        steps = draw_program_episode(opening, scope, Stream(opening, seed))

        assert asyncio.run(first_wrong_step(steps, scope.nodes)) is None, steps


def test_a_restored_node_leaves_those_with_which_it_was_cut_off():
    """It does not wait for the last of them."""
    steps = ["kill follower", "cut others", "restore majority"]

    assert asyncio.run(first_wrong_step(steps, ("n1", "n2", "n3"))) is None
