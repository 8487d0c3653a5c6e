"""Workloads that are stated as a promise: operations, rules and perhaps a model.

`base` and `parts` are what a user writes with, and `definition` checks what was written. `load` and
`ending` make the calls. `checker` judges them, with `rules` and `model`.
"""
