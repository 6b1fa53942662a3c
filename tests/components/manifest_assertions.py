"""Table-based assertions for manifests."""

import json

import yaml


class that:  # noqa: N801 - the beginning of a sentence
    """Wraps a manifest, part of a manifest, or all resources of a program."""

    def __init__(self, subject):
        self.subject = subject

    def has(self, table):
        """Assert that each path in a YAML table has exactly the given value.

        A path is a space-separated list of keys. In a list, a step is an index, an item's `name` or `id`,
        or `*` for all items. Strings are parsed as JSON. `null` means that the last key is absent.
        """
        __tracebackhide__ = True
        loader = yaml.CSafeLoader(table)
        facts = loader.construct_pairs(loader.get_single_node(), deep=True)
        results = [(path, at(self.subject, *path.split()), value) for path, value in facts]
        wrong = [f"{path} is {seen!r}, not {value!r}" for path, seen, value in results if seen != value]
        assert not wrong, "\n".join(wrong)


def at(value, *path):
    """Return the value at a path, or None if the last step is missing."""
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
    """Return a container's environment variables. `elsewhere` resolves each `valueFrom`."""
    return {
        each["name"]: each["value"].replace("$$", "$") if "value" in each else elsewhere(each["valueFrom"])
        for each in container["env"]
    }


def secret_at(pod, file):
    """Return the Secret volume that provides a file to the pod's only container."""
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
"""The security context of an unprivileged container."""


def labels(component):
    """Return the labels of a part of the platform."""
    return {"app.kubernetes.io/name": "knative-lambda", "app.kubernetes.io/component": component}
