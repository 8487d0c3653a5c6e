"""Read from the HTML of a report what it blames, and compare that with what really happened: with
the strikes of the run's seeded bug, its trace and its history.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from html import unescape
from typing import NamedTuple

from bug_strikes import Struck, strikes_in_simulation
from machine_lab import Lab

from reprise.cluster.reference.machine.kv_requests import KvRequest, encode_kv
from reprise.cluster.trace import Applied, Event, Fault, Started, Stopped, effective_ns
from reprise.commands.campaign.reference.differing_rows import with_differing_rows
from reprise.commands.campaign.reference.simulation import simulate
from reprise.harness.checkers.reference.raft.committed_log import committed_logs, kv_requests
from reprise.harness.history.operation import NEMESIS
from reprise.harness.history.shown import printable
from reprise.harness.scenario import Scenario
from reprise.reports.page import ReportData
from reprise.reports.wording import INJECTOR, compact

VICTIMS = {
    "P62": "a follower stamps the write, and the leader writes the entry",
    "HZ-25": "the same",
    "P45": "the node has the snapshot of another",
}
"""Bugs whose first finding may be at another node than their strike, with the reason."""
NAMED_BY_VICTIM = ("K-11", "K-12", "K-13")
"""Bugs whose finding has the time of a correct operation, which a later strike has made wrong."""
AT_ONCE = {
    *("B-S1", "B-S1b", "B-S1c", "B-S6", "B-S7", "B-S7b", "B-S8", "B-S10", "E-2", "HZ-1", "HZ-2"),
    *("HZ-2b", "HZ-7", "HZ-8", "HZ-9", "HZ-10", "HZ-11", "HZ-16", "HZ-17", "HZ-19", "HZ-22"),
    *("K-1", "P5", "P22", "P42", "P53", "R-A3", "R-A4", "R-A7", "R-A8", "R-B6", "R-B9", "R-B10"),
    *("R-B12", "R-D1", "R-D2", "R-D4", "R-D8", "R-D9", "R-D10", "R-D12", "R-D13", "R-E1", "R-E2"),
    *("R-E4", "R-E5", "R-E6", "R-E7", "R-E8", "R-P1", "R-P2", "R-P5", "R-P7", "R-P9"),
}
"""Bugs whose first finding is in the step of a strike. The harm of the others may show later."""
STEP_US = 5_000
"""How long a step of a simulated node takes at most, with the syncs of its disk."""


class Line(NamedTuple):
    """A line of a story."""

    sign: str
    here: bool
    at_us: int
    who: str
    text: str


class Blame(NamedTuple):
    """What one card says. It has several `nodes` if it leaves open which side is wrong."""

    nodes: list[str]
    group: int
    index: int
    at_us: int
    past: str
    has_expected: bool
    rows: list[tuple[str, str, str]]
    lines: list[Line]


def struck_run(scenario: Scenario) -> tuple[ReportData, list[Struck]]:
    """Simulate a run; return what its page is made of, and the strikes of its bug."""
    with strikes_in_simulation() as struck:
        run = simulate(scenario)
    run = with_differing_rows(run)
    return ReportData(results=run.results, history=run.history, trace=run.trace), struck


def blames(page: str) -> list[Blame]:
    """Return the cards of a page."""
    return [*map(_blame, re.findall(r'(?s)<article class="card".*?</article>', page))]


def _blame(card: str) -> Blame:
    def first(pattern: str, default: str = "") -> str:
        return next(iter(re.findall(pattern, card)), default)

    head = card.split('<ol class="lines">', maxsplit=1)[0].split("<details", maxsplit=1)[0]
    node = "".join(re.findall(r"<b>node</b> ([^<]*)", head))
    lines = re.findall(
        r'<li class="sign-(\w*)( here)?" data-at="(-?\d+)">.*?"who">([^<]*).*?"text">([^<]*)', card
    )
    rows = re.findall(r'(?s)<td class="name">([^<]*)</td>\s*<td>([^<]*).*?<td[^>]*>([^<]*)', card)
    return Blame(
        nodes=re.findall(r"n\d+", node),
        group=int(node.partition("group ")[2] or 0),
        index=int("".join(re.findall(r"<b>log entry</b> (\d+)", head)) or 0),
        at_us=int(first(r'data-card="\d+" data-at="(\d+)"', "-1")),
        past=unescape(first(r"<dt>Last faults</dt><dd>([^<]*)")),
        has_expected="<th>Expected</th>" in card,
        rows=[tuple(map(unescape, row)) for row in rows],
        lines=[
            Line(sign, bool(here), int(at_us), who, unescape(text).strip())
            for sign, here, at_us, who, text in lines
        ],
    )


def untruths(
    page: str, data: ReportData, struck: Sequence[Struck], *, step_us: int = STEP_US
) -> list[str]:
    """Return what the page says that is not so, and the evidence that it lacks."""
    cards = blames(page)
    if not cards or not struck:
        return [f"{len(cards)} findings for {len(struck)} strikes"]
    found = [*_against_strikes(cards[0], data.results.bug, struck, step_us)]
    for card in cards:
        found += _against_trace(card, data.trace)
        found += _of_lines(card, data)
        found += _of_past(card, data.trace)
        found += _of_rows(card, data, struck)
        found += _of_evidence(card)
    found += _of_broken_rules(page)
    return found


def _against_strikes(
    card: Blame, bug: str, struck: Sequence[Struck], step_us: int
) -> Iterator[str]:
    # A finding about recovery has the time from which the cluster was to serve again.
    latest_us = max([card.at_us, *(line.at_us for line in card.lines if not card.nodes)])
    before = [strike for strike in struck if card.at_us < 0 or strike.at_us <= latest_us]
    if len(card.nodes) > 1:  # the wrong side may apply the entry later
        before += [strike for strike in struck if strike.index == card.index]
    own = [strike for strike in before if strike.node in card.nodes]
    now = [strike for strike in own if card.at_us - strike.at_us <= step_us]
    if not before and bug not in NAMED_BY_VICTIM:
        yield f"time: the bug had not struck by {card.at_us} µs"
    elif card.nodes and not own and bug not in VICTIMS:
        yield f"node: the bug had not struck at {card.nodes}"
    elif bug in AT_ONCE and not now:
        yield f"time: the bug did not strike {card.nodes} at {card.at_us} µs"
    elif bug in AT_ONCE and card.index and not {0, card.index} & {strike.index for strike in now}:
        yield f"entry: the bug did not strike at entry {card.index}"


def _against_trace(card: Blame, trace: Sequence[Event]) -> Iterator[str]:
    if not card.nodes or card.at_us < 0 or _operations(card, is_here=True):
        return
    then = [event for event in trace if event.at_ns // 1000 == card.at_us]
    own = [event for event in then if event.node == card.nodes[0]]
    if not own and not any(type(event) in (Fault, Started) for event in then):
        yield f"time: {card.nodes[0]} did nothing at {card.at_us} µs"
    applied = {event.index for event in own if type(event) is Applied}
    if card.rows and applied and card.index not in applied:
        yield f"entry: {card.nodes[0]} did not apply {card.index} then"


def _of_lines(card: Blame, data: ReportData) -> Iterator[str]:
    """Each line is an event or an operation of that kind, at that time."""
    happened = {
        (effective_ns(event) // 1000, event.node or "network", type(event).__struct_config__.tag)
        for event in data.trace
    }
    for operation in data.history:
        who = INJECTOR if operation.process == NEMESIS else f"client {operation.process}"
        happened.add((operation.time_ns // 1000, who, operation.type))
    tags = {"exited": "stopped", "ended": "stopped", "planned": "halted"}
    for line in card.lines:
        if (line.at_us, line.who, tags.get(line.sign, line.sign)) not in happened:
            yield f"line: {line} did not happen"
        if line.here and line.sign == "applied" and f"entry {card.index:,}:" not in line.text:
            yield f"entry: {line} is marked for entry {card.index}"


def _of_past(card: Blame, trace: Sequence[Event]) -> Iterator[str]:
    """The crashes of the node, and the start after its last one."""
    own = [event for event in trace if event.node in card.nodes[:1]]
    own = [event for event in own if event.at_ns // 1000 <= card.at_us]
    crashes = {
        ({"kill": "kill", "power": "power loss"}[event.cause], f"{event.at_ns / 1e9:.2f}"): at
        for at, event in enumerate(own)
        if type(event) is Stopped and event.cause in ("kill", "power")
    }
    if card.nodes and card.past.startswith("nothing was done") and crashes:
        yield f"fault: {card.nodes[0]} had crashed"
    for crash in re.findall(r"(kill|power loss) at ([\d.]+) s", card.past) if card.nodes else ():
        if crash not in crashes:
            yield f"fault: {card.nodes[0]} had no {crash}"
    for *crash, start in re.findall(
        r"(kill|power loss) at ([\d.]+) s; started at ([\d.]+) s", card.past
    ):
        later = own[crashes.get(tuple(crash), 0) :]
        starts = [f"{event.at_ns / 1e9:.2f}" for event in later if type(event) is Started]
        if starts[:1] != [start]:
            yield f"time: the start after the {crash} was at {starts[:1]}, not at {start}"


def _of_rows(card: Blame, data: ReportData, struck: Sequence[Struck]) -> Iterator[str]:
    """The rows differ, the bug has touched one, and a correct machine has the expected value."""
    if not card.rows:
        return
    machine = Lab()
    for index, request in kv_requests(committed_logs(data.trace)[card.group]):
        if index <= card.index:
            machine.apply(encode_kv(_without_timestamp(request)))
    keys = {printable(key) for strike in struck if strike.node in card.nodes for key in strike.keys}
    if keys and not keys & {key.partition(" at ")[0] for key, _, _ in card.rows}:
        yield f"key: the bug has touched {keys}"
    for key, expected, actual in card.rows:
        if expected == actual:
            yield f"value: both sides of {key} are {actual}"
        if " " not in key and "…" not in expected[:1]:  # a key of clients
            value = machine.machine.read(key)
            right = "no row" if value is None else compact(value)
            if card.has_expected and expected != right:
                yield f"value: {key} should be {right}, not {expected}"


def _without_timestamp(request: KvRequest) -> KvRequest:
    return KvRequest(
        request.client, request.sequence, request.op, request.key, request.value, request.expected
    )


def _operations(card: Blame, *, is_here: bool = False) -> list[Line]:
    kinds = ("invoke", "ok", "fail", "info")
    return [line for line in card.lines if line.sign in kinds and (line.here or not is_here)]


def _of_evidence(card: Blame) -> Iterator[str]:
    """A vote, a read or an exit has no entry: the story marks that step of the node."""
    has_step = any(line.here for line in card.lines)
    if not (_operations(card) or (card.nodes and (card.index or has_step))):
        yield "evidence: neither operations, nor a node with an entry or a step"


def _of_broken_rules(page: str) -> Iterator[str]:
    """Each rule that is called broken links to a finding."""
    for failures in re.findall(r'(?s)<ul class="failures".*?</ul>', page):
        for target, words in re.findall(r'<a href="#([^"]*)">([^<]*)', failures):
            if (
                not re.match(r"(finding|later|consequences)-", target)
                or f'id="{target}"' not in page
            ):
                yield f"evidence: {words} leads to {target}"
