from datetime import UTC, datetime


def handler(event):
    """Runs whenever its schedule says so."""
    now = datetime.now(UTC)
    print("it is", now)
    return {"ran": now}
