"""An in-memory bucket with fault injection."""

from automation.errors import DependencyUnavailable
from tests.automation.memory_stores import MemoryObjects


class Bucket(MemoryObjects):
    """One client of some objects. `before` gets the name and the arguments of each request, and may raise."""

    def __init__(self, shared=None, before=lambda *request: None):
        super().__init__()
        self.is_away, self.before = False, before
        if shared:
            self.objects, self._lock = shared.objects, shared._lock
        for name in ("put", "create", "get", "keys"):
            setattr(self, name, self._checked(name, getattr(self, name)))

    def _checked(self, name, do):
        def request(*arguments, **options):
            self.before(name, *arguments)
            if self.is_away:
                raise DependencyUnavailable("the storage is away")
            return do(*arguments, **options)

        return request
