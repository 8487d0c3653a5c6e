"""The errors of `harness`, and the hint for a name that does not exist.

Every error derives from `HarnessError`; its text is one line for people. Faults of nodes and
networks are not errors: they appear as a `Reply`, as an operation of type ``fail`` or ``info``, or
as a finding.
"""

import difflib
from collections.abc import Iterable


class HarnessError(Exception):
    """The base of all errors of the harness; raised itself for a defect in the harness or in a
    workload.
    """


class UserMistake(HarnessError):
    """A scenario, folder, file or option cannot be used as given. Exit code 254."""


class SystemFailed(UserMistake):
    """The user's system or client went wrong after nodes were started, so their logs are kept."""


class GeneratorFailed(HarnessError):
    """A generator raised an exception or returned something that is not an operation.

    The text lists every problem.
    """


class RunFailed(HarnessError):
    """A run could not be carried out, so nothing is known about the system under test.

    The first line gives the reason; the end of a node's log may follow. Exit code 255.
    """


class RunStuck(HarnessError):
    """A run makes no progress.

    Either a generator stays pending while no operation is in progress, or a call never returns.
    """


def allowed_names(name: object, allowed: Iterable[str]) -> str:
    """Return the end of a message about the unknown `name`: the closest match, and
    all `allowed`.
    """
    names = sorted(allowed)
    by_letters = {known.lower(): known for known in names}
    near = difflib.get_close_matches(str(name).lower(), by_letters, n=1)
    meant = f"did you mean {by_letters[near[0]]!r}? " if near else ""
    return f"{meant}allowed: {', '.join(names) if names else 'none'}"
