"""A process that records the file operations of programs which were started elsewhere, one after
the other, by attaching to them with ptrace.

``python -m reprise.cluster.worlds.disks.recording FOLDER DATA TRACEBACKS`` reads the id of a
process from each line of standard input, and prints an empty line once it traces that; it follows
it until it ends. At the end of the input it prints the pickled `FileRecording`, or the error.
"""

from __future__ import annotations

import pickle
import resource
import sys

from reprise.cluster.worlds.disks.recorded_operations import FileRecording, TooLong
from reprise.cluster.worlds.disks.recording.calls import CallRecorder
from reprise.cluster.worlds.disks.recording.files import RecordedFiles
from reprise.cluster.worlds.disks.recording.stacks import Stacks


def record(folder: str, data: str, tracebacks: str) -> FileRecording:
    """Record the changes below `folder`, with their bytes in the file `data`."""
    hard_limit = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    resource.setrlimit(resource.RLIMIT_NOFILE, (hard_limit, hard_limit))
    with open(data, "wb") as file:
        files = RecordedFiles(folder, file)
        files.scan()
        calls = CallRecorder(files, Stacks(tracebacks), filtered=False)
        for line in sys.stdin:
            calls.tracer.attach(int(line))
            sys.stdout.buffer.write(b"\n")
            sys.stdout.buffer.flush()
            calls.tracer.run(int(line))
            calls.tracer.kill_all()
        return calls.recording(data)


def main() -> None:
    """Record, and print the result."""
    result: object
    try:
        result = record(*sys.argv[1:])
    except (OSError, TooLong) as error:
        result = error
    pickle.dump(result, sys.stdout.buffer)


if __name__ == "__main__":
    main()
