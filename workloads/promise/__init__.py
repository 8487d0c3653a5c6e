"""Workloads that users define for their own applications, each as a `Promise`: a class with
operations, rules about their answers, and perhaps a sequential model.

`base` and `parts` are what a user writes with, and `definition` validates what was written. `load`
and `ending` make the calls during a run. `checker` judges the history, with `rules` and `model`.
"""
