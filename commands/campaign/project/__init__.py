"""The files of the user that take part in a run: find them, keep them, and run them elsewhere."""
