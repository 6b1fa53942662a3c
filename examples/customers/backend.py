"""Onboards a customer, runs their parser on a block, recovers a missed result, and deletes the customer."""

import os
import queue
import uuid

from outcomes import receive_outcomes
from results import publish_block, publish_missing, results, store_outcome

from kn_lambda import Client, DeploymentFailed

PARSER = """
import os

def handler(event):
    return {"total": sum(event["transfers"]), "has_key": "API_KEY" in os.environ}
"""
BLOCK = {"number": 17, "transfers": [12, 30]}

client = Client(os.environ["KN_LAMBDA_SERVER"], os.environ["KN_LAMBDA_TOKEN"])
customer = f"customer-{uuid.uuid4().hex[:8]}"
parser = f"{customer}/parser"
callbacks = queue.Queue()


def on_outcome(outcome):
    if outcome["tenant"] == customer:  # All customers' outcomes arrive here.
        store_outcome(outcome)
        callbacks.put(outcome)


receive_outcomes(os.environ["OUTCOME_URL"], os.environ["OUTCOME_KEY"], on_outcome)
client.set_tenant(customer, quotas={"functions": 5})
try:
    client.set_secrets(parser, {"API_KEY": "the customer's key"})
    spec = {"on": ["block.mined"], "secrets": ["API_KEY"], "retries": {"errors": "all"}}
    deployment = client.deploy(parser, PARSER, spec=spec)
    print("deployed revision", deployment.revision)

    for _ in range(2):  # A publication that is repeated after a lost response runs the parser twice.
        expected = publish_block(client, BLOCK, customer)
        callbacks.get(timeout=120)
    print("results after two callbacks:", len(results))

    results.clear()  # As if no callback had arrived.
    print("missing results:", len(publish_missing(client, BLOCK, expected)))
    callbacks.get(timeout=120)
    print("missing results:", len(publish_missing(client, BLOCK, expected)))

    for outcome in results.values():
        print("outcome:", outcome["result"] if outcome["succeeded"] else outcome["error"])
except DeploymentFailed as error:
    print("show this to the customer:", error)
finally:
    client.delete_tenant(customer)
    print("deleted the customer")
