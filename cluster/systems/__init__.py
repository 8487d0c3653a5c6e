"""Programs that Reprise can test besides the reference cluster, one short file each.

`system` holds the base class, `catalogue` the names. docs/systems.md is
the reference.
"""
