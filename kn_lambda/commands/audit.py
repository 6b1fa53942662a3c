"""`audit`: list the changes that tokens and people have made."""

from argparse import Namespace
from itertools import islice

from automation.api_types.common import AuditListJson
from kn_lambda.api.connection import connect_service
from kn_lambda.commands.tenants import parse_time
from kn_lambda.terminal.output import Output, table


def list_events(args: Namespace, output: Output) -> None:
    """List audit events, newest first."""
    times = {name: parse_time(text) for name in ("since", "until") if (text := getattr(args, name))}
    query, limit = {"user": args.user, "third_party_id": args.listed_tenant, **times}, max(args.limit, 0)
    with connect_service(args) as service:
        pages = service.pages(AuditListJson, "/audit-events", limit + 1, **query)
        found = list(islice((event for page in pages for event in page["events"]), limit + 1))
    events = found[:limit]
    rows = [
        (
            output.format_time(event["timestamp"]),
            event["user"],
            event["action"],
            event["resourceName"],
            event["details"]["status"],
            event["reason"],
        )
        for event in events
    ]
    titles = ("TIME", "USER", "ACTION", "RESOURCE", "STATUS", "REASON")
    output.result(events, table(titles, rows), [event["id"] for event in events])
    if len(found) > limit:
        output.info("earlier events are omitted; raise --limit to see them")
    elif not events:
        output.info("no audit events found; they are retained for `storageContextDays`")
