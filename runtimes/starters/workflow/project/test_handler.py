import unittest
from unittest.mock import Mock

from handler import handler


class HandlerTest(unittest.TestCase):
    def test_pays_nothing_without_approval(self):
        context = Mock(step=lambda action, name: action(None), wait_for_callback=Mock(return_value="false"))
        pay = handler.__wrapped__  # without the decorator, which needs a platform
        self.assertEqual(pay({"amount": 20}, context), {"paid": 20})
        self.assertEqual(pay({"amount": 500}, context), {"paid": 0})
