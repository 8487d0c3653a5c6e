"""Clients are closed in tasks and threads that nobody awaits, but a test must leave no socket."""

import asyncio
import threading

_LIMIT_S = 30


def run_to_the_end(coroutine):
    """Like `asyncio.run`, but also wait for the tasks and the threads of clients that it starts."""
    earlier = set(threading.enumerate())

    def is_busy():
        names = [thread.name for thread in set(threading.enumerate()) - earlier]
        return "client" in names or len(asyncio.all_tasks()) > 1

    async def main():
        result = await coroutine
        async with asyncio.timeout(_LIMIT_S):
            while is_busy():  # noqa: ASYNC110 - the end of a thread sets no event
                await asyncio.sleep(0.001)
        await asyncio.sleep(0)  # a transport closes its socket in the next turn of the loop
        return result

    return asyncio.run(main())
