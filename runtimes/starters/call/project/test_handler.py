import unittest

from handler import handler


class HandlerTest(unittest.TestCase):
    def test_greets_by_name(self):
        self.assertEqual(handler({"name": "Ada"}), {"greeting": "Hello, Ada!"})
