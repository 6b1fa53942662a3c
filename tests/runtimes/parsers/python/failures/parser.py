"""Fails as the event asks for: the Python third of the conformance suite's parser."""

import gzip
import json
import socket
import urllib.request
from pathlib import Path


def get(url):
    return urllib.request.urlopen(url, timeout=20).read()


def refusal(event):
    try:
        get(event["refused"])
    except OSError as error:
        return error


def wrapped(event):
    raise RuntimeError("no prices") from refusal(event)


def several(event):
    raise ExceptionGroup("no prices", [refusal(event), refusal(event)])


def unrelated(event):
    try:
        get(event["refused"])
    except OSError as error:
        raise RuntimeError(f"no prices: {error}")  # noqa: B904


FAILURES = {
    "refused": lambda event: get(event["refused"]),
    "wrapped": wrapped,
    "several": several,
    "unrelated": unrelated,
    "hung_up": lambda event: get(f"{event['server']}/hang-up"),
    "not_found": lambda event: get(f"{event['server']}/404"),
    "no_json": lambda event: json.loads(get(f"{event['server']}/text")),
    "cut_json": lambda _: json.loads('{"price": '),
    "cut_gzip": lambda _: gzip.decompress(gzip.compress(b"prices" * 100)[:-12]),
    "no_gzip": lambda _: gzip.decompress(b"prices, not packed"),
    "no_url": lambda _: get("prices"),
    "folder": lambda _: Path("/tmp").read_text(),
    "long_name": lambda _: Path("/tmp", "x" * 300).read_text(),
    "silent": lambda event: socket.create_connection(("127.0.0.1", event["silent"])),
}


def handler(event):
    return FAILURES[event["do"]](event)
