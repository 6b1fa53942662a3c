"""Posts the alerts of this tenant's functions to a Slack channel."""

import html
import json
import os
import urllib.request


def handler(alert):
    icon = ":white_check_mark:" if alert["severity"] == "info" else ":warning:"
    lines = (f"{icon} {alert['summary']}", alert.get("description"), alert["annotations"].get("command"))
    # An error message can quote event data, in which Slack would interpret <!channel> and links.
    body = json.dumps({"text": html.escape("\n".join(filter(None, lines)), quote=False)}).encode()
    headers = {"Content-Type": "application/json"}
    request = urllib.request.Request(os.environ["SLACK_WEBHOOK_URL"], body, headers)
    urllib.request.urlopen(request, timeout=10).close()
