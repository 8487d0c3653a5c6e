"""Build ``.venv``, the environment of ``./reprise``, and add to it.

The script starts this file with the machine's own Python (3.11 or newer) before anything is
installed, so it may import the standard library only. Packages are installed beside the
environment, into a copy of it made of hard links, which is renamed when it is complete: a start
that is killed at any moment leaves the old environment, or none. A package that the user has
installed keeps its version, unless another needs a different one. Nothing is installed elsewhere.
"""

from __future__ import annotations

import fcntl
import itertools
import os
import re
import shutil
import subprocess
import sys
import sysconfig
import tempfile
import threading
import time
from collections.abc import Iterator, Sequence
from contextlib import contextmanager, suppress
from pathlib import Path

_ELSEWHERE = ("PIP_PREFIX", "PIP_ROOT", "PIP_TARGET", "PIP_USER", "PYTHONHOME", "PYTHONPATH")
"""Settings that would make pip install outside the environment, or another Python's packages appear
in it.
"""

_PACKAGES = ("cluster", "commands", "harness", "nemesis", "reports", "workloads")
_USUAL_IMPORTS = (
    "import apsw, click, crc32c, jinja2, msgspec, numpy.ma, numpy.typing, rich.progress, tomli_w"
)
"""Compiles the small part of the libraries that commands load."""
_FOR_USERS, _FOR_TESTS = "requirements.lock", "requirements-dev.lock"
_VERSIONS = f"versions-from-{_FOR_TESTS}"
"""In the environment: the lock that gave fetched libraries their versions."""
_SWITCH = "REPRISE_NO_FETCH"
_SILENCE_MAX_S = 14
_TRIES_MAX = 3
_REASON_CHARACTERS_MAX = 600
_MIRROR = re.compile(
    r"(?i)\s*(\[\[index]]|((extra.|default.|no.)?index(.url)?|find.links|proxy)\s*[=:])"
)
"""Begins a setting of pip or uv that names another source of packages."""
_IS_OURS = "import sys; sys.exit(sys.prefix == sys.base_prefix or sys.prefix != sys.argv[1])"
_FOLDER = "import sysconfig; print(sysconfig.get_path('purelib'))"


class _Failed(Exception):
    """The environment cannot be built; the text is the reason, as the installer gave it."""


def make(root: Path, lock: Path, libraries: Sequence[str] = ()) -> None:
    """Install `lock` and `libraries` into the environment, unless another start has just
    done so.
    """
    place, old = root / ".venv", root / ".venv.old"
    with _only_one(root):
        if old.exists() and not place.exists():  # killed between the two renames
            old.rename(place)
        if _is_current(place, lock) and {*libraries} <= _versions(place).keys():
            return
        if _stamp(place, root / _FOR_TESTS).exists():
            lock = root / _FOR_TESTS
        if _has_python(place):
            _connect(place)  # first, since an old reprise.pth can break the installer
        for _ in range(_TRIES_MAX):
            for left in root.glob(".venv.*"):
                _remove(left)
            try:
                if _replace(place, lock, libraries):
                    return
            finally:
                _remove(root / ".venv.new")
        raise _Failed("another program keeps changing .venv; start again when it has ended")


def _replace(place: Path, lock: Path, libraries: Sequence[str]) -> bool:
    """Build a new environment, and put it in `place`. Return False instead if something was
    installed there meanwhile, which the new one would lack.
    """
    old, new = place.with_name(".venv.old"), place.with_name(".venv.new")
    files, versions = _files(place), _versions(place)
    if _has_python(place):
        shutil.copytree(place, new, symlinks=True, copy_function=_link)
        _update(new, lock, libraries)
    else:
        _create(new, lock)
    _complete(new, place, lock)
    if _files(place) != files:
        return False
    if place.exists():
        place.rename(old)
    new.rename(place)
    _remove(old)
    changes = [
        f"{name} from {versions[name]} to {version}"
        for name, version in sorted(_versions(place).items())
        if versions.get(name, version) != version
    ]
    if changes:
        _say(f"had to change {', '.join(changes)} in .venv")
    return True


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


def _has_python(place: Path) -> bool:
    return os.access(place / "bin" / "python", os.X_OK)


def _is_current(place: Path, lock: Path) -> bool:
    copies = {_stamp(place, needed): needed for needed in (lock, lock.with_name(_FOR_USERS))}
    copies[place / _VERSIONS] = lock.with_name(_FOR_TESTS)
    return _has_python(place) and all(
        copy.is_file() and copy.read_bytes() == original.read_bytes()
        for copy, original in copies.items()
    )


def _pins(lock: Path) -> list[str]:
    return [line for line in lock.read_text().splitlines() if line and not line.startswith("#")]


def _name(pin: str) -> str:
    return pin.partition("==")[0]


def _files(place: Path) -> set[Path]:
    """Return what is installed, without the bytecode that any running Python may add."""
    paths = place.glob("lib/*/site-packages/**/*")
    return {path for path in paths if "__pycache__" not in path.parts}


def _versions(place: Path) -> dict[str, str]:
    """Return the version of each installed package, by its name in a lock."""
    folders = place.glob("lib/*/site-packages/*.dist-info")
    parts = (folder.stem.rpartition("-") for folder in folders)
    return {name.lower().replace("_", "-"): version for name, _, version in parts}


def _outdated(place: Path, lock: Path) -> list[str]:
    """Return the packages that have the version of an earlier lock, but not that of `lock`."""
    earlier = {pin.partition(" ;")[0] for copy in place.glob("*.lock") for pin in _pins(copy)}
    replaced = earlier - {pin.partition(" ;")[0] for pin in _pins(lock)}
    return [name for name, version in _versions(place).items() if f"{name}=={version}" in replaced]


def _new_pins(place: Path, lock: Path) -> list[str]:
    """Return the lines of `lock` that the locks which made the environment do not have."""
    had = {pin for stamp in place.glob("made-from-*") for pin in _pins(stamp)}
    return [pin for pin in _pins(lock) if had.isdisjoint({pin, pin.partition(" ;")[0]})]


def _link(source: str, target: str) -> None:
    with suppress(FileNotFoundError):  # a temporary file of a running Python
        try:
            os.link(source, target)
        except OSError:
            shutil.copy2(source, target)


def _wheels_of_pip() -> list[str]:
    """Return the wheels of pip that come with this Python."""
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
    _announce(f"installing the packages of {lock.name} into .venv (once)")
    # The file behind links such as python3: when that link means another version one day, this one
    # is still right, or gone, which the script notices.
    base = os.path.realpath(getattr(sys, "_base_executable", sys.executable))
    wheels = _wheels_of_pip()
    if uv := _uv():
        _run_uv(uv, "venv", "--quiet", "--python", base, str(new))
    else:
        _run(base, "-I", "-m", "venv", *(["--without-pip"] if wheels else []), str(new))
    # Users add their own libraries with pip. A lock is complete, so nothing has to be resolved.
    _add(new, "--no-deps", *wheels[:1], "-r", str(lock))


def _update(new: Path, lock: Path, libraries: Sequence[str]) -> None:
    """Add `libraries` and what is new in `lock`, at their locked versions.

    The installer hears nothing of a package that is there, unless an earlier lock gave it its
    version. It then keeps the package, or changes it only because a new one needs that.
    """
    versions = lock.with_name(_FOR_TESTS)
    outdated = _outdated(new, versions)
    kept = _versions(new).keys() - outdated
    open_pins = [pin for pin in _pins(versions) if _name(pin) not in kept]
    wanted = [pin for pin in open_pins if _name(pin) in outdated]
    wanted += [pin for pin in _new_pins(new, lock) if _name(pin) not in {*kept, *outdated}]
    if wanted:
        _announce(f"adding the packages of {lock.name} to .venv (once)")
    if wanted or libraries:
        with tempfile.TemporaryDirectory() as folder:
            constraints = Path(folder, "constraints.txt")
            constraints.write_text("\n".join(open_pins))
            _add(new, "-c", str(constraints), *libraries, *wanted)


def _announce(installation: str) -> None:
    """Say what is about to be fetched. Raises _Failed if the user has forbidden that."""
    if os.environ.get(_SWITCH):
        raise _Failed(f"{_SWITCH} forbids it; unset it for one start")
    _say(installation)


def _add(new: Path, *wanted: str) -> None:
    """Install into the environment `new`. Installers replace files and never write into them."""
    python = str(new / "bin" / "python")
    _run(python, "-I", "-c", _IS_OURS, str(new))
    if uv := _uv():
        _run_uv(uv, "pip", "install", "--quiet", "--python", python, *wanted)
        return
    options = ("--disable-pip-version-check", "--require-virtualenv", "--quiet")
    arguments = (*options, "install", "--no-compile", *wanted)
    wheels = _wheels_of_pip()  # an environment that uv made has no pip, nor has a new one
    if (new / "bin" / "pip").exists() or not wheels:
        _run(python, "-I", "-m", "pip", *arguments)
        return
    with tempfile.TemporaryDirectory(dir=new) as folder:
        # Python compiles each module twice that it imports from an archive.
        shutil.unpack_archive(wheels[0], folder, "zip")
        shutil.rmtree(next(Path(folder).glob("*.dist-info")))  # or pip would count as installed
        _run(python, "-I", f"{folder}/pip", *arguments)


def _complete(new: Path, place: Path, lock: Path) -> None:
    """Connect the environment `new` with the checkout, and make it ready to work in `place`."""
    root, python = new.parent, str(new / "bin" / "python")
    packages = _connect(new)
    _run(python, "-I", "-c", _USUAL_IMPORTS, check=False)
    sources = [root / name for name in _PACKAGES]
    before = place / packages.relative_to(new)
    if lock.name == _FOR_TESTS:
        sources.append(packages)
    elif before.exists() and os.environ.get("PYTHONDONTWRITEBYTECODE"):
        # As in many container images. Every seed of a search would compile a fetched library again.
        sources += [path for path in packages.iterdir() if not (before / path.name).exists()]
    _compile(new, *sources, *packages.glob("*.py"))
    for script in (new / "bin").iterdir():
        text = b"" if script.is_symlink() or script.is_dir() else script.read_bytes()
        if text.startswith((b"#!", b"# ")) and os.fsencode(new) in text:  # only new files do
            script.write_bytes(text.replace(os.fsencode(new), os.fsencode(place)))
    for installed in {lock, root / _FOR_USERS}:
        _write(_stamp(new, installed), installed.read_bytes().decode())
    _write(new / _VERSIONS, (root / _FOR_TESTS).read_bytes().decode())


def _connect(place: Path) -> Path:
    """Let the Python in `place` find the checkout, and pytest the plug-in. Return the folder of
    its packages.
    """
    packages = Path(_run(str(place / "bin" / "python"), "-I", "-c", _FOLDER).strip())
    # Relative, so that a checkout that is moved or copied takes its environment along.
    _write(packages / "reprise.pth", f"{os.path.relpath(place.parent / 'src', packages)}\n")
    about = packages / "reprise_checkout-0.dist-info"
    _write(about / "METADATA", "Metadata-Version: 2.1\nName: reprise-checkout\nVersion: 0\n")
    _write(about / "entry_points.txt", "[pytest11]\nreprise = reprise.pytest_plugin\n")
    return packages


def _compile(new: Path, *folders: Path) -> None:
    """Write the bytecode that is missing. Python corrects the paths in it when the folder has
    moved.
    """
    options = ("-qq", "-j", "0", "-x", r"[/\\]tests?[/\\]", *map(str, folders))
    _run(str(new / "bin" / "python"), "-I", "-m", "compileall", *options, check=False)


def _write(path: Path, text: str) -> None:
    """Replace a file in one step: the old one may be a hard link, or in use."""
    path.parent.mkdir(exist_ok=True)
    draft = path.with_name(f"{path.name}.new")
    draft.write_bytes(text.encode())
    draft.replace(path)


def _run_uv(*command: str) -> None:
    """Run uv outside any project: it would obey one in the current folder, or above it."""
    _run(*command, folder="/")


def _run(*command: str, check: bool = True, folder: str | None = None) -> str:
    """Run a program of the installation and return its output. Raises _Failed."""
    environment = {name: value for name, value in os.environ.items() if name not in _ELSEWHERE}
    done = subprocess.run(
        command, cwd=folder, env=environment, capture_output=True, errors="replace", check=False
    )
    if check and done.returncode != 0:
        raise _Failed(_reason(done.stderr) or f"{command[0]} exited with {done.returncode}")
    return done.stdout


def _reason(errors: str) -> str:
    """Return the `errors` of an installer, in one line if they are short enough for that."""
    # pip repeats a warning for each retry, and only that says what is wrong with the network.
    last_retry = errors.rfind("WARNING: Retrying")
    line = " ".join(errors[max(last_retry, 0) :].split())
    return line if len(line) <= _REASON_CHARACTERS_MAX else f"\n{errors.rstrip()}"


def _remove(path: Path) -> None:
    if path.is_dir() and not path.is_symlink():
        shutil.rmtree(path, ignore_errors=True)
    else:
        path.unlink(missing_ok=True)


def _say(text: str) -> None:
    print(f"reprise: {text}", file=sys.stderr, flush=True)  # noqa: T201 - rich is not installed yet


def _show_life() -> None:
    for count in itertools.count(1):
        time.sleep(_SILENCE_MAX_S)
        os.write(2, f"reprise: still installing, {count * _SILENCE_MAX_S} s so far\n".encode())


def _main(root: Path, lock: Path, libraries: Sequence[str]) -> int:
    if sys.stderr:  # otherwise any file may get its descriptor
        threading.Thread(target=_show_life, daemon=True).start()
    try:
        make(root, lock, libraries)
    except _Failed as failure:
        problem = f"could not install {', '.join(libraries) or lock.name}: {failure}"
    except OSError as error:
        problem = f"cannot make {root / '.venv'}: {error.strerror or error}"
    except KeyboardInterrupt:
        return 130
    else:
        return 0
    _say(problem)
    return 254


if __name__ == "__main__":
    sys.exit(_main(Path(sys.argv[1]), Path(sys.argv[2]), sys.argv[3:]))
