"""The faults that only the reference cluster can have."""
