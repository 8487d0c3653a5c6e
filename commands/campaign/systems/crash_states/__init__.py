"""The crash states of a cluster: record one run, and start the nodes again from many moments.

A *crash state* is the set of disks that a crash of all nodes could leave at one moment of that run.

=================  =================================================================================
`recording`        pure: a recording, with its stages and who was a member when
`recorded_run`     the run that makes one
`moments`          pure: its moments, by kind, the rare kinds first
`crash_variants`   pure: kill, power loss and the other variants in which each kind is tried
`states`           pure: disks, history and trace after a crash at one moment
`crash_choice`     pure: the moment that stands for its kind
`state_queue`      pure: the states of one recording that are still to be tried
`survey`           pure: which state is tried next, and the goals that the recordings have shown
`resumed_run`      starts the nodes on one state, and judges that run
`continued_run`    what some states go through after their recovery
`stored_state`     the folder ``state`` of such a run, for ``replay``
`aimed_run`        one run that records, and tries the states of one stage: the test of a fix
=================  =================================================================================
"""
