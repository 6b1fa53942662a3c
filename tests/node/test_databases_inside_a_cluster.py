"""Tests database access from three languages, with and without connections, and the examples of the guide."""

import json
import re
import shutil
import textwrap
import uuid
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from pathlib import Path
from typing import Any

import pytest

from tests.cluster.server import Server
from tests.docs.pages import blocks, read_page
from tests.node import public_packages, servers
from tests.node.conftest import Make
from tests.node.environment import Environment
from tests.node.fake_serving import serving
from tests.node.images import Images
from tests.node.storage import KEY, Storage
from tests.support.registries import Registries
from tests.support.waiting import eventually

PYTHON = """
import smtplib

import psycopg
import redis


def orders(at, seconds):
    with psycopg.connect(host=at, user="postgres", connect_timeout=seconds) as database:
        database.execute("create table if not exists python (tea text)")
        database.execute("insert into python values ('green')")
        return database.execute("select tea from python").fetchone()[0]


def cache(at, seconds):
    database = redis.Redis(at, socket_connect_timeout=seconds)
    database.set("tea", "green")
    return database.get("tea").decode()


def mail(at, seconds):
    with smtplib.SMTP(at, 587, timeout=seconds) as server:
        server.sendmail("shop@example.com", "ada@example.com", "Subject: green\\n\\nYour tea is here.")
    return "green"


def handler(event):
    talk = {"orders-db": orders, "cache": cache, "mail": mail}[event["connection"]]
    return talk(event["at"], event["seconds"])
"""
NODEJS = """
const { Client } = require("pg");

exports.handler = async ({ at, seconds }) => {
  const database = new Client({ host: at, user: "postgres", connectionTimeoutMillis: 1000 * seconds });
  await database.connect();
  await database.query("create table if not exists nodejs (tea text)");
  await database.query("insert into nodejs values ('green')");
  const { rows } = await database.query("select tea from nodejs");
  await database.end();
  return rows[0].tea;
};
"""
GO = """
package orders

import (
	"context"
	"fmt"

	"github.com/jackc/pgx/v5"
)

type Event struct {
	At      string
	Seconds int
}

func Handler(ctx context.Context, event Event) (tea string, err error) {
	place := fmt.Sprintf("postgres://postgres@%s/postgres?connect_timeout=%d", event.At, event.Seconds)
	database, err := pgx.Connect(ctx, place)
	if err != nil {
		return "", err
	}
	defer database.Close(ctx)
	if _, err = database.Exec(ctx, "create table if not exists go (tea text)"); err != nil {
		return "", err
	}
	if _, err = database.Exec(ctx, "insert into go values ('green')"); err != nil {
		return "", err
	}
	return tea, database.QueryRow(ctx, "select tea from go").Scan(&tea)
}
"""
PROJECTS = {
    "orders-python": {"parser.py": PYTHON, "requirements.txt": "psycopg[binary]\nredis\n"},
    "orders-nodejs": {"index.js": NODEJS, "package.json": '{"dependencies": {"pg": "^8"}}'},
    "orders-go": {"parser.go": GO, "go.mod": "module example.com/orders\n\ngo 1.24\n"},
}
TABLE = {
    "orders-python": [("orders-db", 2), ("mail", 2), ("cache", None)],
    "orders-nodejs": [("orders-db", 2), ("orders-db", 0)],
    "orders-go": [("orders-db", 2), ("orders-db", 0)],
}
"""Each function's servers, and its client timeouts.

The last ones exceed the invocation timeout, so their process is replaced.
"""
ANSWER = "green\n"
TOOLS = {"orders-python": "python", "orders-nodejs": "npm", "orders-go": "go"}


@pytest.fixture(scope="module")
def data(server: Server, images: Images, programs: Path) -> Iterator[str]:
    """The namespace of the servers."""
    namespace = f"data-{uuid.uuid4().hex[:6]}"
    with servers.running(server, images.base, programs, namespace):
        yield namespace


@pytest.fixture(scope="module")
def environment(make: Make, data: str, names: None, storage: Storage) -> Iterator[Environment]:
    addresses = {name: f"{service}.{data}.svc:{port}" for name, (service, port) in servers.NAMES.items()}
    addresses["files"] = storage.url.removeprefix("http://").replace(":", "/32:")
    with make(functionConnections=json.dumps(addresses)) as environment, serving(environment):
        yield environment


@pytest.mark.downloads
def test_functions_reach_only_declared_connections(
    environment: Environment, registries: Registries, data: str, tmp_path: Path
) -> None:
    possible = [name for name, tool in TOOLS.items() if shutil.which(tool)]

    def deploy(name: str, seconds: int, *connections: str) -> None:
        settings = {"timeoutSeconds": seconds, "connections": connections}
        (tmp_path / name / "function.yaml").write_text(json.dumps({"spec": settings}))
        status, output = environment.kn(tmp_path, "deploy", name)
        assert status == 0, output

    def build(name: str) -> None:
        (tmp_path / name).mkdir()
        for path, text in PROJECTS[name].items():
            (tmp_path / name / path).write_text(text)
        (tmp_path / f"{name}-packages").mkdir()
        public_packages.mirror_dependencies(registries, tmp_path / name, tmp_path / f"{name}-packages")
        deploy(name, 5)

    def call(name: str, connection: str, seconds: int | None, wanted: str) -> str:
        """Invoke until the response is as wanted, for up to a minute. Policies apply with a delay."""
        event = {"connection": connection, "seconds": seconds}
        event["at"] = f"{servers.NAMES[connection][0]}.{data}.svc"
        invoke = partial(environment.kn, tmp_path, "invoke", name, json.dumps(event))
        return eventually(lambda: invoke()[1], until=lambda output: wanted in output)

    def expect_explained_failures(name: str) -> None:
        """Invoke a function without its connections. Each failure must name the reason."""
        for connection, seconds in TABLE[name]:
            call(name, connection, seconds, reason(environment, data, connection))

    def invoke_with_connections(name: str) -> list[str]:
        """Give a function its connections, and call it."""
        connections = dict(TABLE[name])
        deploy(name, 30, *connections)
        return [call(name, connection, None, ANSWER) for connection in connections]

    with ThreadPoolExecutor() as threads:
        list(threads.map(build, possible))
        list(threads.map(expect_explained_failures, possible))
        assert list(threads.map(invoke_with_connections, possible)) == [
            [ANSWER] * len(dict(TABLE[name])) for name in possible
        ]

    mailbox = environment.server.call(f"/api/v1/namespaces/{data}/pods/servers:8025/proxy/api/v1/messages")
    assert [message["Subject"] for message in mailbox["messages"]] == ["green"]


STATE_EXAMPLES = ("counter", "ledger", "reports")
"""Module names for the Python examples of the guide, in their order."""
STATE_HANDLER = """
import importlib, os
import psycopg

def handler(event, context):
    if "sql" in event:
        with psycopg.connect(os.environ["DATABASE_URL"], connect_timeout=5) as database:
            return database.execute(event["sql"]).statusmessage
    return importlib.import_module(event["example"]).handler(event, context)
"""


@pytest.mark.downloads
def test_database_guide_ignores_duplicate_events(
    environment: Environment, registries: Registries, data: str, storage: Storage, tmp_path: Path
) -> None:
    guide, (storage_url, s3) = read_page("guides/databases.md"), storage
    examples = dict(zip(STATE_EXAMPLES, blocks(guide, "python"), strict=True))
    files = {
        **{f"{name}.py": code for name, code in examples.items()},
        "parser.py": STATE_HANDLER,
        "function.yaml": textwrap.dedent(re.search(r"```yaml\n(.*?) *```", guide, re.DOTALL)[1]),
        "requirements.txt": "\n".join(re.findall(r"`(\S+)`[^`.]*requirements\.txt", guide)),
    }
    for folder in ("state", "packages"):
        (tmp_path / folder).mkdir()
    for path, text in files.items():
        (tmp_path / "state" / path).write_text(text)
    public_packages.mirror_dependencies(registries, tmp_path / "state", tmp_path / "packages")
    s3.create_bucket(Bucket=data)
    variables = {
        "REDIS_URL": f"redis://redis.{data}.svc",
        "DATABASE_URL": f"postgresql://postgres@postgres.{data}.svc/postgres",
        "BUCKET": data,
        "AWS_ENDPOINT_URL_S3": storage_url,
        "AWS_DEFAULT_REGION": KEY["region_name"],
        "AWS_ACCESS_KEY_ID": KEY["aws_access_key_id"],
        "AWS_SECRET_ACCESS_KEY": KEY["aws_secret_access_key"],
    }
    flags = [f"--env={name}={value}" for name, value in variables.items()]
    status, output = environment.kn(tmp_path, "deploy", "state", "--handler=parser.handler", *flags)
    assert status == 0, output

    def invoke(event_id: str, **event: object) -> Any:
        status, output = environment.kn(tmp_path, "invoke", "state", json.dumps(event), "--id", event_id)
        assert status == 0, output
        return json.loads(output)

    def deliver(**event: object) -> list[Any]:
        """Return the responses to an event, its duplicate, and another event."""
        return [invoke(event_id, **event) for event_id in ("first", "first", "second")]

    (table,) = blocks(guide, "sql")
    # Policies apply to a new pod with a delay.
    eventually(lambda: environment.kn(tmp_path, "invoke", "state", json.dumps({"sql": table}))[0] == 0)
    assert [each["orders"] for each in deliver(example="counter", customer="ada")] == [1, 1, 2]
    assert [each["balance"] for each in deliver(example="ledger", customer="ada", cents=5)] == [5, 5, 10]
    keys = {each["key"] for each in deliver(example="reports")}
    assert len(keys) == 2
    assert {entry["Key"] for entry in s3.list_objects_v2(Bucket=data)["Contents"]} == keys


def reason(environment: Environment, data: str, connection: str) -> str:
    """Return the error message for a function that lacks the connection."""
    service, port = servers.NAMES[connection]
    address = environment.server.call(f"/api/v1/namespaces/{data}/services/{service}")["spec"]["clusterIP"]
    return (
        f"it is still trying to connect to {address}:{port}; "
        "functions can only reach port 443 and their `connections`"
    )
