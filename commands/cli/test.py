"""``reprise test``: run the project's own tests, including style, types and import rules."""

from __future__ import annotations

import importlib.util
import os
import sys
from pathlib import Path

import click

from reprise.cluster.python_path import hidden_python_path
from reprise.commands.cli.help_page import Command
from reprise.commands.cli.leftover_processes import run_to_end
from reprise.harness.errors import UserMistake

_ROOT = Path(__file__).resolve().parents[2]


@click.command(
    name="test",
    context_settings={"ignore_unknown_options": True},
    cls=Command,
    may_be_silent=True,
    example="test --quick",
)
@click.option("--quick", is_flag=True, help="Skip tests that are slow or start real processes.")
@click.option("--long", is_flag=True, help="Run the long tier in place of the gate.")
@click.option(
    "--part", "parts", multiple=True, metavar="NAME", help="With --long: run only this part."
)
@click.option(
    "--since",
    metavar="COMMIT",
    help="With --long: run only the parts that the changes since this commit touch.",
)
@click.argument("pytest_arguments", nargs=-1, type=click.UNPROCESSED)
def command(
    *,
    quick: bool,
    long: bool,
    parts: tuple[str, ...],
    since: str | None,
    pytest_arguments: tuple[str, ...],
) -> int:
    """Run the project's own tests. Further arguments are passed to pytest.

    Without options this runs the gate, which every change must pass.
    With REPRISE_REQUIRE=all, a skipped test fails.
    """
    if quick and long:
        raise UserMistake("the long tier has no quick tests; give either --quick or --long")
    if not (_ROOT / "tests").is_dir():
        raise UserMistake("the tests are in the source checkout, not in the installed package")
    if importlib.util.find_spec("pytest") is None:
        raise UserMistake("pytest is missing; ./reprise test installs it")
    selection = ["-m", "not slow and not real"] if quick else []
    tier = ["--long"] if long else []
    tier += [f"--part={part}" for part in parts]
    tier += [f"--since={since}"] if since else []
    # One more worker uses the time in which real nodes wait. A further one would starve them.
    count = (os.cpu_count() or 1) + (0 if quick else 1)
    workers = [] if {"-n", "--pdb", "-s"} & set(pytest_arguments) else ["-n", str(count)]
    pytest = [sys.executable, "-m", "pytest", *workers, *tier, *selection, *pytest_arguments]
    with hidden_python_path():
        return run_to_end(pytest, _ROOT)
