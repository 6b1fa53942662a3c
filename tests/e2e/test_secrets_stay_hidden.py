"""Marked secrets appear on no route or page for a `read` token, and nothing for another tenant's token."""

import asyncio
import io
import itertools
import json
import re
import shutil
import tarfile
import zipfile

import pytest

from kn_lambda import Client, InvocationFailed
from service.route_policy import CONTROL_PLANE_ROUTES
from tests.support.waiting import eventually, eventually_async

pytestmark = [pytest.mark.asyncio(loop_scope="session"), pytest.mark.long]

TENANT = "vault"
IN_PROJECT, IN_SECRET, IN_EVENT = "MarkedInProject7", "MarkedInSecret7", "MarkedInEvent7"
PRINTED = "printed-by-the-handler"
PROJECTS = {
    "python": {
        "handler.py": f"""
import os
def handler(event):
    print("{PRINTED}", os.environ["KEY"])
    raise ValueError(os.environ["KEY"] + " " + event["iban"])
"""
    },
    "nodejs": {
        "handler.js": f"""
exports.handler = (event) => {{
  console.log('{PRINTED}', process.env.KEY);
  throw new Error(process.env.KEY + ' ' + event.iban);
}};
"""
    },
    "go": {
        "go.mod": "module handler\n\ngo 1.24\n",
        "handler.go": f"""
package handler

import ("fmt"; "os")

func Handler(event map[string]string) error {{
	fmt.Println("{PRINTED}", os.Getenv("KEY"))
	panic(os.Getenv("KEY") + " " + event["iban"])
}}
""",
    },
}
SPEC = {"secrets": ["KEY"], "on": ["iban.seen"], "retries": {"attempts": 1}}


def plant(client, language):
    """Deploy a failing function, and invoke it directly and with an event."""
    name = f"{TENANT}/{language}"
    client.set_secrets(name, {"KEY": IN_SECRET})
    client.deploy(name, {**PROJECTS[language], ".env": f"KEY={IN_PROJECT}", ".gitignore": ".env"}, spec=SPEC)
    with pytest.raises(InvocationFailed, match=rf"\[redacted\] {IN_EVENT}"):
        client.invoke(name, {"iban": IN_EVENT})
    eventually(lambda: f"{PRINTED} [redacted]" in str(client.get_logs(name)))


def unpack(body):
    """Return a response as text, with the files of an archive."""
    if zipfile.is_zipfile(io.BytesIO(body)):
        with zipfile.ZipFile(io.BytesIO(body)) as archive:
            body = b"".join(map(archive.read, archive.namelist()))
    elif body.startswith(b"\x1f\x8b"):
        with tarfile.open(fileobj=io.BytesIO(body)) as archive:
            body = b"".join(archive.extractfile(member).read() for member in archive if member.isfile())
    return body.decode(errors="replace")


def list_paths(values):
    """Yield the path of each GET route with each combination of its parameters."""
    for template in sorted({route.path for route in CONTROL_PLANE_ROUTES if route.method == "GET"}):
        parts = re.split(r"\{(\w+)[:\w]*\}", template)
        choices = [values.get(part, ["1"]) if index % 2 else [part] for index, part in enumerate(parts)]
        yield from map("".join, itertools.product(*choices))


async def test_no_route_shows_a_marked_secret(session, operator, http):
    url, languages = session.addresses.service, ["python", "nodejs", "go"]
    if not (shutil.which("node") and shutil.which("go")):
        pytest.skip("needs node and go")
    client = Client(url, (session.data / "api-token").read_text())

    async def fetch(path):
        async with operator.get(url + path) as response:
            return await response.json()

    for language in languages:
        await asyncio.to_thread(plant, client, language)
    await asyncio.to_thread(client.publish, "iban.seen", {"iban": IN_EVENT}, tenant=TENANT)

    async def list_letters():
        return (await fetch(f"/api/dlq/letters?filter=third_party={TENANT}"))["letters"]

    letters = await eventually_async(list_letters, until=lambda letters: len(letters) == len(languages))
    runs = [
        run for each in languages for run in await asyncio.to_thread(client.list_runs, f"{TENANT}/{each}")
    ]
    builds = (await fetch(f"/builds?third_party_id={TENANT}"))["builds"]
    values = {
        **dict.fromkeys(("third_party_id", "tenant"), (TENANT,)),
        "parser_id": languages,
        "run_id": [run["id"] for run in runs],
        "letter": [letter["id"] for letter in letters],
        "build_id": [build["build_id"] for build in builds],
    }

    async def request(send, path, **options):
        """Return a response's body. Reading every route exceeds the rate limit, which would hide a leak."""

        async def attempt():
            async with send(url + path, **options) as response:
                return response.status, await response.read()

        return (await eventually_async(attempt, until=lambda response: response[0] != 429))[1]

    async def read_everything(**token):
        created = json.loads(await request(operator.post, "/tokens", json=token))
        headers = {"Authorization": f"Bearer {created['token']}"}
        return {path: unpack(await request(http.get, path, headers=headers)) for path in list_paths(values)}

    def find(pages, *markers):
        return [(path, marker) for path, text in pages.items() for marker in markers if marker in text]

    reader = await read_everything(name="vault-reader", rights=["read"])
    assert find(reader, IN_PROJECT, IN_SECRET, IN_EVENT) == []
    assert any(path.startswith("/console/") for path, _ in find(reader, PRINTED)), "it has seen the pages"

    stranger = await read_everything(name="vault-stranger", rights=["read", "data", "deploy"], tenant="other")
    assert find(stranger, IN_PROJECT, IN_SECRET, IN_EVENT, PRINTED) == []

    owner = await read_everything(name="vault-owner", rights=["read", "data", "deploy"], tenant=TENANT)
    assert find(owner, IN_PROJECT, IN_SECRET) == []
    assert find(owner, IN_EVENT), "the search finds a marker where it is allowed"

    for language in languages:
        await asyncio.to_thread(client.delete, f"{TENANT}/{language}")
        await asyncio.to_thread(client.delete_secret, f"{TENANT}/{language}", "KEY")
