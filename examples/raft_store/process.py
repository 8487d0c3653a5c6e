"""What a node has from its process: the command line, output, time and chance.

System calls cost much in simulation, so the clock and the dice make as few as they can.
"""

import os
import time
from typing import NoReturn


class Settings:
    """The words of the command line."""

    def __init__(self, words: list[str]) -> None:
        self.name, self.folder, peers, first_members, snapshot_every = words
        self.addresses = dict(peer.split("=") for peer in peers.split(","))
        self.first_members = [] if first_members == "-" else first_members.split(",")
        self.snapshot_every = int(snapshot_every)


class Clock:
    """The monotonic time, which is read once in each turn of the server's loop."""

    def __init__(self) -> None:
        self.now = time.monotonic()

    def advance(self) -> None:
        self.now = time.monotonic()


class Dice:
    """Random numbers, from a single draw of the kernel."""

    def __init__(self) -> None:
        self._state = int.from_bytes(os.urandom(8), "big")

    def roll(self) -> int:
        """Return a number below 2 ** 32."""
        self._state = (self._state * 6364136223846793005 + 1) % 2**64
        return self._state >> 32


def say(words: str) -> None:
    """Write a line to the node's output."""
    os.write(1, f"{words}\n".encode())


def halt(words: str) -> NoReturn:
    """End the process at once, and say why."""
    say(f"fatal: {words}")
    os._exit(1)
