"""Amounts are integers in cents, because floats cannot represent 0.10 exactly."""


def format_amount(cents: int, currency: str) -> str:
    return f"{cents // 100}.{cents % 100:02} {currency}"
