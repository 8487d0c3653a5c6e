"""``reprise check``: judges the history in a file by a model.

The verdict differs from that of other tools in these cases:

* A read of a value that nobody wrote violates every model. Elle ignores such a read.
* The order of a register's versions is searched. Elle infers the order only from declared
  properties of keys.
* Two different reads of one key in a transaction violate repeatable read. Elle forbids them from
  ``read-atomic`` on.
* A value that is written twice to a key makes the verdict unknown. Elle stops with an exception.
* ``set-full``, ``long-fork`` and ``comments`` also forbid elements that nobody added. Jepsen does
  not.
* ``total-queue`` and ``kafka`` are unknown if a crashed dequeue or a missing poll explains a loss.
  Jepsen reports a violation.
* ``set`` uses every read. elle-cli uses only the last read.
* ``--consistency-models causal`` includes the order of each session. Elle includes that order for
  single operations only.

A history that no run can produce is refused, for example if one process has two operations open at
once. A history without any ``ok`` is unknown.
"""
