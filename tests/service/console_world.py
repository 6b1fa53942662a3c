"""A world whose console is on: functions in several phases, a plan that waits, and hostile texts."""

import html
import re

from automation.events.model import FunctionId
from components.settings.approval_rules import GateSettings
from tests.service.clients import Client, structured
from tests.service.rest_world import TOKEN, RestWorld

OWN = {"sec-fetch-site": "same-origin"}

HOSTILE = "<b id=injected>bold</b><script>document.title='injected'</script>"
LOG = f"INFO[0000] one\n{HOSTILE}\nERROR three\n".encode()
GATES = GateSettings(rules='[{"name": "no-deleting", "when": {"steps": ["delete"], "kinds": ["Service"]}}]')

PAGES = ["/console", "/console/functions/acme/hello", "/console/functions/acme/resize", "/console/plans"]
DELETE = "io.knative.lambda.command.service.delete"


async def populated(folder, **changes):
    """Return a world with a function that runs, one that failed, one being built, and a plan that waits."""
    world = RestWorld(folder, console=True, gates=GATES, **changes)
    names = ["hello", "resize", "invoice", "reports"]
    for name in names:
        world.put(parser=name)
    world.function = FunctionId("acme", "hello")
    await world.deploy()
    world.function = FunctionId("acme", "resize")
    started = await world.send(world.build_start())
    world.logs.logs[started.fields["job_name"]] = LOG
    await world.send(world.build_failed(started, message=HOSTILE, exit_code=1))
    world.failed_build = started.fields["build_id"]
    world.function = FunctionId("acme", "invoice")
    await world.send(world.build_start())
    world.function = FunctionId("globex", "reports")
    await world.deploy()
    # Over HTTP, so that it is kept with its plan until somebody approves it.
    world.plan_id = (await Client(world.app).tell(deletion("globex/reports"), "/events")).json()["plan_id"]
    return world


def deletion(subject):
    return structured(DELETE, {}, id="delete", source="somebody", subject=str(subject))


def browser_of(world, **settings):
    """Return a browser at an address that it trusts; it sends what forms of our own pages do."""
    return Client(world.app, OWN, "https://service", **settings)


async def sign_in(client, token=TOKEN, **fields):
    return await client.post("/console/sign-in", data={"token": token, **fields})


async def signed_in(world, holder=None):
    """Return a browser with a session, of another holder of the token if one is given."""
    if holder:
        world.give(holder)
    await sign_in(browser := browser_of(world))
    browser.follow_redirects = True
    return browser


def words(response):
    """Return a page's text as it is read."""
    body = response.text.partition("<main")[2]
    return " ".join(re.sub(r"<[^>]+>", " ", body).split())


def form_of(page, action):
    """Return the fields of the first form that leads there, as a browser would send them."""
    form = re.search(rf'<form[^>]* action="{re.escape(action)}">(.*?)</form>', page, re.DOTALL)[1]
    fields = re.findall(r'name="([^"]+)" value="([^"]*)"', form)
    return {name: text.replace("&#34;", '"') for name, text in fields}


async def press(client, page, **changes):
    """Send the form of a page as a browser does."""
    form = page.text.partition('<form class="decide"')[2]
    address = re.search(r'action="([^"]+)"', form)[1]
    fields = dict(re.findall(r'name="(\w+)" value="([^"]*)"', form))
    return await client.post(address, data={**fields, **changes})


async def phase(world, name):
    """Return the phase of a function, such as `deleted`."""
    return (await world.automation.describe(FunctionId(*name.split("/"))))["phase"]


def shows(page, *texts, status=200):
    """Check that a page says these texts, in its words or its markup, and that HOSTILE is no markup."""
    assert (page.status_code, HOSTILE in page.text) == (status, False), words(page)
    said = html.unescape(f"{words(page)}\n{page.text}")
    assert not [text for text in texts if text not in said], words(page)


async def confirm(client, page):
    """Send the first form of a page that changes something."""
    return await client.post("/console/changes", data=form_of(page.text, "/console/changes"))
