"""``reprise doctor``: print what can be tested on this machine, and what the rest needs."""

from __future__ import annotations

import json as json_text
from collections.abc import Mapping

import click

from reprise.commands.campaign.doctor.examination import (
    FOR_OWN_TESTS,
    MAIN_JOB,
    PARTS,
    WAYS_IN,
    examine_machine,
)
from reprise.commands.cli.exit_codes import Exit
from reprise.commands.cli.help_page import Command

DoctorRows = dict[str, dict[str, str]]


def examine() -> DoctorRows:
    """Return the result of every probe: name -> ``state`` (works, missing), ``detail``,
    ``install``.
    """
    return {
        name: {
            "state": "works" if outcome.works else "missing",
            "detail": outcome.detail,
            "install": outcome.remedy,
        }
        for name, outcome in examine_machine().items()
    }


@click.command(name="doctor", cls=Command, example="doctor")
@click.option("--tests", is_flag=True, help="Also show what only Reprise's own tests need.")
@click.option("--json", is_flag=True, help="Print all findings as one line of JSON.")
def command(tests: bool, json: bool) -> int:
    """Try what can be tested on this machine, and say what the rest needs.

    Each way in gets a short real run. The exit code is 254 if the main job does not work.
    """
    rows = examine()
    if json:
        click.echo(json_text.dumps(rows))
    else:
        _print_table(rows, WAYS_IN, "does not work")
        click.echo()
        parts = (*PARTS, *FOR_OWN_TESTS) if tests else PARTS
        _print_table(rows, {name: name for name in parts}, "missing")
    return Exit.VALID if rows[MAIN_JOB]["state"] == "works" else Exit.MISTAKE


def _print_table(rows: DoctorRows, titles: Mapping[str, str], failed: str) -> None:
    """Print the rows that have `titles`; `failed` is the word for one that does not work."""
    width = max(map(len, titles.values()))
    for name, title in titles.items():
        row = rows[name]
        if row["state"] == "works":
            click.echo(f"{title:<{width}}  works  {row['detail']}")
            continue
        click.echo(f"{title:<{width}}  {failed}\n    {row['detail']}")
        if row["install"]:
            click.echo(f"    try: {row['install']}")
