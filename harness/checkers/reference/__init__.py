"""The checkers of the reference cluster, which read its trace and its byte formats."""
