"""A FUSE file system that simulates power loss for any program on this host.

A daemon serves a directory (SOURCE) at a mount point (MOUNT) and keeps the earlier content of
everything that is not yet synced. A power loss restores that, by the rules of
`cluster.power_loss`, which the simulated disk follows too.

=================  =================================================================================
`unsynced_names`   pure: which changes of directories are not durable, and which of them survive
`unsynced_bytes`   pure: the same for the content of files
`syncs`            pure: what a sync stores; `journal` and `sync_order` serve it
`first_files`      pure: what a first start has left un-synced; `hook_callers` tells who wrote it
`device`           pure: device faults (EIO, ENOSPC, short writes, slow fsyncs)
`recorder`         pure: the ledger, an ordered list of all writes, syncs, renames and marks
`backing`          the real files: visible ones, removed ones that may come back, and the rollback
`kept_files`       the removed ones, and those that are open without a name
`reserved_space`   pure: what fallocate has reserved
`volume`           the operations of the file system, without FUSE
`recorded_volume`  a volume that also writes a `stream`, from which crash states are built
`writeback`        lets recording disks see writes to mapped files; `held_changes` waits for it
`operations`       what programs can do, under faults and armed crashes
`requests`         decodes the kernel's requests (`protocol`); `nodes` has the files that it knows
`connection`       mounts the disk, and reads these requests
`unseen_calls`     the harness answers those that Linux does not pass on, such as syncfs
`held_caller`      keeps a thread in a slow fsync, while others write
`crash_gate`       holds a program at its n-th operation, to kill it there
`messages`         requests and replies between harness and daemon
`control`          the daemon's side of the control socket
`power_disk`       the harness's side: start, power loss, faults, stop; removal of stale mounts
`private_folders`  where the control sockets are; removal of those that a dead harness has left
`__main__`         the daemon's command line
=================  =================================================================================

An fsync is not passed on to SOURCE's own disk: the daemon simulates power loss of the machine, and
would not survive a real one.
"""
