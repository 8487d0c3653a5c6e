"""Searches for the seeded bugs of the reference cluster."""
