"""Deploys projects with real frameworks on a platform in a hidden folder, as that of `make run` is."""

import json
from urllib.parse import urlsplit

import aiohttp
import pytest
import pytest_asyncio

from local.processes import Session
from tests.runtimes.toolchains import write
from tests.support.on_the_path import needs

pytestmark = [pytest.mark.asyncio(loop_scope="session"), pytest.mark.long, pytest.mark.downloads]

EXPRESS = {
    "package.json": '{"scripts": {"start": "node missing.js"}, "dependencies": {"express": "5.1.0"}}',
    "function.yaml": "spec: {runtime: {command: node server.js}}",
    "index.html": "the shop",
    "server.js": """
const [fs, os, path] = ['node:fs', 'node:os', 'node:path'].map(require);
const report = path.join(os.tmpdir(), 'report.txt');
fs.writeFileSync(report, 'the report');
require('express')()
  .get('/', (req, res) => res.sendFile(path.join(__dirname, 'index.html')))
  .get('/report', (req, res) => res.download(report))
  .get('/client', (req, res) => res.send(req.ip))
  .listen(process.env.PORT);
""",
}
DJANGO = {
    "requirements.txt": "django==5.2.7\nwhitenoise==6.11.0\ngunicorn==23.0.0\n",
    "Procfile": "web: DJANGO_SETTINGS_MODULE=settings gunicorn wsgi",
    "manage.py": """
import os, django.core.management
os.environ["DJANGO_SETTINGS_MODULE"] = "settings"
django.core.management.execute_from_command_line()
""",
    "wsgi.py": "import django.core.wsgi\napplication = django.core.wsgi.get_wsgi_application()",
    "settings.py": """
import os
SECRET_KEY, ALLOWED_HOSTS, ROOT_URLCONF = "a-key-of-the-tests", ["*"], "urls"
INSTALLED_APPS, MIDDLEWARE = ["django.contrib.staticfiles"], ["whitenoise.middleware.WhiteNoiseMiddleware"]
STATIC_URL, STATIC_ROOT, STATICFILES_DIRS = "/static/", os.path.abspath("collected"), ["assets"]
""",
    "urls.py": """
from django import http, urls
urlpatterns = [urls.path("client", lambda request: http.HttpResponse(request.META["REMOTE_ADDR"]))]
""",
    "assets/shop.css": "the styles",
}
FORGED = dict.fromkeys(("X-Forwarded-For", "X-Envoy-External-Address"), "192.0.2.1")


@pytest_asyncio.fixture(scope="module", loop_scope="session")
async def session(tmp_path_factory):
    folder = tmp_path_factory.mktemp("platform") / ".local"
    session = Session(data=folder / "run", cache=folder / "cache")
    try:
        await session.start()
        yield session
    finally:
        await session.stop()


@pytest.mark.parametrize(
    ("files", "pages"),
    [
        pytest.param(EXPRESS, {"/": "the shop", "/report": "the report"}, id="express", marks=needs("npm")),
        pytest.param(DJANGO, {"/static/shop.css": "the styles"}, id="django"),
    ],
)
async def test_serves_files_and_sees_client(kn, session, tmp_path, files, pages):
    write(tmp_path / "shop", files)
    await kn("deploy shop")
    headers = {"Host": urlsplit(json.loads((await kn("describe shop -o json")).out)["url"]).netloc, **FORGED}
    connector = aiohttp.TCPConnector(local_addr=("127.0.0.7", 0))
    async with aiohttp.ClientSession(session.addresses.gateway, connector=connector, headers=headers) as http:
        for path, text in {**pages, "/client": "127.0.0.7"}.items():
            async with http.get(path) as response:
                assert await response.text() == text
    await kn("delete shop --yes")
