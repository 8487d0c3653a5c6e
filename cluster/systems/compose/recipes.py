"""Translates the ``build`` section of a compose service into what ``docker build`` is given: its
options, and its Dockerfile (the *recipe*) with other base images. Pure.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Mapping

from reprise.cluster.systems.compose.keys import Keys, extra_hosts_of
from reprise.cluster.systems.compose.surroundings import filled_in

_GAP = r"(?:[ \t]|\\\r?\n)+"
_FROM = rf"^[ \t]*FROM{_GAP}(?:--\S+{_GAP})*"
_IMAGE = re.compile(rf"(?im)({_FROM}|--from=|--mount=\S*\bfrom=)([^\s,]+)")
_STAGE = re.compile(rf"(?im){_FROM}\S+{_GAP}AS{_GAP}(\S+)")
_ARGUMENT = re.compile(r"""(?im)^[ \t]*ARG[ \t]+(\w+)=["']?([^\s"']*)""")
_COMMENT = re.compile(r"(?m)^[ \t]*#.*\Z")
SERVICE, IMAGE = "service:", "docker-image://"
"""How the values of ``additional_contexts`` begin that are images."""


def further_folders(build: Keys) -> dict[str, str]:
    """Return the ``additional_contexts`` that are no images, by their names."""
    given = build.get("additional_contexts", {})
    return {
        name: context for name, context in given.items() if not context.startswith((SERVICE, IMAGE))
    }


def options_of(build: Keys, project: Keys) -> list[str]:
    """Return the options for the keys of a ``build``, other than its context and Dockerfile."""
    plain = ("target", "network", "shm_size")
    options = [f"--{key.replace('_', '-')}={build[key]}" for key in plain if key in build]
    options += [f"--build-arg={name}={value}" for name, value in _arguments(build).items()]
    options += [f"--label={name}={value}" for name, value in build.get("labels", {}).items()]
    options += [f"--add-host={name}:{address}" for name, address in extra_hosts_of(build).items()]
    options += [f"--build-context={name}={path}" for name, path in further_folders(build).items()]
    for secret in build.get("secrets", ()):
        keys = project["secrets"][secret["source"]]
        origin = f"src={keys['file']}" if "file" in keys else f"env={keys.get('environment', '')}"
        options.append(f"--secret=id={secret.get('target') or secret['source']},{origin}")
    return options


def with_images(recipe: str, build: Keys, in_place_of: Callable[[str], str]) -> str:
    """Return a Dockerfile in which each image is the one that `in_place_of` returns for it.

    That function also gets ``service:NAME``, where ``additional_contexts`` says so.
    """
    variables = _arguments(build)
    for name, default in _ARGUMENT.findall(recipe):
        variables.setdefault(name, filled_in(default, variables))
    contexts: Mapping[str, str] = build.get("additional_contexts", {})

    def replaced(found: re.Match[str]) -> str:
        before = recipe[: found.start()]
        name = filled_in(found[2].strip("\"'"), variables)
        is_stage = name.lower() in map(str.lower, _STAGE.findall(before))
        if is_stage or name in further_folders(build) or _COMMENT.search(before):
            return found[0]
        image = in_place_of(contexts.get(name, name).removeprefix(IMAGE))
        return found[0] if image == name else found[1] + image

    return _IMAGE.sub(replaced, recipe)


def _arguments(build: Keys) -> dict[str, str]:
    return {name: str(value) for name, value in build.get("args", {}).items() if value is not None}
