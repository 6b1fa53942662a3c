"""Onboards a customer, runs their parsers on a chain, recovers from failures, and deletes the customer."""

import json
import os
import queue
import sys
import time
import uuid
from pathlib import Path

from chain import LIVE_TYPE, chain, follow_head, format_own_type, get_lag, store_outcome
from node import RecordedNode
from outcomes import receive_outcomes
from recovery import backfill, catch_up, publish_missing
from support import deploy_fix, explain_event, try_parser

from kn_lambda import Client, DeploymentFailed

PARSER = """
import os

def handler(block):
    assert os.environ["API_KEY"]
    return sum(log["amount"] for receipt in block["receipts"] for log in receipt["logs"])
"""
LEDGER = """\
def handler(event):
    print("booking", event["currency"])
    return {"EUR": 1}[event["currency"]]
"""
PAYMENT = {"currency": "GBP"}
SPEC = {"secrets": ["API_KEY"], "retries": {"errors": "all"}}

blocks = json.loads(Path(sys.argv[1]).read_text())  # Blocks 15 to 18, and a fork from 18 to 20.
node = RecordedNode(blocks)
client = Client(os.environ["KN_LAMBDA_SERVER"], os.environ["KN_LAMBDA_TOKEN"])
customer = f"customer-{uuid.uuid4().hex[:8]}"
parser, balances, ledger = (f"{customer}/{name}" for name in ("parser", "balances", "ledger"))
payments = queue.Queue()


def on_outcome(outcome):
    store_outcome(outcome)
    if outcome["event"].get("type") == "payment.received":
        payments.put(outcome)


def print_result(name, number):
    deadline = time.monotonic() + 120
    while name not in chain[number].results and time.monotonic() < deadline:
        time.sleep(0.05)
    outcome = chain[number].results[name]
    print(f"  block {number}: {outcome['result']} from revision {outcome['revision']}")


def run_parser():
    client.set_secrets(parser, {"API_KEY": "the customer's key"})
    deployment = client.deploy(parser, PARSER, spec={**SPEC, "on": [LIVE_TYPE, format_own_type(parser)]})
    print("deployed revision", deployment.revision)
    for head in blocks[2:4]:
        follow_head(client, node, head)
    print_result(parser, 17)
    print_result(parser, 18)

    print("after a reorganization:")
    follow_head(client, node, node.get_header(19))
    print_result(parser, 18)
    print_result(parser, 19)

    del chain[19].results[parser]  # As if no callback had arrived.
    print("lag:", get_lag(parser, first=17))
    print("missing results:", len(publish_missing(client, node, 19, ordered={balances})))
    print_result(parser, 19)

    print("backfill:")
    backfill(client, node, parser, range(15, 17))
    print_result(parser, 15)
    print_result(parser, 16)


def run_ordered_parser():
    def subscribe(types):
        client.deploy(balances, PARSER, spec={**SPEC, "ordered": True, "on": types})

    print("an ordered parser catches up:")
    client.set_secrets(balances, {"API_KEY": "the customer's key"})
    catch_up(client, node, balances, 18, subscribe)
    follow_head(client, node, node.get_header(20))
    for number in (18, 19, 20):
        print_result(balances, number)
    print("lag:", get_lag(balances, first=18))


def run_support_desk():
    client.deploy(ledger, LEDGER, spec={"on": ["payment.received"]})
    print("test:", try_parser(client, ledger, PAYMENT))
    client.publish("payment.received", PAYMENT, tenant=customer, id="order-4711")
    payments.get(timeout=120)
    print("order-4711:", explain_event(client, customer, "order-4711"))
    print("retried after the fix:", deploy_fix(client, ledger, LEDGER.replace("EUR", "GBP")))
    print("succeeded:", payments.get(timeout=120)["succeeded"])


receive_outcomes(os.environ["OUTCOME_URL"], os.environ["OUTCOME_KEY"], on_outcome)
client.set_tenant(customer, quotas={"functions": 5})
try:
    run_parser()
    run_ordered_parser()
    run_support_desk()
except DeploymentFailed as error:
    print("show this to the customer:", error)
finally:
    client.delete_tenant(customer)
    print("deleted the customer")
