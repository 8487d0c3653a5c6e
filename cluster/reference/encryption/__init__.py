"""Data keys and the writer registry of the reference cluster (docs/reference-cluster.md#data-keys).

A *data key* encrypts values or log entries, from the *cutover* entry on. The *writer registry* has
the epoch of each node under each key, which keeps nonces unique. The *sidecar* is a node's own file
of keys. All this follows the design of elastickv, an open-source store. Its known hazards are
seeded bugs, which ``reprise bugs list`` describes. This is how each is repaired here:

* HZ-1: a row remembers the entry that changed it, so an older entry is a replay.
* HZ-2: the keystore is a row of the store and knows what each entry installed.
* HZ-2b: the same.
* HZ-3: epochs only grow.
* HZ-4: rows and keystore are one batch, decided from the store and not from the sidecar.
* HZ-6: the sidecar never follows an older entry.
* HZ-7: every replica rejects the entry and goes on.
* HZ-8: the same.
* HZ-9: everything is checked before the first write.
* HZ-10: a node registers itself once it runs.
* HZ-11: the store is repaired first, then asked.
* HZ-12: the keystore travels in snapshots.
* HZ-14: a node compares its sidecar with its registered epoch and refuses to start.
* HZ-16: the leader checks requests, and every replica rejects such an entry.
* HZ-17: only group 0 changes data keys, and one keystore for the whole node writes the sidecar.
* HZ-18: the leader fills in epochs, and nodes continue from a registered one.
* HZ-19: the folder is fsynced.
* HZ-20: the leader checks the whole log.
* HZ-21: the leader refuses it.
* HZ-22: the next start of the node serves its other groups.
* HZ-24: an entry is one batch.
* HZ-25: only the leader gives timestamps, and replays are recognized by index.
* HZ-26: a leader proposes nothing until its cutover is applied.
* HZ-27: a leader first applies an entry of its own term.
* HZ-28: a node opens all groups before it serves any, or ends.

These hazards cannot occur here:

* HZ-13: a node that halts at every start uses up its epochs. But nodes of the reference cluster
  begin an epoch with the first nonce; ``tests/unit/node/test_data_keys.py`` checks that.
* HZ-15: after the log's cutover the check for a late sidecar reads ciphertext and finds nothing.
  But this check does not exist here: the store tells whether a sidecar is late.
* HZ-23: a full or failing disk on a follower becomes an error response that nobody reads, and the
  write is missing there. But our store accepts nothing after its first failure, so the node halts.
"""
