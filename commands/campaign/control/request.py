"""What ``reprise control`` passes to its privileged container: the user's command, the shared
folders, environment variables, and the options of ``docker run``.

Pure. The caller resolves the links in all paths.
"""

from __future__ import annotations

import csv
import io
import re
from collections.abc import Iterable, Mapping, Sequence
from pathlib import PurePath
from typing import Final

import msgspec

from reprise.cluster.worlds.control_container import STATE
from reprise.harness.errors import UserMistake

LABEL: Final = "reprise.control"
"""Its value is the id of the user."""
SOCKET: Final = "/var/run/docker.sock"
VOLUME_IN_USE: Final = "/run/reprise-volume"
"""A second mount of the volume at `STATE`. It keeps ``docker volume prune`` away."""
INVALID: Final = 101
"""The container's exit code in place of 1, with which Docker's client and Python also fail."""

_CAPABILITIES: Final = ("SYS_ADMIN", "NET_ADMIN", "SYS_PTRACE", "SYS_NICE")
"""``--privileged`` would ask for all, and fails on an engine that lacks one of them."""
_TEMPORARY: Final = "/tmp"  # noqa: S108 - of the container
_OF_THE_IMAGE: Final = ("/bin", "/dev", "/etc", "/lib", "/opt/reprise", "/sbin", "/usr")
_NEEDED: Final = (*_OF_THE_IMAGE, "/proc", "/sys", "/usr/local", _TEMPORARY, STATE, VOLUME_IN_USE)
_OF_THE_MACHINE: Final = re.compile(
    r"_|PATH|(OLD)?PWD|SHELL|TMP(DIR)?|TEMP|LANG(UAGE)?|VIRTUAL_ENV|JAVA_HOME|SSH_AUTH_SOCK"
    r"|PYTHON(HOME|PATH|STARTUP|USERBASE)|(LC|LD|DYLD|XDG|CONDA|SSL_CERT)_\w+|\w+_CA_BUNDLE"
    r"|DOCKER_(HOST|CONTEXT|CONFIG|CERT_PATH|TLS\w*|API_VERSION)|GIT_(SSL_CAINFO|EXEC_PATH)"
    r"|PIP_(CERT|CONFIG_FILE|(BUILD_)?CONSTRAINT|FIND_LINKS|PREFIX|ROOT|TARGET|USER)"
    r"|GITHUB_STEP_SUMMARY|REPRISE_(CALLED_AS|IN_COMPOSE|RUNTIME_DIR)"
)
"""Variables that name files and settings which the container does not have."""
_FOR_TOOLS: Final = re.compile(r"HOME|PIP_\w+|(?i:(https?|no)_proxy)")
"""Further variables of the image that git and pip need."""


class ContainerRequest(msgspec.Struct, frozen=True, kw_only=True):
    """The first line of the container's input, which ``docker inspect`` does not show.

    Each further line stands for Ctrl-C, and so does the end of the input.
    """

    arguments: list[str]
    """Those of ``reprise``; none: only clean up."""
    variables: dict[str, str]
    folders: list[str]
    user: int
    group: int


def passed_variables(variables: Mapping[str, str]) -> dict[str, str]:
    """Return the user's variables that hold in the container too; compose files may read any."""
    return {name: value for name, value in variables.items() if not _OF_THE_MACHINE.fullmatch(name)}


def kept_variables(of_container: Mapping[str, str]) -> dict[str, str]:
    """Return those of the container's own variables that its programs need.

    A compose file would take the others for the user's, such as ``PYTHON_VERSION`` of the official
    Python image. That goes for ``LANG`` too, so the encoding is set in another way.
    """
    return {"LC_CTYPE": "C.UTF-8"} | {
        name: value
        for name, value in of_container.items()
        if name != "LANG" and (_OF_THE_MACHINE.fullmatch(name) or _FOR_TOOLS.fullmatch(name))
    }


def shared_folders(wanted: Iterable[PurePath]) -> list[str]:
    """Return the folders to mount: those that are not in another. Raises UserMistake."""
    folders: list[str] = []
    for folder in sorted(wanted):
        is_in_volume = any(map(folder.is_relative_to, (STATE, VOLUME_IN_USE)))
        if is_in_volume or any(PurePath(needed).is_relative_to(folder) for needed in _NEEDED):
            raise UserMistake(
                f"the control container cannot share {folder}, because it needs its own; "
                "use a folder of your project"
            )
        if not any(map(folder.is_relative_to, folders)):
            folders.append(str(folder))
    return folders


def possible_paths(arguments: Sequence[str]) -> list[str]:
    """Return the arguments and values of options that may be paths, and the default store."""
    values = [word.partition("=")[2] if word.startswith("-") else word for word in arguments]
    names_store = any(word.partition("=")[0] == "--store" for word in arguments)
    return [*filter(None, values), *([] if names_store else ["store"])]


def require_shared(paths: Iterable[PurePath], folders: Sequence[str], advice: str) -> None:
    """Raise UserMistake for a path that the container could not read, or whose new files would
    vanish with it.
    """
    for path in paths:
        if not any(map(path.is_relative_to, (*folders, *_OF_THE_IMAGE))):
            raise UserMistake(
                f"the control container does not see {path}, but only {', '.join(folders)}; "
                f"{advice}"
            )


def run_options(
    request: ContainerRequest, *, working_folder: str, socket: str, volume: str, volume_path: str
) -> list[str]:
    """Return the options of ``docker run``. `socket` and `volume_path` are the engine's paths.

    Without the latter, the engine does not see what the container mounts.
    """
    return [
        "--rm",
        "--interactive",
        "--log-driver=none",
        f"--label={LABEL}={request.user}",
        # Faults are signals, packet rules, control groups and mounts on the engine's machine.
        *(f"--cap-add={name}" for name in _CAPABILITIES),
        *(f"--security-opt={name}=unconfined" for name in ("apparmor", "seccomp", "systempaths")),
        "--device=/dev/fuse",
        *(f"--{namespace}=host" for namespace in ("pid", "network", "cgroupns", "userns")),
        f"--user=0:{request.group}",  # `ownership` knows new files by this pair
        "--shm-size=1g",
        f"--workdir={working_folder}",
        _mount("bind", socket, SOCKET),
        _mount("bind", "/sys/fs/cgroup", "/sys/fs/cgroup"),
        sharing_mount(volume_path) if volume_path else _mount("volume", volume, STATE),
        _mount("volume", volume, VOLUME_IN_USE),
        # Runs put overlays there, which cannot lie on an overlay. It must not be a volume: the
        # engine would see a project that is mounted below it, and delete that with the volume.
        f"--tmpfs={_TEMPORARY}:exec,mode=1777",
        *(_mount("bind", folder, folder) for folder in request.folders),
    ]


def sharing_mount(volume_path: str) -> str:
    """Return the option by which the engine sees what a container mounts in the volume."""
    return _mount("bind", volume_path, STATE, "bind-propagation=rshared")


def _mount(kind: str, source: str, target: str, *options: str) -> str:
    fields = [f"type={kind}", f"source={source}", f"target={target}", *options]
    line = io.StringIO()
    csv.writer(line, lineterminator="").writerow(fields)
    return f"--mount={line.getvalue()}"
