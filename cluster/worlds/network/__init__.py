"""Partitions and bad links between real nodes; start with `faults`.

`link_plan` says which tool makes which fault.
"""
