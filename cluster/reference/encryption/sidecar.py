"""Encoding of the *sidecar* ``keys.json``, a file beside a node's store. It has the node's wrapped
encryption keys, and the *cutovers*: from when on values and log entries are encrypted.

Only the codec and its checks; no file is touched here. `created` and `local_epoch` belong to one
node, everything else is equal on all nodes of a cluster.
"""

import json
import re
from typing import Annotated, Final

import msgspec

from reprise.cluster.reference.encryption.errors import (
    SidecarActiveKeyMissing,
    SidecarActivePurposeMismatch,
    SidecarKeyIdFormat,
    SidecarMalformed,
    SidecarPurposeError,
    SidecarReservedKeyId,
    SidecarVersionError,
)

SIDECAR_NAME: Final = "keys.json"
SIDECAR_VERSION: Final = 2

_READABLE_VERSIONS: Final = (1, 2)
_PURPOSES: Final = ("storage", "raft")
_DECIMAL: Final = re.compile(r"0|[1-9][0-9]{0,9}", re.ASCII)
_CREATED: Final = re.compile(r"\d{4}-\d\d-\d\dT\d\d:\d\d:\d\dZ", re.ASCII)
_U32_MAX: Final = 0xFFFFFFFF
_U64_MAX: Final = 0xFFFFFFFFFFFFFFFF

_U16 = Annotated[int, msgspec.Meta(ge=0, le=0xFFFF)]
_U32 = Annotated[int, msgspec.Meta(ge=0, le=_U32_MAX)]
_Index = Annotated[int, msgspec.Meta(ge=0)]
"""A u64; msgspec has no upper bound above 2**63, so `check_sidecar` tests it."""


class ActiveKeys(msgspec.Struct, frozen=True):
    """The ids of the data keys in use; 0: none."""

    storage: _U32 = 0
    raft: _U32 = 0


class SidecarKey(msgspec.Struct, frozen=True):
    """One data key, wrapped. `created` is RFC 3339 in UTC with seconds."""

    purpose: str
    wrapped: bytes
    created: str
    local_epoch: _U16 = 0


class Sidecar(msgspec.Struct, frozen=True, kw_only=True):
    """The content of ``keys.json``; the fields stand in the order of the file.

    Entries above `raft_envelope_cutover_index` are encrypted, unless it is 0. `keys` maps decimal
    ids to every key that was ever installed.
    """

    version: int = SIDECAR_VERSION
    raft_applied_index: _Index = 0
    storage_envelope_active: bool = False
    storage_envelope_cutover_index: _Index = 0
    raft_envelope_cutover_index: _Index = 0
    active: ActiveKeys = ActiveKeys()
    keys: dict[str, SidecarKey] = {}


def utc_text(wall_ns: int) -> str:
    """Return nanoseconds since 1970 as the text of `SidecarKey.created`.

    Without `datetime`, which reads clocks; the calendar is Howard Hinnant's ``civil_from_days``,
    whose years begin in March.
    """
    days, second = divmod(wall_ns // 1_000_000_000, 86_400)
    era, day = divmod(days + 719_468, 146_097)
    year = (day - day // 1460 + day // 36_524 - day // 146_096) // 365
    day -= 365 * year + year // 4 - year // 100
    month = (5 * day + 2) // 153
    day -= (153 * month + 2) // 5
    year += 400 * era + (month >= 10)
    month = month + 3 if month < 10 else month - 9
    clock = f"{second // 3600:02}:{second // 60 % 60:02}:{second % 60:02}"
    return f"{year:04}-{month:02}-{day + 1:02}T{clock}Z"


class _Version(msgspec.Struct):
    version: int


def encode_sidecar(sidecar: Sidecar) -> bytes:
    """Return the bytes of the file, always in the newest version. Raise a SidecarError."""
    check_sidecar(sidecar)
    data = msgspec.to_builtins(sidecar)
    data["version"] = SIDECAR_VERSION
    data["keys"] = dict(sorted(data["keys"].items()))
    return json.dumps(data, indent=2).encode()


def decode_sidecar(content: bytes) -> Sidecar:
    """Return the checked content of the file. Raise a SidecarError."""
    try:
        version = msgspec.json.decode(content, type=_Version).version
        if version not in _READABLE_VERSIONS:
            raise SidecarVersionError(
                f"{SIDECAR_NAME} has version {version}; this program reads 1 to {SIDECAR_VERSION}"
            )
        sidecar = msgspec.json.decode(content, type=Sidecar)
    except (msgspec.MsgspecError, UnicodeDecodeError) as error:
        raise SidecarMalformed(f"{SIDECAR_NAME} is damaged: {error}") from error
    check_sidecar(sidecar)
    return sidecar


def check_sidecar(sidecar: Sidecar) -> None:
    """Raise a SidecarError unless ids, purposes and active keys are consistent."""
    indexes = (
        sidecar.raft_applied_index,
        sidecar.storage_envelope_cutover_index,
        sidecar.raft_envelope_cutover_index,
    )
    if not all(0 <= index <= _U64_MAX for index in indexes):
        raise SidecarMalformed(f"{SIDECAR_NAME} has a raft index that is no u64")
    for text, key in sidecar.keys.items():
        if not _DECIMAL.fullmatch(text) or int(text) > _U32_MAX:
            raise SidecarKeyIdFormat(f"{SIDECAR_NAME}: key id {text!r} is no decimal u32")
        if int(text) == 0:
            raise SidecarReservedKeyId(f"{SIDECAR_NAME}: key id 0 is reserved")
        if key.purpose not in _PURPOSES:
            raise SidecarPurposeError(
                f"{SIDECAR_NAME}: key {text} has the unknown purpose {key.purpose!r}"
            )
        if not _CREATED.fullmatch(key.created):
            raise SidecarMalformed(
                f"{SIDECAR_NAME}: key {text} was created at {key.created!r}, which is no UTC time"
            )
    for purpose in _PURPOSES:
        active = getattr(sidecar.active, purpose)
        if not active:
            continue
        found = sidecar.keys.get(str(active))
        if found is None:
            raise SidecarActiveKeyMissing(
                f"{SIDECAR_NAME}: the active {purpose} key {active} is missing"
            )
        if found.purpose != purpose:
            raise SidecarActivePurposeMismatch(
                f"{SIDECAR_NAME}: the active {purpose} key {active} is a {found.purpose} key"
            )
