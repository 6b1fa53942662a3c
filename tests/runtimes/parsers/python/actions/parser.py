"""Does what the event asks for: the Python third of the conformance suite's parser."""

import errno
import os
import pathlib
import signal
import sqlite3
import sys
import time


def throw(error, **attributes):
    vars(error).update(attributes)
    raise error


def facts(event, context):
    return {
        "function": context.function_name,
        "namespace": context.function_namespace,
        "third_party": context.third_party_id,
        "parser": context.parser_id,
        "invocation": context.invocation_id,
        "correlation": context.correlation_id,
        "traceparent": context.trace.traceparent,
        "cold_start": context.cold_start,
        "remaining": context.remaining_seconds(),
    }


def log(event, context):
    print("printed", flush=True)
    context.logger.warning("logged", extra={"n": event["n"], "level": "gold", "duration_ms": 5})


def hold(event, context):
    print("holding", flush=True)
    while not pathlib.Path(event["until"]).exists():
        time.sleep(0.025)
    return event.get("value", "finished")


def hang(event, context):
    print("hanging", flush=True)
    while True:
        if "resting" in event:
            time.sleep(0.05)


NAMES = ("id", "source", "type", "subject")
ACTIONS = {
    "echo": lambda event, _: {"data": event["value"]},
    "facts": facts,
    "attributes": lambda _, context: {name: getattr(context.event, name) for name in NAMES},
    "metadata": lambda _, context: dict(context.metadata),
    "validation": lambda *_: int("not a number"),
    "runtime": lambda *_: {}["missing"],
    "network": lambda *_: throw(OSError(errno.ECONNREFUSED, "nobody listens")),
    "exhausted": lambda *_: throw(OSError(errno.ENOSPC, "disk full")),
    "permission": lambda *_: throw(OSError(errno.EACCES, "not yours")),
    "read_only": lambda *_: throw(OSError(errno.EROFS, "Read-only file system", "seen.txt")),
    "read_only_database": lambda *_: throw(sqlite3.OperationalError("attempt to write a readonly database")),
    "retryable": lambda *_: throw(Exception("chosen"), retryable=True),
    "permanent": lambda *_: throw(ConnectionResetError("gone for good"), retryable=False),
    "exit": lambda *_: sys.exit(3),
    "not_json": lambda *_: {"value": {1, 2}},
    "nothing": lambda *_: None,
    "repeat": lambda event, _: event["text"] * event["times"],
    "log": log,
    "hold": hold,
    "late": lambda event, _: time.sleep(event["seconds"]),
    "hang": hang,
    "die": lambda *_: os.kill(os.getpid(), signal.SIGKILL),
}


def handler(event, context):
    return ACTIONS[event["do"]](event, context)
