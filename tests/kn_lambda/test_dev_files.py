"""Tests which changes of files restart a function in `dev`, and its `.env` files."""

import os
import shutil
import time
from concurrent.futures import ThreadPoolExecutor

from kn_lambda.dev.debugging import report_path_mapping, stable_work_dir
from tests.kn_lambda.cli_helpers import containing, handlers, write_files
from tests.kn_lambda.dev_helpers import AVAILABLE, post

WRITER = """
import pathlib, sqlite3, time
sqlite3.connect("app.db").execute("create table if not exists starts (at)")
pathlib.Path("started.json").write_text(str(time.time()))

def handler(request):
    name = request["rawPath"][1:]
    pathlib.Path(name).write_text("{}")
    while name == "slow.json" and not pathlib.Path("continue.log").exists():
        time.sleep(0.05)
    return "saved"
"""


def test_files_that_the_function_writes_cause_no_restart(start_dev):
    dev = start_dev({"function.yaml": "spec: {http: {}}", "parser.py": WRITER, "prices.json": "1"})
    url = dev.expect(AVAILABLE)
    dev.expect("not restarting for .*started.json")
    assert post(f"{url}/fast.json") == (200, "saved")
    dev.expect("not restarting for .*fast.json")
    with ThreadPoolExecutor() as pool:
        response = pool.submit(post, f"{url}/slow.json")
        try:
            dev.expect("not restarting for .*slow.json")
        finally:
            write_files(dev.folder, {"continue.log": ""})
    assert (response.result(), "; restarting" in dev.text) == ((200, "saved"), False)

    write_files(dev.folder, {"prices.json": "2"})
    os.utime(dev.folder / "prices.json", (time.time() + 1,) * 2)  # clearly after the last invocation

    dev.expect("prices.json changed; restarting")
    dev.expect(AVAILABLE, 2)
    assert dev.text.count("; restarting") == 1


def test_module_that_each_start_generates_causes_one_restart(start_dev):
    code = (
        "import pathlib\npathlib.Path('tables.py').write_text('A = 1')\ndef handler(event): return 'served'"
    )
    dev = start_dev({"parser.py": code}, "--event={}")
    url = dev.expect("(?s)tables.py changed; restarting.*" + AVAILABLE)
    assert (post(url, b"{}")[0], dev.text.count("; restarting")) == (200, 1)


def test_restarts_for_ignored_module_and_after_folder_is_back(start_dev):
    code = "from local_settings import LIMIT\ndef handler(event): return f'limit {LIMIT}'"
    files = {".gitignore": "local_settings.py", "local_settings.py": "LIMIT = 1", "parser.py": code}
    dev = start_dev(files, "--event={}")
    dev.expect("limit 1")
    write_files(dev.folder, {"local_settings.py": "LIMIT = 22"})
    dev.expect("(?s)local_settings.py changed; restarting.*limit 22")

    shutil.rmtree(dev.folder)
    dev.expect("has been removed")
    write_files(dev.folder, files | {"local_settings.py": "LIMIT = 3"})
    dev.expect("limit 3")


def test_env_local_overrides_every_env_file(start_dev):
    files = {
        ".env.local": "DATABASE=mine",
        "a/.env": "DATABASE=shared\n\nAPI=${BASE}/v1\nnot a variable",
        "a/function.yaml": "spec: {}",
        "a/parser.py": "import os\nprint('uses', os.environ['DATABASE'], os.environ['API'])\n"
        "def handler(event): pass",
    }
    dev = start_dev(files | handlers("b/parser.py"))
    dev.expect(r"uses mine \$\{BASE\}/v1")
    dev.expect(r"a/.env:3: `dev` does not expand \$\{...\} in the value of API")
    dev.expect("a/.env:4: the line is ignored")


def test_debugged_function_has_the_same_folder_in_each_session(here):
    with stable_work_dir(here, "a") as first, stable_work_dir(here, "a") as concurrent:
        assert first != concurrent
    with stable_work_dir(here, "a") as second:
        assert (second, os.listdir(second)) == (first, [])


def test_prints_path_mapping_only_if_nodejs_sees_other_paths(here, tmp_path):
    (code := tmp_path / "code").symlink_to(here)
    messages = []
    for command in (["node", "main.js"], ["node", "--preserve-symlinks", "main.js"]):
        report_path_mapping(command, here, code, messages.append)
    assert messages == [containing(f'"localRoot": "{here}", "remoteRoot": "{code}"')]
