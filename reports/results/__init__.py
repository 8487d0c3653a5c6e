"""Results of runs as data: frames, exported files and pictures.

`run_data` loads a run (`reprise.load`), `frames` builds its pandas frames, `export` writes them as
files, `plots` draws the pictures that Jepsen's users know. pandas and matplotlib are the extra
``analysis`` and are imported when a frame or a picture is asked for.
"""
