"""Checkers of single data structures: bank, counter, lock, queue, set and others, one
module each.
"""
