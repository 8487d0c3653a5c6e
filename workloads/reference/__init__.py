"""The clients and checkers of workloads on the reference cluster, and its own workloads."""
