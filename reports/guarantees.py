"""What valid runs proved: one line for each guarantee with its evidence, and the faults it held
through.

The console, the page of a run and the page of a night show these lines. To word the guarantee of a
new checker, add a row to `_ROWS`.
"""

from collections import Counter, defaultdict
from collections.abc import Iterable, Mapping, Sequence
from typing import Any, Final

from harness.run_result import Guarantee, RunResult
from reports.fault_spans import is_fault
from reports.wording import counted, fact_amount, fact_name

_ROWS: Final = (
    ("data keys", "no epoch of a data key was used twice", "{epochs_begun:epoch}"),
    (
        "registry",
        "replays of an equal epoch changed nothing",
        "{replayed_noops} of {replayed_noops}, older epochs included",
    ),
    ("registry", "rollbacks halted the replica", "{rollbacks_halted} of {rollbacks_halted}"),
    ("linearizable", "the history was linearizable", "{operations_judged:operation}"),
    ("isolation", "transactions were {models}", "{isolation_transactions_judged:transaction}"),
    ("set", "acknowledged elements survived", "{elements_acknowledged:element}, none lost"),
    ("total-queue", "acknowledged messages arrived", "{queue_acknowledged:message}, none lost"),
    ("counter", "reads of the counter matched its additions", "{counter_reads:read}"),
    ("bank", "the total of all accounts stayed the same", "{bank_reads:read}"),
    ("bank", "the last balances followed from the transfers", "{bank_transfers_kept:transfer}"),
    ("fenced-lock", "fencing tokens only grew", "{lock_grants:grant}"),
    ("fenced-lock", "writes with old tokens were refused", "{lock_writes_refused:write}"),
    ("watch", "watchers got every change once and in order", "{watch_events:event}"),
    ("registers", "no write was lost; reads may be stale", "{registers_read_in_the_end:key}"),
    ("long-fork", "readers agreed on the order of writes", "{fork_reads:read}"),
    ("timestamp reads", "reads saw the version of their timestamp", "{reads_at_timestamps:read}"),
    ("session", "sessions kept their guarantees", "{session_accesses:operation}"),
    ("causal", "the history was causally consistent", "{causal_accesses:operation}"),
    ("unique-ids", "no identifier was returned twice", "{ids_acknowledged:identifier}"),
    ("monotonic", "values never went back", "{monotonic_operations:operation}"),
    ("revisions", "revisions were unique and rose", "{revisions_seen:revision}"),
    ("nodes", "all nodes held the same in the end", "{keys_compared:key}"),
    (
        "commands",
        "test commands succeeded",
        "{commands_ended:command}, {commands_under_faults} under faults",
    ),
    ("assertions", "the program's assertions held", "{assertions_checked:assertion}"),
    ("durability", "synced writes survived", "{acked_sync_writes} of {acked_sync_writes}"),
)
"""Checker, its guarantee, and the evidence: ``{fact}`` is a number, ``{fact:noun}`` one with its
noun. If the first fact is zero, the guarantee was not exercised.
"""

_OF_SOME_RUNS: Final = ("bank_transfers_kept", "lock_writes_refused")
"""Facts of guarantees that not every run with their checker promises."""

_ABOUT_CRASHES: Final = ("durability", "set", "total-queue")
"""The first of these that a run has names the crashes."""

_CRASHES: Final = (("kills", "kill", ""), ("power_losses", "power loss", "power losses"))
_FAULTS: Final = (
    *_CRASHES,
    ("faults/clean-stop", "clean stop", ""),
    ("crash_points_hit", "crash point", ""),
    ("faults/pause", "pause", ""),
    ("faults/cut", "partition", ""),
    ("faults/degrade", "bad link", ""),
    ("faults/cut-clients", "cut of the clients", "cuts of the clients"),
    ("faults/disk-eio", "failing disk", ""),
    ("faults/disk-full", "disk without space", "disks without space"),
    ("faults/disk-slow", "slow disk", ""),
    ("faults/disk-small", "full disk", ""),
    ("faults/disk-flip", "disk with inverted bits", "disks with inverted bits"),
    ("faults/disk-truncate", "truncated file", ""),
    ("faults/disk-stale", "return to old files", "returns to old files"),
    ("faults/disk-wipe", "wiped disk", ""),
    ("faults/disk-swap", "swapped disk", ""),
    ("faults/disk-short", "disk with short reads", "disks with short reads"),
    ("faults/disk-misdirect", "misdirected write", ""),
    ("faults/hold", "held message", ""),
    ("faults/stall", "stalled thread", ""),
    ("faults/limit", "limit of resources", "limits of resources"),
    ("faults/limit-files", "limit of open files", "limits of open files"),
    ("faults/clock-rate", "drifting clock", ""),
    ("faults/clock-set", "wrong clock", ""),
    ("faults/remove", "removal of a member", "removals of a member"),
    ("faults/add", "addition of a member", "additions of a member"),
    ("membership_changes", "change of members", "changes of members"),
)
"""Fact, and what it counts in the singular and in an irregular plural."""

FAULT_NAMES: Final = {
    "power": "power loss",
    **{fact.removeprefix("faults/"): one for fact, one, _ in _FAULTS if fact.startswith("faults/")},
}
"""Name of a fault in the trace -> its name in charts."""

_USER_FACTS: Final = 3


class _Amount(int):
    """A number whose format is the noun that it counts."""

    def __format__(self, noun: str) -> str:
        return counted(int(self), noun) if noun else f"{int(self):,}"


def guarantees(results: Iterable[Mapping[str, Any]]) -> list[Guarantee]:
    """Return what the valid ones among runs or searches proved together; nothing if one
    is invalid.
    """
    runs = [RunResult.of(one) for one in results]
    if any(run.valid is False for run in runs):
        return []
    runs = [run for run in runs if run.valid is True]
    checkers = {name: one for run in runs for name, one in run.checkers.items() if not one.same_as}
    totals = _totals(runs)
    amounts = defaultdict(_Amount, {fact: _Amount(total) for fact, total in totals.items()})
    crashes = " and ".join(_counted(totals, _CRASHES))
    of_crashes = next((name for name in _ABOUT_CRASHES if name in checkers), "")
    if "assertions_checked" not in totals:  # the program has none
        checkers.pop("assertions", None)
    found = []
    for name, words, evidence in _ROWS:
        if any(fact in evidence and fact not in totals for fact in _OF_SOME_RUNS):
            continue
        if name in checkers and not checkers[name].user_defined:
            models = " and ".join(checkers[name].facts.get("isolation_models", ["isolated"]))
            shown = evidence.format_map(amounts)
            shown += f", through {crashes}" if crashes and name == of_crashes else ""
            exercised = not shown.startswith("0 ")
            found.append(Guarantee(words.format(models=models), shown if exercised else ""))
    for name, checker in checkers.items():
        if checker.user_defined:
            numbers = [fact for fact, value in checker.facts.items() if type(value) is int]
            shown = ", ".join(
                f"{fact_amount(fact, totals[fact])} {fact_name(fact)}"
                for fact in numbers[:_USER_FACTS]
            )
            found.append(Guarantee(f"{name} found no violation", shown or "no numbers reported"))
    return found


def of_all_seeds(results: RunResult) -> RunResult:
    """Return the results of a run with the facts of its search, if it stands for a valid one."""
    search = results.search
    return results.replace(facts=search.facts) if search and search.valid is True else results


def guarantee_table(found: Sequence[Guarantee]) -> list[str]:
    """Return guarantees as lines of text, with their evidence in a column."""
    width = max((len(words) for words, _ in found), default=0)
    return [
        f"{'✓' if evidence else '–'} {words:<{width}}   {evidence or 'not exercised'}"
        for words, evidence in found
    ]


def faults_phrase(results: Iterable[Mapping[str, Any]]) -> str:
    """Return the faults that runs or searches went through: ``3 kills, 1 pause``."""
    totals = _totals([RunResult.of(one) for one in results])
    named = {fact for fact, _, _ in _FAULTS}
    rest = [
        f"{total:,} × {name}"
        for fact, total in sorted(totals.items())
        if fact not in named and (name := _entry(fact, "faults")) and is_fault(name)
    ]
    # What a named nemesis did is among the others, unless it left no event.
    nemeses = [
        f"{total:,} × {name}"
        for fact, total in sorted(totals.items())
        if total and (name := _entry(fact, "named_faults"))
    ]
    return ", ".join([*_counted(totals, _FAULTS), *rest] or nemeses) or "no faults"


def _entry(fact: str, table: str) -> str:
    """Return the entry of `table` that a key of `_totals` names, or ``""``."""
    name, _, entry = fact.partition("/")
    return entry if name == table else ""


def _counted(totals: Counter[str], facts: Sequence[tuple[str, str, str]]) -> list[str]:
    return [counted(totals[fact], one, many) for fact, one, many in facts if totals[fact]]


def _totals(runs: Sequence[RunResult]) -> Counter[str]:
    """Return the sum of each fact; a table counts as its sum, and each entry as ``table/entry``."""
    totals: Counter[str] = Counter()
    for name, value in (fact for run in runs for fact in run.facts.items()):
        entries = value if isinstance(value, Mapping) else {"": value}
        for entry, amount in entries.items():
            if type(amount) is int:
                totals.update({name: amount, f"{name}/{entry}": amount})
    return totals
