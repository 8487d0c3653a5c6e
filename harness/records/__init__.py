"""What searches, shrinking and nightly runs store beside their runs. Commands write it, pages read
it.
"""
