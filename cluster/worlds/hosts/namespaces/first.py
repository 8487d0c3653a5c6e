"""The init process (PID 1) for a node's program in the world ``local``. The module `process` runs
this file as a script, without packages.

The first line of standard input is an `Order`, by `marshal` in hexadecimal digits. The script then
makes the namespaces and starts the program in them. Its two processes:

* the outer one waits until every process of the namespace has ended, then exits; if the harness is
  gone, it removes the control group first. A child of it may note the files that they open;
* the inner one has the number 1 there. It ends with the program, at the end of standard input (the
  harness has exited) or by SIGKILL, and the kernel then kills all that is left.

Further lines of input are signal numbers for all processes of the namespace, or negative ones for
the program alone, each answered with an empty line. The first line of output is the id that the
inner process has outside, the last one the program's exit code.

A further command in a running container has no inner process; it takes that place itself.
"""

from __future__ import annotations

import marshal
import os
import resource
import select
import signal
import sys

TYPE_CHECKING = False
"""As in `typing`, whose import would take a third of the start."""
if TYPE_CHECKING or __package__:
    from reprise.cluster.worlds.linux import entering, held_calls, linux_calls, open_watch
    from reprise.cluster.worlds.linux.left_running import HOOK_LEFT_RUNNING, LEFT_RUNNING
else:
    sys.path.append(os.path.join(os.path.dirname(__file__), "../../linux"))
    import entering
    import held_calls
    import linux_calls
    import open_watch
    from left_running import HOOK_LEFT_RUNNING, LEFT_RUNNING

if TYPE_CHECKING:
    from typing import NoReturn, NotRequired, TypedDict

    class Order(TypedDict):
        """What to start, and how its namespaces differ from those of the harness."""

        host: str
        binds: list[tuple[str, str]]
        """(file, path where programs see it)"""
        shared_memory: bool
        """Whether /dev/shm is replaced by an empty one."""
        short: str
        """A link to a folder, which becomes that folder; ``""``: there is none."""
        user: tuple[int, int, list[int]] | None
        """User, group and further groups; None: those of the harness."""
        alias: bool
        """Whether `user` does not exist in this user namespace, and becomes a name for its root."""
        groups: list[str]
        """Folders of the control group that the program joins if it exists."""
        open_files: int
        """Limit of open files; 0: that of the harness."""
        directory: str
        """Where the program starts."""
        passages: list[tuple[str, str]]
        """(folder that the user may not enter, folder below it that the program needs). The first
        is replaced by one that leads only to such folders.
        """
        program: str
        """The path of the program."""
        command: list[str]
        environment: dict[str, str]
        is_hook: bool
        """Whether a hook runs it, so that it is not the node's own command."""
        opened: NotRequired[str]
        """The file that gets the paths which the program opens."""
        calls: NotRequired[int]
        """The socket for `held_calls`."""
        entry: NotRequired[entering.Entry]
        """The container in which it runs, which has its own user, folder and programs."""
        beside: NotRequired[int]
        """Process 1 of that container, if it runs already."""


_CLONE_NEWNS, _CLONE_NEWUTS, _CLONE_NEWIPC, _CLONE_NEWPID = (
    0x20000,
    0x4000000,
    0x8000000,
    0x20000000,
)
_MS_REC, _MS_BIND, _MS_SLAVE = 0x4000, 0x1000, 0x80000
_MS_NOSUID, _MS_NODEV, _MS_NOEXEC = 2, 4, 8
_PIPE_BYTES = 1 << 20
_NOT_STARTED, _NOT_FOUND = 126, 127
"""Exit codes as in a shell."""


def main() -> int:
    """Start the program; return when every process of its namespace has ended."""
    harness = os.getppid()
    line = _read_line()
    if not line:
        return 0
    order: Order = marshal.loads(bytes.fromhex(line))  # noqa: S302 - from the harness
    if "beside" in order:
        _run_beside(order)
        return 0
    output = _output_to_pipe() if "entry" in order else None
    watch = open_watch.OpenWatch(order["opened"], order["directory"]) if "opened" in order else None
    entering.call("unshare", _CLONE_NEWUTS | _CLONE_NEWIPC | _CLONE_NEWPID)
    first = os.fork()
    if first == 0:
        _run_first(order, watch)
    os.close(1)
    os.close(0)
    if output is not None:
        _pass_on(*output, first)
    os.waitpid(first, 0)
    if watch is not None:
        watch.close()
    if os.getppid() != harness:
        for group in order["groups"]:
            try:
                os.rmdir(group)
            except OSError:
                pass
    return 0


def _run_beside(order: Order) -> None:
    """Run the program in the namespaces of a container; it ends with those."""
    output, groups = _output_to_pipe(), _open_groups(order)
    try:
        entering.join(order["beside"], ("uts", "ipc", "pid", "mnt"))
        program = os.fork()
    except OSError:  # the container has ended, so this counts as killed
        return
    if program == 0:
        _become(order, groups)
    _write_line(str(program))
    _pass_on(*output, program)
    code = os.waitstatus_to_exitcode(os.waitpid(program, 0)[1])
    if code == -signal.SIGKILL:
        _signal(-program, signal.SIGKILL)
    _write_line(str(code))


def _output_to_pipe() -> tuple[int, int]:
    """Return a pipe that gets the output from now on, and the log.

    Programs of images open /dev/stdout, which would empty a file.
    """
    log, (pipe, writing) = os.dup(2), os.pipe()
    os.fchmod(writing, 0o666)
    os.dup2(writing, 2)
    os.close(writing)
    return pipe, log


def _pass_on(pipe: int, log: int, child: int) -> None:
    """Copy from `pipe` to `log` until `child` has ended."""
    end = linux_calls.pidfd_open(child)
    while pipe in (ready := select.select([pipe, end], [], [])[0]):
        os.write(log, os.read(pipe, _PIPE_BYTES))
        if end in ready:
            return


def _open_groups(order: Order) -> list[int]:
    """Open the lists of the control group's members; a container does not have them."""
    folders = filter(os.path.isdir, order["groups"])
    return [os.open(f"{folder}/cgroup.procs", os.O_WRONLY) for folder in folders]


def _run_first(order: Order, watch: open_watch.OpenWatch | None) -> NoReturn:
    """Be process 1 of the namespace."""
    try:
        pid = os.readlink("/proc/self")
        try:
            groups = _open_groups(order)
            _mount_all(order)
        finally:
            _write_line(pid)
        if watch is not None:
            watch.add_mounts()
        awake, wake = os.pipe2(os.O_NONBLOCK | os.O_CLOEXEC)
        signal.set_wakeup_fd(wake, warn_on_full_buffer=False)
        signal.signal(signal.SIGCHLD, lambda *_: None)
        program = os.fork()
        if program == 0:
            _become(order, groups)
        while True:
            ready, _, _ = select.select([0, awake], [], [])
            if awake in ready:
                os.read(awake, 4096)
                code = _reap(program)
                if code == 0 and _others_run():
                    note = HOOK_LEFT_RUNNING if order["is_hook"] else LEFT_RUNNING
                    os.write(2, f"\n{note}\n".encode())
                if code is not None:
                    _write_line(str(code))
                    os._exit(0)
            if 0 in ready:
                line = _read_line()
                if not line:
                    os._exit(0)
                _signal(program if int(line) < 0 else -1, abs(int(line)))
                _write_line("")
    except BaseException as error:  # noqa: BLE001 - process 1 must not go on
        sys.stderr.write(f"{order['host']}: cannot start {order['command'][0]}: {error}\n")
        sys.stderr.flush()
        _write_line(str(_NOT_STARTED))
        os._exit(0)


def _mount_all(order: Order) -> None:
    entering.call("unshare", _CLONE_NEWNS)  # only now: the outer process keeps its root folder
    entering.mount("none", "/", "", _MS_REC | _MS_SLAVE)
    entering.mount("proc", "/proc", "proc", _MS_NOSUID | _MS_NODEV | _MS_NOEXEC)
    if order["shared_memory"]:
        entering.mount("shm", "/dev/shm", "tmpfs", _MS_NOSUID | _MS_NODEV)  # noqa: S108 - not a file
    for file, path in order["binds"]:
        if os.path.exists(path):
            entering.mount(file, path, "", _MS_BIND)
    if order["short"]:
        _make_passages([(os.path.dirname(order["short"]), order["short"])])
    _make_passages(order["passages"])
    host = order["host"].encode()
    entering.call("sethostname", host, len(host))
    if entry := order.get("entry"):
        os.umask(0o022)
        entering.mount_layers(*entry["layers"])
        entering.mount_machine(entry["root"])
        entering.mount_all(entry)
        entering.change_root(entry["root"])


def _make_passages(passages: list[tuple[str, str]]) -> None:
    needed = [(os.open(path, os.O_PATH | os.O_DIRECTORY), path) for _, path in passages]
    for closed in {closed for closed, _ in passages}:
        entering.mount("way", closed, "tmpfs", _MS_NOSUID | _MS_NODEV)
    for directory, path in needed:
        os.makedirs(path, exist_ok=True)
        entering.mount(f"/proc/self/fd/{directory}", path, "", _MS_BIND | _MS_REC)
        os.close(directory)


def _become(order: Order, members: list[int]) -> NoReturn:
    """Be the program."""
    try:
        signal.set_wakeup_fd(-1)
        for number in (signal.SIGCHLD, signal.SIGPIPE, signal.SIGINT):
            signal.signal(number, signal.SIG_DFL)
        os.setsid()
        if "calls" in order:
            held_calls.hold_calls(order["calls"])
        os.dup2(os.open(os.devnull, os.O_RDONLY), 0)
        os.dup2(2, 1)
        if "entry" in order and "beside" not in order:
            # In Docker the program is process 1, and images log by writing to /proc/1/fd/1.
            entering.mount("/proc/self/fd", "/proc/1/fd", "", _MS_BIND)
        for file in members:
            os.write(file, b"0")
        if order["open_files"]:
            hard = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
            resource.setrlimit(resource.RLIMIT_NOFILE, (min(order["open_files"], hard), hard))
        if order["user"] is not None and order["alias"]:
            entering.stand_for(*order["user"][:2])
        elif order["user"] is not None:
            user, group, groups = order["user"]
            os.setgroups(groups)
            os.setgid(group)
            os.setuid(user)
        os.chdir(order["directory"])
        program = order["program"]
        if entry := order.get("entry"):
            program = entering.become_user(entry, program, order["environment"])
        os.execve(program, order["command"], order["environment"])  # noqa: S606
    except BaseException as error:  # noqa: BLE001 - this copy of process 1 must not go on
        os.write(2, f"{order['command'][0]}: {error}\n".encode())
        os._exit(_NOT_FOUND if isinstance(error, FileNotFoundError) else _NOT_STARTED)


def _reap(program: int) -> int | None:
    """Collect ended processes; return the exit code of `program` if it is among them."""
    while True:
        try:
            pid, status = os.waitpid(-1, os.WNOHANG)
        except ChildProcessError:
            return None
        if pid == 0:
            return None
        if pid == program:
            return os.waitstatus_to_exitcode(status)


def _others_run() -> bool:
    """Return whether the namespace has other processes than this one."""
    return any(name.isdecimal() and name != "1" for name in os.listdir("/proc"))


def _signal(pid: int, number: int) -> None:
    """Send a signal; with -1 to all processes of the namespace but this one, in one step."""
    try:
        os.kill(pid, number)
    except ProcessLookupError:
        pass


def _read_line() -> str:
    """Read a line of standard input and nothing behind it."""
    line = b""
    while not line.endswith(b"\n"):
        byte = os.read(0, 1)
        if not byte:
            return ""
        line += byte
    return line.decode()


def _write_line(text: str) -> None:
    try:
        os.write(1, f"{text}\n".encode())
    except BrokenPipeError:
        os._exit(0)


if __name__ == "__main__":
    sys.exit(main())
