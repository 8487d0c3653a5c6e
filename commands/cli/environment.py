"""Build ``.venv``, the environment of ``./reprise``.

The script starts this file with the machine's own Python (3.11 or newer) before anything is
installed, so it may import the standard library only. The environment is built beside its place and
renamed when it is complete: a start that is killed at any moment leaves the old environment, or
none. Nothing is ever installed elsewhere.
"""

from __future__ import annotations

import fcntl
import os
import shutil
import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

__all__ = ["make"]

_ELSEWHERE = ("PIP_PREFIX", "PIP_ROOT", "PIP_TARGET", "PIP_USER", "PYTHONHOME", "PYTHONPATH")
"""Settings that would make pip install outside the environment, or another Python's packages appear
in it.
"""

_PACKAGES = ("cluster", "commands", "harness", "nemesis", "reports", "workloads")
_IS_OURS = "import sys; sys.exit(sys.prefix == sys.base_prefix or sys.prefix != sys.argv[1])"
_FOLDER = "import sysconfig; print(sysconfig.get_path('purelib'))"


class _Failed(Exception):
    """The environment cannot be built; the text says why."""


def make(root: Path, lock: Path) -> None:
    """Build the environment that `lock` names, unless another start has just done so."""
    place = root / ".venv"
    with _only_one(root):
        if _is_current(place, lock):
            return
        developing = lock.with_name("requirements-dev.lock")
        if _stamp(place, developing).exists():
            lock = developing
        for left in root.glob(".venv.*"):
            _remove(left)
        _say(f"installing the packages of {lock.name} into .venv (once)")
        new = root / ".venv.new"
        try:
            _build(new, place, lock)
            if place.exists():
                place.rename(root / ".venv.old")
            new.rename(place)
        finally:
            _remove(new)
            _remove(root / ".venv.old")


@contextmanager
def _only_one(root: Path) -> Iterator[None]:
    """Hold a lock that the kernel drops when its holder ends, however that happens."""
    descriptor = os.open(root, os.O_RDONLY)
    try:
        try:
            fcntl.flock(descriptor, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            _say("waiting for another first start")
            fcntl.flock(descriptor, fcntl.LOCK_EX)
        yield
    finally:
        os.close(descriptor)


def _stamp(place: Path, lock: Path) -> Path:
    return place / f"made-from-{lock.name}"


def _is_current(place: Path, lock: Path) -> bool:
    stamp = _stamp(place, lock)
    usable = os.access(place / "bin" / "python", os.X_OK)
    return usable and stamp.is_file() and stamp.read_bytes() == lock.read_bytes()


def _build(new: Path, place: Path, lock: Path) -> None:
    """Build an environment in `new` that will work in `place`."""
    # The file behind links such as python3: when that link means another version one day, this one
    # is still right, or gone, which the script notices.
    base = os.path.realpath(getattr(sys, "_base_executable", sys.executable))
    python = new / "bin" / "python"
    uv = shutil.which("uv")
    if uv:
        _run(uv, "venv", "--quiet", "--python", base, str(new))
    else:
        _run(base, "-I", "-m", "venv", str(new))
    _run(str(python), "-I", "-c", _IS_OURS, str(new))
    if uv:
        _run(uv, "pip", "install", "--quiet", "--python", str(python), "-r", str(lock))
    else:
        pip = (str(python), "-m", "pip", "--disable-pip-version-check", "--require-virtualenv")
        _run(*pip, "install", "--quiet", "--no-compile", "-r", str(lock))
    packages = Path(_run(str(python), "-I", "-c", _FOLDER).strip())
    # Relative, so that a checkout that is moved or copied takes its environment along.
    (packages / "reprise.pth").write_text(f"{os.path.relpath(new.parent, packages)}\n")
    ours = [new.parent / name for name in _PACKAGES]
    compiling = ("-I", "-m", "compileall", "-qq", "-j", "0", "-x", r"[/\\]tests?[/\\]")
    _run(str(python), *compiling, "-s", str(new), "-p", str(place), str(packages), check=False)
    _run(str(python), *compiling, *map(str, ours), check=False)
    for script in (new / "bin").iterdir():
        if not script.is_symlink() and (text := script.read_bytes()).startswith((b"#!", b"# ")):
            script.write_bytes(text.replace(os.fsencode(new), os.fsencode(place)))
    for installed in {lock, lock.with_name("requirements.lock")}:
        shutil.copyfile(installed, _stamp(new, installed))


def _run(*command: str, check: bool = True) -> str:
    """Run a program of the installation and return its output; its errors go to the user."""
    environment = {name: value for name, value in os.environ.items() if name not in _ELSEWHERE}
    done = subprocess.run(command, env=environment, stdout=subprocess.PIPE, text=True, check=False)
    if check and done.returncode != 0:
        raise _Failed
    return done.stdout


def _remove(path: Path) -> None:
    if path.is_dir() and not path.is_symlink():
        shutil.rmtree(path, ignore_errors=True)
    else:
        path.unlink(missing_ok=True)


def _say(text: str) -> None:
    print(f"reprise: {text}", file=sys.stderr, flush=True)  # noqa: T201 - rich is not installed yet


def _main(root: Path, lock: Path) -> int:
    try:
        make(root, lock)
    except _Failed:
        _say(f"could not install {lock.name}; the reason stands above")
        return 254
    except OSError as error:
        _say(f"cannot make {root / '.venv'}: {error.strerror or error}")
        return 254
    except KeyboardInterrupt:
        return 130
    return 0


if __name__ == "__main__":
    sys.exit(_main(Path(sys.argv[1]), Path(sys.argv[2])))
