"""For the report of a finding about one value, such as a lost write: find the lines in the nodes'
logs that name the value, and the last lines before a crash. Secrets in the stored logs are masked
already.
"""

from itertools import islice
from typing import Final

from reprise.reports.byte_text import line_text
from reprise.reports.element.needle import Needle
from reprise.reports.element.steps import LOG, Mentions, StoryStep
from reprise.reports.node_log import NodeLog, ReadLimit

_LAST_LINES: Final = ReadLimit(lines=3, size=2000)
_UNTIMED_MAX: Final = 3


def search_log(log: NodeLog, needle: Needle, span_ns: tuple[int, int], mentions: Mentions) -> None:
    """Add the lines of this time that name the value to `mentions`."""
    since_ns, until_ns = span_ns
    for offset, block in log.blocks(log.offset_at(since_ns - 1), log.offset_at(until_ns)):
        for at, line in needle.lines_in(block):
            text = f"logged: {line_text(line)}"
            mentions.add(StoryStep(log.time_of(offset + at), log.node, LOG, text))


def untimed_lines(log: NodeLog, needle: Needle) -> list[str]:
    """Return remarks with the first such lines of a log whose times were not recorded."""
    lines = (line for _, block in log.blocks(0, log.size) for _, line in needle.lines_in(block))
    remarks = [
        f"At an unknown time, {log.node} logged: {line_text(line)}"
        for line in islice(lines, _UNTIMED_MAX)
    ]
    more = sum(1 for _ in lines)
    return [*remarks, f"The log of {log.node} has {more:,} more."] if more else remarks


def last_lines(log: NodeLog, until_ns: int, verb: str) -> list[StoryStep]:
    """Return how the log ended at `until_ns`."""
    return [
        StoryStep(max(0, log.time_of(offset)), log.node, LOG, f"{verb}: {line_text(data)}")
        for offset, data in log.before(log.offset_at(until_ns), _LAST_LINES)
        if data.strip(b" \t\r\n^~-=*")  # rulers and the marks of a traceback say nothing
    ]
