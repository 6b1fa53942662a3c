import unittest

from app import TOOLS, server
from mcp import Client


class ToolsTest(unittest.IsolatedAsyncioTestCase):
    async def test_offers_only_listed_functions(self):
        async with Client(server) as client:
            listed = await client.list_tools()
            unlisted = await client.call_tool("not-in-tools-json", {})
        self.assertEqual([tool.name for tool in listed.tools], list(TOOLS))
        self.assertTrue(unlisted.is_error)
