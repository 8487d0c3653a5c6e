"""Runs the tests of one of CPython's modules for `cpython_tests.py`, from a given one on.

    python cpython_suite.py MODULE FIRST

Prints ``@@ NUMBER began NAME`` before each and ``@@ NUMBER OUTCOME NAME`` after it. It leaves out
whatever needs more than the loopback device: other families of sockets, multicast, lookups of
names and other hosts. So it does the tests that set the clock or the name of the machine.
"""

import faulthandler
import os
import re
import socket
import sys
import unittest

OTHER_SOCKETS = re.compile(
    r"[AP]F_(?!INET|UNIX|UNSPEC)|.*VM_SOCKETS|IPPROTO_(SCTP|UDPLITE|MPTCP)|BTPROTO"
)
LEFT_OUT = re.compile(
    r"CAN|ISOTP|J1939|RDS|QIPCRTR|VSOCK|Bluetooth|TIPC|CryptoAPI|SCTP|UDPLITE|[mM]ulticast"
    r"|[hH]ostname|host_resolution|[gG]etaddrinfo|getnameinfo|idna|testSockName|test_flowinfo"
    r"|clock_settime|testRefCountGetNameInfo|testInterpreterCrash"
)
OWN_HOSTS = (None, "", "localhost", "127.0.0.1", "::1", "0.0.0.0", "::")  # noqa: S104 - not bound
TEST_TIMEOUT_S = 90


def stay_on_loopback(event: str, arguments: tuple) -> None:
    """Skip a test that names another host, before it reaches the kernel."""
    if event in ("socket.getaddrinfo", "socket.gethostbyname", "socket.gethostbyaddr"):
        host = arguments[0]
    elif event in ("socket.connect", "socket.sendto", "socket.sendmsg", "socket.getnameinfo"):
        address = arguments[-1]
        host = address[0] if isinstance(address, tuple) and address else None
    else:
        return
    if host not in OWN_HOSTS:
        raise unittest.SkipTest(f"it names {host!r}")


def tests_of(suite: unittest.TestSuite) -> list[unittest.TestCase]:
    """Return the tests of a suite and of those in it."""
    if isinstance(suite, unittest.TestCase):
        return [suite]
    return [test for part in suite for test in tests_of(part)]


def main(module: str, first: int) -> None:
    """Run the tests."""
    # Without these names the module does not try such sockets when it is imported.
    for name in filter(OTHER_SOCKETS.match, dir(socket)):
        delattr(socket, name)
    sys.addaudithook(stay_on_loopback)
    from test import support  # noqa: PLC0415 - after that

    support.use_resources, support.verbose, report = [], 0, os.dup(1)
    tests = tests_of(unittest.defaultTestLoader.loadTestsFromName(f"test.{module}"))
    tests = [test for test in tests if not LEFT_OUT.search(test.id())]
    for number, test in [*enumerate(tests)][first:]:
        os.write(report, f"\n@@ {number} began {test.id()}\n".encode())
        faulthandler.dump_traceback_later(TEST_TIMEOUT_S, exit=True, file=report)
        result = unittest.TestSuite([test]).run(unittest.TestResult())
        outcome = "passed" if result.wasSuccessful() else "failed"
        outcome = "skipped" if result.skipped and outcome == "passed" else outcome
        why = "".join(text for _, text in (*result.errors, *result.failures, *result.skipped))
        os.write(report, f"{why}\n@@ {number} {outcome} {test.id()}\n".encode(errors="replace"))
    os.write(report, b"@@ end\n")
    os._exit(0)


if __name__ == "__main__":
    main(sys.argv[1], int(sys.argv[2]))
