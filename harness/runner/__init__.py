"""Run a test: the interpreter, its workers, and the polling for triggers of faults."""
