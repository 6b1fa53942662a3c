"""An MCP server. Clients connect to the function's URL, followed by /mcp."""

from mcp.server import MCPServer
from mcp.server.mcpserver.exceptions import ToolError

PRICES = {"tea": 350, "cake": 420}

server = MCPServer("shop")


@server.tool()
def price(item: str) -> int:
    """Return the price of an item, in cents."""
    if item not in PRICES:
        raise ToolError(f"unknown item {item!r}; available: {', '.join(PRICES)}")
    return PRICES[item]


# Any instance may get a client's next request, so the server keeps no sessions.
# The platform checks the host and the token. With its default `host`, the SDK would accept only localhost.
app = server.streamable_http_app(stateless_http=True, json_response=True, host="0.0.0.0")
