"""Parses the manual's example specifications as the control plane does."""

from automation.events.model import FunctionDeploy
from automation.events.parser import parse
from automation.specs.variables import choose_secrets, expand_secrets


def parse_command(kind, data):
    """Return the deployment that a command event describes; raises InvalidEvent."""
    attributes = {
        "specversion": "1.0",
        "id": "1",
        "source": "ci",
        "type": f"io.knative.lambda.command.{kind}",
    }
    event = parse(attributes, data, correlation_id="c", traceparent=None)
    assert isinstance(event, FunctionDeploy)
    return event


def with_code(spec):
    """Return a specification with a source, as `kn-lambda deploy` sends it."""
    spec = expand_secrets(spec, choose_secrets("demo/hello", spec.get("secrets", ()), own_keys=()))
    return {"source": {"type": "s3", "s3": {"bucket": "code", "key": "hello/"}}, **spec}
