"""Keep passwords out of what ``reprise explore --run`` stores. The *steps* are the user's commands
to prepare, run and check. This module finds the secrets in them and in their environment, replaces
those in a stored command by names of variables, and fills them in again for a replay.
"""

from __future__ import annotations

import os
import re

from reprise.cluster.masking.active_masks import masked
from reprise.cluster.masking.mask import STARS, Secrets
from reprise.cluster.masking.recognition import passwords_of
from reprise.cluster.masking.variables import is_public
from reprise.cluster.masking.written import passwords_written_in
from reprise.cluster.systems.secrets_around import secrets_around
from reprise.commands.campaign.explore.program.steps import ProgramSteps
from reprise.harness.errors import UserMistake

_TYPED = "REPRISE_SECRET_CHECK"
_REFERENCE = re.compile(r"\{variable:([^{}]+)\}")


def secrets_of_steps(steps: ProgramSteps) -> Secrets:
    """Return the secrets that the steps inherit, and the passwords in their commands."""
    commands = [step for step in (steps.prepare, steps.run, steps.check) if isinstance(step, str)]
    return secrets_around().joined(Secrets(tuple(passwords_of({}, commands))))


def without_values(command: str) -> str:
    """Return `command` with the name of each secret that the shell has filled in, and with a
    new name for each password that was typed.

    With stars, a replay could not run it.
    """
    names = {
        value: name
        for name, value in os.environ.items()
        if value in command and masked(value) == STARS and not is_public(name, value)
    }
    written = [word for word in passwords_written_in({"check.sh": command}) if word in command]
    typed = [word for word in written if not any(word in value for value in names)]
    if masked(command) == command:
        names = {}
    names |= {word: f"{_TYPED}_{number}" for number, word in enumerate(typed, 1)}
    if not names:
        return command
    longest_first = "|".join(map(re.escape, sorted(names, key=len, reverse=True)))
    return re.sub(longest_first, lambda value: f"{{variable:{names[value[0]]}}}", command)


def with_values(command: str) -> str:
    """Undo `without_values` with today's shell. Raises UserMistake."""
    for name in _REFERENCE.findall(command):
        if name not in os.environ:
            raise UserMistake(f"the check needs ${name}, whose value was not stored; set it")
    return _REFERENCE.sub(lambda reference: os.environ[reference[1]], command)
