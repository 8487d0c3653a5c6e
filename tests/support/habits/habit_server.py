"""The server of examples/raft_store, with the habits and defects that its last argument names.

They are joined by `+`. Each is a subclass of the server or of its data folder.
"""

import sys

import bad_habits
import file_habits
import library_habits
import real_defects
import replica
import serving_habits
import side_habits
from server import Server, run


def combined(base, classes):
    """Return a subclass of `base` with each of `classes` that is one; the first is outermost."""
    inherited = {parent for habit in classes for parent in habit.__mro__[1:]}
    own = [
        habit for habit in classes if issubclass(habit, base) and habit not in {base, *inherited}
    ]
    return type(base.__name__, (*own, base), {})


known = {}
for module in (serving_habits, file_habits, side_habits, library_habits, bad_habits, real_defects):
    known |= vars(module)
chosen = [known[name] for name in sys.argv[-1].split("+")]
replica.Folder = combined(file_habits.Files, chosen)
run(combined(Server, chosen), sys.argv[1:-1])
