"""The reference cluster: a key-value store on Raft with a registry of encryption writers, from
consensus to disk.
"""
