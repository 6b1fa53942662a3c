"""Onboards a customer, runs their parser on a block, recovers from failures, and deletes the customer."""

import os
import queue
import uuid

from outcomes import receive_outcomes
from results import publish_block, publish_missing, results, store_outcome
from support import deploy_fix, explain_event, try_parser

from kn_lambda import Client, DeploymentFailed

PARSER = """
import os

def handler(event):
    return {"total": sum(event["transfers"]), "has_key": "API_KEY" in os.environ}
"""
BLOCK = {"number": 17, "transfers": [12, 30]}
LEDGER = """\
def handler(event):
    print("booking", event["currency"])
    return {"EUR": 1}[event["currency"]]
"""
PAYMENT = {"currency": "GBP"}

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

    ledger = f"{customer}/ledger"
    client.deploy(ledger, LEDGER, spec={"on": ["payment.received"]})
    print("test:", try_parser(client, ledger, PAYMENT))
    client.publish("payment.received", PAYMENT, tenant=customer, id="order-4711")
    callbacks.get(timeout=120)
    print("order-4711:", explain_event(client, customer, "order-4711"))
    print("retried after the fix:", deploy_fix(client, ledger, LEDGER.replace("EUR", "GBP")))
    print("succeeded:", callbacks.get(timeout=120)["succeeded"])
except DeploymentFailed as error:
    print("show this to the customer:", error)
finally:
    client.delete_tenant(customer)
    print("deleted the customer")
