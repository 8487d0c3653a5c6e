"""The catalogue of crash points in the reference cluster, Reprise's own Raft store. A crash point
is a named position in a node's code at which a test can kill it; each has a phrase for reports.

A name begins with the path that passes it: every entry, a registration, data keys (`KEY_POINTS`),
versions (`VERSION_POINTS`), a local snapshot, the installation of a received one, or a change of
membership. To add a crash point, add it to `CATALOGUE` and call `probe.reach` there. Its phrase
must make sense alone, after the words "the point where".

The order of the `inst.*` points matters: the Raft snapshot record is saved before the store is
replaced, so that a crash between them leads to another restore, never to an applied index beyond
the log.
"""

CATALOGUE: dict[str, str] = {
    "wal.before_append": "an entry or vote is about to be written to the log",
    "wal.torn_tail": "half of a log frame is written",
    "wal.after_write_before_fsync": "a log frame is written, but not fsynced",
    "wal.after_fsync": "a log frame has just become durable",
    "eng.after_send_before_apply": "messages are sent, and committed entries wait",
    "eng.before_apply": "one committed entry is about to be applied",
    "eng.after_apply_before_set_applied": "an entry is applied, but the applied index is old",
    "eng.after_set_applied_before_resolve": (
        "the applied index has moved, but the proposer has no reply"
    ),
    "eng.after_resolve": "an entry is applied and its proposer has the reply",
    "eng.halt": "the replica is about to halt",
    "reg.before_get": "a registration is about to read its row",
    "reg.after_get_before_set": "a registration has read its row, but written nothing",
    "reg.mid_set": "the row of a registration is written, but not fsynced",
    "reg.after_set": "the row of a registration is durable",
    "reg.after_return": "a registration has been carried out",
    "reg.get_error": "the store fails to read a row",
    "reg.close_error": "the store reports that the row it returned may be wrong",
    "reg.set_error": "the store fails to write a row",
    "reg.row_corrupt": "a row is overwritten by 11 bytes",
    "snap.trigger": "a local snapshot is due",
    "snap.store_snapshot_taken": "the store is read into memory for a snapshot",
    "snap.tmp_partial": "part of the snapshot file is written",
    "snap.tmp_fsynced": "the snapshot is durable under a temporary name",
    "snap.renamed": "the snapshot file has its name",
    "snap.dirsynced": "the name of the snapshot file is durable",
    "snap.applied_index_bumped": "the durable applied index covers the snapshot",
    "snap.raft_snap_file_written": "the raft snapshot file is durable",
    "snap.wal_snap_record_saved": "the log names the snapshot",
    "snap.log_compacted": "the log in memory starts after the snapshot",
    "snap.purged": "old snapshots and segments are gone",
    "inst.spooling": "part of a received snapshot is spooled",
    "inst.spooled_fsynced": "a received snapshot is durable under a temporary name",
    "inst.fsm_renamed": "a received snapshot has its final name",
    "inst.wal_saved": "the log names the received snapshot",
    "inst.before_restore": "a received snapshot is about to replace the store",
    "inst.temp_store_filled": "the new store is complete beside the old one",
    "inst.live_renamed_to_backup": "the old store is moved away, and the new one is not in place",
    "inst.temp_renamed_to_live": "the new store is in place, and the old one is not deleted",
    "inst.after_restore": "the store is replaced, and the old one is deleted",
    "inst.peers_saved": "the members of a received snapshot are saved",
    "join.after_confchange_proposed": "the leader appended a change of membership",
    "join.after_confchange_applied_before_peers_file": (
        "a change of membership is applied, but not in the membership file"
    ),
}
"""Every crash point of any node, and what has happened when it is reached."""

FAILURE_POINTS = frozenset({"reg.get_error", "reg.close_error", "reg.set_error", "reg.row_corrupt"})
"""Points that make the store fail (`action` ``error``) instead of ending the node."""

_SIDECAR_STEPS = {
    "tmp_created": "the new sidecar is created under a temporary name",
    "partial": "half of the new sidecar is written",
    "written": "the new sidecar is written, but not fsynced",
    "fsynced": "the content of the new sidecar is durable",
    "renamed": "the new sidecar has its name",
    "dirsynced": "the name of the new sidecar is durable",
}


def _key_points(path: str, what: str) -> dict[str, str]:
    """Return the crash points of an entry that changes the data keys."""
    return {
        f"{path}.validated": f"the entry of {what} is valid, and nothing has changed",
        f"{path}.unwrapped": f"the keys of {what} can be decrypted",
        f"{path}.row": f"the rows of {what} are durable, but the sidecar is old",
        **_sidecar_points(path, what),
        f"{path}.done": f"all of {what} is durable but the applied index",
    }


def _sidecar_points(path: str, what: str) -> dict[str, str]:
    return {
        f"{path}.keystore": f"the data keys are in memory, in {what}",
        **{f"{path}.sidecar.{step}": f"{text}, in {what}" for step, text in _SIDECAR_STEPS.items()},
        f"{path}.cache": f"the sidecar is durable and in use, in {what}",
    }


KEY_POINTS: dict[str, str] = {
    **_key_points("boot", "a bootstrap"),
    **_key_points("rot", "a rotation"),
    **_key_points("cutover_storage", "a storage cutover"),
    **_key_points("cutover_raft", "a raft cutover"),
    **_sidecar_points("adopt", "the update of an outdated sidecar"),
    "bump.before_write": "a process is about to begin an epoch",
    **{f"bump.sidecar.{step}": f"{text}, for a new epoch" for step, text in _SIDECAR_STEPS.items()},
    "bump.after_before_first_nonce": "the epoch is durable, and no nonce of it is used",
}
"""The crash points of nodes with data keys. Runs without them never pass one."""

VERSION_POINTS: dict[str, str] = {
    "versions.pending": "the watermark of a compaction is durable, no version is deleted",
    "versions.some_deleted": "some old versions are deleted",
    "versions.final": "all old versions are deleted, and the watermark is final",
}
"""The crash points of stores with versions."""

SEGMENT_POINTS: dict[str, str] = {
    "segment.created": "a new segment of the log has no header yet",
    "segment.written": "the header of a new segment is written, but not durable",
}
"""The crash points of a new segment. Nodes pass them too seldom for random schedules."""

ALL_POINTS: dict[str, str] = {**CATALOGUE, **KEY_POINTS, **VERSION_POINTS, **SEGMENT_POINTS}


def point_phrase(point: str) -> str:
    """Return ``the point where a local snapshot is due (snap.trigger)``."""
    return f"the point where {ALL_POINTS[point]} ({point})" if point in ALL_POINTS else point
