import unittest

from handler import handler

from kn_lambda.testing import FakeContext


class HandlerTest(unittest.TestCase):
    def test_confirms_order(self):
        context = FakeContext(type="order.created")
        result = handler({"order": 17, "name": "Ada"}, context)
        self.assertEqual(result, {"text": "Thank you, Ada! We have your order 17."})
        self.assertEqual(context.emitted, [])  # the events of context.emit
