"""Checkers of Raft itself, from the trace: invariants, agreement, liveness."""
