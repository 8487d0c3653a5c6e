"""Makes ``std::random_device`` of GCC's C++ library draw from the seed, for programs in the
deterministic simulator.

It uses ``rdrand`` if ``cpuid`` offers that, and not every processor can make ``cpuid`` fault. So
its function is replaced when the loader maps the library, like those of the vDSO.
"""

from __future__ import annotations

import mmap

from reprise.cluster.worlds.hosts.simulator.clock_page import ClockPage
from reprise.cluster.worlds.hosts.simulator.guests import Thread
from reprise.cluster.worlds.hosts.simulator.system_calls import Handler, handles
from reprise.cluster.worlds.linux.exports import find_export

_LIBRARY, _FUNCTION = "libstdc++", b"_ZNSt13random_device9_M_getvalEv"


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
                function = find_export(library, _FUNCTION)
            self._offsets[path] = function.offset if function else 0
        function_offset = self._offsets[path]

        def mapped(address: int) -> None:
            if address > 0:
                thread.poke(address + function_offset - offset, self._jump)

        if function_offset and offset <= function_offset < offset + size:
            thread.then = mapped
