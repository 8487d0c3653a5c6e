"""Linearizability checks for millions of operations: fast monitors where values are unique,
otherwise a search.

Operations are columns of numbers (`calls`), not objects. Each key is checked on its own, because
linearizability is local (Herlihy & Wing 1990).

* `judge`: the entry point. Picks a monitor or the search for each key and reports which one it
  used.
* `zones`, `growing_set`, `counter`, `queue`, `stack`: (almost) log-linear monitors, each with its
  preconditions. `counter_increments` handles counters with mixed increments. `forced_order` has the
  functions that all monitors share, `paired_values` those of queues and stacks.
* `sequential`, `search`: the models as sequential objects, and a plain search for any model.
* `encoding`, `compiled`, `search_kernel`, `compiled_search`: the compiled search for objects with
  one small state.
* `configurations`, `jit_step`, `jit_search`, `jit_driver`: just-in-time linearization for registers
  and locks that are too hard for the search.
* `vectors`, `vector_kernel`, `vector_search`, `vector_segments`: the compiled search for
  transactions on several registers.
* `search_driver`: chooses between these searches for each key.
* `unknown_start`: excerpts, whose initial state is unknown. `reentrant`: locks that are taken
  again.
* `certificate`, `verify`: an order of all operations that proves a valid verdict.
* `segments`, `counterexample`: a few operations that prove an invalid one.
"""
