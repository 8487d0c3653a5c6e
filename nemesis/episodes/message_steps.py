"""The steps of episodes that crash nodes at their messages."""

from __future__ import annotations

from typing import Final, cast

from cluster.worlds.errors import WorldFailed
from cluster.worlds.message_points import MessageKind, MessagePoint
from cluster.worlds.run_signals import outage
from cluster.worlds.tape import Stream
from cluster.worlds.world import (
    MessageCrashes,
    Moment,
    MomentStrike,
)
from harness.checkers.run.message_crashes import AT_MESSAGES
from harness.generator import SECOND_NS
from nemesis.episodes.course import Course
from nemesis.episodes.faults import MS_NS, Faults
from nemesis.episodes.message_kinds import SAMPLE_MIN, LearnedMessages, is_enough

SAMPLE_NS: Final = 500 * MS_NS
"""Messages are watched for this long, and again while too few were seen."""
GLANCE_NS: Final = 50 * MS_NS
"""The same where one message is enough."""
OTHER_MESSAGES_MAX: Final = 20
FIRST_MESSAGE_NS: Final = 15 * SECOND_NS
"""How long a node that was started again may take to send something."""


class MessageSteps:
    """Has a method for each of these verbs. A step waits for a message for `work_ns`."""

    def __init__(self, faults: Faults, course: Course, work_ns: int) -> None:
        self._world, self._faults, self._course = faults.world, faults, course
        self._work_ns = work_ns
        self._messages = LearnedMessages()
        self._has_messages = False

    async def watch_messages(self, nodes: list[str]) -> None:
        """Learn which messages the nodes send, if this machine can show them."""
        world = cast("MessageCrashes", self._world)
        sample: list[MessageKind] = []
        end_ns = self._world.now_ns() + self._work_ns
        try:
            while not is_enough(sample) and self._world.now_ns() < end_ns:
                sample += await world.sample_messages(nodes, SAMPLE_NS)
                if len(sample) >= SAMPLE_MIN and not self._faults.elsewhere:
                    break  # only a service among others gets a crash for every kind
        except WorldFailed as failure:
            self._course.saw(f"no message can be seen: {failure}", "messages not watched")
        self._messages.see(sample)
        self._has_messages = bool(sample)

    async def await_messages(self, nodes: list[str]) -> None:
        """Wait until nodes whose messages were learned send again."""
        if self._has_messages and not await outage(self._world, self._sends_in_time(nodes)):
            self._course.saw("no message was sent")
            self._has_messages = False  # or each further step would wait as long

    async def _sends_in_time(self, nodes: list[str]) -> bool:
        world = cast("MessageCrashes", self._world)
        end_ns = self._world.now_ns() + FIRST_MESSAGE_NS
        while not await world.sample_messages(nodes, GLANCE_NS):
            if self._world.now_ns() >= end_ns:
                return False
        return True

    async def crash_at_message(self, nodes: list[str], how: MomentStrike, seed: str) -> None:
        """Crash a node at a message that was learned; the episode is repeated with that message.

        If none was learned, the first node crashes at once.
        """
        role = self._course.take_back()
        chosen = self._messages.choose(Stream("message", int(seed)))
        if chosen is None:
            self._course.record(how, nodes[0])
            await self._faults.stop(nodes[:1], how)
            return
        point, number = chosen
        side = "after" if point.after else "before"
        step = [side, point.receiver, " ".join(point.words), str(number)]
        self._course.record("crash-at-send", role, how, *step)
        await self.crash_at_send(nodes, how, *step)

    async def crash_at_other_messages(self, _nodes: list[str], how: str, seed: str) -> None:
        """Replace this step with a restart and a crash for each kind that has had no turn."""
        role = self._course.take_back()
        for turn in range(min(OTHER_MESSAGES_MAX, self._messages.untried())):
            crash = f"crash-at-message {role} {how} {int(seed) + turn}"
            steps = [f"restore {role}", "await-writes 1", f"await-messages {role}", crash]
            self._course.coming.extendleft(reversed(steps))

    async def crash_at_send(self, nodes: list[str], how: MomentStrike, *step: str) -> None:
        """Wait until one of the nodes sends such a message, and crash it there."""
        side, receiver, words, number = step
        point = MessagePoint(receiver, tuple(words.split()), after=side == "after")
        moment = Moment("send", how, int(number), message=point)
        node = await cast("MessageCrashes", self._world).strike_at(nodes, moment, self._work_ns)
        if not node:
            self._course.saw(f"no node came to the {point.describe()}", "messages awaited in vain")
            return
        self._faults.note([node], "down")
        self._course.done["struck"][node] = point.describe()
        crash = f"{node} crashed just {side} the {point.describe()}"
        self._course.done.setdefault(AT_MESSAGES, []).append([self._world.now_ns(), crash])
        self._course.saw(crash, "crashes at messages")
