"""Properties of a function's objects that hold whatever its commands were, also after faults."""

from tests.lifecycle.model import CLOSED, access_of, has


class Violation(AssertionError):
    """A broken property. A sequence is shrunk to one that breaks the same property."""

    def __init__(self, name, detail):
        super().__init__(f"{name}: {detail}")
        self.name = name


def expect(name, actual, expected):
    if actual != expected:
        raise Violation(name, f"expected {expected}, got {actual}")


def expect_settings(name, actual, expected):
    """Compare settings one by one, so that the violation names the first that differs."""
    for key in sorted({*actual, *expected}, key=lambda key: (key != "code", key)):
        expect(f"{name} ({key})", actual.get(key), expected.get(key))


def select_variables(settings):
    return {name: value for name, value in settings.items() if name in ("A", "B")}


def check_address_is_guarded(pods):
    """Check the pods that an open public address routes to."""
    unguarded = [pod for pod in pods if access_of(pod) == CLOSED or has(pod, "bare")]
    expect("a public address leads only to public revisions with the wrapper", unguarded, [])


def check_history(knative, described):
    """Check that the description names the revisions that serve, with their variables."""
    named = {revision["knative_revision"]: revision for revision in reversed(described["revisions"])}
    expect("the history names what serves", sorted(knative.traffic.keys() - named.keys()), [])
    for name in knative.traffic:
        recorded, pod = named[name]["configuration"].get("env", {}), knative.revisions[name].pod
        expect_settings("the history shows what serves", select_variables(recorded), select_variables(pod))


def check_restarted(knative, secret_version):
    """Check that all instances that serve have started since the Secret had this version."""
    outdated = [revision.pod for revision in knative.serving if revision.secret_version < secret_version]
    expect("a restart replaces all instances", outdated, [])
