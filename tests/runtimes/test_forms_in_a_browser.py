"""A page with a form, as a browser uses it."""

from tests.browser.pages import MARKS, browser, chromium  # noqa: F401 - fixtures

pytestmark = MARKS

GUEST_BOOK = """
import base64
from html import escape
from urllib.parse import parse_qs, quote, unquote

FORM = '<form method="post"><label>Name <input name="name"></label><button>Sign</button></form>'


def handler(event):
    if event["requestContext"]["http"]["method"] == "POST":
        (name,) = parse_qs(base64.b64decode(event["body"]).decode())["name"]
        return {"statusCode": 303, "headers": {"location": "/thanks"}, "cookies": [f"name={quote(name)}"]}
    cookies = dict(each.split("=") for each in event.get("cookies", ()))
    page = f"<h1>Thanks, {escape(unquote(cookies['name']))}</h1>" if event["rawPath"] == "/thanks" else FORM
    return {"statusCode": 200, "headers": {"content-type": "text/html; charset=utf-8"}, "body": page}
"""


async def test_a_form_leads_by_a_redirect_with_a_cookie_to_a_page_with_its_value(functions, browser):  # noqa: F811
    page = await browser.new_page()
    for env in ({"HANDLER": "web:parser.handler"}, {}):
        address = f"http://127.0.0.1:{functions.run('python', {'parser.py': GUEST_BOOK}, **env).port}"
        await page.context.clear_cookies()
        await page.goto(address)
        await page.get_by_label("Name").fill("Zoë & <Ada>")
        await page.get_by_role("button", name="Sign").click()

        assert await page.get_by_role("heading").inner_text() == "Thanks, Zoë & <Ada>"
        assert page.url == f"{address}/thanks"
