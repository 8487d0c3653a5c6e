"""Nightly runs: a plan of searches and runs, its journal and its folder."""
