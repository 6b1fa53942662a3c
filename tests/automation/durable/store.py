"""The local object store in a process of its own: `python -m tests.automation.durable.store FOLDER`.

Prints its URL.
"""

import asyncio
import sys
from pathlib import Path

from local.emulator.objectstore import ObjectStore


async def main(folder):
    store = ObjectStore(Path(folder))
    await store.start()
    sys.stdout.write(f"{store.url}\n")
    sys.stdout.flush()
    await asyncio.Event().wait()


if __name__ == "__main__":
    asyncio.run(main(*sys.argv[1:]))
