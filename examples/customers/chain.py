"""Counts each result once, and misses none. In your backend, `results` is a table with a unique key."""

import time

from kn_lambda import AccessDenied, Unavailable

results = {}


def store_outcome(outcome):
    """Keep the final outcome of a function for an event. Nothing replaces a success."""
    key = outcome["tenant"], outcome["stage"], outcome["function"], outcome["event"]["id"]
    if not outcome["willReplay"] and not results.get(key, {}).get("succeeded"):
        results[key] = outcome


def publish_block(client, block, tenant=None, stage="production"):
    """Publish a block until the platform accepts it, and return the keys of the results to expect."""
    event_id = f"block-{block['number']}"
    options = {"tenant": tenant, "stage": stage, "source": "chain", "allow_no_subscribers": True}
    while True:
        try:
            event = client.publish("block.mined", block, id=event_id, **options)
        except Unavailable:
            time.sleep(5)
        else:
            names = (name.split("/") for name in event.subscribers)  # TENANT/NAME or TENANT..STAGE/NAME
            return {(owner.split("..")[0], stage, function, event_id) for owner, function in names}


def publish_missing(client, block, expected):
    """Publish a block again for the tenants that lack a result, and return the keys to check next time."""
    missing, awaited = expected - results.keys(), set()
    for tenant, stage in {key[:2] for key in missing}:
        try:
            awaited |= publish_block(client, block, tenant, stage)  # A deleted function is not among them.
        except AccessDenied as error:
            if error.code == "suspended":
                awaited |= {key for key in missing if key[0] == tenant}
            elif error.code != "tenant_deleted":
                raise
    return missing & awaited
