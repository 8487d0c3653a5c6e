"""Files that ``reprise new`` writes. They work as they are; ``NewName`` becomes the name of the
class.
"""
