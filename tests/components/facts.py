"""Tables of what manifests hold, one line a fact."""

import json

import yaml


class that:  # noqa: N801 - the beginning of a sentence
    """A manifest, a part of one, or all that a program has declared."""

    def __init__(self, subject):
        self.subject = subject

    def has(self, table):
        """Assert that each value of a table in YAML is at its path, whole.

        A path is keys with spaces between them. In a list a step is a number, the `name` or `id` of an item,
        or `*` for all items. A text is read as JSON. `null` says that the last key of the path is absent.
        """
        __tracebackhide__ = True
        loader = yaml.CSafeLoader(table)
        facts = loader.construct_pairs(loader.get_single_node(), deep=True)
        found = [(path, at(self.subject, *path.split()), value) for path, value in facts]
        wrong = [f"{path} is {seen!r}, not {value!r}" for path, seen, value in found if seen != value]
        assert not wrong, "\n".join(wrong)


def at(value, *path):
    """Return what is at a path; None if its last step leads to nothing."""
    if not path:
        return value
    step, *rest = path
    if isinstance(value, str):
        value = json.loads(value)
    if isinstance(value, list):
        if step == "*":
            return [at(item, *rest) for item in value]
        if step.isdigit():
            return at(value[int(step)], *rest)
        value = {item.get("name", item.get("id")): item for item in value}
    return at(value[step], *rest) if rest or step in value else None


def variables(container, elsewhere=lambda source: source):
    """Return a container's variables as its process sees them; `elsewhere` is asked for a `valueFrom`."""
    return {
        each["name"]: each["value"].replace("$$", "$") if "value" in each else elsewhere(each["valueFrom"])
        for each in container["env"]
    }


def secret_at(pod, file):
    """Return the Secret's volume from which the pod's only container has a file."""
    (container,) = pod["containers"]
    (mount,) = (each for each in container["volumeMounts"] if each["mountPath"] == str(file.parent))
    return at(pod, "volumes", mount["name"], "secret")


RESTRICTED = {
    "allowPrivilegeEscalation": False,
    "capabilities": {"drop": ["ALL"]},
    "readOnlyRootFilesystem": True,
    "runAsGroup": 1000,
    "runAsNonRoot": True,
    "runAsUser": 1000,
    "seccompProfile": {"type": "RuntimeDefault"},
}
"""The security context of a container with no rights."""


def labels(component):
    """Return the labels of a part of the platform."""
    return {"app.kubernetes.io/name": "knative-lambda", "app.kubernetes.io/component": component}
