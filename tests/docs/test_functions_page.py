"""The specifications that docs/functions.md shows are taken, and its table names every section."""

import json
import re
import shlex
from pathlib import Path

import yaml

from automation.events.model import FunctionDeploy
from automation.events.parser import parse
from kn_lambda.function_yaml import manifest_of

ROOT = Path(__file__).parents[2]
PAGE = (ROOT / "docs" / "functions.md").read_text()
DEFINITIONS = ROOT / "automation" / "schemas" / "definitions.json"


def blocks(language):
    return re.findall(rf"^```{language}\n(.*?)^```", PAGE, re.DOTALL | re.MULTILINE)


def taken(kind, data):
    attributes = {
        "specversion": "1.0",
        "id": "1",
        "source": "ci",
        "type": f"io.knative.lambda.command.{kind}",
    }
    event = parse(attributes, data, correlation_id="c", traceparent=None)
    assert isinstance(event, FunctionDeploy)
    return event


def test_the_function_yaml_is_taken_as_kn_lambda_sends_it(tmp_path):
    _, text, connections, _, jobs = blocks("yaml")
    (tmp_path / "function.yaml").write_text(text)
    data = manifest_of(tmp_path)
    data["metadata"]["namespace"] = "demo"

    event = taken("service.update", data)

    assert str(event.function) == "demo/hello"
    assert event.configuration.rollout.steps == (10, 50)
    assert [each.name for each in event.configuration.schedules] == ["nightly"]
    data["spec"] |= yaml.safe_load(jobs)["spec"] | yaml.safe_load(connections)["spec"]
    assert taken("service.update", data).jobs.devices == (("nvidia.com/gpu", 1),)
    assert taken("service.update", data).configuration.connections == ("mail", "orders-db")


def test_the_events_that_start_a_function_are_taken(tmp_path):
    *_, text, _ = blocks("yaml")
    (tmp_path / "function.yaml").write_text(text)
    spec = manifest_of(tmp_path)["spec"]

    event = taken("service.update", {"name": "demo/hello", "spec": spec})

    assert len(json.loads(event.configuration.on)) == len(spec["on"]) == 4


def test_the_event_with_inline_code_is_taken():
    (command,) = [text for text in blocks("sh") if text.startswith("curl ")]
    words = shlex.split(command)

    event = taken("function.deploy", json.loads(words[words.index("-d") + 1]))

    assert event.code == {"parser.py": b"def handler(event):\n    return event\n"}


def test_the_table_names_every_section_of_a_specification():
    sections = set(re.findall(r"^\| `(\w+)` \|", PAGE, re.MULTILINE))
    known = json.loads(DEFINITIONS.read_text())["$defs"]["functionSpec"]["properties"]

    assert sections == known.keys() - {"eventing"}
