"""What is tested: `interface` is all that commands know of it, and `catalogue` chooses an
implementation.
"""
