"""What the worlds share in which the reference cluster has real processes."""
