"""``reprise explore --system``: kill a node of a database at every write, fsync and rename, alone
or in a running cluster.
"""

from __future__ import annotations

import math
import shutil
from collections.abc import Callable, Mapping
from pathlib import Path
from typing import Any, get_args

import msgspec

from reprise.cluster.command_name import CALLED
from reprise.cluster.systems.client_methods import methods_of
from reprise.cluster.systems.compose.deployment import containers_of
from reprise.cluster.systems.services import services_of
from reprise.cluster.systems.system import System
from reprise.cluster.worlds.disks.mounted.power_disk import NameRule
from reprise.cluster.worlds.world import DiskCrash, DiskOperation
from reprise.commands.campaign.explore.operation_crashes import (
    Bounds,
    CrashFinding,
    OperationCrashes,
    explore_system,
)
from reprise.commands.campaign.explore.single_node import WRITES
from reprise.commands.campaign.project.systems import load_system, name_of, with_options
from reprise.commands.campaign.run.evidence import keeping_evidence
from reprise.commands.campaign.run.isolation import ensure_isolation
from reprise.commands.campaign.run.progress import ProgressReporter
from reprise.commands.campaign.run.store_check import check_store
from reprise.commands.campaign.run.timestamps import start_time_now
from reprise.commands.campaign.run.world_errors import world_errors
from reprise.commands.campaign.search.many_seeds import search
from reprise.commands.campaign.search.runner import AttemptRunner
from reprise.commands.campaign.search.sources.file_crashes import FileCrashes
from reprise.commands.campaign.subjects.catalogue import subject_of
from reprise.commands.campaign.systems.known_client import client_class
from reprise.commands.campaign.systems.options import NAME_RULE
from reprise.commands.cli.crash_causes import cause_lines
from reprise.commands.cli.exit_codes import exit_for
from reprise.commands.cli.fitting import Block, Need, Verbatim, fitted
from reprise.commands.cli.headline import headline
from reprise.commands.cli.output import print_result
from reprise.commands.cli.progress import progress, ticking
from reprise.harness.errors import RunFailed, UserMistake
from reprise.harness.records.crash_causes import Exploration
from reprise.harness.scenario import Scenario
from reprise.harness.store import RunFolder, Store, folder_name, open_run
from reprise.harness.version import FORMAT
from reprise.reports.crash_page import render_crash_page, tried_phrase
from reprise.reports.loading import write_report
from reprise.reports.wording import counted

CLUSTER_BUDGET_S = 300.0
_SHOWN, _CAUSES_SHOWN = 12, 5
_OTHER_EXPLORERS = "the reference cluster has explore images and explore crashes"


def explore_one_system(
    name: str,
    options: Mapping[str, Any],
    *,
    load: bool,
    power: bool,
    zeros: bool,
    at: str | None,
    crashes_max: int | None,
    budget_s: float | None,
    store: Path,
    json: bool,
    quiet: bool,
) -> int:
    """Explore one node of the system `name` and print what was found; return the exit code."""
    kind = _explorable(name)
    own = dict(options)
    rule: Any = "ext4" if NAME_RULE in kind.options else own.pop(NAME_RULE, "ext4")
    if rule not in get_args(NameRule):
        raise UserMistake(f"option {NAME_RULE}: allowed: {', '.join(get_args(NameRule))}")
    system = with_options(kind, own)
    only = None if at is None else _crash(at, power=power)
    check_store(store)
    ensure_isolation()
    folder = store.absolute() / folder_name(f"explore-{name_of(kind)}") / start_time_now()
    bounds = Bounds(power=power, only=only, crashes_max=crashes_max, budget_s=budget_s or math.inf)
    run = RunFolder(folder)
    try:
        with keeping_evidence(run), world_errors(), progress("crashing", 0, quiet=quiet) as bar:
            found = explore_system(
                system,
                folder,
                bounds,
                load=load,
                name_rule=rule,
                zeros=zeros,
                progress=_counting(bar),
            )
    except BaseException:
        if not (run.is_evidence or any(folder.glob("findings/*/data"))):
            Store(store).remove(run)
        raise
    page = _page_of(found, name_of(kind), rule)
    (folder / "report.html").write_text(render_crash_page(page), encoding="utf-8")
    phase = f"{WRITES} writes and a restart" if load else "its first start"
    merged = "; operations that leave the same disk count once"
    blocks = _describe(found, name_of(kind), phase, power=power, of_operations=merged)
    blocks += [Block(Need.DETAIL, [f"  unknown: {reason}"]) for reason in found.unknown]
    blocks.append(Block(Need.CONTEXT, [f"  tried:     {tried_phrase(page)}"] if power else []))
    if found.findings:
        first = found.findings[0]
        lines = [
            Verbatim(f"  logs and disks: {Path(first.folder).parent}"),
            f"  to repeat one, add: --at {first.crash.operation}:{first.crash.number}",
            Verbatim(f"  report:    {folder / 'report.html'}"),
        ]
        blocks.append(Block(Need.ALWAYS, lines))
    result = _print(found, name_of(kind), blocks, json=json, quiet=quiet)
    shutil.rmtree(folder / "nodes")
    (folder / "hosts").unlink()
    stored = msgspec.json.encode({**result, "format": FORMAT})
    (folder / "results.json").write_bytes(msgspec.json.format(stored) + b"\n")
    return exit_for(found.valid)


def _page_of(found: OperationCrashes, name: str, rule: str) -> Exploration:
    return Exploration(
        valid=found.valid,
        name=name,
        operations=sum(found.operations.values()),
        states=found.crashes,
        tried=found.tried,
        failures=sum(cause.failures for cause in found.causes),
        causes=found.causes,
        unknown=found.unknown,
        left_out=[f"{found.left_out:,} more states"] if found.left_out else [],
        disk_rule=rule,
        zeros=found.zeros,
    )


def explore_running_cluster(
    name: str,
    options: Mapping[str, Any],
    *,
    restart: bool,
    power: bool,
    zeros: bool,
    at: str | None,
    crashes_max: int | None,
    budget_s: float | None,
    store: Path,
    json: bool,
    quiet: bool,
) -> int:
    """Explore a running cluster of the system `name`, see `FileCrashes`."""
    kind = explorable_cluster(name, at)
    system = name_of(kind)
    scenario = Scenario(
        workload=_workload_for(kind),
        name=folder_name(f"explore-{system}"),
        system=name,
        world="local",
        zeros=zeros,
        options=dict(options),
        **subject_of(name).usual_size("local"),
    )
    subject_of(name).check(scenario)
    check_store(store)
    ensure_isolation()
    budget_s = budget_s or CLUSTER_BUDGET_S
    crashes = FileCrashes(scenario, budget_s, restart=restart, power=power, most=crashes_max)
    runner = AttemptRunner(Store(store), start_time_now())
    with progress("crashing", 0, quiet=quiet, unit="run") as bar, ticking(bar, budget_s) as count:
        searched = search(
            crashes.scenario,
            seeds=None,
            budget_s=budget_s,
            jobs=0,
            stop_at_first=False,
            progress=lambda done, failed: count(done, counted(failed, "finding") if failed else ""),
            keep=runner.store_again,
            runner=runner,
            only=crashes,
        )
    if searched.not_started and searched.valid is not False:
        raise RunFailed(searched.not_started.what)
    found = crashes.result(searched)
    if searched.valid_example:
        runner.remove(searched.valid_example[0].run)
    for finding in found.findings:
        write_report(open_run(Path(finding.folder)))
    phase = f"a node that {'starts again' if restart else 'serves'} in a running cluster"
    blocks = _describe(found, system, phase, power=power)
    blocks += [Block(Need.DETAIL, [f"  unknown: {reason}"]) for reason in found.unknown[:_SHOWN]]
    if found.findings:
        folder = found.findings[0].folder
        lines = [f"  reproduce: {CALLED} replay {folder}", f"  report:    {folder}/report.html"]
        blocks.append(Block(Need.ALWAYS, [*map(Verbatim, lines)]))
    _print(found, system, blocks, json=json, quiet=quiet)
    return exit_for(found.valid, interrupted=searched.interrupted)


def explorable_cluster(name: str, at: str | None, *, with_containers: bool = False) -> type[System]:
    """Return the class of the system `name`. Raises UserMistake if it or ``--at`` does not fit."""
    if at is not None:
        raise UserMistake(
            "--at is for a single node; a run of a cluster is repeated by reprise replay RUN"
        )
    kind = _explorable(name, with_containers=with_containers)
    if kind.nodes == 1:
        raise UserMistake(f"{name_of(kind)} is no cluster: use --phase load")
    return kind


def _explorable(name: str, *, with_containers: bool = False) -> type[System]:
    kind = load_system(name, _OTHER_EXPLORERS)
    if services_of(kind) or (containers_of(kind) and not with_containers):
        raise UserMistake(
            f"{name_of(kind)} has services, which explore does not start; "
            "search crashes their nodes at writes and syncs too"
        )
    return kind


def _workload_for(kind: type[System]) -> str:
    """Return the workload that finds lost data with the clients of `kind`."""
    protocol = getattr(kind, "stated_protocol", None)
    methods = methods_of(client_class(protocol.shipped if protocol else kind))
    return "queue" if "enqueue" in methods and "add" not in methods else "set"


def _print(
    found: OperationCrashes, system: str, blocks: list[Block], *, json: bool, quiet: bool
) -> dict[str, Any]:
    """Print `blocks`, the result as JSON, or both; return the result."""
    result = {"valid": found.valid, "system": system, **msgspec.to_builtins(found)}
    lines = [line for block in blocks for line in block.lines]
    if found.valid is False:
        lines = fitted(blocks, more=", or give --json")
    print_result("\n".join(lines), result, json=json, quiet=quiet)
    return result


def _crash(at: str, *, power: bool) -> DiskCrash:
    """Return the crash before the operation `at`, such as ``fsync:3``. Raises UserMistake."""
    kind, _, number = at.partition(":")
    kinds = get_args(DiskOperation)
    if kind not in kinds or not number.isdecimal() or int(number) == 0:
        raise UserMistake(f"--at {at}: write one of {', '.join(kinds)} and its number: fsync:3")
    return msgspec.convert({"operation": kind, "number": int(number), "power": power}, DiskCrash)


def _counting(bar: ProgressReporter) -> Callable[[int, int, int], None]:
    """Return the function that shows the crashes done, all crashes and the findings."""
    return lambda done, of, wrong: bar.at(
        done, f"of {of} crashes" + (f", {counted(wrong, 'finding')}" if wrong else "")
    )


def _describe(
    found: OperationCrashes, name: str, phase: str, *, power: bool, of_operations: str = ""
) -> list[Block]:
    """Return the summary: the verdict, what was covered, and the findings."""
    operations = ", ".join(counted(count, kind) for kind, count in found.operations.items())
    wrong = "no findings" if found.struck else "so nothing was tested"
    if found.struck and found.no_rename_in_s:
        wrong = "no findings, but no crash fell into a snapshot"
    if found.findings:
        failing = sum(cause.failures for cause in found.causes) or len(found.findings)
        wrong = f"{failing} of them with findings"
    how = "power lost" if power else "killed"
    verdict = headline(found.valid, name, f"{how} at {found.struck} points of {phase}", wrong)
    lines = [f"  without crashes: {operations}{of_operations}"]
    if found.no_rename_in_s:
        lines.append(
            f"  never: no file was renamed in {found.no_rename_in_s:g} s of load; "
            "make snapshots frequent with -o"
        )
    if found.struck < found.crashes:
        missed = counted(found.crashes - found.struck, "operation")
        lines.append(f"  not reached again: {missed}")
    if found.left_out:
        lines.append(f"  left out: {found.left_out} more; --crashes and --budget set the limits")
    return [Block(Need.ALWAYS, [verdict]), Block(Need.CONTEXT, lines), *_finding_blocks(found)]


def _finding_line(finding: CrashFinding) -> str:
    crash = finding.crash
    return f"  ! before {crash.operation} {crash.number} ({finding.path}): {finding.what}"


def _finding_blocks(found: OperationCrashes) -> list[Block]:
    """Return the first causes, or the first findings of a phase that names no causes."""
    descriptions = [
        [*cause_lines(cause, ""), Verbatim(f"    image:     {cause.image}")]
        for cause in found.causes
    ] or [[_finding_line(finding)] for finding in found.findings]
    most = _CAUSES_SHOWN if found.causes else _SHOWN
    blocks = [
        Block(Need.EVIDENCE if number else Need.ALWAYS, lines)
        for number, lines in enumerate(descriptions[:most])
    ]
    if more := len(descriptions[most:]):
        where = " in the report" if found.causes else ""
        blocks.append(Block(Need.ALWAYS, [f"  ! and {more} more{where}"]))
    return blocks
