"""``reprise new``: write files to start from. They work as they are (`commands.templates`)."""

from __future__ import annotations

import os
import re
import shutil
import textwrap
from contextlib import suppress
from pathlib import Path

import click

from reprise.cluster.command_name import CALLED
from reprise.cluster.python_path import ROOT
from reprise.commands.cli.help_page import CommandGroup
from reprise.harness.errors import UserMistake
from reprise.harness.manual import with_installed_pages

TEMPLATES = Path(__file__).parents[1] / "templates"
EXAMPLES = ROOT / "examples"
_SYSTEM = re.compile(r"^(class \w+\((reprise\.)?System\)|\[system\]|x-reprise:)", re.MULTILINE)
_ENTRY_TO_TRY = """[[entries]]
name = "the reference cluster, until you have a system"
search = "registry"
budget = "1m"
"""


@click.group(name="new", cls=CommandGroup, example="new system mydb")
def command() -> None:
    """Write a working file to start from."""


@command.command(example="new system mydb")
@click.argument("name")
def system(name: str) -> None:
    """Write a system of your own.

    NAME.py starts and calls your database. NAME_server.py is a small database to try it with.
    """
    _write(name, {"system.py": "{}.py", "server.py": "{}_server.py"})
    # The files get committed, so only the output says where the manual lies on this machine.
    click.echo(with_installed_pages("for the manual, see docs/systems.md"))
    click.echo(f"try: {CALLED} run register --system ./{name}.py")


@command.command(example="new workload orders")
@click.argument("name")
def workload(name: str) -> None:
    """Write a workload of your own.

    NAME.py has its operations and their checker.
    """
    _write(name, {"workload.py": "{}.py"})
    click.echo(with_installed_pages("for the manual, see docs/workloads.md"))
    click.echo(f"try: {CALLED} run ./{name}.py --system ./mydb.py")


@command.command(example="new scenario crash")
@click.argument("name")
def scenario(name: str) -> None:
    """Write NAME.toml, a scenario: workload, system and faults of a run."""
    _write(name, {"scenario.toml": "{}.toml"})
    click.echo(f"try: {CALLED} run --scenario {name}.toml")


@command.command(example="new plan night")
@click.argument("name")
def plan(name: str) -> None:
    """Write NAME.toml, a plan of searches and runs for a night."""
    _write(name, {"plan.toml": "{}.toml"})
    file = Path(f"{name}.toml")
    head, marker, keys = file.read_text(encoding="utf-8").partition("[[entries]]")
    if system := _system_here():
        entries = marker + keys.replace("./mydb.py", f"./{system}")
    else:
        entries = f"{textwrap.indent(marker + keys, '# ')}\n{_ENTRY_TO_TRY}"
        click.echo("there is no system here yet, so the entry for your program is a comment")
    file.write_text(head + entries, encoding="utf-8")
    click.echo(f"try: {CALLED} nightly {name}.toml")


def _system_here() -> str:
    """Return the name of the first file in the current folder that describes a system, if any."""
    for file in sorted(Path().iterdir()):
        if re.fullmatch(r"[\w.-]+\.(py|toml|ya?ml)", file.name):
            with suppress(OSError):
                if _SYSTEM.search(file.read_text(encoding="utf-8", errors="replace")):
                    return file.name
    return ""


@command.command(example="new examples")
def examples() -> None:
    """Write the folder examples, with the files that the documentation uses."""
    if os.path.lexists("examples"):
        raise UserMistake("examples exists already")
    built = shutil.ignore_patterns("__pycache__", "target")
    shutil.copytree(EXAMPLES, "examples", ignore=built)
    click.echo("wrote examples")


def _write(name: str, files: dict[str, str]) -> None:
    """Write each template to its file, unless one of the files exists."""
    if re.fullmatch(r"[A-Za-z][A-Za-z0-9_]*", name) is None:
        raise UserMistake(f"the name {name!r} cannot name a class; use letters, digits and _")
    targets = {TEMPLATES / template: Path(path.format(name)) for template, path in files.items()}
    for path in targets.values():
        if os.path.lexists(path):
            raise UserMistake(f"{path} exists already")
    type_name = "".join(word[:1].upper() + word[1:] for word in name.split("_"))
    for template, path in targets.items():
        text = template.read_text(encoding="utf-8")
        text = text.replace("NewName", type_name).replace("new_name", name)
        path.write_text(text.replace("new-name", name), encoding="utf-8")
        click.echo(f"wrote {path}")
