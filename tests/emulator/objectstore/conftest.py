"""A real object store on loopback, in a thread of its own, and boto3 as its client."""

import asyncio
import threading
from contextlib import contextmanager

import boto3
from botocore.config import Config


@contextmanager
def serving(store):
    runner = asyncio.Runner(loop_factory=asyncio.new_event_loop)
    loop = runner.get_loop()

    def run():
        loop.run_forever()
        # Closing a TLS connection waits for the client, which can outlive the loop.
        for transport in list(loop._transports.values()):
            if transport.get_protocol() is not None:  # otherwise it is already closed
                transport.abort()
        runner.close()  # Unlike the loop's own `close`, it finishes connections that arrived during the stop.

    thread = threading.Thread(target=run)
    thread.start()
    try:
        asyncio.run_coroutine_threadsafe(store.start(), loop).result(10)
        yield store
    finally:
        asyncio.run_coroutine_threadsafe(store.stop(), loop).result(10)
        loop.call_soon_threadsafe(loop.stop)
        thread.join(10)


def client(url, secret="local-secret", access="local", **config):
    config = Config(s3={"addressing_style": "path"}, retries={"total_max_attempts": 1}, **config)
    keys = {"aws_access_key_id": access, "aws_secret_access_key": secret}
    return boto3.client("s3", endpoint_url=url, region_name="us-west-2", config=config, **keys)
