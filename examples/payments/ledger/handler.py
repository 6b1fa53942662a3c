"""Books each payment in euros. A real ledger would write to a database instead of the log."""

from decimal import Decimal

from common.money import format_amount

from kn_lambda import Context

EURO_RATES = {"EUR": Decimal("1"), "USD": Decimal("0.92")}


def handler(payment: dict, context: Context) -> None:
    cents = round(payment["cents"] * EURO_RATES[payment["currency"]])
    context.logger.info(f"booked {payment['id']}: {format_amount(cents, 'EUR')}")
