"""A real PostgreSQL restarts under a stream of events, and every event is stored without a manual replay."""

import json
import os
import shutil
import subprocess
import tempfile
from pathlib import Path

import httpx
import pytest

from components.manifests.function import START_EVENT
from kn_common.ports import reserve_port
from tests.node.servers import install
from tests.rabbitmq import delivery_modes
from tests.rabbitmq.subscribers import Subscriber
from tests.runtimes.toolchains import write
from tests.support.on_the_path import needs
from tests.support.servers import serve_in_thread
from tests.support.waiting import eventually

pytestmark = [pytest.mark.downloads, needs("micromamba", "node", "npm")]

PYTHON = """
import os, psycopg

def handler(event, context):
    with psycopg.connect(os.environ["DATABASE_URL"]) as database:
        database.execute("select store(%s)", [context.event.id])
"""
NODEJS = """
const pool = new (require('pg').Pool)({ connectionString: process.env.DATABASE_URL }).on('error', () => {});

exports.handler = async (event, context) => {
  await pool.query('select store($1)', [context.event.id]);
};
"""
FUNCTIONS = {
    "python": {"handler.py": PYTHON, "requirements.txt": "psycopg[binary]==3.2.10"},
    "nodejs": {"handler.js": NODEJS, "package.json": '{"dependencies": {"pg": "8.16.3"}}'},
}
SCHEMA = """
create table events (id text primary key);
create table pauses (server timestamptz);
create function store(id text) returns void language sql as $$
    select pg_sleep(600) from pauses where server = pg_postmaster_start_time();
    insert into events values ($1) on conflict do nothing;
$$
"""


class Postgres:
    """A server on loopback. It refuses to run as root."""

    def __init__(self, folder, port):
        self.url = f"postgresql://postgres@127.0.0.1:{port}/postgres"
        self._folder, self._port, self._user = folder, port, "nobody" if os.geteuid() == 0 else None
        install(folder / "programs", "postgresql")
        if self._user:
            shutil.chown(folder, self._user)
        self._run("initdb", "--username=postgres", "--auth=trust", "--no-sync", "data")

    def start(self):
        self._run("pg_ctl", "start", "-Ddata", "-llog", "-o", f"-h 127.0.0.1 -p {self._port} -k ''")

    def stop(self):
        if (self._folder / "data/postmaster.pid").exists():
            self._run("pg_ctl", "stop", "-Ddata", "--mode=fast")

    def query(self, text):
        return self._run("psql", "-XAt", "-c", text, self.url).split()

    def _run(self, program, *arguments):
        command = [self._folder / "programs/bin" / program, *arguments]
        return subprocess.check_output(command, cwd=self._folder, user=self._user, text=True)


@pytest.fixture
def database():
    # Another user cannot enter pytest's folders.
    with tempfile.TemporaryDirectory(prefix="postgres-") as folder, reserve_port() as port:
        server = Postgres(Path(folder), port)
        server.start()
        yield server
        server.stop()


def test_every_event_is_stored_after_a_restart(database, request, tmp_path):
    database.query(SCHEMA)
    # Two attempts make the outage outlast the retries after a second.
    spec = {"env": {"DATABASE_URL": database.url}, "retries": {"attempts": 2}, "scaling": {"maxReplicas": 1}}
    for name, files in FUNCTIONS.items():
        write(tmp_path / "shop" / name, {**files, "function.yaml": json.dumps({"spec": spec})})
    replays = {"REPLAY_INTERVAL_SECONDS": "2", "REPLAY_FIRST_WAIT_SECONDS": "15"}
    with (
        serve_in_thread(backend := Subscriber()),
        delivery_modes.amqp(tmp_path, request, backend.url, **replays) as platform,
        httpx.Client(trust_env=False) as http,
    ):
        platform.deploy_folder(tmp_path / "shop", "acme")
        sent = set()

        def send(count):
            for name in [*FUNCTIONS] * count:
                sent.add(event_id := f"{name}-{len(sent)}")
                event = {"specversion": "1.0", "id": event_id, "type": START_EVENT, "subject": name}
                headers = {
                    f"ce-{key}": text for key, text in {**event, "source": "network.notifi.acme"}.items()
                }
                assert http.post(platform.broker_url, headers=headers, json={}).status_code == 202

        def is_stored():
            return set(database.query("select id from events")) == sent

        send(20)
        eventually(is_stored, 120)
        database.query("insert into pauses values (pg_postmaster_start_time())")
        send(5)
        eventually(
            lambda: len(database.query("select 1 from pg_stat_activity where wait_event = 'PgSleep'")) == 10
        )
        database.stop()  # These ten statements fail with 57P01, and the next connections are refused.
        send(25)
        eventually(lambda: sum(outcome["willReplay"] for outcome in backend.find_callbacks()) >= 40, 120)
        database.start()
        send(20)

        eventually(is_stored, 300)
        eventually(
            lambda: {each["event"]["id"] for each in backend.find_callbacks() if each["succeeded"]} == sent
        )
        assert all(outcome["succeeded"] or outcome["willReplay"] for outcome in backend.find_callbacks())
        assert platform.list_dead_letters() == []
