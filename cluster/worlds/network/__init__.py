"""Partitions and bad links between real nodes; start with `faults`.

Delays use netem, or a packet queue where the kernel lacks it.
"""
