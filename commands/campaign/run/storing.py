"""Write a finished run to its folder in the store, together with the command line that repeats it,
and return the summary that commands print.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence

import msgspec

from reprise.cluster.command_name import stored_command
from reprise.cluster.worlds.hosts.ssh.addresses import SshAccess
from reprise.commands.campaign.project.commits import commit_of_system, own_commit
from reprise.commands.campaign.run.outcome import Finished, store_run
from reprise.harness.own_release import describe_release
from reprise.harness.run_result import Summary
from reprise.harness.scenario import Scenario
from reprise.harness.store import RunFolder


def command_of(
    scenario: Scenario,
    folder: RunFolder,
    reach: SshAccess | None = None,
    *,
    replayable: bool = False,
    is_cut_off: bool = False,
) -> str:
    """Return the command that repeats the run.

    A simulated run is replayed byte for byte, and a `replayable` one several times;
    any other runs its scenario file again, on the same hosts. So does a simulated run that
    `is_cut_off`: its seed makes the same run, and goes on.
    """
    command = ["run", "--scenario", str(folder.scenario)]
    if (scenario.simulated and not is_cut_off) or replayable:
        command = ["replay", str(folder.path)]
    if scenario.world == "ssh" and reach is not None:
        options = {
            "--hosts": ",".join(reach.hosts),
            "--ssh-key": reach.key,
            "--known-hosts": reach.known_hosts,
            "--node-port": str(reach.node_port or ""),
        }
        command += [word for option, value in options.items() if value for word in (option, value)]
    return stored_command(*command)


def store_finished(
    finished: Finished, folder: RunFolder, reach: SshAccess | None = None
) -> Summary:
    """Write the run to `folder`, with the command that repeats it, and return its summary."""
    command = command_of(
        finished.scenario,
        folder,
        reach,
        replayable=finished.replayable,
        is_cut_off=finished.results.is_cut_off,
    )
    results = finished.results.replace(
        command=command, started=folder.start_time, release=describe_release()
    )
    commit = commit_of_system(finished.scenario.system) if results.system else own_commit()
    if commit.id:
        results = results.replace(commit=msgspec.to_builtins(commit))
    store_run(msgspec.structs.replace(finished, results=results), folder)
    summary = Summary.of_run(results, run=str(folder.path), report=str(folder.report))
    if summary.accepted:
        summary = summary.replace(
            accepted=[group | {"run": summary.run} for group in summary.accepted]
        )
    return with_cpu_parts(summary, [finished.cpu_parts])


def with_cpu_parts(summary: Summary, runs: Sequence[Mapping[str, float]]) -> Summary:
    """Return `summary` with where the processor time of these runs went, if they tell."""
    names = dict.fromkeys(name for run in runs for name in run)
    parts = {name: round(sum(run.get(name, 0) for run in runs), 2) for name in names}
    return summary.replace(cpu_parts=parts) if parts else summary
