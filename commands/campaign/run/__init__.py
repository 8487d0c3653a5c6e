"""One run of a test: its steps (`run_test`), its world, its verdict, and how it is stored and
replayed.
"""
