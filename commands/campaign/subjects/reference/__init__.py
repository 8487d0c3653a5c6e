"""The reference cluster as a `Subject`."""
