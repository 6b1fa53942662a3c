"""A world whose console is on: functions in several phases, a plan that waits, and hostile texts."""

import html
import re

from tests.service.clients import Client
from tests.service.messages import DELETE, structured
from tests.service.rest_world import GATES, TOKEN, RestWorld

OWN = {"sec-fetch-site": "same-origin"}
HOSTILE = "<b id=injected>bold</b><script>document.title='injected'</script>"
LOG = f"INFO[0000] one\n{HOSTILE}\nERROR three\n".encode()
PAGES = ["/console", "/console/functions/acme/hello", "/console/functions/acme/resize", "/console/plans"]


async def populated(folder, **changes):
    """Return a world with a function that runs, one that failed, one being built, and a plan that waits."""
    world = RestWorld(folder, console=True, gates=GATES, **changes)
    world.turn_to("acme/hello")
    await world.deploy()
    world.turn_to("acme/resize")
    started = await world.send(world.build_start())
    world.logs.logs[started.fields["job_name"]] = LOG
    await world.send(world.build_failed(started, message=HOSTILE, exit_code=1))
    world.failed_build = started.fields["build_id"]
    world.turn_to("acme/invoice")
    await world.send(world.build_start())
    world.turn_to("globex/reports")
    await world.deploy()
    # Over HTTP, so that it is kept with its plan until somebody approves it.
    world.plan_id = (await Client(world.app).tell(deletion("globex/reports"), "/events")).json()["plan_id"]
    return world


def deletion(subject):
    return structured(DELETE, {}, id="delete", source="somebody", subject=str(subject))


def browser_of(world, **headers):
    """Return a browser at an address that it trusts; it sends what forms of our own pages do."""
    return Client(world.app, OWN | headers, "https://service")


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


def shows(page, *texts, status=200):
    """Check that a page says these texts, in its words or its markup, and that HOSTILE is no markup."""
    assert (page.status_code, HOSTILE in page.text) == (status, False), words(page)
    said = html.unescape(f"{words(page)}\n{page.text}")
    assert not [text for text in texts if text not in said], words(page)


async def follow(client, page, *links):
    """Return the page that links lead to, one after the other, from a page or its address."""
    page = await client.get(page) if isinstance(page, str) else page
    for text in links:
        page = await client.get(re.search(rf'href="([^"]+)">{text}<', html.unescape(page.text))[1])
    return page


def form_of(page, action):
    """Return the fields of the first form that leads there, as a browser would send them."""
    form = re.search(rf'<form[^>]* action="{re.escape(action)}">(.*?)</form>', page.text, re.DOTALL)[1]
    fields = re.findall(r'name="([^"]+)" value="([^"]*)"', form)
    return {name: html.unescape(text) for name, text in fields}


async def press(client, page, **changes):
    """Send the form by which a page asks for a decision."""
    action = re.search(r'<form class="decide"[^>]* action="([^"]+)"', page.text)[1]
    return await client.post(action, data=form_of(page, action) | changes)
