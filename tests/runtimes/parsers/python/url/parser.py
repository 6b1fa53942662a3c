import json


def handler(event, context):
    return json.loads(event["body"]) if event.get("rawPath") == "/return" else event
