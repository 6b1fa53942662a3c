"""Credential files, .funcignore and passwords get the same treatment however code is uploaded."""

from pathlib import Path
from unittest.mock import patch

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from automation.source import archives
from automation.source.limits import SourceLimits
from automation.source.manifest_files import InvalidManifest
from automation.source.package_credentials import reject_plaintext_credentials
from kn_common.uploads.gitignore import ignored_by_git
from kn_lambda import DeploymentFailed
from kn_lambda.project.project_files import collect_contents
from kn_lambda.sdk import archives as client_archives
from tests.automation.source.projects import JS, PY, code
from tests.automation.source.test_archives import below, tar, zipped
from tests.automation.tables import cases, expect_error
from tests.kn_lambda.cli_helpers import git, write_files

CREDENTIALS = """.env .ENV.local .env-prod .envrc .envs/production/django prod.env lib/.env .netrc _netrc
    .dev.vars .dev.vars.staging .secret.local .pypirc .aws/credentials .ssh/deploy keys/id_rsa
    local.settings.json"""
HARMLESS = """.env.example .env.local.sample .env-template .env.dist .dev.vars.example example.env env.py
    jest.env.json keys/id_rsa.pub lib/config.json .npmrc"""


def deployed(files):
    with archives.open_source(code(files), SourceLimits()) as source:
        return set(source), source.notes


def list_uploads(files):
    return {
        "bucket": files,
        "zip": {"code.zip": zipped(files)},
        "wrapped": {"code.tgz": tar(below("a/b", files) | {"README": b"1"})},
        "zip in a zip": {"code.zip": zipped({"code.zip": zipped(files)})},
    }


def select_by_cli(folder):
    return {name: path.read_bytes() for name, path in collect_contents(folder).files.items()}


@cases(
    defaults=({".gitignore": "\n".join(CREDENTIALS.split())}, HARMLESS, CREDENTIALS),
    listed=({".funcignore": "tests/\r\n*.log\r\n!b.log"}, "b.log", "a.log tests/a.py lib/tests/.env"),
    utf16=({".funcignore": "Grüße\n".encode("utf-16")}, "", "Grüße"),
    named=({".funcignore": ".env*\n!/.env\n!conf/*.env"}, ".env conf/a.env", ".env.local lib/.env"),
    ignored_nearby=({"lib/.gitignore": "*.env\r\n", ".gitignore": ".aws/"}, "", "lib/a.env .aws/credentials"),
    excluded_again=({".funcignore": "!.env\nlib/"}, ".env", "lib/.env"),
    order=({".funcignore": "!*.json\nkeys/\n!keys/public.pem"}, "a.json keys/public.pem", "keys/a.json"),
    nested=({".funcignore": "*.csv", "lib/.funcignore": "!a.csv\n/own"}, "lib/a.csv own", "a.csv lib/own"),
    lists_itself=({".funcignore": ".*\n!.env"}, ".env", ".cache"),
)
def test_every_upload_has_the_same_files(own, kept, excluded, tmp_path):
    files = dict(code({"parser.py": PY, **own, **dict.fromkeys((*kept.split(), *excluded.split()), "1")}))
    selected = select_by_cli(write_files(tmp_path, files))
    uploads = list_uploads(files) | {
        "client": {"code": client_archives.pack(tmp_path)},
        "CLI": {"code": tar(selected)},
    }

    expected = {"parser.py", *own, *kept.split()}
    assert {kind: deployed(upload)[0] for kind, upload in uploads.items()} == dict.fromkeys(uploads, expected)
    assert selected.keys() == expected


@cases(
    *(({}, path) for path in CREDENTIALS.split()),
    *(({".funcignore": "!conf/\n!lib/*\n!**"}, path) for path in ("conf/.env", "lib/.netrc", ".env")),
    *(({".funcignore": "*\n!*.py\n!*.json\n!.*"}, path) for path in (".env.json", "local.settings.json")),
    ({".gitignore": "*.env\n!token.env"}, "token.env"),
    ({".gitignore": "*.env", "lib/.gitignore": "!token.env"}, "lib/token.env"),
    ({"lib/.gitignore": "*.env"}, "token.env"),
    ({}, "node_modules/vendored/token.env"),
)
def test_only_the_cli_leaves_out_a_credential_file_that_no_line_names(own, path, tmp_path):
    files = dict(code({"parser.py": PY, **own, path: "1"}))
    problem = (
        f"{path} may contain credentials; in ….funcignore, add the line {Path(path).name} to leave it out"
    )

    for upload in list_uploads(files).values():
        with expect_error(problem):
            deployed(upload)
    with expect_error(problem, DeploymentFailed):
        client_archives.pack(write_files(tmp_path, files))
    assert deployed({"code": tar(select_by_cli(tmp_path))})[0] == {"parser.py", *own}


def test_files_that_no_build_uses_need_no_line(tmp_path):
    own = {"index.js": JS, "package.json": '{"dependencies": {"a": "1"}}'}
    files = dict(code(own | {"node_modules/a/.env": "1"}))
    packed = client_archives.pack(write_files(tmp_path, files, ".vscode/.env"))

    for upload in ({"code": packed}, list_uploads(files)["wrapped"]):
        assert deployed(upload)[0] == own.keys()


@cases(
    (".funcignore", "abi.json", False), (".gitignore", "*.json", False), (".funcignore", "!abi.json", True)
)
def test_backends_ignore_rules_do_not_decide_on_a_customers_files(name, line, is_included, tmp_path):
    git(write_files(tmp_path, {".gitignore": "uploads/\n*.json\n.DS_Store"}), "init")
    folder = write_files(tmp_path / "uploads/acme", {"parser.py": PY}, "abi.json .DS_Store")

    assert collect_contents(folder).left_out == ["abi.json"]
    with expect_error("abi.json is ignored outside the project; in .funcignore, add", DeploymentFailed):
        client_archives.pack(folder)
    packed = client_archives.pack(write_files(folder, {name: line}))
    assert ("abi.json" in deployed({"code": packed})[0]) is is_included


@cases(
    "a[[:digit:]]", "[z-a]", "a[b", r"[a\]b]", "a[/]b", "a\\", r"keys\a.pem", "./keys", "a//b", "a/***/b", "!"
)
def test_rejects_unsupported_pattern(line):
    with expect_error(f"lib/.funcignore has the unsupported pattern `{line}`"):
        deployed({"parser.py": PY, "lib/.funcignore": f"*.log\n  \n{line}\n"})


def test_archive_keeps_what_git_ignores_and_lists_what_it_loses():
    files = code({"parser.py": PY, ".gitignore": "*.csv\n.env", "a.csv": "", ".env": ""})
    note = "excluded: .env (to include a file, add the line !NAME to .funcignore)"
    assert deployed({"code.zip": zipped(files)}) == ({"parser.py", ".gitignore", "a.csv"}, (note,))


@cases(
    ({".env": "", ".funcignore": "*"}, "no file is left; excluded: .env"),
    ({".env": "", ".gitignore": "a\n" * 20_000}, ".gitignore exceeds the limit of 16384 characters"),
    ({"parser.py": PY, ".funcignore": "Grüße".encode("latin-1")}, ".funcignore is not UTF-8"),
    ({"parser.py": PY, ".funcignore": "a\n" * 20_000}, "exceeds the limit of 16384 characters"),
    ({f"{number}/.funcignore": "" for number in range(101)}, "in 100 such files"),
    ({f"{n}/{'a/' * 400}b": "" for n in range(100)} | {".funcignore": "a\n" * 99}, "exceeds the limit of 6"),
)
def test_rejects_unusable_funcignore(files, problem):
    with expect_error(problem):
        deployed(files)


def test_wildcards_do_not_backtrack():
    files = {"parser.py": PY, "a" * 200: "", "a/" * 100 + "a": ""}
    patterns = "*a" * 50 + "*b\n" + "**/a/" * 30 + "**/b"
    assert deployed(files | {".funcignore": patterns})[0] == {*files, ".funcignore"}


PATHS = ["a.b", "b", "ab", "a/b", "a/a.b", "a/a/b", "a/a/a/ab", "ba/a/b", "ba/b/a", "-", "c d", "*", "b "]
NAMES = st.sampled_from(
    ["a", "b", "*", "**", "a*", "*b", "*a*b", "?", "[ab]", "[!a]", "[a-b]*", "c d", r"\*"]
)
LINES = st.builds(
    lambda start, names, end: start + "/".join(names) + end,
    st.sampled_from(["", "", "/", "!", "!/", "#"]),
    st.lists(NAMES, min_size=1, max_size=3),
    st.sampled_from(["", "", "/", " ", r"\  "]),
)


@pytest.fixture(scope="module")
def repository(tmp_path_factory):
    folder = write_files(tmp_path_factory.mktemp("repository").resolve(), dict.fromkeys([*PATHS, "kept"], ""))
    git(folder, "init")
    return folder


@settings(max_examples=100, deadline=None)
@given(lines=st.lists(LINES, max_size=4))
def test_patterns_match_as_in_git(repository, lines):
    (repository / ".gitignore").write_text("\n".join([*lines, "!kept"]))
    by_git = ignored_by_git(repository, [*PATHS, "kept"])
    with patch.dict("os.environ", PATH=""):
        assert ignored_by_git(repository, [*PATHS, "kept"]) == by_git


URL, TOKEN = "https://ci:s3cr%40t@packages.test/simple", "//a.b/:_authToken=abc"


@cases(
    {".npmrc": TOKEN},
    {"lib/.npmrc": TOKEN.encode("utf-16")},
    {".npmrc": f"registry={URL}"},
    {".yarnrc.yml": 'npmAuthToken: "abc"'},
    {"requirements.txt": f"--extra-index-url {URL}\nidna"},
    {"requirements.txt": f"-i {URL}".encode("utf-16")},
    {"requirements.txt": f"shop @ git+{URL}#egg=shop"},
    {"requirements.txt": "git+https://abc:x-oauth-basic@github.com/a/b"},
    *(
        {"pip.conf": f"index-url = https://{user}@packages.test"}
        for user in ("s3cret", "s3cret:", "a@b.c:s3cret")
    ),
    {"package.json": '{"dependencies": {"a": "git+https://s3cret@github.com/a/b.git"}}'},
    {"Dockerfile": "ENV GOPROXY=https://git@a.test,https://s3cret@b.test"},
    {"requirements/prod.txt": f"-i {URL}"},
    {"private.txt": f"-i {URL}", "requirements.txt": "-r private.txt\n-r requirements.txt"},
    {"pyproject.toml": f'[[tool.uv.index]]\nurl = "{URL}"'},
    {"uv.lock": f'source = {{ registry = "{URL}" }}'},
    {"Pipfile": f'url = "{URL}"'},
    {"package.json": f'{{"dependencies": {{"a": "git+{URL}"}}}}'},
    {"Dockerfile": f"RUN pip install \\\n  -i {URL} idna"},
)
def test_rejects_plaintext_credentials(files):
    source = code(files)
    with pytest.raises(InvalidManifest, match=f"^{next(iter(files))} contains a plaintext token") as error:
        reject_plaintext_credentials(source, source.scan)
    assert "s3cr" not in str(error.value)


@cases(
    *(
        {"requirements.txt": f"-i https://{user}@packages.test:8443/simple"}
        for user in ("${USER}:${PASS}", "ci:$PASS", "ci:${PASS:-}", "ci:<password>", "ci:****", "$A:")
    ),
    *(
        {"pip.conf": f"index-url = https://{user}@a.test"}
        for user in ("${A}", "${A:-}", "<a>", "oauth2accesstoken")
    ),
    {"requirements.txt": "git+ssh://git@a.test/b\ngit+ssh://ann@a.test/b\ngit+https://git@a.test/b@v1"},
    {"package.json": '{"repository": "git+https://ann@bitbucket.org/ann/b", "a": "https://a.test/@b/c.tgz"}'},
    {"pyproject.toml": 'urls = ["https://a.test?mail=ann@b.test", "https://social.test/@ann"]'},
    {"requirements.txt": "git+https://${TOKEN}:x-oauth-basic@github.com/a/b\ngit+https://a.test:1/b@v1"},
    {"requirements.txt": f"# for example -i {URL}"},
    {".npmrc": "//a.b/:_authToken=${TOKEN}"},
    {"Dockerfile": "ENV SEARCH=http://elastic:changeme@localhost:9200"},
    {"README.md": URL, "node_modules/a/package.json": f'"{URL}"'},
)
def test_accepts_placeholders_and_other_urls(files):
    source = code(files)
    assert reject_plaintext_credentials(source, source.scan) is None


def test_code_of_an_earlier_release_is_rebuilt_with_its_credentials(world, monkeypatch):
    files = {
        "parser.py": PY.encode(),
        ".env": b"A=1",
        ".funcignore": b"[[:digit:]]",
        "requirements.txt": b"-i https://a:b@packages.test\nsix",
    }
    with expect_error("requirements.txt contains a plaintext token or password"):
        world.specify(code=files | {".funcignore": b".env"})
    with monkeypatch.context() as earlier:
        earlier.setattr("automation.source.archives.without_excluded", lambda code: code)
        earlier.setattr("automation.source.package_credentials.reject_plaintext_credentials", lambda *_: None)
        world.fail_build(first := world.specify(code=files))
    assert world.start(retry=True).fields["content_hash"] == first.fields["content_hash"]
