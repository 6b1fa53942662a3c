"""Receives the notifications of a payment provider, and publishes them as events."""

import hmac
import os

from common.money import format_amount
from flask import Flask, request

from kn_lambda import emit

FIELDS = {"id": str, "email": str, "cents": int, "currency": str}

app = Flask(__name__)


def has_valid_signature(body: bytes, signature: str) -> bool:
    expected = hmac.new(os.environ["WEBHOOK_KEY"].encode(), body, "sha256").hexdigest()
    return hmac.compare_digest(signature.encode(), expected.encode())


@app.post("/payments")
def receive_payment():
    if not has_valid_signature(request.get_data(), request.headers.get("X-Signature", "")):
        return {"error": "the signature is invalid"}, 401
    body = request.get_json()
    if not isinstance(body, dict) or any(type(body.get(name)) is not kind for name, kind in FIELDS.items()):
        return {"error": "a payment needs the strings id, email and currency, and the integer cents"}, 400
    payment = {name: body[name] for name in FIELDS}
    payment["amount"] = format_amount(payment["cents"], payment["currency"])
    # If emit fails, the response is 500 and the provider retries. The ID lets subscribers detect duplicates.
    emit("payment.received", payment, id=f"received-{payment['id']}")
    return {"accepted": payment["id"]}, 202
