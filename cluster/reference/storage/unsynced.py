"""`Unsynced`: tracks which files and directory entries a power loss could destroy.

`real_disk` and `ledger` use it for `Disk.unsynced`. `sim_disk` tracks this in its inodes, for
speed.
"""

from reprise.cluster.reference.storage.disk import Lines


def below_or_at(at: str, path: str) -> bool:
    """Whether `at` is `path` or below it."""
    return not path or at == path or at.startswith(f"{path}/")


def step_towards(directory: str, path: str) -> str:
    """Return the entry of `directory` that leads to `path`, or ``""`` if `path` is not below it."""
    if not directory:
        return path.split("/", 1)[0]
    if not path.startswith(f"{directory}/"):
        return ""
    return path[len(directory) + 1 :].split("/", 1)[0]


class TrackedFile:
    """A file and its un-synced byte range; `path` follows renames and is None without a name."""

    __slots__ = ("end", "first", "path")

    def __init__(self, path: str) -> None:
        self.path: str | None = path
        self.first = 0
        self.end = 0


class Unsynced:
    """The un-synced changes. Call the method for each operation after the operation."""

    def __init__(self) -> None:
        self._files: dict[str, TrackedFile] = {}
        self._dirty: dict[TrackedFile, None] = {}
        self._entries: dict[str, dict[str, None]] = {}
        """Directory -> names of its un-synced entries. Invariant: no value is empty."""

    @property
    def clean(self) -> bool:
        return not self._dirty and not self._entries

    def file(self, path: str) -> TrackedFile:
        """Return the file at `path`."""
        found = self._files.get(path)
        if found is None:
            found = self._files[path] = TrackedFile(path)
        return found

    def wrote(self, file: TrackedFile, first: int, end: int) -> None:
        """Record a change of the bytes `first` to `end`."""
        if file.path is None:
            return  # A file without a name is lost anyway.
        if file not in self._dirty:
            self._dirty[file] = None
            file.first, file.end = first, end
        else:
            file.first = min(file.first, first)
            file.end = max(file.end, end)

    def synced(self, file: TrackedFile) -> None:
        self._dirty.pop(file, None)

    def changed(self, path: str) -> None:
        """Record that the entry `path` was created or removed."""
        directory, _, name = path.rpartition("/")
        self._entries.setdefault(directory, {})[name] = None

    def directory_synced(self, path: str) -> None:
        self._entries.pop(path, None)

    def moved(self, source: str, target: str) -> None:
        """Record the rename of a file or directory within its directory."""
        self.changed(source)
        self.changed(target)
        self._forget(target)
        for at in [at for at in self._files if below_or_at(at, source)]:
            file = self._files.pop(at)
            file.path = target + at[len(source) :]
            self._files[file.path] = file
        for at in [at for at in self._entries if below_or_at(at, source)]:
            self._entries[target + at[len(source) :]] = self._entries.pop(at)

    def removed(self, path: str) -> None:
        """Record the removal of a file or directory."""
        self.changed(path)
        self._forget(path)

    def lines(self, path: str) -> Lines:
        if self.clean:
            return []
        found = [
            f"{file.path}: bytes {file.first}..{file.end} not fsynced"
            for file in self._dirty
            if file.path is not None and below_or_at(file.path, path)
        ]
        for directory, names in self._entries.items():
            step = "" if below_or_at(directory, path) else step_towards(directory, path)
            found += [
                f"{directory or '.'}: entry {name} not fsynced"
                for name in names
                if below_or_at(directory, path) or name == step
            ]
        return sorted(found)

    def _forget(self, path: str) -> None:
        for at in [at for at in self._files if below_or_at(at, path)]:
            file = self._files.pop(at)
            file.path = None
            self._dirty.pop(file, None)
        for at in [at for at in self._entries if below_or_at(at, path)]:
            del self._entries[at]
