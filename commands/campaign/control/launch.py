"""Run a command in a control container, with nothing but Docker's client."""

from __future__ import annotations

import json
import os
import platform
import select
import shutil
import signal
import stat
import subprocess
from collections.abc import Sequence
from contextlib import suppress
from pathlib import Path
from typing import Any, Final

import msgspec

from cluster.command_name import CONTROL_COMMAND, CONTROL_MANUAL
from cluster.systems.compose.engine import output_of
from cluster.worlds.control_container import FOLDERS, VOLUME
from cluster.worlds.errors import WorldMissing
from commands.campaign.control.image import Say, control_base, control_image
from commands.campaign.control.request import (
    INVALID,
    LABEL,
    SOCKET,
    Request,
    passed_variables,
    possible_paths,
    require_shared,
    run_options,
    shared_folders,
)
from harness.errors import RunFailed, UserMistake
from harness.manual import HOME

_SUPERVISOR: Final = ("-P", "-m", "commands.campaign.control.supervisor")
_OF_DOCKER: Final = (1, 125, 126, 127)
"""Exit codes of ``docker run`` itself."""
_OF_REPRISE: Final = (0, INVALID, 2, 130, 254, 255)


def engine_facts() -> dict[str, Any]:
    """Return what Docker says about its engine. Raises WorldMissing if that is unfit."""
    if shutil.which("docker") is None:
        raise WorldMissing(
            "the control container needs Docker, and the command docker is missing",
            "install Docker Engine or Docker Desktop",
        )
    try:
        output_of(["docker", "version"])  # unlike `info`, it fails without the engine
        facts: dict[str, Any] = json.loads(output_of(["docker", "info", "--format", "{{json .}}"]))
    except ValueError as error:
        raise WorldMissing(f"the control container needs Docker: {error}") from None
    if "name=rootless" in (facts.get("SecurityOptions") or ()):
        raise WorldMissing(
            "the control container needs an engine that runs as root, and this one is rootless",
            "docker context use default",
        )
    return facts


def run_in_container(
    arguments: Sequence[str],
    *,
    called: str,
    shares: Sequence[Path],
    installs: Sequence[str],
    requirements: bytes,
    say: Say,
) -> int:
    """Return the exit code of ``reprise`` with `arguments`. The commands that it prints begin with
    `called`. Raises HarnessError and WorldFailed.
    """
    folders = shared_folders([_project(), *(folder.resolve() for folder in shares)])
    require_shared((Path(os.path.realpath(word)) for word in possible_paths(arguments)), folders)
    facts, volume = engine_facts(), f"reprise-control-{os.getuid()}"
    try:
        base = control_base(say)
        image = control_image(base, installs, requirements, say)
        volume_path, socket = _make_volume(volume), _socket_of(facts)
    except ValueError as error:
        raise UserMistake(str(error)) from None
    _remove_unstarted()
    own = {
        CONTROL_COMMAND: called,
        CONTROL_MANUAL: str(HOME),
        FOLDERS: json.dumps(folders),
        VOLUME: volume_path,
        "REPRISE_BASE_IMAGE": base,
    }
    request = Request(
        arguments=[*arguments],
        variables=passed_variables(os.environ) | own,
        folders=folders,
        user=os.getuid(),
        group=os.getgid(),
    )
    options = run_options(
        request,
        working_folder=str(Path.cwd()),
        socket=socket,
        volume=volume,
        volume_path=volume_path,
    )
    command = ["docker", "run", *options, "--entrypoint=python", image, *_SUPERVISOR]
    code = _attend(command, request)
    if code in _OF_DOCKER:
        raise UserMistake("Docker cannot start the control container; its reason stands above")
    if code not in _OF_REPRISE:
        is_clean = _attend(command, msgspec.structs.replace(request, arguments=[])) == 0
        rest = "what it left is undone" if is_clean else "the next one undoes what it left"
        raise RunFailed(f"the control container was killed (exit code {code}); {rest}")
    return 1 if code == INVALID else code


def _project() -> Path:
    """Return the top of the git repository that the user is in, or else the current folder."""
    here = Path.cwd()
    # A repository at home holds settings, and is no project.
    above = [folder for folder in (here, *here.parents) if not Path.home().is_relative_to(folder)]
    return next((folder for folder in above if (folder / ".git").exists()), here)


def _make_volume(name: str) -> str:
    """Make a volume if it is missing, and return its path on the engine's machine."""
    output_of(["docker", "volume", "create", name])
    return output_of(["docker", "volume", "inspect", "--format", "{{.Mountpoint}}", name]).strip()


def _socket_of(facts: dict[str, Any]) -> str:
    """Return the engine's socket on its own machine. That of a virtual machine is not ours."""
    if facts.get("Name") != platform.node():
        return SOCKET
    of_context = ["docker", "context", "inspect", "--format", "{{.Endpoints.docker.Host}}"]
    url = os.environ.get("DOCKER_HOST") or output_of(of_context).strip()
    return url.removeprefix("unix://") if url.startswith("unix://") else SOCKET


def _remove_unstarted() -> None:
    """Remove this user's control containers whose client was killed before it started them."""
    filters = [f"--filter=label={LABEL}={os.getuid()}", "--filter=until=10m"]
    with suppress(ValueError):  # another command is doing the same
        output_of(["docker", "container", "prune", "--force", *filters])


def _attend(command: Sequence[str], request: Request) -> int:
    """Run the container to its end. If this process is killed, the container's input ends."""
    # In a session of its own, Docker's client gets no Ctrl-C and goes on showing the output.
    with subprocess.Popen(command, stdin=subprocess.PIPE, start_new_session=True) as client:

        def send(line: str) -> None:
            assert client.stdin is not None
            rest = f"{line}\n".encode()
            with suppress(BrokenPipeError):
                while rest:
                    rest = rest[os.write(client.stdin.fileno(), rest) :]

        send(json.dumps(msgspec.structs.asdict(request)))  # msgspec refuses what is not UTF-8
        before = {
            number: signal.signal(number, lambda *_: send(""))
            for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP)
            if signal.getsignal(number) is not signal.SIG_IGN
        }
        try:
            code = client.wait()
        finally:
            for number, handler in before.items():
                signal.signal(number, handler)
    if code == -signal.SIGPIPE or (code == 1 and _has_lost_reader()):
        raise BrokenPipeError
    if code < 0:
        raise RunFailed("Docker's client was killed; the control container cleans up and ends")
    return code


def _has_lost_reader() -> bool:
    """Return whether our output goes to a closed pipe, as after ``| head``."""
    with suppress(OSError):
        pipes = [one for one in (1, 2) if stat.S_ISFIFO(os.fstat(one).st_mode)]
        # Only then is the writing end "readable". Python on macOS may lack `poll`.
        return bool(select.select(pipes, [], [], 0)[0])
    return False
