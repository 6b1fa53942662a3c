"""Every event type and version has a valid schema that matches the code, monitor and docs."""

import json
import re
from pathlib import Path

import pytest
from jsonschema import Draft202012Validator as Validator

from automation import schemas
from automation.events.types import TYPES
from automation.source.languages import LANGUAGES, RUNTIMES
from components.manifests.function_variables import RESERVED
from kn_common.monitor_variables import Build
from monitor.events import build_message
from monitor.failures import Diagnosis, Reason
from monitor.pod_status import Verdict
from tests.automation.factories import DIGEST, NOW
from tests.automation.tables import cases

ALL = {(name, version) for name, kind in TYPES.items() for version in kind.versions}
DEFINITIONS = schemas.shared_definitions()


def test_every_type_has_valid_inlined_schema():
    assert {(path.parent.name, path.stem) for path in schemas.FOLDER.glob("*/*.json")} == ALL
    documents = {f"/schemas/{name}/{version}": schemas.document(name, version) for name, version in ALL}
    for id, document in documents.items():
        assert document["$id"] == id
        assert document["title"]
        assert '"$ref"' not in json.dumps(document)
    for file in schemas.FOLDER.rglob("*.json"):  # not the documents, which repeat the same definitions
        Validator.check_schema(json.loads(file.read_text()))
    with pytest.raises(KeyError):
        schemas.document("network.notifi.lambda.job.start", "v2.0")


def test_definitions_are_used_and_examples_valid():
    texts = "".join(path.read_text() for path in schemas.FOLDER.rglob("*.json"))
    assert set(re.findall(r'"\$ref": "[^"]*/(\w+)"', texts)) == set(DEFINITIONS)
    for definition in DEFINITIONS.values():
        for example in definition.get("examples", ()):
            Validator(definition).validate(example)


def test_schemas_match_languages_and_reserved_variables():
    assert DEFINITIONS["language"]["enum"] == list(LANGUAGES)
    assert DEFINITIONS["runtime"]["enum"] == [each for runtimes in RUNTIMES.values() for each in runtimes]
    enums = [each["enum"] for each in DEFINITIONS["functionRuntime"]["properties"]["version"]["anyOf"]]
    texts = [[version for version in enum if isinstance(version, str)] for enum in enums]
    assert texts == [[*each.outdated, *each.versions, *each.runtimes] for each in LANGUAGES.values()]
    reserved = "|".join(sorted(RESERVED))
    assert DEFINITIONS["variableName"]["pattern"] == f"^(?!(?:{reserved})$)[A-Za-z_][A-Za-z0-9_]{{0,252}}$"


def report(diagnosis=None, digest=None):
    ids = {"third_party_id": "demo", "parser_id": "hello", "build_id": "build-1", "correlation_id": "c-1"}
    build = Build(**ids, job_name="kaniko-build-demo", image_uri="registry.test/f:d", content_hash="0" * 64)
    times = {"started_at": NOW, "completed_at": NOW}
    verdict = Verdict(diagnosis=diagnosis, image_digest=digest, exit_code=137 if diagnosis else 0, **times)
    sent = build_message(build, verdict, pod_uid="u", log="line\n" * 200)
    return {"type": dict(sent.headers)["ce-type"], "data": json.loads(sent.body)}


REFERENCE = Path(__file__).parents[3] / "docs" / "reference"
DOCUMENT = "".join((REFERENCE / name).read_text() for name in ("event-api.md", "event-types.md"))
BLOCKS = re.findall(r"^```json\n(.*?)^```", DOCUMENT, re.DOTALL | re.MULTILINE)


@cases(
    *(json.loads(text) for text in BLOCKS if "specversion" in text),
    **{reason.value: report(Diagnosis(reason, "text")) for reason in Reason},
    success=report(digest=DIGEST),
    success_without_a_digest=report(),
)
def test_examples_and_monitor_reports_match_schemas(event):
    schema = schemas.document(event["type"], TYPES[event["type"]].latest)
    Validator(schema, format_checker=Validator.FORMAT_CHECKER).validate(event["data"])
