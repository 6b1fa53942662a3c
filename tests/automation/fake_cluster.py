"""An in-memory fake of the Kubernetes client."""

import pickle

from kn_common.kubernetes_client.rest import AlreadyExists, Conflict, Forbidden, NotFound
from kn_common.system import REAL
from tests.automation.fakes import Fake


class Cluster(Fake):
    """An inspectable fake cluster. `reject` makes a verb fail for a kind."""

    def __init__(self, system=REAL):
        self.system = system
        self.objects = {}
        self.calls = []
        self.refusals = {}

    def reject(self, verb, kind, error=None):
        """By default, the control plane lacks the permission, which an operator can fix before a retry."""
        message = f'{kind} is forbidden: User "control-plane" cannot {verb} it'
        self.refusals[verb, kind] = error or Forbidden(403, "Forbidden", message)

    def kinds(self):
        return sorted(kind for kind, _ in self.objects)

    def the(self, kind):
        """Return the one object of a kind."""
        matches = [value for (name, _), value in self.objects.items() if name == kind]
        assert len(matches) == 1, f"{len(matches)} objects of kind {kind}"
        return matches[0]

    def writes_to(self, kind):
        """Returns the verb and name of each write to objects of a kind."""
        return [(verb, name) for verb, its_kind, name in self.calls if its_kind == kind]

    def get(self, path):
        return _copy(self._lookup(path)[1])

    def create(self, path, body, **query):
        self._record_write("create", body)
        if _key(body) in self.objects:
            raise AlreadyExists(409, "AlreadyExists", f"{_key(body)} exists")
        created = _copy(body)
        created["metadata"] |= {"uid": str(self.system.uuid()), "resourceVersion": "1"}
        created["metadata"]["managedFields"] = [{"manager": query["fieldManager"], "operation": "Update"}]
        self.objects[_key(body)] = created
        return _copy(created)

    def patch(self, path, body, kind, **query):
        assert kind == "merge"
        key, current = self._lookup(path, body["metadata"].get("uid"))
        version = current["metadata"]["resourceVersion"]
        if body["metadata"].get("resourceVersion", version) != version:
            raise Conflict(409, "Conflict", "the object has been modified")
        changed = _merge_patch(current, _copy(body))
        changed["metadata"]["resourceVersion"] = str(int(version) + (changed != current))
        if "dryRun" not in query:
            self._record_write("update", current)
            self.objects[key] = changed
        return _copy(changed)

    def delete(self, path, options):
        key, current = self._lookup(path, options["preconditions"].get("uid"))
        self._record_write("delete", current)
        self.objects.pop(key, None)
        return {}

    def _lookup(self, path, uid=None):
        *_, namespace, plural, name = path.split("/")
        for (kind, id_), stored in list(self.objects.items()):
            if f"{kind.lower()}s" == plural and id_ == f"{namespace}/{name}":
                if uid and uid != stored["metadata"]["uid"]:
                    raise Conflict(409, "Conflict", "Precondition failed: UID in precondition")
                return (kind, id_), stored
        raise NotFound(404, "NotFound", f"{path} is not there")

    def _record_write(self, verb, manifest):
        self.calls.append((verb, manifest["kind"], manifest["metadata"]["name"]))
        if error := self.refusals.get((verb, manifest["kind"])):
            raise error


def _copy(manifest):
    """`deepcopy` would take a quarter of the time of an event."""
    return pickle.loads(pickle.dumps(manifest))


def _merge_patch(target, patch):
    """RFC 7386."""
    if not isinstance(patch, dict):
        return patch
    target = target if isinstance(target, dict) else {}
    unpatched = {key: value for key, value in target.items() if key not in patch}
    return unpatched | {
        key: _merge_patch(target.get(key), value) for key, value in patch.items() if value is not None
    }


def _key(manifest):
    metadata = manifest["metadata"]
    return manifest["kind"], f"{metadata['namespace']}/{metadata['name']}"
