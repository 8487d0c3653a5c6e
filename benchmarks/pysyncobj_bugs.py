"""Three bugs of PySyncObj 0.3.17, shown with the library alone: messages are handed from node to
node.

examples/systems/README.md explains them.

    python benchmarks/pysyncobj_bugs.py
"""

# ruff: noqa: SLF001 - the library has no public way to hand a node a message

from __future__ import annotations

from typing import Any

from pysyncobj import FAIL_REASON, SyncObj, SyncObjConf
from pysyncobj.node import Node
from pysyncobj.transport import Transport

LEADER, FOLLOWER = Node("leader"), Node("follower")
NO_OP = b"\x01"
HEARTBEATS = 200


def make(own: Node, other: Node, sent: list[tuple[Node, Any]]) -> Any:
    """Return a node that never ticks, and puts its messages into `sent`."""
    transport = Transport(None, own, [other])
    transport.send = lambda node, message: sent.append((node, message))
    return SyncObj(own, [other], SyncObjConf(autoTick=False), transport=transport, nodeClass=Node)


def lead(leader: Any, follower: Any, sent: list[tuple[Node, Any]]) -> None:
    """Make a node the leader, and deliver all messages of `HEARTBEATS` heartbeats."""
    leader._SyncObj__connectedNodes.add(FOLLOWER)
    leader._SyncObj__onBecomeLeader()
    for _ in range(HEARTBEATS):
        while sent:
            to, message = sent.pop(0)
            node, source = (follower, LEADER) if to == FOLLOWER else (leader, FOLLOWER)
            node._SyncObj__onMessageReceived(source, message)
            node._SyncObj__applyLogEntries()
        leader._SyncObj__sendAppendEntries()


def catch_up(entry_bytes: int) -> str:
    """Let a leader repair a follower whose last three entries conflict."""
    sent: list[tuple[Node, Any]] = []
    leader, follower = make(LEADER, FOLLOWER, sent), make(FOLLOWER, LEADER, sent)
    for index in range(2, 5):
        follower._SyncObj__raftLog.add(NO_OP, index, 1)
    for index in range(2, 30):
        leader._SyncObj__raftLog.add(NO_OP + bytes(entry_bytes), index, 2)
    leader._SyncObj__raftCurrentTerm = 3
    lead(leader, follower, sent)
    return f"{follower._getRaftLogSize()} of {leader._getRaftLogSize()}"


def depose(*, has_snapshot: bool) -> str:
    """Let a leader that is cut off take a write, and return its answer once it follows another."""
    sent: list[tuple[Node, Any]] = []
    new, old = make(LEADER, FOLLOWER, sent), make(FOLLOWER, LEADER, sent)
    errors: list[int] = []
    old._SyncObj__raftCurrentTerm = 1
    old._SyncObj__onBecomeLeader()
    old._applyCommand(NO_OP, lambda _, error: errors.append(error))
    old._checkCommandsToApply()
    # With a third node, the new leader has committed other entries at these indexes.
    for index in range(2, 10):
        new._SyncObj__raftLog.add(NO_OP, index, 2)
    new._SyncObj__raftCommitIndex = new._SyncObj__raftLastApplied = 9
    if has_snapshot:
        new.forceLogCompaction()
        new._SyncObj__tryLogCompaction()  # writes the snapshot
        new._SyncObj__tryLogCompaction()  # shortens the log
    new._SyncObj__raftCurrentTerm = 2
    lead(new, old, sent)
    if not errors:
        return "not answered"
    return "acknowledged" if errors[0] == FAIL_REASON.SUCCESS else "refused"


def send_again() -> list[int]:
    """Send three entries, then the first again; return the length of the follower's log after each
    message.
    """
    follower, lengths = make(FOLLOWER, LEADER, []), []
    entries = [(NO_OP, index, 1) for index in (2, 3, 4)]
    head = {
        "type": "append_entries",
        "term": 1,
        "commit_index": 1,
        "prevLogIdx": 1,
        "prevLogTerm": 0,
    }
    for batch in (entries, entries[:1]):
        follower._SyncObj__onMessageReceived(LEADER, {**head, "entries": batch})
        lengths.append(follower._getRaftLogSize())
    return lengths


def main() -> None:
    """Print what the follower has in each case."""
    for size in (100, 20_000):
        print(
            f"entries of {size} bytes: the follower has {catch_up(size)} after {HEARTBEATS} "
            "heartbeats"
        )
    for has_snapshot in (False, True):
        print(
            f"a deposed leader gets {'a snapshot' if has_snapshot else 'entries'}: "
            f"the write that only it had is {depose(has_snapshot=has_snapshot)}"
        )
    print("a batch is sent again: the follower had {} entries, and has {}".format(*send_again()))


if __name__ == "__main__":
    main()
