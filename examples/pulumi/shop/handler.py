"""Returns a signed price quote."""

import hmac
import os

UNIT_PRICE = 12


def handler(event):
    total = f"{UNIT_PRICE * event['quantity']} {os.environ['CURRENCY']}"
    signature = hmac.new(os.environ["SIGNING_KEY"].encode(), total.encode(), "sha256")
    return {"total": total, "signature": signature.hexdigest()}
