"""The steps of episodes (scripts of faults and waits) that crash a node exactly at a network
message.

`MessageSteps` first samples what the nodes send and sorts it into kinds. It then picks a kind, and
kills a node or cuts its power just before or after it sends such a message; one crash at a kind is
that kind's *turn*. The history records the pick as an exact step, ``crash-at-send``, so that a
replay crashes at the same message.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import Final, cast

from reprise.cluster.node_names import by_service, service_of
from reprise.cluster.worlds.errors import WorldFailed
from reprise.cluster.worlds.message_points import MessagePoint, SampledMessage
from reprise.cluster.worlds.run_signals import outage
from reprise.cluster.worlds.tape import Stream
from reprise.cluster.worlds.world import (
    FaultMoment,
    MessageCrashes,
    MomentAction,
)
from reprise.harness.checkers.run.message_crashes import AT_MESSAGES
from reprise.harness.generator import SECOND_NS
from reprise.nemesis.episodes.episode_state import EpisodeState
from reprise.nemesis.episodes.faults import MS_NS, Faults
from reprise.nemesis.episodes.message_kinds import (
    SAMPLE_MIN,
    MessageKind,
    Purpose,
    calls_statement,
    is_enough,
    kinds_in,
)
from reprise.nemesis.episodes.message_turns import (
    KINDS_MAX,
    LearnedMessages,
    SingleTurns,
    early_number,
)

SAMPLE_NS: Final = 500 * MS_NS
"""Messages are watched for this long, and again while too few were seen."""
GLANCE_NS: Final = 50 * MS_NS
"""The same where one message is enough."""
LONG_SAMPLE_NS: Final = SECOND_NS
"""The same for answers, which may block, and for a sample that must last for a whole run."""
LONG_SAMPLE_MIN: Final = 16
FIRST_MESSAGE_NS: Final = 15 * SECOND_NS
"""How long a node that was started again may take to send something."""


class MessageSteps:
    """Executes the steps that watch messages or crash at one. A step waits for a message for
    `work_ns`.
    """

    def __init__(self, faults: Faults, episode: EpisodeState, work_ns: int) -> None:
        self._world, self._faults, self._episode = faults.world, faults, episode
        self._work_ns = work_ns
        self._messages = LearnedMessages()
        self._has_messages = False
        self._turns = SingleTurns()
        self._kinds: dict[str, list[MessageKind]] = {}
        """Service -> its kinds for single turns, once it was watched."""

    def skip(self, names: Iterable[str]) -> None:
        """Note that these kinds have had their turn at `crash_at_next_message`, in another run."""
        self._turns.skip(names)

    async def watch_messages(self, nodes: list[str]) -> None:
        """Learn which messages the nodes send, if this machine can show them."""
        sample = await self._sample(nodes, SAMPLE_NS, SAMPLE_MIN)
        self._messages.see(kinds_in(sample))
        self._has_messages = bool(sample)

    async def _sample(self, nodes: list[str], time_ns: int, least: int) -> list[SampledMessage]:
        """Watch for `time_ns` at a time, until the sample is enough; see `is_enough`."""
        world = cast("MessageCrashes", self._world)
        sample: list[SampledMessage] = []
        end_ns = self._world.now_ns() + self._work_ns
        may_prolong = True
        try:
            while self._world.now_ns() < end_ns:
                sample += await world.sample_messages(nodes, time_ns)
                if len(sample) >= SAMPLE_MIN and not self._faults.elsewhere:
                    break  # only a service among others gets a crash for every kind
                if may_prolong and all(message.is_answer for message in sample):
                    may_prolong, time_ns = False, LONG_SAMPLE_NS
                elif is_enough(sample, least):
                    break
        except WorldFailed as failure:
            self._note_unseen(failure)
        return sample

    def _note_unseen(self, failure: WorldFailed) -> None:
        self._episode.saw(f"no message can be seen: {failure}", "messages not watched")
        self._episode.step.cannot_work(str(failure))

    async def await_messages(self, nodes: list[str]) -> None:
        """Wait until nodes whose messages were learned send again."""
        if self._has_messages and not await outage(self._world, self._sends_in_time(nodes)):
            self._episode.failed_at(nodes, "no message was sent")
            self._has_messages = False  # or each further step would wait as long

    async def _sends_in_time(self, nodes: list[str]) -> bool:
        world = cast("MessageCrashes", self._world)
        end_ns = self._world.now_ns() + FIRST_MESSAGE_NS
        while not await world.sample_messages(nodes, GLANCE_NS):
            if self._world.now_ns() >= end_ns:
                return False
        return True

    async def crash_at_message(self, nodes: list[str], how: MomentAction, seed: str) -> None:
        """Crash a node at a message that was learned; the episode is repeated with that message.

        If none was learned, the first node crashes at once.
        """
        role = self._episode.take_back()
        chosen = self._messages.choose(Stream("message", int(seed)))
        if chosen is None:
            self._episode.record(how, nodes[0])
            await self._faults.stop(nodes[:1], how)
            return
        await self._crash_exactly(role, nodes, how, *chosen)

    async def crash_at_next_message(self, nodes: list[str], how: MomentAction, seed: str) -> None:
        """Crash a node at the most promising kind of message that has had no turn, if there is
        one; the episode is repeated with that message.
        """
        role = self._episode.take_back()
        names = self._episode.done.setdefault("messages", [])
        waiting = await self._waiting_kinds(nodes) if nodes else []
        left = sum(kind.purpose is not Purpose.ROUTINE for kind in waiting[1:])
        self._episode.done["messages_left"] = left
        if waiting:
            kind = waiting[0]
            names.append(kind.name)
            self.skip([kind.name])
            number = early_number(kind, Stream("message", int(seed)))
            await self._crash_exactly(role, nodes, how, kind.point, number)

    async def _waiting_kinds(self, nodes: list[str]) -> list[MessageKind]:
        """Return the kinds that have had no turn, as soon as the nodes send something."""
        service = service_of(nodes[0])
        is_learned = service in self._kinds
        waiting = self._turns.waiting(service, self._kinds.setdefault(service, []))
        if is_learned and not waiting:
            return []
        try:
            if not await outage(self._world, self._sends_in_time(nodes)):
                self._episode.failed_at(nodes, "no message was sent")
                return waiting
        except WorldFailed as failure:
            self._note_unseen(failure)
            return []
        if not is_learned or calls_statement(waiting[0].point):
            await self._learn(service, nodes)
        return self._turns.waiting(service, self._kinds[service])

    async def _learn(self, service: str, nodes: list[str]) -> None:
        """Learn the kinds for single turns, for which all nodes of a service are one receiver."""
        services = {node: service_of(node) for node in self._world.nodes}
        sample = [
            message._replace(receiver=services.get(message.receiver, message.receiver))
            for message in await self._sample(nodes, LONG_SAMPLE_NS, LONG_SAMPLE_MIN)
        ]
        if sample:
            self._kinds[service] = kinds_in(sample)

    async def _crash_exactly(
        self, role: str, nodes: list[str], how: MomentAction, point: MessagePoint, number: int
    ) -> None:
        side = "after" if point.after else "before"
        members = self._members_of(point.receiver)
        receiver = members[0] if len(members) == 1 else point.receiver
        step = [side, receiver, " ".join(point.words), str(number)]
        step += [" ".join(point.further), " ".join(point.request)]
        while not step[-1]:
            step.pop()
        self._episode.record("crash-at-send", role, how, *step)
        await self.crash_at_send(nodes, how, *step)

    def _members_of(self, receiver: str) -> tuple[str, ...]:
        """Return the nodes of a receiver that is a service."""
        nodes = self._world.nodes
        return () if receiver in nodes else tuple(by_service(nodes).get(receiver, ()))

    async def crash_at_other_messages(self, _nodes: list[str], how: str, seed: str) -> None:
        """Replace this step with a restart and a crash for each kind that has had no turn."""
        role = self._episode.take_back()
        for turn in range(min(KINDS_MAX, self._messages.untried())):
            crash = f"crash-at-message {role} {how} {int(seed) + turn}"
            steps = [f"restore {role}", "await-writes 1", f"await-messages {role}", crash]
            self._episode.coming.extendleft(reversed(steps))

    async def crash_at_send(self, nodes: list[str], how: MomentAction, *step: str) -> None:
        """Wait until one of the nodes sends such a message, and crash it there."""
        side, receiver, words, number, further, request, *_ = (*step, "", "")
        point = MessagePoint(
            receiver,
            tuple(words.split()),
            after=side == "after",
            further=tuple(further.split()),
            request=tuple(request.split()),
            members=self._members_of(receiver),
        )
        moment = FaultMoment("send", how, int(number), message=point)
        node = await cast("MessageCrashes", self._world).fire_at(nodes, moment, self._work_ns)
        if not node:
            self._episode.saw(f"no node came to the {point.describe()}", "messages awaited in vain")
            return
        self._faults.note([node], "down")
        self._episode.done["struck"][node] = point.describe()
        crash = f"{node} crashed just {side} the {point.describe()}"
        self._episode.done.setdefault(AT_MESSAGES, []).append([self._world.now_ns(), crash])
        self._episode.saw(crash, "crashes at messages")
