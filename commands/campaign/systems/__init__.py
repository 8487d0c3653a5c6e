"""Runs of systems: `catalogue` finds them, `plan` and `execution` run them."""
