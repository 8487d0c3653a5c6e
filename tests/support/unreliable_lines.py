"""What may become of the events of a run on their way: lines come late, kills lose the last ones,
and a store leaves out kinds and fields. None of that may cause a finding.
"""

import random
from bisect import bisect_right
from collections import defaultdict

import msgspec
from msgspec.structs import replace

from reprise.cluster.raft_events import KINDS, UnreadLine
from reprise.cluster.trace import Reported, Started
from reprise.harness.checkers.checker import Run
from reprise.harness.checkers.raft.logged_rules import LoggedRules
from reprise.harness.checkers.raft.logged_states import LoggedStates
from reprise.harness.checkers.raft.periods import Periods

_SECOND_NS = 1_000_000_000


def alarms(trace, seed=None):
    """Return the findings in a stored `trace`, whose events are spoilt if there is a `seed`."""
    events = [event for event in trace if isinstance(event, Reported)]
    others = [event for event in trace if not isinstance(event, Reported)]
    if seed is not None:
        dice = random.Random(seed)
        events = delayed(without_last_lines(with_garbled_lines(events, dice), dice), others, dice)
        events = with_less_detail(events, dice) if seed % 2 else events
    nodes = tuple(dict.fromkeys(event.node for event in events))
    run = Run(nodes=nodes, history=[], trace=others, raft_events=events, options={}, final_state={})
    periods = Periods(dict.fromkeys(nodes, "system"))
    verdicts = [checker(periods).check(run) for checker in (LoggedRules, LoggedStates)]
    return [found["what"] for verdict in verdicts for found in verdict.evidence]


def with_garbled_lines(events, dice):
    """Other output lands in one of a hundred lines."""
    return [
        replace(event, body=UnreadLine(line="")) if dice.random() < 0.01 else event
        for event in events
    ]


def without_last_lines(events, dice):
    """Each process loses none, a few, or hundreds of its last lines."""
    by_process = defaultdict(list)
    for event in events:
        by_process[event.node, event.incarnation].append(event)
    kept = [own[: max(0, len(own) - dice.choice([0, 1, 5, 300]))] for own in by_process.values()]
    return sorted((event for own in kept for event in own), key=lambda event: event.at_ns)


def delayed(events, trace, dice):
    """Now and then the lines of a node stall for up to 3 s, even beyond its next start."""
    launches_ns = defaultdict(list)
    for event in trace:
        if isinstance(event, Started):
            launches_ns[event.node].append(event.at_ns)
    stalled_until_ns = defaultdict(int)
    late = []
    for event in events:
        delay_ns = dice.randrange(3 * _SECOND_NS) if dice.random() < 0.01 else 0
        at_ns = max(stalled_until_ns[event.node], event.at_ns + delay_ns)
        stalled_until_ns[event.node] = at_ns
        launched = bisect_right(launches_ns[event.node], at_ns - 1)
        late.append(replace(event, at_ns=at_ns, incarnation=max(event.incarnation, launched)))
    return sorted(late, key=lambda event: event.at_ns)


def with_less_detail(events, dice):
    """The store prints only some kinds, and only some of their optional fields."""
    defaults = {
        kind: {
            field.name: field.default
            for field in msgspec.structs.fields(kind)
            if not field.required and field.name not in ("group", "synced") and dice.random() < 0.2
        }
        for kind in KINDS.values()
        if dice.random() < 0.8
    }
    defaults[UnreadLine] = {}
    return [
        replace(event, body=replace(event.body, **defaults[type(event.body)]))
        for event in events
        if type(event.body) in defaults
    ]
