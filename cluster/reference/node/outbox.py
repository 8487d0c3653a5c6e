"""`Outbox`: where a node's messages and replies go. The protocol only."""

from typing import Protocol

from reprise.cluster.reference.raft.messages import Message
from reprise.cluster.requests import Reply


class Outbox(Protocol):
    """Receives a node's messages and replies, in order."""

    def send(self, group: int, message: Message) -> None:
        """Send a message to a peer (`message.to`)."""

    def complete(self, request: int, reply: Reply) -> None:
        """Send the reply to local request number `request`."""
