"""The list of workloads at the end of a command's help. The catalogue is imported only when help is
printed.
"""

from __future__ import annotations

import click

from reprise.commands.cli.help_page import Command


class WorkloadCommand(Command):
    """A command whose help ends with all workloads."""

    def format_epilog(self, ctx: click.Context, formatter: click.HelpFormatter) -> None:
        from reprise.workloads.catalogue import WORKLOADS

        with formatter.section("Workloads"):
            formatter.write_dl([(name, row.words) for name, row in sorted(WORKLOADS.rows.items())])
        super().format_epilog(ctx, formatter)
