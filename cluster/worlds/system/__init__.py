"""The world of systems under test: `world` starts and breaks them, `connection` calls their
clients.
"""
