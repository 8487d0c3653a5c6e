"""The types and files that searches, shrinking, bisection and nightly runs store beside their runs.
Commands write them, and reports read them.
"""
