"""``reprise explore --run``: check every crash state of any program, and replay a cause."""

from __future__ import annotations

from functools import partial
from pathlib import Path
from typing import Any

import msgspec

from reprise.cluster.command_name import as_called
from reprise.commands.campaign.explore.program.request import request_for, require_machine
from reprise.commands.campaign.explore.program.storing import explore_and_store
from reprise.commands.cli.exit_codes import Exit, exit_for
from reprise.commands.cli.progress import progress
from reprise.harness.records.crash_causes import read_cause


def explore_program(*, store: Path, json: bool, quiet: bool, **given: Any) -> int:
    """Explore, store and print what was found; return the exit code."""
    exploration = explore_and_store(request_for(**given), store, partial(progress, quiet=quiet))
    from reprise.commands.cli.crash_causes import exploration_lines
    from reprise.commands.cli.output import print_result

    text = "\n".join(exploration_lines(exploration))
    print_result(text, msgspec.to_builtins(exploration), json=json, quiet=quiet)
    return exit_for(exploration.valid, interrupted=exploration.interrupted)


def replay_cause(folder: Path, *, json: bool, quiet: bool) -> int:
    """Check the image in `folder` again, and print the outcome; return the exit code."""
    from reprise.commands.campaign.explore.program.stored_causes import check_again, fails_alike
    from reprise.commands.cli.crash_causes import cause_lines
    from reprise.commands.cli.output import print_result

    folder = folder.resolve()
    stored = read_cause(folder)
    require_machine()
    ending, copy = check_again(folder, stored)
    lines = ["not reproduced: the check accepts this image now"]
    again = fails_alike(stored.cause, ending)
    symptom = ending.symptom.text if ending.symptom else ""
    if again:
        cause = msgspec.structs.replace(stored.cause, symptom=symptom, before_first_output=False)
        lines = [ending.log.rstrip(), "reproduced:", *cause_lines(cause, "check")]
    elif symptom:
        lines = [
            ending.log.rstrip(),
            "not reproduced: the check fails in another way",
            f'  then: "{stored.cause.symptom}"',
            f'  now:  "{symptom}"',
        ]
    lines += copy.describe()
    if stored.command:
        lines.append(f"  the image is of the old run; after a fix: {as_called(stored.command)}")
    results = {"again": again, "symptom": symptom, "image": str(folder)}
    print_result("\n".join(filter(None, lines)), results | copy.summary(), json=json, quiet=quiet)
    return Exit.VALID if again else Exit.UNKNOWN
