import unittest

from handler import app


class HandlerTest(unittest.TestCase):
    def test_greets_by_name(self):
        response = app.test_client().get("/?name=Ada")
        self.assertEqual(response.json, {"greeting": "Hello, Ada!"})
