import hashlib
import hmac
import os
import random
import time
from datetime import UTC, datetime

random.seed(os.environ.get("RANDOM_SEED"))
COUNT = 0


def handler(event):
    global COUNT
    COUNT += 1
    now = time.time()
    expires = int(now) + 3600
    signed = hmac.new(b"key", f"{event['order']}:{expires}".encode(), hashlib.sha256).hexdigest()
    age = datetime.now(UTC) - datetime.fromisoformat(event["paid"])
    return {
        "number": COUNT,
        "id": f"{int(now * 1000):012x}{os.urandom(8).hex()}",
        "link": f"https://shop.example/t/{event['order']}?e={expires}&s={signed}",
        "waits": f"{int(age.total_seconds() // 60)} min",
        "hours": age.total_seconds() / 3600,
        "clerk": random.choice(["Ann", "Bo", "Cy"]),
        "seats": random.sample(range(1, 100), len(event["items"][:4])),
        "vat": event.get("vat"),
    }
