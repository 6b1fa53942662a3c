import json
import os
import urllib.request

import requests

BANK, KEY = os.environ["BANK"], os.environ["KEY"]


def handler(event):
    with urllib.request.urlopen(f"{BANK}/rate?to={event.get('currency', 'EUR')}&key={KEY}") as answer:
        rate = json.load(answer)["rate"]
    total = round(sum(item["price"] * item["count"] for item in event["items"]) * rate, 2)
    paid = requests.post(f"{BANK}/charges", json={"order": event["order"], "amount": total}, timeout=5).json()
    return {
        "order": event["order"],
        "receipt": paid["receipt"],
        "thanks": f"Thank you, {event['customer']['name']}",
    }
