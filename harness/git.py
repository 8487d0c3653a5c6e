"""Run git: with a time limit, without hooks, and only on the repository around a given folder."""

import os
import subprocess
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Final

from reprise.harness.errors import RunFailed, UserMistake

LIMIT_S: Final = 600.0
"""Git may have to copy a large repository."""
NOBODY: Final = {
    f"GIT_{who}_{what}": value
    for who in ("AUTHOR", "COMMITTER")
    for what, value in (("NAME", "Reprise"), ("EMAIL", "reprise@localhost"), ("DATE", "@0 +0000"))
}
"""The author of our commits. The same files get the same id, so their runs count next night too."""
_SETTINGS: Final = (
    *("-c", "core.quotePath=false"),
    *("-c", f"core.hooksPath={os.devnull}"),
    *("-c", "core.fsmonitor="),
)
_NAMING_A_REPOSITORY: Final = (
    "GIT_DIR",
    "GIT_COMMON_DIR",
    "GIT_WORK_TREE",
    "GIT_INDEX_FILE",
    "GIT_OBJECT_DIRECTORY",
)


class GitFailed(UserMistake):
    """Git is missing, or has ended with an error."""

    stderr = ""
    """What git has printed, with its lines."""


def own_environment() -> dict[str, str]:
    """Return our environment without what would lead git to the user's checkout, as in a hook."""
    return {name: value for name, value in os.environ.items() if name not in _NAMING_A_REPOSITORY}


def git_bytes(
    folder: Path,
    *arguments: str,
    allowed: int = 0,
    stdin: bytes = b"",
    variables: Mapping[str, str] | None = None,
    locks: Sequence[int] = (),
) -> bytes:
    """Return the output of git; `allowed` is an exit code besides 0 that is no failure.

    Git holds the descriptors of `locks` too, in case it outlives this process.
    Raises GitFailed, and RunFailed if git does not end.
    """
    try:
        done = subprocess.run(
            ["git", "-C", str(folder), "--no-optional-locks", *_SETTINGS, *arguments],
            input=stdin,
            env={**own_environment(), **(variables or {})},
            capture_output=True,
            pass_fds=locks,
            timeout=LIMIT_S,
            check=False,
        )
    except OSError as error:
        raise GitFailed(f"cannot start git: {error.strerror}; install it") from None
    except subprocess.TimeoutExpired:
        raise RunFailed(
            f"git {arguments[0]} has not ended within {LIMIT_S:g} s; try it by hand in {folder}"
        ) from None
    if done.returncode not in (0, allowed):
        stderr = done.stderr.decode(errors="backslashreplace")
        reason = " ".join(stderr.split()) or f"exit code {done.returncode}"
        failure = GitFailed(f"git {arguments[0]} has failed: {reason}")
        failure.stderr = stderr
        raise failure
    return done.stdout


def git_text(folder: Path, *arguments: str, allowed: int = 0) -> str:
    """Return the output of `git_bytes` as text, without space around it."""
    return git_bytes(folder, *arguments, allowed=allowed).decode(errors="backslashreplace").strip()
