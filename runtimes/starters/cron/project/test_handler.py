import unittest
from datetime import UTC, datetime

from handler import handler


class HandlerTest(unittest.TestCase):
    def test_returns_current_time(self):
        started_at = datetime.now(UTC)
        self.assertGreaterEqual(handler({})["ran"], started_at)
