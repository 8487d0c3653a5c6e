"""Words before a command that take something away from it alone, in namespaces of its own.

They need root, and can be joined; those that give up root come last.
"""

import sys


def _after(setup: str, *namespaces: str) -> tuple[str, ...]:
    return ("unshare", *namespaces, "sh", "-c", f'{setup} && exec "$@"', "sh")


NO_FUSE = _after(
    "mount -t tmpfs none /dev && mkdir -m 1777 /dev/shm && mknod -m 666 /dev/null c 1 3"
    " && mknod -m 666 /dev/zero c 1 5 && mknod -m 666 /dev/full c 1 7"
    " && mknod -m 666 /dev/random c 1 8 && mknod -m 666 /dev/urandom c 1 9"
    " && mknod -m 666 /dev/tty c 5 0 && mknod -m 666 /dev/ptmx c 5 2"
    " && mkdir /dev/pts && mount -t devpts none /dev/pts",
    "--mount",
)
NO_COMPILER = _after(
    "for name in cc gcc clang; do while file=$(which $name); do"
    " mount --bind /dev/null $file || exit; done; done",
    "--mount",
)
NO_MTAB = _after(
    "cd /etc && mount -t tmpfs none /etc && cp ld.so.cache passwd /etc && cd - >/dev/null",
    "--mount",
)
NO_ROOT = ("unshare", "--user", "--map-user=1000", "--map-group=1000")
NO_USER_NAMESPACES = _after(
    "echo 0 >/proc/sys/user/max_user_namespaces", *NO_ROOT[1:], "--keep-caps"
)

_REFUSE_PTRACE = """
import ctypes, errno, os, struct, sys
LOAD, IF_EQUAL, RETURN, PTRACE, FAIL, ALLOW = 0x20, 0x15, 6, 101, 0x50000, 0x7FFF0000
SET_SECCOMP, FILTER = 22, 2
rules = [(LOAD, 0, 0, 0), (IF_EQUAL, 0, 1, PTRACE)]
rules += [(RETURN, 0, 0, FAIL | errno.EPERM), (RETURN, 0, 0, ALLOW)]
code = ctypes.create_string_buffer(b"".join(struct.pack("HBBI", *rule) for rule in rules))
program = struct.pack("HP", len(rules), ctypes.addressof(code))
assert ctypes.CDLL(None).prctl(SET_SECCOMP, FILTER, program, 0, 0) == 0
os.execvp(sys.argv[1], sys.argv[1:])
"""
NO_PTRACE = (sys.executable, "-c", _REFUSE_PTRACE)
