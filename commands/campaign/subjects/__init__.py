"""The *subject* of a test is the program under test: a user's system, or the reference cluster.
`interface` is all that commands know of it, and `catalogue` chooses an implementation.
"""
