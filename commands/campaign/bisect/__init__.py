"""``reprise bisect``: find the commit that introduced a bug, by repeating a failing run on older
commits.
"""
