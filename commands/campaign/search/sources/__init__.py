"""The *sources* of a search: each has one kind of run to offer, behind the protocol in `source`.

* `random_seeds`: seeds whose faults are drawn.
* `planned_faults`: seeds that work through the `checklist` of faults.
* `crash_states`: recordings of a cluster, and the disks that a crash could have left in them.
* `disk_controls`: runs which show that the data is on the disks.
* `fault_rounds`: short runs with the kinds of fault that the seeds have not had.
* `file_crashes`: the only runs of ``explore --phase cluster``.

`seed_series` numbers the seeds of the first three. `commands.campaign.search.policy` says which
source gets the next worker.
"""
