"""Shrink a simulated failure of the reference cluster; `exact` is the way in."""
