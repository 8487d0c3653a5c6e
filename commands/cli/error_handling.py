"""The table of commands, and how an exception becomes one line on standard error and an exit code.

`UserMistake` and click's usage errors exit with 254. Everything else is a defect: it exits with
255, and the line names the file that holds the traceback. A command module is imported when its
command runs.
"""

from __future__ import annotations

import errno
import importlib
import os
import sys
import tempfile
import traceback
from collections.abc import Callable
from typing import Any, Final

import click

from reprise.cluster.command_name import IN_CONTROL_CONTAINER
from reprise.cluster.python_path import IN_CHECKOUT
from reprise.commands.cli.exit_codes import MEANINGS, Exit
from reprise.commands.cli.help_page import CommandGroup
from reprise.commands.cli.parameter_types import unknown_name
from reprise.commands.cli.terminal import guarded_streams
from reprise.harness.errors import RunFailed, UserMistake
from reprise.harness.history.shown import short_lines
from reprise.harness.manual import with_installed_pages

COMMANDS: Final[dict[str, str]] = {
    "run": "Run a workload while faults are injected, and check the history.",
    "search": "Run many seeds to find one that fails.",
    "explore": "Check every state in which a crash can leave the files of a program or server.",
    "replay": "Repeat a recorded run and compare it byte for byte.",
    "shrink": "Reduce a failing run to the smallest one that still fails.",
    "bisect": "Find the commit that brought the failure of a run.",
    "check": "Check a history recorded by this or another tool.",
    "bugs": "List the seeded bugs, or measure how many of them are found.",
    "convert": "Convert a history to the format of another tool.",
    "nightly": "Run a plan of searches and runs, each with a time budget.",
    "guard": "Test a change against the bugs of the nightly runs, and against its base.",
    "accept": "Let a bug of the nightly runs no longer fail them.",
    "lint": "Check that the client of a system treats unknown outcomes as unknown.",
    "new": "Write a file to start from: a system, workload, scenario or plan.",
    "report": "Render the HTML report of a run, or the index of a store.",
    "serve": "Browse the runs of a store in a web browser on this machine.",
    "export": "Write operations, faults and events of a run as Parquet or CSV.",
    "inspect": "Show what a stopped node has on its disk, without changing it.",
    "keys": "Administer the data keys of a running reference cluster.",
    "repair": "Make a stopped node of the reference cluster start again.",
    "image": "Build the Docker image for nodes.",
    "control": "Run another command in a privileged container, for which you need only Docker.",
    "doctor": "Try what can be tested on this machine, and say what the rest needs.",
    "fetch": "Install in advance what other commands would fetch when they need it.",
    "test": "Run the project's own tests.",
}
"""Command -> summary. The module `commands.cli.<name>` defines it as `command`."""

_MAIN: Final = ("doctor", "new", "run", "search", "replay", "shrink")
"""The commands that everybody needs, in the order of their first use."""

_OF_A_CHECKOUT: Final = frozenset({"fetch", "test"})
"""An installed package does not list these: it has no tests, and pip installs its libraries."""

_OF_REFERENCE_CLUSTER: Final = frozenset({"bugs", "image", "inspect", "keys", "repair"})
"""The commands whose modules are in `commands.cli.reference` instead."""

_DISK_FULL: Final = frozenset({errno.EDQUOT, errno.ENOSPC})
_NOT_PERMITTED: Final = frozenset({errno.EACCES, errno.EROFS})


def load_command(name: str) -> click.Command:
    """Import the command `name`, which is one of `COMMANDS`."""
    module = f"reference.{name}" if name in _OF_REFERENCE_CLUSTER else name
    command: click.Command = importlib.import_module(f"reprise.commands.cli.{module}").command
    return command


class _Commands(CommandGroup):
    """The group of all commands; a command's module is imported on demand."""

    def list_commands(self, ctx: click.Context) -> list[str]:
        return [name for name in COMMANDS if IN_CHECKOUT or name not in _OF_A_CHECKOUT]

    def get_command(self, ctx: click.Context, cmd_name: str) -> click.Command:
        if cmd_name not in COMMANDS:
            raise unknown_name("command", cmd_name, self.list_commands(ctx))
        return load_command(cmd_name)

    def format_commands(self, ctx: click.Context, formatter: click.HelpFormatter) -> None:
        grouped = {*_MAIN, *_OF_REFERENCE_CLUSTER}
        groups = {
            "Main commands": list(_MAIN),
            "Other commands": [name for name in self.list_commands(ctx) if name not in grouped],
            "Commands of the reference cluster": sorted(_OF_REFERENCE_CLUSTER),
        }
        for title, names in groups.items():
            with formatter.section(title):
                formatter.write_dl([(name, COMMANDS[name]) for name in names])

    def format_epilog(self, ctx: click.Context, formatter: click.HelpFormatter) -> None:
        with formatter.section("Exit codes"):
            formatter.write_dl([(str(code.value), meaning) for code, meaning in MEANINGS.items()])
        formatter.write("\nFor the manual, see docs/README.md\n")


def _print_version(context: click.Context, _option: click.Parameter, is_given: bool) -> None:
    if is_given:
        from reprise.harness.own_release import describe_release

        click.echo(f"reprise {describe_release()}")
        context.exit()


@click.group(
    cls=_Commands,
    example="search --system ./compose.yaml --budget 10m",
    context_settings={"help_option_names": ["-h", "--help"], "max_content_width": 100},
)
@click.option(
    "--version",
    is_flag=True,
    is_eager=True,
    expose_value=False,
    callback=_print_version,
    help="Show the version and exit.",
)
def _reprise() -> None:
    """Crash the nodes of a Raft cluster, and check that replays of an equal epoch change nothing,
    that rollbacks halt, and that synced writes survive. The command run does that if it gets no
    arguments.

    Or inject faults into your own database or application, and check from the history whether it
    keeps its guarantees.
    """


def run_command(arguments: list[str], values: Callable[[], dict[str, Any]] = dict) -> int:
    """Run one command and return its exit code; never raises.

    `values` returns, by command, the values of the parameters that `arguments` leave out.
    """
    with guarded_streams():
        return _run_command(arguments, values)


def _run_command(arguments: list[str], values: Callable[[], dict[str, Any]]) -> int:
    try:
        status = _reprise.main(
            arguments, prog_name="reprise", standalone_mode=False, default_map=values()
        )
        if sys.stdout is not None:
            sys.stdout.flush()
    except UserMistake as mistake:
        from reprise.commands.cli.system_lines import with_system_line

        return _fail(with_system_line(str(mistake)), Exit.MISTAKE)
    except click.exceptions.NoArgsIsHelpError as bare:
        click.echo(bare.format_message(), err=True)
        return Exit.MISTAKE
    except click.ClickException as mistake:
        return _fail(_usage(mistake), Exit.MISTAKE)
    except RunFailed as failure:
        return _fail(str(failure), Exit.INTERNAL)
    except (KeyboardInterrupt, click.Abort) as interrupt:
        left = str(interrupt.__cause__ or "") if isinstance(interrupt, click.Abort) else ""
        return _fail(f"interrupted; {left}" if left else "interrupted", Exit.INTERRUPTED)
    except (BrokenPipeError, SystemExit):
        # The reader of standard output has closed it (`| head`). Redirecting it keeps the
        # interpreter's flush at exit from failing too. Click would exit with 1, which means invalid
        # here.
        os.dup2(os.open(os.devnull, os.O_WRONLY), sys.stdout.fileno())
        return Exit.INTERNAL
    except OSError as failure:
        if failure.errno in _NOT_PERMITTED:
            return _fail(f"cannot access {failure.filename}: {failure.strerror}", Exit.MISTAKE)
        if failure.errno not in _DISK_FULL:
            return _fail(save_traceback(failure), Exit.INTERNAL)
        return _fail(f"the disk is full: {failure}", Exit.INTERNAL)
    except MemoryError:
        return _fail("not enough memory", Exit.INTERNAL)
    except Exception as error:  # noqa: BLE001 - every other exception is a defect, of a user's file or of Reprise
        from reprise.harness.user_files import mistake_in_file

        if isinstance(error.__cause__, KeyboardInterrupt):  # it fell into the making of a class
            return _fail("interrupted", Exit.INTERRUPTED)
        if type(error).__name__ == "BdbQuit":  # to import its module would slow every command
            return _fail("interrupted; you have quit the debugger", Exit.INTERRUPTED)
        if word := _word_that_is_not_utf8(error):
            line = f"{word} is not UTF-8, so results and scenarios cannot hold it; rename it"
            return _fail(line, Exit.MISTAKE)
        if line := mistake_in_file(error):
            return _fail(f"{line} (traceback in {_keep_traceback(error)})", Exit.MISTAKE)
        return _fail(save_traceback(error), Exit.INTERNAL)
    return int(status or 0)


def _word_that_is_not_utf8(error: Exception) -> str:
    """Return the argument or the working directory whose bytes have caused `error`, or ``""``."""
    from reprise.cluster.ledger import legible

    if isinstance(error, UnicodeEncodeError) and error.encoding == "utf-8":
        for word in (*sys.argv[1:], os.path.realpath(".")):
            if error.object[error.start] in word:
                return legible(word)
    return ""


def _fail(line: str, status: Exit) -> int:
    """Print `line` to standard error and return `status`."""
    click.echo(f"reprise: {with_installed_pages(short_lines(line))}", err=True)
    return status


def _usage(mistake: click.ClickException) -> str:
    """Return click's message as one line that names the help of the command."""
    line = " ".join(mistake.format_message().split())
    context = mistake.ctx if isinstance(mistake, click.UsageError) else None
    return f"{line} (see {context.command_path} --help)" if context else line


def save_traceback(error: Exception) -> str:
    """Write the traceback to a new file and return a line that names the error and the file."""
    text = " ".join(str(error).split())
    return f"internal error, {type(error).__name__}: {text} (traceback in {_keep_traceback(error)})"


def _keep_traceback(error: Exception) -> str:
    """Write the traceback to a new file and return its path."""
    folder = "." if IN_CONTROL_CONTAINER else None  # its temporary files vanish with it
    with tempfile.NamedTemporaryFile(
        "w", prefix="reprise-traceback-", suffix=".txt", dir=folder, delete=False, encoding="utf-8"
    ) as file:
        traceback.print_exception(error, file=file)
    return file.name
