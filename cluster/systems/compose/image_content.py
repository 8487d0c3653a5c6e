"""A hash of what a Docker image contains, by which a later run sees whether it has the same image.

Its id does not do: Docker's two image stores give one image different ids, and the containerd store
gives a new id to a build that came from the cache.
"""

from __future__ import annotations

import json
from collections.abc import Mapping
from contextlib import suppress
from hashlib import sha256
from typing import Any, Final

from reprise.cluster.systems.compose.engine import NoDocker, inspected

_SETTINGS: Final = (
    *("Cmd", "Entrypoint", "Env", "ExposedPorts", "Healthcheck", "OnBuild", "Shell"),
    *("StopSignal", "User", "Volumes", "WorkingDir"),
)
"""Those that change what a container does. Labels often hold the time of the build."""


def content_hash(image: Mapping[str, Any]) -> str:
    """Return a hash of the layers and settings in what Docker says about an image."""
    layers, settings = image.get("RootFS", {}).get("Layers"), image.get("Config") or {}
    # One store leaves out the empty settings that the other shows.
    content = layers, {key: settings.get(key) or None for key in _SETTINGS}
    return "content:" + sha256(json.dumps(content, sort_keys=True).encode()).hexdigest()


def content_of(image_id: str) -> str:
    """Return the `content_hash` of an image; its id if Docker does not have it."""
    with suppress(NoDocker):
        if image_id.startswith("sha256:") and (found := inspected(image_id)):
            return content_hash(found)
    return image_id
