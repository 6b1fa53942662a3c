"""The name of each environment variable is spelled in one source module. Others use its declaration."""

import ast
import collections
import functools
import re
from pathlib import Path

from tests.docs.pages import first_cells, read_page, section

ROOT = Path(__file__).parents[2]
PACKAGES = ("automation", "components", "kn_common", "kn_lambda", "local", "monitor", "service")
"""`runtimes` is missing because it cannot import the platform, and `engine` because it is standalone.

`doctor` and `installer` are missing because they look up public names in the Deployment of any release.
"""
SKIPPED = (
    "local/emulator/",  # It replaces Kubernetes and Kaniko, and may not import the components.
    "runtimes/starters/",  # These are users' programs, which cannot import the platform.
    "components/composition/update_checks.py",  # It reads the previous release's Deployment.
    "kn_lambda/variables.py",  # Its strings are parts of misspelled names.
)

OTHER_PROJECTS = re.compile(
    r"(AWS|KUBERNETES|OTEL|PULUMI|XDG)_\w+|CI|DOCKER_CONFIG|HOME|KUBECONFIG|PATH|PYTHONPATH|TERM"
    r"|S3_ENDPOINT|S3_FORCE_PATH_STYLE"  # Kaniko's
)
"""Names that other projects define. Several programs pass them on or read them."""
FUNCTION_VARIABLES = {
    *first_cells(section(read_page("reference/environment-variables.md"), "## Function")),
    "FUNCTION_CLIENT_ADDRESS_HEADER",
}
"""The runtimes read these, so there is no declaration that the manifests and `kn-lambda dev` could use."""
DECLARED_BY_TWO_PROGRAMS = {
    *("BUILD_DEADLINE_SECONDS", "SCAN_TIMEOUT_SECONDS"),  # the control plane and the monitor
    *("ENVIRONMENT", "FUNCTION_URL", "NAMESPACE", "TENANT_ISOLATION"),  # the control plane and the consumer
    *("OUTCOME_CALLBACK_URL", "OUTCOME_KEY_FILE"),
}
"""Each program has its own default or allowed values for these."""

NAME = re.compile(r"[A-Z][A-Z0-9_]+")
ENVIRON = re.compile(r"(^|[._])environ(\.get)?$|getenv$")


def list_strings(node):
    return {
        item.value for item in ast.walk(node) if isinstance(item, ast.Constant) and type(item.value) is str
    }


def find_variables(tree):
    """Yield the names that a module declares with `variable=`, or looks up in an environment."""
    for node in ast.walk(tree):
        if isinstance(node, ast.keyword) and node.arg == "variable":
            yield from list_strings(node)
        elif isinstance(node, ast.Subscript) and ENVIRON.search(ast.unparse(node.value)):
            yield from list_strings(node.slice)
        elif isinstance(node, ast.Call) and node.args and ENVIRON.search(ast.unparse(node.func)):
            yield from list_strings(node.args[0])


def find_repeated_names(sources, known=()):
    """Return the modules that spell each variable's name, if there are several."""
    variables, modules = set(known), collections.defaultdict(list)
    for path, source in sorted(sources.items()):
        tree = ast.parse(source)
        variables.update(find_variables(tree))
        for name in filter(NAME.fullmatch, list_strings(tree)):
            modules[name].append(path)
    return {name: paths for name, paths in modules.items() if name in variables and len(paths) > 1}


@functools.cache
def find_repeated_names_in_project():
    files = {str(file.relative_to(ROOT)): file for name in PACKAGES for file in (ROOT / name).rglob("*.py")}
    texts = {path: file.read_text() for path, file in files.items() if not path.startswith(SKIPPED)}
    job_variables = list_strings(ast.parse(texts["kn_common/job_variables.py"]))
    # Parsing takes most of the time, and most modules have no such name.
    candidates = {path: text for path, text in texts.items() if re.search(f"[\"']{NAME.pattern}[\"']", text)}
    return find_repeated_names(candidates, job_variables)


def test_each_variable_is_spelled_in_one_module():
    repeated = {
        name: paths
        for name, paths in find_repeated_names_in_project().items()
        if name not in FUNCTION_VARIABLES | DECLARED_BY_TWO_PROGRAMS and not OTHER_PROJECTS.fullmatch(name)
    }

    assert not repeated, f"use `to_variables` or `variable_name` from kn_common/variables.py: {repeated}"


def test_variables_of_two_programs_are_spelled_only_twice():
    repeated = find_repeated_names_in_project()

    assert {name: repeated[name] for name in DECLARED_BY_TWO_PROGRAMS if len(repeated[name]) != 2} == {}


def test_finds_declared_and_directly_read_names():
    sources = {
        "reader.py": 'a = setting(str, variable="DECLARED"); b = os.environ.get("READ"); c = "TIMED_OUT"',
        "manifest.py": 'env = {"DECLARED": 1, "READ": 2}; status = "TIMED_OUT"',
    }

    assert find_repeated_names(sources) == {"DECLARED": sorted(sources), "READ": sorted(sources)}
