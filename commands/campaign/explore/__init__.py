"""Exhaustive exploration of crashes: all pairs of crash points, and all disk images of a power
loss.
"""
