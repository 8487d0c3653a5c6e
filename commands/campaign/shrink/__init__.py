"""Shrink a failing run to the smallest scenario that still fails for the same cause."""
