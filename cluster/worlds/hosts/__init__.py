"""Where the nodes of a system run. Each folder implements `cluster.worlds.system.hosts`.

`simulator` is the world ``sim``, and `namespaces` is ``local``.
"""
