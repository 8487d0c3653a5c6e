"""Workloads: the operations of clients and the checkers of their results. One module each;
`catalogue` lists them.
"""
