"""What ``replay`` and ``shrink`` do with a stored run, of a user's system or of the reference
cluster; see `interface`.
"""
