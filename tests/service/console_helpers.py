"""Helpers for console tests: a populated platform, browsers and page assertions."""

import html
import re

from tests.service.clients import Client
from tests.service.messages import DELETE, structured
from tests.service.rest_harness import GATES, TOKEN, RestHarness

SAME_ORIGIN = {"sec-fetch-site": "same-origin"}
HOSTILE = "<b id=injected>bold</b><script>document.title='injected'</script>"
LOG = f"INFO[0000] one\n{HOSTILE}\nERROR three\n".encode()
PAGES = ["/console", "/console/functions/acme/hello", "/console/functions/acme/resize", "/console/plans"]
FOREIGN_ADVICE = re.compile(
    r"(?<![\w-])--[a-z][\w-]*|kn-lambda \w+|\b(?:GET|PUT|POST|DELETE) /\w+\S* [a-z]+|\(CLI:"
)


async def populated_platform(folder, **changes):
    """Return a platform with a running, a failed and a building function, and a pending plan."""
    world = RestHarness(folder, console=True, gates=GATES, **changes)
    world.select_function("acme/hello")
    await world.deploy()
    world.select_function("acme/resize")
    started = await world.send(world.build_start())
    world.logs.logs[started.fields["job_name"]] = LOG
    await world.send(world.build_failed(started, message=HOSTILE, exit_code=1))
    world.failed_build = started.fields["build_id"]
    world.select_function("acme/invoice")
    await world.send(world.build_start())
    world.select_function("globex/reports")
    await world.deploy()
    # Send it over HTTP, so that the message is stored with its plan until approval.
    world.plan_id = (await Client(world.app).post_event(deletion("globex/reports"), "/")).json()["plan_id"]
    return world


def deletion(subject):
    return structured(DELETE, {}, id="delete", source="somebody", subject=str(subject))


def browser_of(world, **headers):
    """Return a browser on a secure origin that sends same-origin headers."""
    return Client(world.app, SAME_ORIGIN | headers, "https://service")


async def sign_in(client, token=TOKEN, **fields):
    return await client.post("/console/sign-in", data={"token": token, **fields})


async def signed_in(world, holder=None):
    """Return a signed-in browser. `holder` first changes the token's name and permissions."""
    if holder:
        world.write_tokens(holder)
    await sign_in(browser := browser_of(world))
    browser.follow_redirects = True
    return browser


def page_text(response):
    """Return a page's visible text."""
    body = response.text.partition("<main")[2]
    return " ".join(re.sub(r"<[^>]+>", " ", body).split())


def find_foreign_advice(page):
    """Return the flags, routes and commands in a page's prose. Copyable commands and data are exempt."""
    exempt = r'<(copy-text|textarea|pre|table(?= class="differences"))\b.*?</\1>'
    prose = re.sub(exempt, " ", page.partition("<main")[2], flags=re.DOTALL)
    return FOREIGN_ADVICE.findall(html.unescape(re.sub(r"<[^>]+>", " ", prose)))


def assert_shows(page, *texts, status=200):
    """Assert that a page's text or markup has these strings, and that HOSTILE is escaped.

    No page may recommend what the console does not have.
    """
    assert find_foreign_advice(page.text) == [], find_foreign_advice(page.text)
    assert (page.status_code, HOSTILE in page.text) == (status, False), page_text(page)
    content = html.unescape(f"{page_text(page)}\n{page.text}")
    assert not [text for text in texts if text not in content], page_text(page)


async def follow(client, page, *links):
    """Follow these links in order from a page or URL, and return the last page."""
    page = await client.get(page) if isinstance(page, str) else page
    for text in links:
        page = await client.get(re.search(rf'href="([^"]+)">{text}<', html.unescape(page.text))[1])
    return page


def form_of(page, action):
    """Return the fields of the first form that leads there, as a browser would send them."""
    form = re.search(
        rf'<form[^>]* action="{re.escape(action)}(?:\?third_party_id=[\w.-]+)?"[^>]*>(.*?)</form>',
        page.text,
        re.DOTALL,
    )[1]
    fields = re.findall(r'name="([^"]+)" value="([^"]*)"', form)
    return {name: html.unescape(text) for name, text in fields}


async def submit_confirmation(client, page, **changes):
    """Submit the page's confirmation form."""
    action = re.search(r'<form class="decide"[^>]* action="([^"]+)"', page.text)[1]
    return await client.post(html.unescape(action), data=form_of(page, action) | changes)
