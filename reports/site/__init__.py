"""``reprise serve``: a read-only web site over a store, for this machine only.

`server` maps addresses to pages, `search` filters the list, `folder_view` lists and packs the files
of a run, `comparison` puts two runs side by side. Pages need no script, and a name from a history
is text on all of them.
"""
