"""The reference cluster as processes of this machine."""
