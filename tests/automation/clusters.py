"""An API server's client over objects in memory."""

import pickle

from kubernetes_client.rest import AlreadyExists, ApiError, Conflict, NotFound
from state_storage.system import REAL
from tests.automation.fakes import Fake


class Cluster(Fake):
    """Open to be looked at and broken: `refuse` makes calls of a verb on a kind fail."""

    def __init__(self, system=REAL):
        self.system = system
        self.objects = {}
        self.calls = []
        self.refusals = set()

    def refuse(self, verb, kind):
        self.refusals.add((verb, kind))

    def kinds(self):
        return sorted(kind for kind, _ in self.objects)

    def the(self, kind):
        """Return the one object of a kind."""
        found = [value for (name, _), value in self.objects.items() if name == kind]
        assert len(found) == 1, f"{len(found)} objects of kind {kind}"
        return found[0]

    def done_to(self, kind):
        """Return verb and name of each call that was to change an object of a kind."""
        return [(verb, name) for verb, its_kind, name in self.calls if its_kind == kind]

    def get(self, path):
        return _copy(self._at(path)[1])

    def create(self, path, body, **query):
        self._did("create", body)
        if _key(body) in self.objects:
            raise AlreadyExists(409, "AlreadyExists", f"{_key(body)} exists")
        made = _copy(body)
        made["metadata"] |= {"uid": str(self.system.uuid()), "resourceVersion": "1"}
        made["metadata"]["managedFields"] = [{"manager": query["fieldManager"], "operation": "Update"}]
        self.objects[_key(body)] = made
        return _copy(made)

    def patch(self, path, body, kind, **query):
        assert kind == "merge"
        key, found = self._at(path, body["metadata"].get("uid"))
        version = found["metadata"]["resourceVersion"]
        if body["metadata"].get("resourceVersion", version) != version:
            raise Conflict(409, "Conflict", "the object has been modified")
        changed = _merged(found, _copy(body))
        changed["metadata"]["resourceVersion"] = str(int(version) + (changed != found))
        if "dryRun" not in query:
            self._did("update", found)
            self.objects[key] = changed
        return _copy(changed)

    def delete(self, path, options):
        key, found = self._at(path, options["preconditions"].get("uid"))
        self._did("delete", found)
        self.objects.pop(key, None)
        return {}

    def _at(self, path, uid=None):
        *_, namespace, plural, name = path.split("/")
        for (kind, id_), found in list(self.objects.items()):
            if f"{kind.lower()}s" == plural and id_ == f"{namespace}/{name}":
                if uid and uid != found["metadata"]["uid"]:
                    raise Conflict(409, "Conflict", "Precondition failed: UID in precondition")
                return (kind, id_), found
        raise NotFound(404, "NotFound", f"{path} is not there")

    def _did(self, verb, manifest):
        self.calls.append((verb, manifest["kind"], manifest["metadata"]["name"]))
        if (verb, manifest["kind"]) in self.refusals:
            raise ApiError(422, "Refused", f"the cluster refuses to {verb} {manifest['kind']}")


def _copy(manifest):
    """`deepcopy` would take a quarter of the time of an event."""
    return pickle.loads(pickle.dumps(manifest))


def _merged(found, patch):
    """RFC 7386."""
    if not isinstance(patch, dict):
        return patch
    found = found if isinstance(found, dict) else {}
    kept = {key: value for key, value in found.items() if key not in patch}
    return kept | {key: _merged(found.get(key), value) for key, value in patch.items() if value is not None}


def _key(manifest):
    metadata = manifest["metadata"]
    return manifest["kind"], f"{metadata['namespace']}/{metadata['name']}"
