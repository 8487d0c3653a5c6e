"""Workloads: the operations of clients and the checkers of their results. One module each;
`catalogue` lists them.

docs/workloads.md lists the main defects that each workload cannot see. The following rarer defects
also pass. "Under load" means before the final reads.

* All workloads: a node stops serving reads, unless every node answered a read before the first
  fault. Checkers see only what the client reports, so garbage without a closing newline counts as a
  timeout, not as a wrong answer.
* ``register``: with the guarantee ``durable``, ``cas`` wrongly returns False, or nodes disagree
  about a write with an unknown outcome.
* ``set``: with the guarantee ``durable``, an element whose add timed out is read and then lost, or
  stays at only some nodes.
* ``append``: with a model that ignores real time, nodes disagree about an append with an unknown
  outcome.
* ``bank``: a read under load is wrong, but its total is 0 and no account has paid or received more
  than was sent. With ``constant-total``, a final read may be wrong in the same way.
* ``queue``: with ``at-least-once``, the queue wrongly appears empty under load.
* ``jobs``: effects are missing only under load. A job is stuck until a later crash frees it. Nodes
  disagree about a job with an unknown outcome.
* ``repeat``: an element whose request timed out is read and then lost. If ``add_once`` returns
  None, a copy can hide a lost request, and a stale read can hide a second effect.
* ``lock``: the lock is refused without a reason. ``fenced_write`` stores a wrong value.
* ``watch``: a change is compacted before a watch asks for it. A ``delete`` wrongly finds nothing,
  and the key then changes again. Keys hold wrong values, if the client has no ``read``.
* ``register``, ``append`` and ``watch``: one key never accepts a write, or gets stuck after its
  last write under load.
* The keys of ``watch``, and spare keys: nodes disagree about which of two concurrent changes came
  last, unless the client has ``local_state``. A spare key stops accepting writes.
"""
