"""The crash state from which a stored run has begun, as it was before any node started on it.

RUN/state/state.json          all but the files, the history and the trace, which the run has
          <node>/data/        its disk; of a container without the files that it was given
          <node>/prepared/    the other files in its folder, or those that its container has changed
"""

from __future__ import annotations

import json
import shlex
from pathlib import Path
from typing import Any, Final

import msgspec
from msgspec.structs import asdict, replace

from reprise.cluster.command_name import CALLED
from reprise.cluster.masking.mask import Secrets
from reprise.cluster.trace import Reported
from reprise.cluster.worlds.disks.crash_images.image_files import read_image, write_image
from reprise.cluster.worlds.disks.crash_images.losses import CrashImage
from reprise.cluster.worlds.masked_folder import mask_folder
from reprise.cluster.worlds.system.resumed_world import CrashedCluster, CrashedNode
from reprise.commands.campaign.systems.crash_states.states import ClusterState
from reprise.harness.errors import UserMistake
from reprise.harness.records.cluster_states import crash_of
from reprise.harness.store import RunFolder

_FOLDER: Final = "state"
_IMAGES: Final = {"disk": "data", "folder": "prepared"}


class _Files(msgspec.Struct, frozen=True):
    """What the upload of a run may lose of a folder."""

    mode: int
    folders: dict[str, int]
    modified_ns: dict[str, int]
    owners: dict[str, tuple[int, int]] = {}
    file_modes: dict[str, int] = {}


class _Stored(msgspec.Struct, frozen=True):
    cluster: dict[str, Any]
    nodes: dict[str, dict[str, Any]]
    files: dict[str, _Files]
    history_length: int


def write_state(state: ClusterState, run: RunFolder, secrets: Secrets) -> None:
    """Store `state`, with its `secrets` masked like those on any stored disk."""
    cluster = asdict(state.cluster)
    del cluster["nodes"], cluster["trace"], cluster["raft_events"]
    stored = _Stored(cluster, {}, {}, len(state.history))
    for name, node in state.cluster.nodes.items():
        stored.nodes[name] = asdict(node)
        for field, folder in _IMAGES.items():
            image = stored.nodes[name].pop(field).whole()
            (path := run.path / _FOLDER / name / folder).mkdir(parents=True)
            write_image(replace(image, owners={}), str(path))
            modes = {file: mode for file, (_, mode, _) in image.files.items()}
            stored.files[f"{name}/{folder}"] = _Files(
                image.mode, image.folders, image.modified_ns, image.owners, modes
            )
    # Unlike msgspec, this keeps file names that are no UTF-8.
    (run.path / _FOLDER / "state.json").write_text(json.dumps(stored, default=asdict), "ascii")
    mask_folder(run.path, secrets, [_FOLDER])


def read_state(run: RunFolder) -> ClusterState | None:
    """Return the state from which `run` has begun, if it has. Raises UserMistake."""
    crash = crash_of(run.read_results())
    if crash is None:
        return None
    top = run.path / _FOLDER
    try:
        stored = msgspec.convert(json.loads((top / "state.json").read_bytes()), _Stored)
        nodes = {name: _node(top, name, stored) for name in stored.nodes}
        past = [event for event in run.read_trace() if event.at_ns <= crash.at_ns]
        cluster = CrashedCluster(
            nodes=nodes,
            trace=[event for event in past if not isinstance(event, Reported)],
            raft_events=[event for event in past if isinstance(event, Reported)],
            **stored.cluster,
        )
    except (OSError, ValueError, KeyError, TypeError) as error:
        raise UserMistake(
            f"{top} is missing or damaged ({error}); "
            f"record anew with: {CALLED} run --scenario {shlex.quote(str(run.scenario))}"
        ) from None
    history = run.read_history().operations[: stored.history_length]
    return ClusterState(crash=crash, cluster=cluster, history=history)


def _node(top: Path, name: str, stored: _Stored) -> CrashedNode:
    fields = dict(stored.nodes[name])
    for field, folder in _IMAGES.items():
        path, files = top / name / folder, stored.files[f"{name}/{folder}"]
        expected = files.modified_ns.keys() - files.folders.keys() - {*fields.get("given", ())}
        is_empty = not path.exists() and not expected
        image = CrashImage() if is_empty else read_image(str(path))
        about = asdict(files)
        for file, mode in about.pop("file_modes").items():
            number, _, content = image.files[file]
            image.files[file] = number, mode, content
        fields[field] = replace(image, **about)
    return CrashedNode(**fields)
