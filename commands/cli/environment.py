"""Build ``.venv``, the environment of ``./reprise``, and add libraries to it.

The script starts this file with the machine's own Python before anything is installed, so it may
import the standard library only. `venv` makes the environment, and its pip installs a lock file.
Copies of the lock files are the stamp. After a start that was killed, the next one installs again.
"""

import fcntl
import itertools
import os
import subprocess
import sys
import threading
import time
from collections.abc import Sequence
from pathlib import Path

_LIGHT_LOCK, _FULL_LOCK = "requirements.lock", "requirements-dev.lock"
_HAS_ALL = "has-all-libraries"
"""In the environment: a file that exists once the full lock was installed."""
_FETCHED = "fetched-libraries.txt"
"""In the environment: the heavy libraries that commands have asked for."""
_UNFINISHED = "unfinished-installation"
"""In the environment: a file with the libraries that pip was asked for, until it has ended."""
_ELSEWHERE = ("PIP_PREFIX", "PIP_ROOT", "PIP_TARGET", "PIP_USER", "PYTHONHOME", "PYTHONPATH")
"""Settings that would make pip install outside the environment, or another Python's packages appear
in it.
"""
_PACKAGES = ("cluster", "commands", "harness", "nemesis", "reports", "src", "workloads")
_USUAL_IMPORTS = (
    "import apsw, click, crc32c, jinja2, msgspec, numpy.ma, numpy.typing, rich.progress, tomli_w"
)
_SWITCH = "REPRISE_NO_FETCH"
_SILENCE_MAX_S = 14


class _Failed(Exception):
    """The environment cannot be built; the text is the reason, as the installer gave it."""


def make(root: Path, lock: str, libraries: Sequence[str]) -> None:
    """Install `lock` and `libraries` in the checkout `root`, unless another start has done so."""
    _wait_for_other_starts(root)
    venv = root / ".venv"
    has_python = os.access(venv / "bin/python", os.X_OK)
    has_all = has_python and (venv / _HAS_ALL).exists()
    is_current = has_python and _has_stamp(venv) and (has_all or lock == _LIGHT_LOCK)
    if is_current and not libraries:
        return
    lock = _FULL_LOCK if has_all else lock
    if not is_current:
        if os.environ.get(_SWITCH):
            raise _Failed(f"{_SWITCH} forbids it; unset it for one start")
        _say(f"installing the packages of {lock} into .venv (once)")
    if not (has_python and (venv / "bin/pip").exists()):
        # The file behind links such as python3: when that link means another version one day, this
        # one is still right, or gone, which the script notices.
        base = os.path.realpath(getattr(sys, "_base_executable", sys.executable))
        _run(base, "-I", "-m", "venv", *([] if has_python else ["--clear"]), str(venv))
    fetched = sorted({*_names_in(venv / _FETCHED), *_names_in(venv / _UNFINISHED), *libraries})
    (venv / _UNFINISHED).write_text("\n".join(fetched))
    try:
        _install(venv, lock, fetched)
    except _Failed:  # without a network, the other commands must go on working
        (venv / _UNFINISHED).unlink()
        raise
    (venv / _FETCHED).write_text("\n".join(fetched))
    if lock == _FULL_LOCK:
        (venv / _HAS_ALL).touch()
    for name in (_LIGHT_LOCK, _FULL_LOCK):
        (venv / name).write_bytes((root / name).read_bytes())
    (venv / _UNFINISHED).unlink()


def _names_in(file: Path) -> list[str]:
    return file.read_text().split() if file.exists() else []


def _wait_for_other_starts(root: Path) -> None:
    """Take a lock that the kernel drops when this process ends, however that happens."""
    descriptor = os.open(root, os.O_RDONLY)
    try:
        fcntl.flock(descriptor, fcntl.LOCK_EX | fcntl.LOCK_NB)
    except BlockingIOError:
        _say("waiting for another first start")
        fcntl.flock(descriptor, fcntl.LOCK_EX)


def _has_stamp(venv: Path) -> bool:
    return not (venv / _UNFINISHED).exists() and all(
        (venv / name).is_file() and (venv / name).read_bytes() == venv.with_name(name).read_bytes()
        for name in (_LIGHT_LOCK, _FULL_LOCK)
    )


def _install(venv: Path, lock: str, libraries: Sequence[str]) -> None:
    root, python = venv.parent, [str(venv / "bin/python"), "-I"]
    where = "import sysconfig; print(sysconfig.get_path('purelib'))"
    packages = Path(_run(*python, "-c", where).strip())
    _connect(root, packages)
    pip = [*python, "-m", "pip", "--disable-pip-version-check", "--require-virtualenv", "--quiet"]
    # A lock is complete, so only further libraries have to be resolved.
    further = ["-c", (root / _FULL_LOCK).as_uri(), *libraries] if libraries else ["--no-deps"]
    _run(*pip, "install", "--no-compile", "-r", str(root / lock), *further)
    # Many container images forbid Python to keep bytecode, and each process would compile again.
    # A first start compiles only what commands load, because a newcomer waits for it.
    folders = [str(root / name) for name in _PACKAGES]
    if libraries or lock == _FULL_LOCK:
        folders.append(str(packages))
    _run(*python, "-c", _USUAL_IMPORTS, check=False)
    options = ("-qq", "-j", "0", "-x", r"[/\\]tests?[/\\]")
    _run(*python, "-m", "compileall", *options, *folders, check=False)


def _connect(root: Path, packages: Path) -> None:
    """Let the environment with these `packages` find the checkout, and its pytest the plug-in."""
    # Relative, so that a checkout that is moved or copied takes its environment along.
    (packages / "reprise.pth").write_text(f"{os.path.relpath(root / 'src', packages)}\n")
    about = packages / "reprise_checkout-0.dist-info"
    about.mkdir(exist_ok=True)
    (about / "METADATA").write_text("Metadata-Version: 2.1\nName: reprise-checkout\nVersion: 0\n")
    (about / "entry_points.txt").write_text("[pytest11]\nreprise = reprise.pytest_plugin\n")


def _run(*command: str, check: bool = True) -> str:
    """Run a program of the installation and return its output. Raises _Failed."""
    environment = {name: value for name, value in os.environ.items() if name not in _ELSEWHERE}
    done = subprocess.run(
        command, env=environment, capture_output=True, errors="replace", check=False
    )
    if check and done.returncode != 0:
        # pip repeats a warning for each retry, and only that says what is wrong with the network.
        reason = done.stderr[max(done.stderr.rfind("WARNING: Retrying"), 0) :]
        raise _Failed(" ".join(reason.split()) or f"{command[0]} exited with {done.returncode}")
    return done.stdout


def _say(text: str) -> None:
    print(f"reprise: {text}", file=sys.stderr, flush=True)  # noqa: T201 - rich is not installed yet


def _show_activity() -> None:
    for count in itertools.count(1):
        time.sleep(_SILENCE_MAX_S)
        os.write(2, f"reprise: still installing, {count * _SILENCE_MAX_S} s so far\n".encode())


def _main(root: Path, lock: str, libraries: Sequence[str]) -> int:
    if sys.stderr:  # otherwise any file may get its descriptor
        threading.Thread(target=_show_activity, daemon=True).start()
    try:
        make(root, lock, libraries)
    except _Failed as failure:
        problem = f"could not install {', '.join(libraries) or lock}: {failure}"
    except OSError as error:
        problem = f"cannot make {root / '.venv'}: {error.strerror or error}"
    except KeyboardInterrupt:
        return 130
    else:
        return 0
    _say(problem)
    return 254


if __name__ == "__main__":
    sys.exit(_main(Path(sys.argv[1]), sys.argv[2], sys.argv[3:]))
