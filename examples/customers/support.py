"""A support desk: tests a customer's parser, finds out what happened to an event, and recovers it."""


def try_parser(client, parser, sample):
    """Return what a "Test" button shows."""
    test = client.test_invoke(parser, sample)
    outcome = f"{test.error} ({test.file}, line {test.line})" if test.error else f"returned {test.result}"
    return [*test.output, outcome]


def explain_event(client, customer, event_id):
    """Return the answer to a customer's "What happened to my event?"."""
    event = client.get_event(customer, event_id)
    answers = [
        f"{each['parser_id']} {each['state']}" + (f": {each['error']['message']}" if each["error"] else "")
        for each in event["functions"]
    ]
    return "; ".join(answers) or event["message"]


def deploy_fix(client, parser, code):
    """Deploy a fix, run the failed events again, and return their number."""
    client.deploy(parser, code)
    report = client.retry_all(parser)
    return report["dead_letters"] + report["runs"]
