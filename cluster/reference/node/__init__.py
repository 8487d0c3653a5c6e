"""One node: Raft, state machine and storage of all its groups. Deterministic, except for its
process shell.

`ReferenceNode` gets time, disk, randomness, an outbox and an event sink from its caller, and never
blocks.

* `config`             configuration of a node;
* `request_handlers`   what each kind of request does;
* `crash_points`       the list of crash points, and the probe that fires there;
* `journal`            Raft's persistent state in the write-ahead log;
* `recovery`           start of one group: log, snapshots, store, applied index;
* `group_state`        the parts of one replica;
* `replica`            one Raft group: order of work between Raft, disk, state machine, outbox;
* `halted`             the exception of a replica that cannot apply an entry;
* `key_guards`, `key_requests`, `writer_registration`   data keys: start, administration, epochs;
* `membership`         requests for membership changes and leadership transfer; the membership file;
* `snapshots`          taking a snapshot, and installing a received one;
* `snapshot_source`    stored snapshots as Raft reads them;
* `trace_events`       trace events of a replica;
* `node`               all groups of one process;
* `server`, `connections`, `main`   the process shell: sockets, timers, exit codes.
"""
