import os
import random
import time
import uuid
from datetime import UTC, datetime, timedelta

random.seed(os.environ.get("RANDOM_SEED"))


def handler(event):
    now = datetime.now(UTC)
    tags = {item["name"].split()[0] for item in event["items"]} | {"new", "web", event.get("currency", "EUR")}
    return {
        "id": str(uuid.uuid4()),
        "token": uuid.uuid4().hex,
        "pin": f"{random.randrange(10000):04d}",
        "created": now.isoformat(),
        "expires": (now + timedelta(hours=1)).isoformat(),
        "stamp": time.time(),
        "greeting": f"Hello {event['customer']['name']}, your number is {random.randrange(100000, 999999)}",
        "discount": round(random.uniform(0.05, 0.1), 3),
        "tags": list(tags),
        "order": event["order"],
        "items": len(event["items"]),
    }
