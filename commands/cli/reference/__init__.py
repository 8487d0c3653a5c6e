"""The commands that serve only the reference cluster."""
