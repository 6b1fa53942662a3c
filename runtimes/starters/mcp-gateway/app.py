"""An MCP server whose tools are other functions of the same tenant. tools.json lists them by name."""

import json
import os
from pathlib import Path
from urllib.parse import quote

import httpx2
import jsonschema
from mcp import types
from mcp.server import Server

# An invalid tools.json fails the deployment instead of a client's request.
TOOLS = {
    name: types.Tool(name=name, **fields)
    for name, fields in json.loads(Path(__file__).with_name("tools.json").read_text("utf-8")).items()
}
for tool in TOOLS.values():
    jsonschema.validators.validator_for(tool.input_schema).check_schema(tool.input_schema)

functions = httpx2.AsyncClient(timeout=30, trust_env=False)


async def list_tools(_context, _parameters):
    return types.ListToolsResult(tools=list(TOOLS.values()))


async def call_tool(_context, call):
    if call.name not in TOOLS:
        return build_result(f"unknown tool {call.name!r}; available: {', '.join(TOOLS)}", is_error=True)
    arguments = call.arguments or {}
    try:
        jsonschema.validate(arguments, TOOLS[call.name].input_schema)
    except jsonschema.ValidationError as error:
        return build_result(f"invalid arguments: {error.message}", is_error=True)
    return await invoke(call.name, arguments)


async def invoke(name, arguments):
    url = f"{os.environ['FUNCTIONS_URL']}/{quote(name, safe='')}"
    try:
        response = await functions.post(url, json=arguments)
        reply = response.json()
    except (httpx2.HTTPError, ValueError) as error:
        return build_result(f"the function {name} did not respond: {error!r}", is_error=True)
    if not response.is_success:
        return build_result(reply.get("error", reply), is_error=True)
    if "result" not in reply:  # A durable run can take longer than the request.
        return build_result(
            f"{name} is still running as {reply['run_id']}; do not start it again", is_error=False
        )
    return build_result(reply["result"].get("body"), is_error=reply["result"]["statusCode"] >= 400)


def build_result(value, *, is_error):
    text = value if isinstance(value, str) else json.dumps(value)
    return types.CallToolResult(content=[types.TextContent(type="text", text=text)], is_error=is_error)


server = Server("functions", on_list_tools=list_tools, on_call_tool=call_tool)
# Any instance may get a client's next request, so the server keeps no sessions.
# The platform checks the host and the token. With its default `host`, the SDK would accept only localhost.
app = server.streamable_http_app(stateless_http=True, json_response=True, host="0.0.0.0")
