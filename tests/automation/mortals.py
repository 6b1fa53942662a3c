"""A whole automation whose process can be killed at any write: all that it works on is in files."""

import json
import os
import pickle
import time

from automation.ports import Admissions
from tests.automation import clusters
from tests.automation.conftest import ClusterObserver
from tests.automation.memory import MemoryStore
from tests.automation.telling import Listener, TellingWorld
from tests.killing import Moments, MortalBackend


class Kept:
    """A value in a file, replaced as a whole."""

    def __init__(self, path, moments):
        self.path, self.moments = path, moments

    def load(self, default):
        return pickle.loads(self.path.read_bytes()) if self.path.exists() else default

    def save(self, value):
        """Write it, with a moment before and after."""
        self.moments.passed()
        draft = self.path.with_suffix(".draft")
        draft.write_bytes(pickle.dumps(value))
        draft.replace(self.path)
        self.moments.passed()


class KeptCluster(clusters.Cluster):
    """A cluster that outlives the process."""

    def __init__(self, kept):
        super().__init__()
        self.kept = kept
        self.objects = kept.load({})

    def create(self, *arguments, **query):
        return self._keeping(super().create(*arguments, **query))

    def patch(self, *arguments, **query):
        return self._keeping(super().patch(*arguments, **query))

    def delete(self, *arguments):
        return self._keeping(super().delete(*arguments))

    def _keeping(self, answer):
        self.kept.save(self.objects)
        return answer


class KeptStore(MemoryStore):
    """A store that outlives the process."""

    def __init__(self, bucket, kept):
        super().__init__(bucket)
        self.kept = kept
        self.objects = kept.load({})

    def copy(self, source, target):
        found = super().copy(source, target)
        self.kept.save(self.objects)
        return found

    def remove(self, place):
        super().remove(place)
        self.kept.save(self.objects)

    def put_context(self, key, archive):
        super().put_context(key, archive)
        self.kept.save(self.objects)

    def remove_contexts(self, prefix):
        super().remove_contexts(prefix)
        self.kept.save(self.objects)


class KeptObserver(ClusterObserver):
    """An observer whose turns outlive the process."""

    def __init__(self, world, kept):
        super().__init__(world)
        self.kept = kept
        self.given = Admissions(*kept.load((frozenset(), "", ())))

    def record_admissions(self, turns):
        given = super().record_admissions(turns)
        self.kept.save((self.given.jobs, self.given.version, self.given.reserved))
        return given


class KeptListener(Listener):
    """A listener that writes down the id and type of each event it takes."""

    def __init__(self, path):
        super().__init__()
        self.path = path

    def send(self, message):
        event = json.loads(message.body)
        with self.path.open("a") as file:
            file.write(json.dumps([event["id"], event["type"], event.get("data", {}).get("action")]) + "\n")


class MortalWorld(TellingWorld):
    """See TellingWorld; all that it works on is read from files. One thing at a time, so moments repeat."""

    def __init__(self, folder, moments=None, *, slots=False, **settings):
        self.moments, self.slots = moments or Moments(None), slots
        self.folder, self.answers = folder, folder / "answers"
        super().__init__(folder / "state", **settings)

    def restart(self):
        kept = {name: Kept(self.folder / name, self.moments) for name in ("cluster", "store", "turns")}
        self.cluster = KeptCluster(kept["cluster"])
        self.store = KeptStore(self.settings.context_bucket, kept["store"])
        self.observer = KeptObserver(self, kept["turns"])
        self.broker = KeptListener(self.folder / "told")
        super().restart()

    def open_state(self):
        return MortalBackend(super().open_state(), self.moments)

    def do(self, event):
        """Have an event carried out, and write down that it was answered."""
        reply = self.automation.carry_out(event)
        with self.answers.open("a") as file:
            file.write(f"{event.meta.id}\n")
        return reply


def a_minute_passes(folder):
    """Let the locks of the dead grow old."""
    for path in (folder / "state" / ".pulumi" / "stacks").rglob("*.json"):
        os.utime(path, (time.time() - 130,) * 2)
