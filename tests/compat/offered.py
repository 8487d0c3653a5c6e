"""List what a release offers beside Python names: ``python tests/compat/offered.py CHECKOUT >
offered.txt``.

One line each for a command's option, a key of a file, a route of ``serve``, a name that can be
chosen, and a module. The imports below have their old names, so that the list can be made of an old
checkout too.
"""

from __future__ import annotations

import pkgutil
import sys
from collections.abc import Iterator
from importlib import import_module
from pathlib import Path

import click

KEYS = {
    "scenario": ("reprise.harness.scenario", "Scenario"),
    "scenario.faults": ("reprise.harness.scenario", "FaultEntry"),
    "system": ("reprise.cluster.systems.described", "Description"),
    "plan": ("harness.campaign.nightly.plan", "_File"),
    "plan.entries": ("harness.campaign.nightly.plan", "Entry"),
}
PACKAGES = ("cluster", "commands", "harness", "nemesis", "reports", "workloads")


def options(name: str, command: click.Command) -> Iterator[str]:
    """Yield a command with each of its options, and those of its subcommands."""
    yield f"command {name}"
    for parameter in command.params:
        if isinstance(parameter, click.Option):
            yield from (
                f"command {name} {one}" for one in parameter.opts + parameter.secondary_opts
            )
    for below, subcommand in getattr(command, "commands", {}).items():
        yield from options(f"{name} {below}", subcommand)


def lines() -> Iterator[str]:
    """Yield all but the modules."""
    for name in import_module("harness.cli.error_handling").COMMANDS:
        yield from options(name, import_module(f"harness.cli.{name}").command)
    for code in import_module("harness.cli.exit_codes").Exit:
        yield f"exit {code.name} {code.value}"
    for file, (module, record) in KEYS.items():
        fields = getattr(import_module(module), record).__struct_encode_fields__
        yield from (f"key {file} {field}" for field in fields)
    for rule in import_module("reprise.reports.site.server").make_app(Path()).url_map.iter_rules():
        yield f"route {rule}"
    chosen = {
        "workload": import_module("reprise.workloads.catalogue").WORKLOADS,
        "nemesis": import_module("reprise.nemesis.catalogue").NEMESES,
        "system": import_module("harness.campaign.systems.catalogue").system_names(),
        "model": import_module("reprise.harness.check.models").JUDGES,
    }
    for kind, names in chosen.items():
        yield from (f"name {kind} {name}" for name in names)


def modules() -> Iterator[str]:
    """Yield a line for each module but those that start a program."""
    for package in PACKAGES:
        found = pkgutil.walk_packages(import_module(package).__path__, f"{package}.")
        names = (one.name for one in found if ".templates." not in one.name)
        yield from (f"module {name}" for name in names if not name.endswith("__main__"))


if __name__ == "__main__":
    sys.path.insert(0, sys.argv[1])
    sys.stdout.writelines(f"{line}\n" for line in (*lines(), *modules()))
