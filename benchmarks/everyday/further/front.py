"""The program of every application: front.py web|worker LIBRARY ADDRESS

A module ``on_LIBRARY`` has ``submit``, ``effects`` and ``work``, and may have ``connect``.
The web server speaks the protocol of the shop in ``known``.
"""

import asyncio
import importlib
import sys

role, library, address = sys.argv[1:]
application = importlib.import_module(f"on_{library}")


async def call(function, *arguments):
    if asyncio.iscoroutinefunction(function):
        return await function(*arguments)
    return await asyncio.to_thread(function, *arguments)


async def answer(reader, writer):
    try:
        async for line in reader:
            if line.strip():
                await call(application.submit, int(line))
                writer.write(b"[]\n")
            else:
                writer.write(f"{await call(application.effects)}\n".encode())
    except Exception as error:  # noqa: BLE001 - each library has errors of its own
        print("no answer:", repr(error))
    writer.close()


async def web():
    if hasattr(application, "connect"):
        await call(application.connect)
    server = await asyncio.start_server(answer, address, 8000)
    await server.serve_forever()


if role == "web":
    asyncio.run(web())
else:
    application.work()
