"""Trace events, values and times as text.

Each kind of event has a sentence in the table at the end of the module; add a line there for a new
kind.
"""

import re
from collections.abc import Callable, Mapping, Sequence
from typing import Any, Final

import msgspec

from reprise.cluster.crash_points import point_phrase
from reprise.cluster.trace import (
    DRIFT_ENDED,
    LIMIT_LIFTED,
    Appended,
    Applied,
    Armed,
    Asserted,
    AssertionsUnread,
    Backtrace,
    Committed,
    EpochBegun,
    Event,
    ExitExcused,
    FalseClaim,
    Fault,
    Halted,
    HitPoint,
    Installed,
    KeysStored,
    Logged,
    MatchLost,
    MembersListed,
    Passed,
    ReadAnswered,
    ReadAsked,
    ReadConfirmed,
    Reconfigured,
    Repaired,
    Reported,
    RestoreBegun,
    Restored,
    RoleChanged,
    SnapshotTaken,
    Started,
    Stopped,
    Transferred,
    Truncated,
    VersionStarted,
    VoteDecided,
    WorkLost,
    ZerosLeft,
)
from reprise.harness.checkers.invariant_names import DURABLE_WRITES, writer_name
from reprise.harness.checkers.run.assertions import unread_message
from reprise.harness.checkers.run.assertions import violation_message as assertion_words
from reprise.harness.checkers.run.logged_errors import logged_message
from reprise.harness.fault_names import fault_name, shown_value
from reprise.harness.history.operation import Operation
from reprise.harness.history.promise_calls import ARGS, RESULT, has_answer, is_call
from reprise.harness.log_gist import gist
from reprise.reports.raft_wording import reported_phrase

VALUE_LENGTH_MAX: Final = 120

LOST_MAX: Final = 3
"""Maximum files named of those that lost something with the power."""

OPTIONS_MAX: Final = 5
"""Maximum number of options of a system that are shown."""
OPTION_LENGTH_MAX: Final = 40
"""A longer option loses its middle: paths often differ at their end."""

LINKS_MAX: Final = 6
"""Maximum number of links listed by name; a ring of five nodes has ten."""

ROLES: Final = {"pre_candidate": "pre-candidate"}
"""Roles whose name in the report differs from that in the trace."""

_WRITER: Final = re.compile(r"(?:\bnode |(?<=belongs to ))([0-9a-f]{16})\b")

INJECTOR: Final = "faults"
"""What pages call the nemesis, beside clients and nodes."""

_FAULTS: Final = {
    "cut": "the partition",
    "cut-clients": "the partition between the clients and",
    "degrade": "the bad links",
    "pause": "the pause of",
    "clean-stop": "the clean stop of",
    "kill-process": "the kill of one process of",
    "clock-set": "the wrong wall clock of",
    "clock-rate": "the drift of the clock of",
    "disk-eio": "the failing disk of",
    "disk-full": "the full disk of",
    "disk-slow": "the slow disk of",
    "disk-flip": "inverted bits in the files of",
    "remove": "the removal of the member",
    "new-identity": "the new name and address of",
    "add": "the addition of the member",
    "hold": "a held message of",
    "hold-connection": "a held connection to",
    "slice-messages": "sliced messages to",
    "stall": "a stalled thread of",
}

_FACT_NAMES: Final = {
    "acked_before_crash": "writes acknowledged before a crash",
    "acked_before_majority_power_loss": "writes acknowledged before a majority lost power",
    "acked_sync_writes": "acknowledged synced writes",
    "collisions_halted": "starts of replicas that halted at a collision",
    "crash_points_hit": "faults at crash points",
    "entries_replayed_after_kills": "entries replayed after kills",
    "exact_faults": "exact faults and steps begun",
    "installs": "snapshots installed",
    "recovered_after_ns": "time to recover",
    "kills_before_snapshot": "kills between apply and snapshot",
    "lost_sync_writes": "lost synced writes",
    "malformed_halted": "starts of replicas that halted at a malformed entry",
    "missing_keys_halted": "starts of replicas that halted at a missing key",
    "registrations_applied": "registrations applied, over all replicas and replays",
    "replayed_entries": "entries replayed after any restart",
    "replayed_equal_epochs": "replays of an equal epoch",
    "replayed_noops": "replays that changed nothing",
    "replayed_older_epochs": "replays of an older epoch",
    "rollbacks_halted": "starts of replicas that halted at a rollback",
    "rollback_replicas": "replicas that halted at a rollback",
    "rollback_replicas_again": "replicas that halted at a rollback again after a restart",
    "rollback_replicas_once": "replicas whose run ended before they halted again",
    "rollbacks_by_kind": "rollbacks that halted a replica",
}
"""The facts whose names do not say what they count."""

_DECISIONS: Final = {
    "noop_entry": "empty entry",
    "configuration": "change of membership",
    "kv": "key-value write",
    "lease": "lease",
    "rejected": "rejected",
    "insert": "row inserted",
    "advance": "row advanced",
    "noop": "equal epoch, no change",
    "noop_older": "replay of an older entry, no change",
    "keys": "keys changed",
    "halt": "rejected, the replica halts",
}


def time_phrase(time_ns: int) -> str:
    """Return ``8.214 s``, or an empty string for a negative (unknown) time."""
    return "" if time_ns < 0 else f"{time_ns / 1e9:,.3f} s"


def duration_phrase(duration_ns: int) -> str:
    """Return a duration with three digits and a fitting unit: ``340 µs``, ``1.25 s``."""
    for unit_ns, unit in ((1_000_000_000, "s"), (1_000_000, "ms"), (1_000, "µs")):
        if duration_ns >= unit_ns:
            amount = duration_ns / unit_ns
            return f"{amount:.3g} {unit}" if amount < 1_000 else f"{amount:,.0f} {unit}"
    return f"{duration_ns} ns"


def offset_phrase(offset_ns: int) -> str:
    """Return a time difference with its sign: ``−340 µs``, ``+1.25 s``."""
    sign = "±" if offset_ns == 0 else "−" if offset_ns < 0 else "+"
    return sign + duration_phrase(abs(offset_ns))


def start_phrase(started: str) -> str:
    """Return a start time of the store (``20261124T221408.217Z``) in readable form, any other text
    unchanged.
    """
    match = re.fullmatch(r"(\d{4})(\d\d)(\d\d)T(\d\d)(\d\d)(\d\d)(?:\.\d+)?Z(?:-\d+)?", started)
    if match is None:
        return started
    year, month, day, hour, minute, second = match.groups()
    return f"{year}-{month}-{day} {hour}:{minute}:{second} UTC"


def compact(value: Any) -> str:
    """Return `value` as JSON, cut to the length of a line; an empty string for None."""
    if value is None:
        return ""
    if type(value) is dict and type(identity := value.get("full_node_id")) is int:
        rest = {name: part for name, part in value.items() if name != "full_node_id"}
        return f"{writer_name(identity)} {compact(rest)}"
    if is_call(value):
        args = f"({', '.join(compact(argument) or 'null' for argument in value[ARGS])})"
        return f"{args} → {compact(value[RESULT]) or 'null'}" if has_answer(value) else args
    text = msgspec.json.encode(value, enc_hook=repr).decode()
    return text if len(text) <= VALUE_LENGTH_MAX else text[: VALUE_LENGTH_MAX - 1] + "…"


def fact_name(name: str) -> str:
    """Return what a fact counts: ``leader changes`` for ``leader_changes``. The unit of a time is
    shown with its value.
    """
    return _FACT_NAMES.get(name) or name.removesuffix("_ns").replace("_", " ")


def fact_amount(name: str, value: Any) -> str:
    """Return the value of the fact `name`, with separators, or with a unit for times (``_ns``)."""
    if isinstance(value, bool) or not isinstance(value, (int, float)):
        return value if isinstance(value, str) else compact(value)
    if name.endswith("_ns"):
        return duration_phrase(int(value)) if value >= 0 else "never"
    return f"{value:,}" if isinstance(value, int) else f"{value:,.4g}"


def links_phrase(target: str) -> str:
    """Describe the links ``a>b b>a ...``: the sides of a clean partition as ``n1 | n2 n3``, others
    as arrows.
    """
    links = [tuple(link.split(">")) for link in target.split() if link.count(">") == 1]
    if not links:
        return target
    cut = set(links)
    sides: list[list[str]] = []
    for node in sorted(
        {node for link in links for node in link}, key=lambda name: (len(name), name)
    ):
        side = next((side for side in sides if (node, side[0]) not in cut), None)
        if side is None:
            sides.append([node])
        else:
            side.append(node)
    between_sides = {
        (source, sink)
        for side in sides
        for other_side in sides
        if side is not other_side
        for source in side
        for sink in other_side
    }
    if between_sides == cut:
        return " | ".join(" ".join(side) for side in sides)
    shown = [f"{source} → {sink}" for source, sink in links[:LINKS_MAX]]
    return ", ".join(shown) + (
        f" and {len(links) - LINKS_MAX} more" if len(links) > LINKS_MAX else ""
    )


def options_phrase(options: Mapping[str, Any]) -> str:
    """Return the first options of a system on one line: ``reads=stale, sync=no and 2 more``."""
    shown = []
    for name, value in [*options.items()][:OPTIONS_MAX]:
        text = " ".join(f"{name}={value if isinstance(value, str) else compact(value)}".split())
        if len(text) > OPTION_LENGTH_MAX:
            text = f"{text[: OPTION_LENGTH_MAX // 2 - 1]}…{text[-OPTION_LENGTH_MAX // 2 :]}"
        shown.append(text)
    more = f" and {len(options) - OPTIONS_MAX} more" if len(options) > OPTIONS_MAX else ""
    return ", ".join(shown) + more


def version_phrase(program: str) -> str:
    """Return what a program says about its version, without what follows the number: how it was
    built.

    Each of several versions has its name and a colon before it.
    """
    return "; ".join(
        found[0] if (found := re.match(r".*?\d\.\d\S*(?<!:)(?!\S)", statement)) else statement
        for statement in program.split("; ")
    )


def versions_phrase(versions: Mapping[str, Sequence[Sequence[Any]]]) -> str:
    """Return which node ran which version: ``n1, n2: 1.0, from 2.31 s on 1.1; n3: 1.0``."""
    nodes: dict[str, list[str]] = {}
    for node, started in versions.items():
        phrases = [
            f"from {at_s:.1f} s on {version}" if at_s else version for version, at_s in started
        ]
        nodes.setdefault(", ".join(phrases), []).append(node)
    return "; ".join(f"{', '.join(names)}: {phrases}" for phrases, names in nodes.items())


def event_phrase(event: Event) -> str:
    """Return a sentence for a trace event, without its node and time."""
    return _PHRASES[type(event)](event)


def _started(event: Started) -> str:
    phrase = f"started (start {event.incarnation})"
    if event.have or event.last_index:
        phrase += f": applied index on disk {event.have:,}, log ends at {event.last_index:,}"
    if event.restored:
        phrase += f", store rebuilt from the snapshot at {event.snapshot_index:,}"
    if event.torn_bytes:
        phrase += f", {event.torn_bytes:,} bytes of a torn log tail truncated"
    return phrase


def _applied(event: Applied) -> str:
    phrase = "replayed" if event.replay else "applied"
    phrase += f" entry {event.index:,}: {_DECISIONS.get(event.decision, event.decision)}"
    if event.epoch_entry >= 0:
        row = "no row" if event.epoch_row < 0 else f"a row at epoch {event.epoch_row}"
        phrase += (
            f" ({writer_name(event.full_node_id)}, key {event.dek_id}: "
            f"epoch {event.epoch_entry} over {row})"
        )
        if event.row_writes and event.decision not in ("insert", "advance"):
            phrase += f", but {counted(event.row_writes, 'write')} to the row"
    return phrase + (f", {event.error_class}" if event.error_class else "")


def _halted(event: Halted) -> str:
    message = _WRITER.sub(lambda identity: writer_name(int(identity[1], 16)), event.message)
    return f"halted at entry {event.index:,}: {event.error_class}: {message}"


def _appended(event: Appended) -> str:
    first, last = event.entries[0][0], event.entries[-1][0]
    span = f"entry {first:,}" if first == last else f"entries {first:,} to {last:,}"
    return f"wrote {span} to its log" + (", durable" if event.durable else ", not yet durable")


def _committed(event: Committed) -> str:
    phrase = f"commit index {event.index:,}"
    if event.acknowledged:
        phrase += f", acknowledged by {', '.join(event.acknowledged)}"
    if event.configuration:
        phrase += f", counted by the configuration of entry {event.configuration:,}"
    return phrase


def _keys_stored(event: KeysStored) -> str:
    phrase = f"stored the data keys up to entry {event.index:,}"
    active = [
        f"{purpose} key {dek_id}"
        for purpose, dek_id in (("storage", event.storage), ("raft", event.raft))
        if dek_id
    ]
    return phrase + (f": {', '.join(active)}" if active else "")


_ENDS: Final = {"kill": "process killed", "power": "power lost", "stop": "process stopped"}


def _stopped(event: Stopped) -> str:
    phrase = _ENDS.get(event.cause, f"process exited: {event.cause} (exit code {event.exit_code})")
    # A halt has an event of its own with a readable message.
    return phrase + (f": {gist(event.message)}" if event.message and event.cause != "halt" else "")


def _reconfigured(event: Reconfigured) -> str:
    phrase = f"voters {', '.join(event.voters) or 'unknown'}"
    if event.outgoing:
        phrase += f", together with {', '.join(event.outgoing)}"
    if event.learners:
        phrase += f"; learners {', '.join(event.learners)}"
    action = "applied" if event.applied else "uses"
    return f"{action} the configuration of entry {event.index:,}: {phrase}"


def _vote(event: VoteDecided) -> str:
    vote = f"{'pre-vote' if event.pre else 'vote'} for {event.candidate} in term {event.term:,}"
    logs = (
        f"log ends at {event.last_index:,} of term {event.last_term:,},"
        f" the candidate's at {event.candidate_index:,} of term {event.candidate_term:,}"
    )
    if event.granted:
        again = f" although it had voted for {event.voted_for}"
        had_voted = event.voted_for not in {"", event.candidate} and not event.pre
        return f"gave its {vote}{again * had_voted}: {logs}"
    reason = {
        "earlier_term": "that term is over",
        "hears_leader": "the leader is alive",
        "leader_known": "the term has a leader",
        "voted": f"it voted for {event.voted_for}",
        "log": logs,
    }[event.reason]
    return f"refused its {vote}: {reason}"


def _truncated(event: Truncated) -> str:
    first, last = event.first, event.last
    span = f"entry {first:,}" if first == last else f"entries {first:,} to {last:,}"
    if event.new_term == event.old_term:
        reason = f"{event.sender} sent them again, without a conflict"
    else:
        reason = (
            f"{event.sender} sent entry {first:,} of term {event.new_term:,}, "
            f"not {event.old_term:,}"
        )
    return f"removed {span} from its log: {reason}"


def _read(event: ReadAnswered) -> str:
    keys = ", ".join(event.keys)
    role = ROLES.get(event.role, event.role)
    return (
        f"answered a read of {keys} as {role} of term {event.term:,}:"
        f" read index {event.index:,}, applied index {event.applied:,}"
    )


CRASH_POINT_ACTIONS: Final = {
    "kill": "kill",
    "power": "power loss",
    "stall": "pause",
    "error": "failure of the store",
}


def crash_point_phrase(event: HitPoint) -> str:
    """Return ``kill at the point where a local snapshot is due (snap.trigger)``."""
    return f"{CRASH_POINT_ACTIONS[event.action]} at {point_phrase(event.point)}"


def _hit(event: HitPoint) -> str:
    entry = f", with entry {event.index:,}" if event.index else ""
    return crash_point_phrase(event) + entry


def _work_lost(event: WorkLost) -> str:
    lost = [f"bytes {first:,} to {end:,} of {path}" for path, first, end in event.files]
    files = [path for path, _, _ in event.files]
    lost += [f"the change of the name {path}" for path in event.names if path not in files]
    more = f" and {len(lost) - LOST_MAX} more" if len(lost) > LOST_MAX else ""
    return f"lost all or part of what it had not fsynced: {', '.join(lost[:LOST_MAX])}{more}"


def _repaired(event: Repaired) -> str:
    return f"could not be repaired: {event.error}" if event.error else "was repaired"


def _backtrace(event: Backtrace) -> str:
    return f"printed the backtrace of {gist(event.error)}"


def _exit_excused(event: ExitExcused) -> str:
    if event.needed == event.node:
        return "was allowed to exit, because one of its processes was killed"
    return f"was allowed to exit, because {event.needed} was away"


def _zeros_left(event: ZerosLeft) -> str:
    return f"has zeros in place of the lost bytes of {_some_files(event.files)}"


def zeros_phrase(files: Sequence[str]) -> str:
    """Return that a finding came after power losses had left zeros in these `files`."""
    return (
        f"a power loss left zeros in place of unsynced bytes of {_some_files(files)}, as ext4 can; "
        "if the failure needs them, it is gone with --no-zeros"
    )


def _some_files(files: Sequence[str]) -> str:
    more = f" and {len(files) - LOST_MAX} more" if len(files) > LOST_MAX else ""
    return ", ".join(files[:LOST_MAX]) + more


def fault_phrase(fault: Fault) -> str:
    """Return a fault as a noun: ``the partition n1 | n2 n3``."""
    plain = f"the fault {fault_name(fault.action)}"
    name = _FAULTS.get(fault.action, f"{plain} of")
    if fault.action == "hold-connection":  # of its links, one connection is held
        return f"{name} {fault.target.rpartition('>')[2]}"
    return f"{name} {links_phrase(fault.target)}" if fault.target else plain


def injection_phrase(operation: Operation) -> str:
    """Return an operation of the nemesis, with those parts of its value that say something."""
    value = shown_value(operation.value)
    if isinstance(value, Mapping) and operation.f == "episode" and "steps" in value:
        seen = "; ".join(value.get("seen", ()))
        value = " → ".join(value["steps"]) + (f" ({seen})" if seen else "")
    elif isinstance(value, Mapping):
        value = ", ".join(
            f"at {point_phrase(part)}" if name == "point" else f"{name} {_plain(part)}"
            for name, part in value.items()
            if part
        )
    text = f"{fault_name(operation.f)} {_plain(value)}".rstrip()
    return f"{text} ({operation.error})" if operation.error else text


def _plain(value: Any) -> str:
    if isinstance(value, list) and all(isinstance(part, str) for part in value):
        return " ".join(value)
    return value if isinstance(value, str) else compact(value)


_UNDONE: Final = {
    "heal": "the network is healed",
    "cut-clients": "the clients reach all nodes again",
    "resume": "goes on after its pause",
    "disk-heal": "has a good disk",
    "clock-right": "has a right wall clock",
    DRIFT_ENDED: "has a clock without drift",
    LIMIT_LIFTED: "has no limits",
}


def _fault(event: Fault) -> str:
    if event.action in _UNDONE and not (event.action in _FAULTS and event.target):
        return _UNDONE[event.action]
    if event.action == "dropped":
        return f"faults have dropped {counted(event.amount, 'message')} of the {event.target}"
    if event.action in _FAULTS and event.target:
        return f"fault: {fault_phrase(event)}"
    return f"fault: {fault_name(event.action)} {links_phrase(event.target)}".rstrip()


_PHRASES: Final[dict[type, Callable[[Any], str]]] = {
    Started: _started,
    RoleChanged: lambda event: (
        f"became {ROLES.get(event.role, event.role)}"
        + (f" of term {event.term:,}" if event.term > 0 else "")
    ),
    Appended: _appended,
    Committed: _committed,
    Applied: _applied,
    Halted: _halted,
    SnapshotTaken: lambda event: f"snapshot at {event.index:,} ({event.size_bytes:,} bytes)",
    Reconfigured: _reconfigured,
    Transferred: lambda event: f"took over leadership at the leader's request, term {event.term:,}",
    KeysStored: _keys_stored,
    EpochBegun: lambda event: (
        f"encrypts under {event.purpose} key {event.dek_id} from epoch {event.epoch} on"
    ),
    VersionStarted: lambda event: f"runs version {event.version}",
    VoteDecided: _vote,
    Truncated: _truncated,
    MatchLost: lambda event: (
        f"found that {event.follower} matches its log up to {event.index:,}, not {event.before:,}"
    ),
    ReadAsked: lambda _event: "was asked for a linearizable read",
    ReadConfirmed: lambda event: (
        f"gave {event.requester} the read index {event.index:,} as leader of term {event.term:,},"
        f" commit index {event.commit:,}"
    ),
    ReadAnswered: _read,
    Asserted: assertion_words,
    AssertionsUnread: unread_message,
    Logged: lambda event: f"logged: {logged_message(event)}",
    Installed: lambda event: (
        f"installed the snapshot of {event.sender or 'the leader'} at {event.index:,}"
    ),
    Armed: lambda event: (
        f"armed for a {CRASH_POINT_ACTIONS[event.action]} at {point_phrase(event.point)}"
    ),
    HitPoint: _hit,
    Passed: lambda event: (
        f"passed {point_phrase(event.point)} as {ROLES.get(event.role, event.role)}"
    ),
    FalseClaim: lambda event: (
        f"reported {DURABLE_WRITES.get(event.durable_id, event.durable_id)} as durable below "
        f"{event.path}, but: {event.missing}"
    ),
    Stopped: _stopped,
    Fault: _fault,
    WorkLost: _work_lost,
    ZerosLeft: _zeros_left,
    Repaired: _repaired,
    Reported: reported_phrase,
    RestoreBegun: lambda _: "is wiped for a restore",
    Restored: lambda event: f"was wiped, and got the backup that {event.saved_at} had saved",
    MembersListed: lambda event: f"{counted(len(event.lists), 'node')} listed the members",
    Backtrace: _backtrace,
    ExitExcused: _exit_excused,
}


def counted(number: int, singular: str, many: str = "") -> str:
    """Return ``1 seed`` or ``1,200 seeds``; `many` is an irregular plural."""
    return f"{number:,} {singular if number == 1 else many or singular + 's'}"
