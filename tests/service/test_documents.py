"""Tests that the OpenAPI, AsyncAPI and event schema documents match the code."""

import json
import os
import shutil
import subprocess
import tarfile
from pathlib import Path

import jsonschema
import pytest
import yaml

from automation.builds import queries as builds
from automation.builds.entries import STATUSES
from automation.events.types import TYPES
from automation.function_stacks import function_list
from automation.functions.state import Phase
from automation.schemas import definition
from service import VERSION, asyncapi, openapi
from tests.service.clients import error_text
from tests.service.messages import START

FILE = Path(__file__).parents[2] / "docs" / "asyncapi.yaml"
SPECIFICATION = "@asyncapi/specs@6.11.1"
AWS = ("/2015-03-31/", "/2025-12-01/")  # which documents its own API


async def test_openapi_matches_routes(serve):
    client = serve(console=False)
    document = await client.json("/openapi.json")

    paths = document["paths"]
    operations = {(path, name): it[name] for path, it in paths.items() for name in it if name != "parameters"}
    routes = [route for route in client.app.routes if not route.path.startswith(AWS)]
    served = {
        (endpoint.path, name.lower())
        for endpoint in routes
        for name in endpoint.methods - {"HEAD"} or {"HEAD"}
    }
    assert operations.keys() == served
    assert len({operation["operationId"] for operation in operations.values()}) == len(operations)
    assert document["info"]["version"] == VERSION
    for path, code, name, values in [
        ("/functions", function_list, "phase", [phase.value for phase in Phase]),
        ("/builds", builds, "status", list(STATUSES)),
    ]:
        schemas = {parameter["name"]: parameter["schema"] for parameter in paths[path]["get"]["parameters"]}
        assert (schemas["limit"]["default"], schemas["limit"]["maximum"]) == (
            code.DEFAULT_LIMIT,
            code.MAX_LIMIT,
        )
        assert schemas[name]["enum"] == values


def test_deployment_has_the_sections_and_sources_of_its_event_schema():
    described = json.loads(openapi.document_json())["components"]["schemas"]
    sections = definition("function")["properties"]["spec"]["properties"]
    source_keys = {key for source in sections["source"]["oneOf"] for key in source["properties"]}
    legacy_names = {"answers", "calls", "eventing", "try"}

    assert described["FunctionSpec"]["properties"].keys() == sections.keys() - legacy_names
    assert described["FunctionSource"]["properties"].keys() == source_keys


@pytest.fixture(scope="module")
def written():
    return yaml.load(FILE.read_text(), getattr(yaml, "CSafeLoader", yaml.SafeLoader))


def test_asyncapi_file_is_current(written):
    messages, operations = written["components"]["messages"], written["operations"].values()

    assert asyncapi.document(lambda name, version: f"../automation/schemas/{name}/{version}.json") == written
    assert {message["name"] for message in messages.values()} == set(TYPES)
    assert all(
        (FILE.parent / message["payload"]["schema"]["$ref"]).is_file() for message in messages.values()
    )
    used = {
        message["$ref"].rpartition("/")[2] for operation in operations for message in operation["messages"]
    }
    assert used == set(messages)


@pytest.fixture(scope="session")
def specification(tmp_path_factory):
    """The JSON Schema of AsyncAPI 3.0: the file that ASYNCAPI_SCHEMA names, else npm's."""
    if schema_path := os.environ.get("ASYNCAPI_SCHEMA"):
        return json.loads(Path(schema_path).read_text())
    if not shutil.which("npm"):
        pytest.skip(f"needs npm, or ASYNCAPI_SCHEMA with schemas/3.0.0.json of {SPECIFICATION}")
    folder = tmp_path_factory.mktemp("asyncapi")
    command = ["npm", "pack", "--silent", "--fetch-retries=0", "--fetch-timeout=9000"]
    command += ["--prefer-offline", SPECIFICATION]
    try:
        result = subprocess.run(command, cwd=folder, capture_output=True, timeout=120)
    except subprocess.TimeoutExpired:
        result = None  # a network that drops packets
    if result is None or result.returncode:
        pytest.skip(f"npm does not reach {SPECIFICATION}, and ASYNCAPI_SCHEMA names no copy")
    with tarfile.open(next(folder.glob("*.tgz"))) as archive:
        return json.load(archive.extractfile("package/schemas/3.0.0.json"))


def test_asyncapi_document_is_valid(specification, written):
    validator = jsonschema.validators.validator_for(specification)(specification)

    assert [error.message for error in validator.iter_errors(written)] == []
    assert not validator.is_valid({**written, "operations": {"take": {"action": "eat"}}})


async def test_serves_schemas_at_listed_paths(client):
    listed = (await client.json("/schemas"))["types"]

    assert [entry["type"] for entry in listed] == list(TYPES)
    for path in [path for entry in listed for path in entry["schemas"].values()]:
        response = await client.get(path)
        assert (response.headers["content-type"], response.json()["$id"]) == ("application/schema+json", path)


async def test_converts_only_between_known_versions(client):
    data = {"thirdPartyId": "acme", "parserId": "p"}
    response = await client.post(f"/schemas/{START}/v2.0?from=v1.0", json=data)

    assert response.json() == {"organizationId": "acme", "parserId": "p", "priority": "normal"}
    for method, path, body, status, expected in [
        ("GET", "build.begin/v1.0", b"", 404, "GET /schemas lists all"),
        ("GET", f"{START}/v3.0", b"", 404, "v0, v1.0, v2.0"),
        ("POST", f"{START}/v2.0", b"{}", 400, "allowed: v0, v1.0, v2.0"),
        ("POST", f"{START}/v2.0?from=v1.0", b"{", 400, "malformed JSON"),
        ("POST", f"{START}/v2.0?from=v1.0", b"[]", 400, "object"),
        ("POST", "network.notifi.lambda.job.start/v1.0?from=v1.0", b"{}", 404, "not_found"),
    ]:
        assert expected in error_text(await client.request(method, f"/schemas/{path}", content=body), status)
