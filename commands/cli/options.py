"""Options that describe a scenario, shared by `run`, `search` and `explore`, and the
`CommandRequest` made from them.

Add an option here when several commands need it. The catalogues of workloads, faults and bugs are
imported when a request is read, not for ``--help``.
"""

from __future__ import annotations

import os
from collections.abc import Callable, Mapping
from contextlib import suppress
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, Any, Final, TypeVar

import click
import msgspec

from reprise.commands.campaign.run.store_check import check_store
from reprise.commands.campaign.subjects.known_names import COMPATS, WORLDS, known
from reprise.commands.cli.find_run import StoredPath
from reprise.commands.cli.parameter_types import DURATION, KEY_VALUE, LIST, unknown_name
from reprise.harness.errors import UserMistake
from reprise.harness.fault_names import (
    stored_nemeses,
)

if TYPE_CHECKING:
    from reprise.harness.scenario import Known, Scenario


Command = TypeVar("Command", bound=Callable[..., Any])


class CommandRequest(msgspec.Struct, frozen=True, kw_only=True):
    """The options of a command, with every name checked.

    `workload` and `seed` are None and `worlds` is empty where neither an option nor a scenario file
    sets them.
    """

    workload: str | None
    seed: int | None
    worlds: tuple[str, ...]
    store: Path
    json: bool
    quiet: bool
    verbose: bool = False
    file: Any
    """The `Scenario` from ``--scenario``, or None."""
    concurrency: str | None
    """``7`` or ``2n``; the second needs the number of nodes."""
    reach: Any
    """The `SshAccess` from ``--hosts`` and the other options for hosts."""
    changes: dict[str, Any]
    """Fields of `Scenario` that options set."""
    path: Path | None = None
    """Where `file` was read from."""
    accept: Path | None = None
    accept_all: bool = False
    first_seed: int = 0
    """Where the seeds begin if there is no `seed`."""
    subject: Any = None
    """The `Subject` that is tested. Copies of the request keep it, and so its loaded system."""

    def __post_init__(self) -> None:
        from reprise.commands.campaign.subjects.catalogue import subject_of

        subject = self.subject or subject_of(self.scenario("", "", 0).system)
        msgspec.structs.force_setattr(self, "subject", subject)

    def scenario(self, workload: str, world: str, seed: int) -> Scenario:
        """Return the scenario of one run. Options override the file, the file overrides the
        defaults.
        """
        from reprise.harness.scenario import Scenario

        base = self.file or Scenario(workload=workload)
        return msgspec.structs.replace(
            base, **self.changes, workload=workload, world=world, seed=seed
        )


def _named(values: Mapping[str, Any], what: str) -> tuple[str, ...]:
    """Return the workload or nemeses that options or the scenario file name, unchecked."""
    from reprise.harness.toml_reader import NotToml, parse_toml

    given = values[what]
    if given is None and values["scenario"]:
        with suppress(NotToml):  # reported when the scenario is loaded
            given = parse_toml(read_text(values["scenario"])).get(what)
    found = given if isinstance(given, list | tuple) else [given]
    return tuple(name for name in found if isinstance(name, str))


def _scenario_in(path: Path, names: Known, system: str | None) -> Scenario:
    """Read the scenario file `path` for ``--system``, if given. Raise UserMistake with its name."""
    from reprise.commands.campaign.subjects.catalogue import scenario_from_file
    from reprise.harness.scenario import ScenarioError, load_scenario
    from reprise.harness.store import refuse_newer_folder
    from reprise.harness.toml_locations import located

    if path.name == "scenario.toml":  # perhaps that of a stored run
        refuse_newer_folder(path.parent)
    text = read_text(path)
    try:
        return scenario_from_file(load_scenario(text, names), path, system)
    except ScenarioError as error:
        raise UserMistake(located(str(error), path, text)) from None


def request_from(values: Mapping[str, Any]) -> CommandRequest:
    """Return the parsed options as a checked request. Raise UserMistake for an unknown name."""
    from reprise.commands.campaign.project.extensions import register
    from reprise.harness.scenario import Scenario, check_names, parse_concurrency

    folder = values["scenario"].parent if values["scenario"] else None
    register(_named(values, "workload"), _named(values, "nemesis"), folder)
    names = known()
    file = None
    if values["scenario"]:
        file = _scenario_in(values["scenario"], names, values.get("system"))
    workload, seed = values["workload"], values["seed"]
    if workload is not None and file is not None:
        raise UserMistake(
            "give a workload or --scenario, not both: the scenario names its workload"
        )
    if workload is not None and "+" not in workload and workload not in names.workloads:
        if workload.endswith(".toml"):
            raise UserMistake(f"{workload} is no workload; for a scenario file write --scenario")
        raise unknown_name("workload", workload, names.workloads)
    if values["bug"] == "":
        raise unknown_name("bug", "", names.bugs)
    check_store(values["store"])
    for world in values["worlds"]:
        if world not in names.worlds:
            raise unknown_name("world", world, names.worlds)
    if file is not None:
        workload = file.workload
        seed = file.seed if seed is None else seed
    request = CommandRequest(
        workload=workload,
        seed=seed,
        worlds=values["worlds"] or ((file.world,) if file else ()),
        store=values["store"],
        json=values["json"],
        quiet=values["quiet"],
        verbose=values.get("verbose", False),
        file=file,
        path=values["scenario"],
        concurrency=values["concurrency"],
        reach=reach_from(values),
        changes=_changes(values, file or Scenario(workload="")),
        accept=values.get("accept"),
        accept_all=values.get("accept_all", False),
        first_seed=values.get("first_seed") or 0,
    )
    if request.concurrency is not None:
        parse_concurrency(request.concurrency, 1)
    some_workload = workload or min(names.workloads)
    check_names(request.scenario(some_workload, WORLDS[0], 0), names)
    return request


def reach_from(values: Mapping[str, Any]) -> Any:
    """Return how to reach the hosts of the world ssh; the defaults where the command has no such
    options.
    """
    from reprise.cluster.worlds.hosts.ssh.addresses import SshAccess

    return SshAccess(
        hosts=values.get("hosts") or (),
        key=str(values.get("ssh_key") or ""),
        known_hosts=str(values.get("known_hosts") or ""),
        node_port=values.get("node_port") or 0,
    )


def _changes(values: Mapping[str, Any], base: Scenario) -> dict[str, Any]:
    """Return the fields of a scenario that were set by options."""
    plain = ("nodes", "groups", "time_limit_s", "rate", "bug", "compat")
    changes = {name: values[name] for name in plain if values.get(name) is not None}
    if values.get("keep_disks"):
        changes["keep_disks"] = True
    if values.get("no_keep_program"):
        changes["keep_program"] = False
    if values.get("no_zeros"):
        changes["zeros"] = False
    if values.get("system") is not None:
        from reprise.commands.campaign.project.systems import full_name

        changes["system"] = full_name(values["system"])

    if values["nemesis"] is not None:
        from reprise.harness.scenario import PROFILE

        changes["nemesis"] = stored_nemeses(values["nemesis"], known().nemeses)
        # The faults are no longer those that a search drew.
        if base.drawn.kind:
            changes["drawn"] = msgspec.structs.replace(base.drawn, kind="")
        if PROFILE in base.options:
            options = {name: value for name, value in base.options.items() if name != PROFILE}
            changes["options"] = options
            base = msgspec.structs.replace(base, options=options)
    if values["option"]:
        from reprise.commands.campaign.subjects.catalogue import subject_of

        subject = subject_of(changes.get("system", base.system))
        given = subject.with_whole_paths(dict(values["option"]), Path.cwd())
        changes["options"] = {**base.options, **given}
    return changes


def read_text(path: Path) -> str:
    """Return the text of a TOML file that the user named. Raise UserMistake if it cannot
    be read.
    """
    from reprise.harness.toml_reader import read_toml_text

    return read_toml_text(path)


def _with_dask(_context: click.Context, _option: click.Parameter, scheduler: str) -> str:
    """Get dask now. Later a budget is running, and a run without root has no network."""
    if scheduler:
        from reprise.harness.fetching import require

        require("distributed", extra="distributed", purpose="--scheduler")
    return scheduler


scheduler_option: Final = click.option(
    "--scheduler",
    default="",
    callback=_with_dask,
    metavar="ADDRESS",
    help="Run seeds on the workers of this dask scheduler, such as tcp://10.0.0.1:8786; "
    "or 'local' to start one on this machine.",
)
"""The option ``--scheduler`` (docs/search.md)."""

store_option: Final = click.option(
    "--store",
    type=click.Path(file_okay=False, path_type=Path),
    default=Path("store"),
    show_default=True,
    is_eager=True,  # paths of runs may be relative to it
    help="Folder for the results of runs.",
)

system_option: Final = click.option(
    "--system",
    metavar="NAME|FILE",
    help="Test this program instead of the reference cluster, such as redis, "
    "./mydb.py or ./mydb.toml "
    "(see docs/systems.md).",
)

copy_option: Final = click.option(
    "--system",
    metavar="FILE",
    help="Run this copy of the system (default: the original if it can be read, else the copy "
    "that the run has kept).",
)

no_zeros_option: Final = click.option(
    "--no-zeros",
    is_flag=True,
    help="Never fill unsynced data with zeros at a power loss.",
)
bug_option: Final = click.option(
    "--bug", metavar="ID", help="Run the cluster with this seeded bug (see reprise bugs list)."
)

key_value_option: Final = partial(
    click.option, "-o", "option", type=KEY_VALUE, multiple=True, metavar="KEY=VALUE"
)

jobs_option: Final = click.option(
    "--jobs",
    type=click.IntRange(1, 256),
    default=os.cpu_count() or 1,
    metavar="N",
    help="Number of runs at the same time (default: one per core; in real time, more while "
    "processors are idle).",
)

_SCENARIO_OPTIONS: Final = (
    click.option("--nodes", type=click.IntRange(1, 99), metavar="N", help="Number of nodes."),
    click.option(
        "--groups",
        type=click.IntRange(1, 16),
        metavar="N",
        help=(
            "Number of Raft groups of every node of the reference cluster; "
            "each has a part of the keys."
        ),
    ),
    click.option(
        "--time-limit",
        "time_limit_s",
        type=DURATION,
        help="How long clients send operations, such as 90 (seconds) or 10m.",
    ),
    click.option(
        "--rate",
        type=click.FloatRange(0, min_open=True),
        metavar="HZ",
        help="Operations per second of all clients together.",
    ),
    click.option(
        "--concurrency",
        metavar="N|Nn",
        help="Number of clients, such as 10, or of clients per node, such as 2n.",
    ),
    click.option(
        "--nemesis",
        type=LIST,
        metavar="LIST",
        help="Faults to inject, such as kill,partition; or none, all, or survivable (all that "
        "must not lose data).",
    ),
    click.option(
        "--seed",
        type=click.IntRange(0, 2**63 - 1),
        metavar="N",
        help="Run exactly this seed; a search starts with it.",
    ),
    bug_option,
    click.option(
        "--compat",
        type=click.Choice(COMPATS),
        help="Give the reference cluster the rules of bootjp/elastickv, under which it fails.",
    ),
    click.option(
        "--scenario",
        type=StoredPath(exists=True, dir_okay=False, path_type=Path),
        help="Read the scenario from this TOML file; options override it.",
    ),
    store_option,
    click.option(
        "--keep-disks", is_flag=True, help="Keep the disks of real nodes also if the run passes."
    ),
    click.option(
        "--no-keep-program",
        is_flag=True,
        help="Do not copy the files of your project into a run that did not pass.",
    ),
    no_zeros_option,
    key_value_option(help="Set an option of the workload or the system; repeatable."),
)

_FILE: Final = click.Path(exists=True, dir_okay=False, path_type=Path)

_HOST_OPTIONS: Final = (
    click.option(
        "--hosts",
        type=LIST,
        metavar="LIST",
        envvar="REPRISE_HOSTS",
        help="Hosts for the world ssh, one per node: user@host:port. [env: REPRISE_HOSTS]",
    ),
    click.option(
        "--ssh-key",
        type=_FILE,
        envvar="REPRISE_SSH_KEY",
        help="Private key for login (default: the SSH agent and ~/.ssh). [env: REPRISE_SSH_KEY]",
    ),
    click.option(
        "--known-hosts",
        type=_FILE,
        envvar="REPRISE_KNOWN_HOSTS",
        help="File of trusted host keys (default: ~/.ssh/known_hosts). [env: REPRISE_KNOWN_HOSTS]",
    ),
    click.option(
        "--node-port",
        type=click.IntRange(1, 65535),
        envvar="REPRISE_NODE_PORT",
        metavar="PORT",
        help="Port of the nodes on their hosts (default: any free port). [env: REPRISE_NODE_PORT]",
    ),
)

_OUTPUT_OPTIONS: Final = (
    click.option(
        "--json",
        is_flag=True,
        help="Print the results as JSON on the last line of standard output.",
    ),
    click.option("--quiet", is_flag=True, help="Print no progress."),
)

_ACCEPT_OPTIONS: Final = (
    click.option(
        "--accept",
        type=click.Path(dir_okay=False, path_type=Path),
        metavar="FILE",
        help="The causes in this file are listed, but do not fail (see docs/search.md).",
    ),
    click.option(
        "--accept-all", is_flag=True, help="With --accept: add every cause that shows to its file."
    ),
)

verbose_option = click.option("--verbose", is_flag=True, help="Print all counters too.")


def scenario_options(command: Command) -> Command:
    """Add the options that describe a scenario."""
    return _with_options(command, _SCENARIO_OPTIONS)


def accept_options(command: Command) -> Command:
    """Add ``--accept`` and ``--accept-all``."""
    return _with_options(command, _ACCEPT_OPTIONS)


def host_options(command: Command) -> Command:
    """Add the options that say how to reach the hosts of the world ssh."""
    return _with_options(command, _HOST_OPTIONS)


def output_options(command: Command) -> Command:
    """Add ``--json`` and ``--quiet``."""
    return _with_options(command, _OUTPUT_OPTIONS)


def _with_options(command: Command, options: tuple[Callable[[Command], Command], ...]) -> Command:
    for option in reversed(options):
        command = option(command)
    return command
