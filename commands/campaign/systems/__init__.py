"""Runs of systems other than our own cluster: `catalogue` finds them, `plan` and `execution` run them."""
