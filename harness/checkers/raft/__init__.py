"""The rules of Raft, for the reference cluster and for systems that print events.

Each module of rules takes plain numbers, and reports what breaks a rule. `logged_rules` and
`logged_states` feed them with the events of a system, and `harness.checkers.reference.raft` with
the trace of the reference cluster. Sections and figures are those of Ongaro & Ousterhout 2014.
"""
