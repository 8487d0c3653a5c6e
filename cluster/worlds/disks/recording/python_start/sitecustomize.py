"""Lets a recorded Python program tell where it is: at a signal it writes its traceback to a file.

Python runs this at its start, because the folder is on PYTHONPATH. The program's own Python may be
of any version from 3.6, so this uses nothing of Reprise.
"""

import os
import sys


def answer_signals(order: str) -> None:
    """`order` has the numbers of signal and descriptor, and the path of the file."""
    import faulthandler  # noqa: PLC0415 - not every Python has these
    import resource  # noqa: PLC0415

    number, descriptor, path = order.split(" ", 2)
    limits = resource.getrlimit(resource.RLIMIT_NOFILE)
    opened = os.open(path, os.O_WRONLY | os.O_APPEND)
    try:
        resource.setrlimit(resource.RLIMIT_NOFILE, (limits[1], limits[1]))
        os.dup2(opened, int(descriptor), inheritable=False)
    finally:
        resource.setrlimit(resource.RLIMIT_NOFILE, limits)
        os.close(opened)
    faulthandler.register(int(number), file=int(descriptor), all_threads=False)


def _start() -> None:
    try:  # noqa: SIM105 - contextlib would slow every start
        answer_signals(os.environ["REPRISE_PYTHON_STACKS"])
    except (ImportError, KeyError, OSError, ValueError):
        pass
    # Step aside for the module of this name that the program would have had.
    here = os.path.dirname(os.path.abspath(__file__))
    sys.path[:] = [folder for folder in sys.path if os.path.abspath(folder) != here]
    own = sys.modules.pop(__name__)
    try:
        __import__(__name__)
    except ImportError:
        sys.modules[__name__] = own


if __name__ == "sitecustomize":
    _start()
