"""Onboards a customer, runs their parser on an event, and deletes the customer."""

import os
import uuid

from outcomes import receive_outcomes

from kn_lambda import Client, DeploymentFailed

PARSER = """
import os

def handler(event):
    return {"total": sum(event["transfers"]), "has_key": "API_KEY" in os.environ}
"""

client = Client(os.environ["KN_LAMBDA_SERVER"], os.environ["KN_LAMBDA_TOKEN"])
outcomes = receive_outcomes(os.environ["OUTCOME_URL"], os.environ["OUTCOME_KEY"])
customer = f"customer-{uuid.uuid4().hex[:8]}"
parser = f"{customer}/parser"

client.set_tenant(customer, quotas={"functions": 5})
try:
    client.set_secrets(parser, {"API_KEY": "the customer's key"})
    spec = {"on": ["block.mined"], "secrets": ["API_KEY"], "retries": {"errors": "all"}}
    deployment = client.deploy(parser, PARSER, spec=spec)
    print("deployed revision", deployment.revision)

    event = client.publish("block.mined", {"transfers": [12, 30]}, tenant=customer)
    outcome = outcomes.get(timeout=120)
    while outcome["event"]["id"] != event.id:  # All customers' outcomes arrive here.
        outcome = outcomes.get(timeout=120)
    print("outcome:", outcome["result"] if outcome["succeeded"] else outcome["error"])
except DeploymentFailed as error:
    print("show this to the customer:", error)
finally:
    client.delete_tenant(customer)
    print("deleted the customer")
