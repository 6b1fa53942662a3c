"""The parser as a Celery task, with the platform's guarantees. As a program, it is the backend."""

import json
import os
import ssl
import sys
from typing import Any

import transfers
from celery import Celery

app = Celery(broker=os.environ["RABBITMQ_URL"], backend="rpc://")
app.conf.update(
    task_acks_late=True,
    task_default_queue_type="quorum",
    result_persistent=True,
    worker_prefetch_multiplier=50,
    worker_enable_remote_control=False,
    broker_transport_options={"confirm_publish": True},
    broker_use_ssl={"ca_certs": os.environ["RABBITMQ_CA_FILE"], "cert_reqs": ssl.CERT_REQUIRED},
)


@app.task(name="parse")
def parse(event: dict[str, Any]) -> dict[str, Any]:
    return {"block": event["block"], "eventEntries": event["logs"][:1]}


@app.task(name="sum_transfers")
def sum_transfers(block: dict[str, Any]) -> Any:
    return transfers.handler(block)


if __name__ == "__main__":
    # One producer, and no description of the arguments for the log, are the cheapest way to send tasks.
    options = {"producer": app.producer_pool.acquire(), "argsrepr": "()"} if "--tuned" in sys.argv else {}
    for block in map(json.loads, sys.stdin):
        is_real = "receipts" in block
        task = sum_transfers if is_real else parse
        pending = [task.apply_async((block,), **options) for _ in range(int(sys.argv[1]))]
        results = [each.get(timeout=120) for each in pending]
        assert is_real or all(result["block"] == block["block"] for result in results)
        print(json.dumps(results if is_real else []), flush=True)
