"""``reprise lint``: check how the client of a system reports lost replies, and its Raft events."""

from __future__ import annotations

import time
from pathlib import Path
from typing import TYPE_CHECKING, Any

import click
import msgspec

from reprise.commands.campaign.run.world_errors import world_errors
from reprise.commands.cli.client_watch import watch_client
from reprise.commands.cli.exit_codes import exit_for
from reprise.commands.cli.headline import headline
from reprise.commands.cli.help_page import Command
from reprise.commands.cli.options import key_value_option, output_options
from reprise.commands.cli.progress import progress

if TYPE_CHECKING:
    from reprise.commands.campaign.systems.event_verdicts import EventLint
    from reprise.commands.campaign.systems.lint_verdicts import MethodLint
    from reprise.workloads.promise.definition import Definition


@click.command(name="lint", cls=Command, example="lint --system ./mydb.py")
@click.option(
    "--system",
    required=True,
    metavar="NAME|FILE",
    help="The system with the client, such as redis or ./mydb.py.",
)
@key_value_option(help="Set an option of the system; repeatable.")
@output_options
def command(system: str, option: tuple[tuple[str, Any], ...], json: bool, quiet: bool) -> int:
    """Check the client of a system: does it treat an unknown outcome as unknown?

    This drops replies of the database on purpose. The client must then neither report a failure
    nor send the request again: both make the history wrong.

    If the nodes print Raft events, this also says which are malformed or missing.
    """
    from reprise.commands.campaign.project.systems import (
        is_python_file,
        load_system,
        name_of,
        with_options,
    )
    from reprise.commands.campaign.run.evidence import temporary_run
    from reprise.commands.campaign.run.isolation import ensure_isolation
    from reprise.commands.campaign.systems.promise_lint import named_promises
    from reprise.commands.cli.output import print_result

    kind = load_system(
        system, "the client of the reference cluster has tests of its own; name another system"
    )
    under_test = with_options(kind, dict(option))
    promises = named_promises(kind, system)
    ensure_isolation()
    if is_python_file(system):
        watch_client(system)
    events: list[EventLint] = []
    name, started_s = name_of(kind), time.monotonic()
    with (
        temporary_run("reprise-lint-") as folder,
        progress(f"losing replies of {name}", 0, quiet=quiet),
    ):
        found, unchecked, failure = _lint(under_test, folder.path, promises, events)
    is_malformed = any(verdict.problems for verdict in events)
    valid = False if is_malformed else _verdict(found)
    lost, took_s = sum(method.lost for method in found), time.monotonic() - started_s
    checked = "client and events" if is_malformed or any(each.seen for each in events) else "client"
    lines = [headline(valid, f"{checked} of {name}", f"{lost} lost replies", f"{took_s:.0f} s")]
    lines += [f"    {failure}"] if failure else _lines(found, unchecked)
    lines += [line for verdict in events for line in _event_lines(verdict)]
    methods = {
        method.method: {
            "valid": _verdict([method]),
            "lost_replies": method.lost,
            "problem": method.problem,
            "failure": method.failure,
        }
        for method in found
    }
    results = {"valid": valid, "system": name, "methods": methods, "unchecked": unchecked}
    if events:
        results["events"] = msgspec.to_builtins(events[0])
    print_result("\n".join(lines), {**results, "failure": failure}, json=json, quiet=quiet)
    return exit_for(valid)


def _verdict(found: list[MethodLint]) -> Any:
    """Return False for a problem, and ``unknown`` if a method fails without any fault or no effect
    was ever left without a reply.
    """
    if any(method.problem for method in found):
        return False
    worked = not any(method.failure for method in found)
    return True if worked and any(method.confirmed for method in found) else "unknown"


def _lines(found: list[MethodLint], unchecked: list[str]) -> list[str]:
    width = max([len(method.method) for method in found], default=0)
    lines = []
    for method in found:
        outcome = method.problem or "a lost reply leaves its outcome unknown"
        if not method.problem and not method.confirmed:
            reason = method.failure or "it had no effect whose reply could be lost"
            outcome = f"not checked: {reason}"
        lines.append(f"  {'!' if method.problem else ' '} {method.method:{width}}  {outcome}")
    if unchecked:
        lines.append(
            f"    not checked: {', '.join(unchecked)} (the client cannot read back what they do)"
        )
    if not found:
        lines.append("    the client has no method that changes something and can be read back")
    return lines


def _event_lines(events: EventLint) -> list[str]:
    if not (events.seen or events.problems):
        why = events.advice[0] if events.advice else "with them, Raft's own rules are checked"
        return [f"    no Raft events: {why} (docs/raft-events.md)"]
    seen = ", ".join(f"{count:,} {kind}" for kind, count in events.seen.items())
    lines = [f"    Raft events (docs/raft-events.md): {seen or 'none that can be read'}"]
    for problem in events.problems:
        times = f" ({problem.lines:,} lines)" if problem.lines > 1 else ""
        lines.append(f"  ! {problem.what}{times}")
        lines += [f"      {problem.line}"] if problem.line else []
    return [*lines, *(f"    {advice}" for advice in events.advice)]


def _lint(
    system: Any, folder: Path, promises: list[Definition], events: list[EventLint]
) -> tuple[list[MethodLint], list[str], str]:
    """Start the system and check its client. The verdict on its events is added to `events`.

    Return the verdicts, the names of other methods, and why there is no client, if so.
    """
    from reprise.commands.campaign.systems.client_lint import ClientFails, lint_system

    try:
        with world_errors():
            return *lint_system(system, folder, promises, events.append), ""
    except ClientFails as failure:
        return [], [], str(failure)
