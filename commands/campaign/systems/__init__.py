"""Runs of systems: `plan` makes their tests, `execution` and `simulation` run them."""
