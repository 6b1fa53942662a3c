import unittest

from app import server
from mcp import Client


class PriceTest(unittest.IsolatedAsyncioTestCase):
    async def test_returns_price(self):
        async with Client(server) as client:
            result = await client.call_tool("price", {"item": "tea"})
        self.assertEqual(result.structured_content, {"result": 350})
