import assert from "node:assert/strict";
import test from "node:test";
import { GET } from "../handler.js";

test("greets by name", async () => {
  const response = GET(new Request("http://localhost/?name=Ada"));
  assert.deepEqual(await response.json(), { greeting: "Hello, Ada!" });
});
