"""Publishes an event for each overdue invoice. A real job would query a database."""

from datetime import date

from common.money import format_amount

from kn_lambda import Context

UNPAID_INVOICES = [{"id": "invoice-7", "email": "ben@example.com", "cents": 4900, "due": date(2025, 1, 31)}]


def handler(event: dict, context: Context) -> None:
    today = date.today()
    for invoice in UNPAID_INVOICES:
        if invoice["due"] < today:
            amount = format_amount(invoice["cents"], "EUR")
            notice = {"id": invoice["id"], "email": invoice["email"], "amount": amount}
            context.emit("invoice.overdue", notice, id=f"overdue-{invoice['id']}-{today}")
