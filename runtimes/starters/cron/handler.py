from datetime import UTC, datetime


def handler(event):
    """Runs on the schedule in function.yaml."""
    now = datetime.now(UTC)
    print("current time:", now)
    return {"ran": now}
