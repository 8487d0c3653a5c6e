"""The worlds of the reference cluster: `simulator`, and `local`, `docker` and `ssh`, which share
`processes`.
"""
