"""Makes ``std::random_device`` of GCC's C++ library draw from the seed, for programs in the
deterministic simulator.

It uses ``rdrand`` if ``cpuid`` offers that, and not every processor can make ``cpuid`` fault. So
its function is replaced when the loader maps the library, like those of the vDSO.
"""

from __future__ import annotations

import mmap
from struct import Struct

from reprise.cluster.worlds.hosts.simulator.clock_page import ClockPage
from reprise.cluster.worlds.hosts.simulator.guests import Thread
from reprise.cluster.worlds.hosts.simulator.system_calls import Handler, handles

_LIBRARY, _FUNCTION = "libstdc++", b"_ZNSt13random_device9_M_getvalEv"
_HEADER, _SECTION, _SYMBOL = Struct("40xQ12xH"), Struct("4xI8xQQQI20x"), Struct("I2xHQ8x")
_DYNAMIC_SYMBOLS = 11


def offset_of(library: mmap.mmap, function: bytes) -> int:
    """Return where in its file a library has a function that it exports; 0: nowhere. See elf(5)."""
    start, count = _HEADER.unpack_from(library)
    sections = [*_SECTION.iter_unpack(library[start : start + count * _SECTION.size])]
    for kind, _, start, size, link in sections:
        symbols = library[start : start + size] if kind == _DYNAMIC_SYMBOLS else b""
        for name, section, value in _SYMBOL.iter_unpack(symbols):
            at = sections[link][2] + name
            if section and library[at : at + len(function) + 1] == function + b"\0":
                _, address, offset, *_ = sections[section]
                return int(value - address + offset)
    return 0


class RandomDevice:
    """The handler of mmap; `shared` is that for shared mappings."""

    def __init__(self, page: ClockPage, shared: Handler) -> None:
        self._jump, self._shared = page.jump_to("random_device"), shared
        self._offsets: dict[str, int] = {}
        """Path of a library -> the offset of the function."""

    @handles("mmap", timed=False)
    def _map(self, thread: Thread, *arguments: int) -> None:
        _, size, protection, flags, descriptor, offset = arguments
        if flags & mmap.MAP_SHARED:
            self._shared(thread, *arguments)
            return
        if not protection & mmap.PROT_EXEC or _LIBRARY not in (path := thread.path(descriptor, 0)):
            return
        if path not in self._offsets:
            with mmap.mmap(thread.borrow(descriptor), 0, prot=mmap.PROT_READ) as library:
                self._offsets[path] = offset_of(library, _FUNCTION)
        function_offset = self._offsets[path]

        def mapped(address: int) -> None:
            if address > 0:
                thread.poke(address + function_offset - offset, self._jump)

        if function_offset and offset <= function_offset < offset + size:
            thread.then = mapped
