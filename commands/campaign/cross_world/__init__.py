"""Replay a failure of one world in another."""
