"""Build ``.venv``, the environment of ``./reprise``, and add to it.

The script starts this file with the machine's own Python (3.11 or newer) before anything is
installed, so it may import the standard library only. Packages are installed beside the
environment, into a copy of it made of hard links, which is renamed when it is complete: a start
that is killed at any moment leaves the old environment, or none. Nothing is removed, and nothing is
installed elsewhere.
"""

from __future__ import annotations

import fcntl
import os
import re
import shutil
import subprocess
import sys
import sysconfig
from collections.abc import Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager, suppress
from pathlib import Path

_ELSEWHERE = ("PIP_PREFIX", "PIP_ROOT", "PIP_TARGET", "PIP_USER", "PYTHONHOME", "PYTHONPATH")
"""Settings that would make pip install outside the environment, or another Python's packages appear
in it.
"""

_PACKAGES = ("cluster", "commands", "harness", "nemesis", "reports", "workloads")
_ALWAYS_IMPORTED = ("click", "jinja2", "msgspec", "numpy/_core", "numpy/lib", "rich")
_ON_DEMAND = ("aiormq", "distributed", "numba", "pyarrow")  # not in requirements.lock
_INSTALLERS_MAX = 4
_MIRROR = re.compile(
    r"(?i)\s*(\[\[index]]|((extra.|default.|no.)?index(.url)?|find.links|proxy)\s*[=:])"
)
"""Begins a setting of pip or uv that names another source of packages."""
_IS_OURS = "import sys; sys.exit(sys.prefix == sys.base_prefix or sys.prefix != sys.argv[1])"
_FOLDER = "import sysconfig; print(sysconfig.get_path('purelib'))"


class _Failed(Exception):
    """The environment cannot be built; the text says why."""


def make(root: Path, lock: Path, libraries: Sequence[str] = ()) -> None:
    """Install `lock` and `libraries` into the environment, unless another start has just
    done so.
    """
    place, old, new = root / ".venv", root / ".venv.old", root / ".venv.new"
    with _only_one(root):
        if old.exists() and not place.exists():  # killed between the two renames
            old.rename(place)
        present = [name for name in _ON_DEMAND if any(place.glob(f"lib/*/site-packages/{name}"))]
        if _is_current(place, lock) and {*libraries} <= {*present}:
            return
        developing = lock.with_name("requirements-dev.lock")
        if _stamp(place, developing).exists():
            lock = developing
        for left in root.glob(".venv.*"):
            _remove(left)
        try:
            if not os.access(place / "bin" / "python", os.X_OK):
                _say(f"installing the packages of {lock.name} into .venv (once)")
                _create(new, lock)
            else:
                shutil.copytree(place, new, symlinks=True, copy_function=_link)
                if libraries or not _has_installed(place, lock):
                    _say(f"adding the packages of {lock.name} to .venv (once)")
                    _add(new, "-c", str(developing), *present, *libraries, "-r", str(lock))
            _complete(new, place, lock)
            if place.exists():
                place.rename(old)
            new.rename(place)
        finally:
            _remove(new)
        _remove(old)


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


def _pins(lock: Path) -> list[str]:
    return [line for line in lock.read_text().splitlines() if line and not line.startswith("#")]


def _has_installed(place: Path, lock: Path) -> bool:
    """Return whether the locks that made the environment hold every line of `lock`."""
    had = {pin for stamp in place.glob("made-from-*") for pin in _pins(stamp)}
    return all(had & {pin, pin.partition(" ;")[0]} for pin in _pins(lock))


def _link(source: str, target: str) -> None:
    with suppress(FileNotFoundError):  # a temporary file of a running Python
        try:
            os.link(source, target)
        except OSError:
            shutil.copy2(source, target)


def _wheels_of_pip() -> list[str]:
    """Return the wheels of pip that come with this Python; pip can run from its wheel."""
    bundled = sysconfig.get_config_var("WHEEL_PKG_DIR") or Path(os.__file__).with_name("ensurepip")
    return [*map(str, Path(bundled).rglob("pip-*.whl"))]


def _uv() -> str | None:
    """Return the path of uv if it is to install. It reads none of pip's settings, so it does not
    where only pip knows a mirror.
    """
    own = os.environ.get("XDG_CONFIG_HOME") or "~/.config"
    shared = (os.environ.get("XDG_CONFIG_DIRS") or "/etc/xdg").split(os.pathsep)
    on_macos = ("/Library/Application Support", "~/Library/Application Support")
    of_uv = [f"{folder}/uv/uv.toml" for folder in (own, *shared, "/etc")]
    of_pip = [f"{folder}/pip/pip.conf" for folder in (own, *shared, *on_macos)]
    of_pip += ["/etc/pip.conf", "~/.pip/pip.conf"]
    if _has_mirror("PIP", of_pip) and not _has_mirror("UV", of_uv) and _wheels_of_pip():
        return None
    return shutil.which("uv")


def _has_mirror(installer: str, files: Sequence[str]) -> bool:
    """Return whether the variables of an `installer`, or its `files`, say where packages are."""
    prefix = f"{installer}_"
    lines = [
        f"{name.removeprefix(prefix)}="
        for name, value in os.environ.items()
        if name.startswith(prefix) and value
    ]
    named = os.environ.get(f"{prefix}CONFIG_FILE", "")
    for file in () if named == os.devnull else (named, *files):
        with suppress(OSError, RuntimeError):  # RuntimeError: the user has no home
            lines += Path(file).expanduser().read_text(errors="replace").splitlines()
    return any(map(_MIRROR.match, lines))


def _create(new: Path, lock: Path) -> None:
    """Make an environment with the packages of `lock`."""
    # The file behind links such as python3: when that link means another version one day, this one
    # is still right, or gone, which the script notices.
    base = os.path.realpath(getattr(sys, "_base_executable", sys.executable))
    wheels = _wheels_of_pip()
    if uv := _uv():
        _run(uv, "venv", "--quiet", "--python", base, str(new))
    else:
        _run(base, "-I", "-m", "venv", *(["--without-pip"] if wheels else []), str(new))
    if uv or not wheels:
        _add(new, "-r", str(lock))
        return
    # pip runs from its wheel, and on one core. A lock is complete, so its parts are independent.
    wanted, count = [wheels[0], *_pins(lock)], min(os.cpu_count() or 1, _INSTALLERS_MAX)
    alone = ("--no-deps", "--ignore-installed")
    with ThreadPoolExecutor(count) as pool:
        parts = [wanted[first::count] for first in range(min(count, len(wanted)))]
        jobs = [pool.submit(_add, new, *alone, *part, at_once=True) for part in parts]
        for job in (*jobs, pool.submit(_compile, new, *(new.parent / one for one in _PACKAGES))):
            job.result()


def _add(new: Path, *wanted: str, at_once: bool = False) -> None:
    """Install into the environment `new`, perhaps `at_once` with others, one of which installs pip.

    Installers replace files and never write into them.
    """
    python = str(new / "bin" / "python")
    _run(python, "-I", "-c", _IS_OURS, str(new))
    if uv := _uv():
        _run(uv, "pip", "install", "--quiet", "--python", python, *wanted)
        return
    wheels = _wheels_of_pip()  # an environment that uv made has no pip, nor has a new one
    has_pip = (new / "bin" / "pip").exists() and not at_once
    pip = ["-m", "pip"] if has_pip or not wheels else [f"{wheels[0]}/pip"]
    options = ("--disable-pip-version-check", "--require-virtualenv", "--quiet")
    _run(python, "-I", *pip, *options, "install", "--no-compile", *wanted)


def _complete(new: Path, place: Path, lock: Path) -> None:
    """Connect the environment `new` with the checkout, and make it ready to work in `place`."""
    python = str(new / "bin" / "python")
    packages = Path(_run(python, "-I", "-c", _FOLDER).strip())
    # Relative, so that a checkout that is moved or copied takes its environment along.
    _write(packages / "reprise.pth", f"{os.path.relpath(new.parent, packages)}\n")
    about = packages / "reprise_checkout-0.dist-info"  # where pytest finds the plug-in
    _write(about / "METADATA", "Metadata-Version: 2.1\nName: reprise-checkout\nVersion: 0\n")
    _write(about / "entry_points.txt", "[pytest11]\nreprise_pytest = reprise_pytest\n")
    for_users = lock.with_name("requirements.lock")
    # Python compiles the rest on import. If it may not keep that, as in many container images,
    # every seed and every disk of a search would do so again.
    is_enough = lock == for_users and not os.environ.get("PYTHONDONTWRITEBYTECODE")
    folders = [packages / name for name in _ALWAYS_IMPORTED] if is_enough else [packages]
    _compile(new, *folders, *(new.parent / name for name in _PACKAGES))
    for script in (new / "bin").iterdir():
        text = b"" if script.is_symlink() or script.is_dir() else script.read_bytes()
        if text.startswith((b"#!", b"# ")) and os.fsencode(new) in text:  # only new files do
            script.write_bytes(text.replace(os.fsencode(new), os.fsencode(place)))
    for installed in {lock, for_users}:
        _write(_stamp(new, installed), installed.read_bytes().decode())


def _compile(new: Path, *folders: Path) -> None:
    """Write the bytecode that is missing. Python corrects the paths in it when the folder has
    moved.
    """
    options = ("-qq", "-j", "0", "-x", r"[/\\]tests?[/\\]", *map(str, folders))
    _run(str(new / "bin" / "python"), "-I", "-m", "compileall", *options, check=False)


def _write(path: Path, text: str) -> None:
    """Write a new file: the old one may be a hard link."""
    path.parent.mkdir(exist_ok=True)
    path.unlink(missing_ok=True)
    path.write_bytes(text.encode())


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


def _main(root: Path, lock: Path, libraries: Sequence[str]) -> int:
    try:
        make(root, lock, libraries)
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
    sys.exit(_main(Path(sys.argv[1]), Path(sys.argv[2]), sys.argv[3:]))
