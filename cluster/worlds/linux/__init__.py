"""What worlds need of Linux: system calls, processes, limits, wall clocks and cleanup.

These modules know nothing of clusters. Each change of the machine is recorded before it is made, so
that the next start undoes what a killed harness left (`repair_journal`).
"""
