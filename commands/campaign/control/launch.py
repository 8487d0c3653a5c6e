"""The outer half of ``reprise control``: start a privileged Docker container, the *control
container*, run a command of Reprise in it, pass on Ctrl-C, and return the exit code. It needs
nothing on this machine but Docker's client.
"""

from __future__ import annotations

import json
import os
import platform
import re
import select
import shlex
import shutil
import signal
import stat
import subprocess
from collections.abc import Sequence
from contextlib import suppress
from pathlib import Path
from typing import Any, Final

import msgspec

from reprise.cluster.command_name import CONTROL_COMMAND, CONTROL_MANUAL
from reprise.cluster.masking.written import with_stand_ins
from reprise.cluster.python_path import ROOT
from reprise.cluster.systems.compose.engine import output_of
from reprise.cluster.worlds.control_container import FOLDERS, NO_SHARING, VOLUME
from reprise.cluster.worlds.errors import WorldMissing
from reprise.commands.campaign.control.caller import find_caller
from reprise.commands.campaign.control.image import Say, control_base, control_image
from reprise.commands.campaign.control.request import (
    INVALID,
    LABEL,
    SOCKET,
    ContainerRequest,
    passed_variables,
    possible_paths,
    require_shared,
    run_options,
    shared_folders,
    sharing_mount,
)
from reprise.commands.campaign.run.sign_of_life import shown_otherwise
from reprise.harness.errors import RunFailed, UserMistake

_SUPERVISOR: Final = ("-P", "-m", "reprise.commands.campaign.control.supervisor")
_NO_SHARED_MOUNT: Final = re.compile(r"path .* is not a shared[ a-z]* mount")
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
    options: Sequence[str],
    shares: Sequence[Path],
    installs: Sequence[str],
    requirements: bytes,
    say: Say,
) -> int:
    """Return the exit code of ``reprise`` with `arguments`. The commands that it prints repeat
    the `options` of ``control``. Raises HarnessError and WorldFailed.
    """
    try:
        caller = find_caller()
        folders = shared_folders(map(caller.engine_path, (caller.project, *shares)))
        paths = map(caller.engine_path, possible_paths(arguments))
        require_shared(paths, folders, caller.how_to_share)
        facts, volume = engine_facts(), f"reprise-control-{caller.user}"
        base = control_base(say)
        image = control_image(base, installs, requirements, say)
        volume_path, socket = _make_volume(volume), _socket_of(facts)
    except ValueError as error:
        raise UserMistake(str(error)) from None
    _remove_unstarted(caller.user)
    obstacle = _sharing_obstacle(image, volume_path, caller.user)
    own = {
        CONTROL_COMMAND: with_stand_ins(
            f"{caller.command} {shlex.join(options)}".strip(), "command"
        ),
        CONTROL_MANUAL: str(caller.engine_path(ROOT)),
        NO_SHARING: obstacle,
        FOLDERS: json.dumps(folders),
        VOLUME: volume_path,
        "REPRISE_BASE_IMAGE": base,
    }
    request = ContainerRequest(
        arguments=[*arguments],
        variables=passed_variables(caller.variables) | own,
        folders=folders,
        user=caller.user,
        group=caller.group,
    )
    of_docker = run_options(
        request,
        working_folder=str(caller.engine_path(Path.cwd())),
        socket=socket,
        volume=volume,
        volume_path="" if obstacle else volume_path,
    )
    command = ["docker", "run", *of_docker, "--entrypoint=python", image, *_SUPERVISOR]
    code = _attend(command, request)
    if code in _OF_DOCKER:
        raise UserMistake("Docker cannot start the control container; its reason stands above")
    if code not in _OF_REPRISE:
        is_clean = _attend(command, msgspec.structs.replace(request, arguments=[])) == 0
        rest = "what it left is undone" if is_clean else "the next one undoes what it left"
        raise RunFailed(f"the control container was killed (exit code {code}); {rest}")
    return 1 if code == INVALID else code


def _make_volume(name: str) -> str:
    """Make a volume if it is missing, and return its path on the engine's machine."""
    output_of(["docker", "volume", "create", name])
    return output_of(["docker", "volume", "inspect", "--format", "{{.Mountpoint}}", name]).strip()


def _sharing_obstacle(image: str, volume_path: str, user: int) -> str:
    """Return why the engine refuses to share mounts with a container, or ``""``.

    Only nodes in containers need that, so all other commands must start without it.
    """
    options = ["--rm", "--network=none", f"--label={LABEL}={user}", sharing_mount(volume_path)]
    try:
        output_of(["docker", "run", *options, "--entrypoint=true", image])
    except ValueError as error:  # the start of the control container shows any other failure
        if refusal := _NO_SHARED_MOUNT.search(str(error)):
            return refusal[0]
    return ""


def _socket_of(facts: dict[str, Any]) -> str:
    """Return the engine's socket on its own machine. That of a virtual machine is not ours."""
    if facts.get("Name") != platform.node():
        return SOCKET
    of_context = ["docker", "context", "inspect", "--format", "{{.Endpoints.docker.Host}}"]
    url = os.environ.get("DOCKER_HOST") or output_of(of_context).strip()
    return url.removeprefix("unix://") if url.startswith("unix://") else SOCKET


def _remove_unstarted(user: int) -> None:
    """Remove this user's control containers whose client was killed before it started them."""
    filters = [f"--filter=label={LABEL}={user}", "--filter=until=10m"]
    with suppress(ValueError):  # another command is doing the same
        output_of(["docker", "container", "prune", "--force", *filters])


def _attend(command: Sequence[str], request: ContainerRequest) -> int:
    """Run the container to its end. If this process is killed, the container's input ends."""
    # In a session of its own, Docker's client gets no Ctrl-C and goes on showing the output.
    with (
        shown_otherwise(),
        subprocess.Popen(command, stdin=subprocess.PIPE, start_new_session=True) as client,
    ):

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
        pipes = [descriptor for descriptor in (1, 2) if stat.S_ISFIFO(os.fstat(descriptor).st_mode)]
        # Only then is the writing end "readable". Python on macOS may lack `poll`.
        return bool(select.select(pipes, [], [], 0)[0])
    return False
