from datetime import UTC, datetime, timedelta


def handler(event):
    if not event.get("items"):
        raise ValueError("an order has items")
    total = 0
    lines = []
    for item in event["items"]:
        price = item["price"] * item["count"]
        total += price
        lines.append(f"{item['count']} x {item['name']}")
    vat = event.get("vat", 19)
    paid = datetime.fromisoformat(event["paid"]).astimezone(UTC)
    methods = event["methods"]
    seen = []
    for item in event["items"]:
        if item["name"] not in seen:
            seen.append(item["name"])
    return {
        "order": event["order"],
        "to": event["customer"]["name"],
        "total": round(total * (1 + vat / 100), 2),
        "currency": event.get("currency", "EUR"),
        "day": paid.date().isoformat(),
        "due": (paid + timedelta(days=14)).isoformat(),
        "pays by": next(iter(methods)),
        "lines": lines,
        "kinds": len(seen),
    }
