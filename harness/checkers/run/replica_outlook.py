"""Explain a replica whose data differs from that of its peers: is it late, stuck or wrong? Pure.

After a failed comparison the run watches the nodes a little longer, and makes one more write.
`outlook` turns what it saw into sentences for the finding, and `complaints` picks the line of each
node's log that may tell the reason.
"""

from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from typing import Any, Final

from reprise.cluster.error_line import is_error, signed_message
from reprise.cluster.masking.active_masks import masked

AFTERWARDS: Final = "afterwards"
"""The field of a failed comparison that says what was seen next, with writes still held:

* ``agreed_after_ns``: how much later the nodes were equal, if they were;
* ``moving``: the nodes whose state changed by itself;
* ``following``: those whose state changed with a new write;
* ``silent``: those that did not always answer;
* ``complaints``: see `complaints`.
"""
_SECOND_NS: Final = 1_000_000_000
_LINES_MAX, _LINE_MAX = 2000, 200
_LAST_LINES, _REPEATS_MIN = 20, 5
"""A line that is no error must be among the last ones, and have come so often."""


def complaints(logs: Mapping[str, Sequence[str]]) -> dict[str, list[Any]]:
    """Return for each node an error or a repeated line that not all nodes log, and its count."""
    signed = {
        node: [
            (signed_message(line, [*logs]), line) for line in lines[-_LINES_MAX:] if line.strip()
        ]
        for node, lines in logs.items()
    }
    counts = {node: Counter(kind for kind, _ in lines) for node, lines in signed.items()}
    found = {}
    for node, lines in signed.items():
        count, last = counts[node], dict(lines[-_LAST_LINES:])
        ranked = [
            (kind in last, is_error(line), count[kind], masked(line).strip()[-_LINE_MAX:])
            for kind, line in dict(lines).items()
            if not all(2 * other[kind] > count[kind] for other in counts.values())
            and (is_error(line) or (kind in last and count[kind] >= _REPEATS_MIN))
        ]
        if ranked:
            *_, times, line = max(ranked)
            found[node] = [line, times]
    return found


def outlook(nodes: Sequence[str], afterwards: Mapping[str, Any], agreed_ns: int) -> Iterator[str]:
    """Yield what became of `nodes`. At `agreed_ns` a later comparison found them equal; 0: none."""
    if not afterwards:
        return
    if "agreed_after_ns" in afterwards:
        yield (
            f"{' or '.join(nodes)} was only late, and caught up "
            f"{afterwards['agreed_after_ns'] / _SECOND_NS:.1f} s after that: "
            "raise recovery_timeout_s if this is in order"
        )
    else:
        yield from (_condition(node, afterwards, is_outvoted=len(nodes) == 1) for node in nodes)
        later = f"at {agreed_ns / _SECOND_NS:.1f} s, which new writes or a restart may have caused"
        yield f"they agreed {later}" if agreed_ns else "they were not seen to agree later"
    for node in filter(afterwards["complaints"].__contains__, nodes):
        line, count = afterwards["complaints"][node]
        yield f'{node} has logged "{line}"' + (f" at least {count:,} times" if count > 1 else "")


def is_only_behind(node: str, afterwards: Mapping[str, Any]) -> bool:
    """Return whether `node` was seen to be late or stuck, which does not show wrong data."""
    following = afterwards.get("following", ())
    return (
        "agreed_after_ns" in afterwards
        or node in (*afterwards.get("moving", ()), *afterwards.get("silent", ()))
        or (bool(following) and node not in following)
    )


def _condition(node: str, afterwards: Mapping[str, Any], *, is_outvoted: bool) -> str:
    moving, following = afterwards["moving"], afterwards["following"]
    if node in afterwards.get("silent", ()):
        return f"{node} no longer tells what it holds"
    if moving == [node]:
        return f"{node} still changes, so it may only be behind: raise recovery_timeout_s to see"
    if node in moving:
        return f"{node} still changes, and so do others"
    if node in following:
        return f"{node} applies a new write" + (", so its data is wrong" if is_outvoted else "")
    if following:
        return f"{node} is stuck: its state stands still, even after a new write"
    return f"the state of {node} stands still"
