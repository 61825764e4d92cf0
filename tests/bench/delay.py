"""A TCP proxy that makes a server seem distant.

    delay.py HOST PORT ROUND_TRIP_SECONDS

Prints its own port on 127.0.0.1, and ends with its standard input.
"""

import asyncio
import sys


async def forward(reader, writer, delay):
    loop, queue = asyncio.get_running_loop(), asyncio.Queue()

    async def receive():
        try:
            while data := await reader.read(1 << 16):
                queue.put_nowait((loop.time() + delay, data))
        except ConnectionError:
            pass  # closed like at the end of the stream
        queue.put_nowait((loop.time() + delay, b""))

    receiving = asyncio.create_task(receive())
    while True:
        due, data = await queue.get()
        await asyncio.sleep(due - loop.time())
        if not data or writer.is_closing():
            break
        writer.write(data)
    writer.close()
    receiving.cancel()


async def main(host, port, round_trip):
    async def serve(reader, writer):
        await asyncio.sleep(round_trip)  # the TCP handshake
        server_reader, server_writer = await asyncio.open_connection(host, port)
        await asyncio.gather(forward(reader, server_writer, round_trip / 2), forward(server_reader, writer, round_trip / 2))

    server = await asyncio.start_server(serve, "127.0.0.1", 0)
    print(server.sockets[0].getsockname()[1], flush=True)
    await asyncio.to_thread(sys.stdin.read)


asyncio.run(main(sys.argv[1], int(sys.argv[2]), float(sys.argv[3])))
