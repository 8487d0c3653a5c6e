"""Plan, run, replay, shrink and explore the reference cluster."""
