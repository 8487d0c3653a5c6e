"""The reference cluster: Reprise's own key-value store on Raft, from consensus to disk, as a target
for tests.

Its state machine also has a *writer registry*: for each encryption key, the nodes that encrypt with
it and their epochs, which keep nonces unique. README.md in this folder follows one operation
through the code.
"""
