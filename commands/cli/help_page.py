"""The classes of all commands. Their help opens with an example, and has common options first."""

from __future__ import annotations

from contextlib import nullcontext
from typing import Any

import click

from reprise.commands.campaign.run.sign_of_life import reporting_activity
from reprise.harness.errors import UserMistake
from reprise.harness.manual import with_installed_pages


class Command(click.Command):
    """A command whose `example` has the words after ``reprise``.

    `common` are the options that most users need, separated by spaces; by default all. `sibling` is
    a command that users confuse with this one, and what it is for. One that `may_be_silent` waits
    for its user, or lets another program print.
    """

    def __init__(
        self,
        *arguments: Any,
        example: str = "",
        common: str = "",
        sibling: tuple[str, str] | None = None,
        may_be_silent: bool = False,
        **settings: Any,
    ) -> None:
        super().__init__(*arguments, **settings)
        self.example = example
        self.common = common.split()
        self.sibling = sibling
        self.may_be_silent = may_be_silent

    def invoke(self, ctx: click.Context) -> Any:
        is_debugged = ctx.params.get("debugged") is not None
        is_silent = self.may_be_silent or ctx.params.get("quiet") or is_debugged
        with nullcontext() if is_silent or isinstance(self, click.Group) else reporting_activity():
            return super().invoke(ctx)

    def get_help(self, ctx: click.Context) -> str:
        return with_installed_pages(super().get_help(ctx))

    def format_help_text(self, ctx: click.Context, formatter: click.HelpFormatter) -> None:
        if self.example:
            formatter.write(f"Example: reprise {self.example}\n")
        super().format_help_text(ctx, formatter)
        if self.sibling:
            name, purpose = self.sibling
            formatter.write_paragraph()
            with formatter.indentation():
                formatter.write_text(f"Use reprise {name} {purpose}.")

    def format_options(self, ctx: click.Context, formatter: click.HelpFormatter) -> None:
        rows = {
            option: row
            for option in self.get_params(ctx)
            if isinstance(option, click.Option) and (row := option.get_help_record(ctx))
        }
        if self.common:
            by_name = {name: option for option in rows for name in option.opts}
            with formatter.section("Common options"):
                formatter.write_dl([rows.pop(by_name[name]) for name in self.common])
        with formatter.section("Other options" if self.common else "Options"):
            formatter.write_dl([*rows.values()])

    def parse_args(self, ctx: click.Context, args: list[str]) -> list[str]:
        try:
            return super().parse_args(ctx, args)
        except click.NoSuchOption as error:
            self._refuse_option_of_sibling(ctx.find_root(), error.option_name)
            raise

    def _refuse_option_of_sibling(self, root: click.Context, option: str) -> None:
        if self.sibling is None or not isinstance(root.command, click.Group):
            return
        name, purpose = self.sibling
        other = root.command.get_command(root, name)
        if other and any(option in parameter.opts for parameter in other.params):
            raise UserMistake(
                f"{option} is an option of {name}, not of {self.name}; use reprise {name} {purpose}"
            )


class CommandGroup(Command, click.Group):
    """A command with subcommands."""

    command_class = Command

    def format_options(self, ctx: click.Context, formatter: click.HelpFormatter) -> None:
        super().format_options(ctx, formatter)
        self.format_commands(ctx, formatter)
